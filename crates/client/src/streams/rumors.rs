//! Reads published messages from the agent.

use super::{
    Batch, Item, Notice, Position, ledger::Ledger, position::decode, unreachable_end, wait,
};
use crate::{
    api::{
        Failure,
        readiness::Subject,
        v1::{
            self,
            listen_request::{Start, Topics},
        },
    },
    doubt::{catch_up, doubt_of, settle},
    explanation::Explanation,
    fault::CallResult,
    link::{Link, Patience, Policy},
};
use bytes::Bytes;
use std::{
    collections::BTreeSet,
    mem::{replace, take},
};
use tokio::sync::mpsc;
use tonic::{Code, Status};

const REVERTED: &str = "the group lacks values that this subscriber has had, as after a restore or in a new group; the subscriber gets older values or removals in their place";
const INCOMPLETE: &str =
    "messages of this period may be missing: they were dropped, or all agents have restarted";
const UNKNOWN_GAP: &str = "messages may be missing: agents have restarted, and this one cannot tell which messages were published since the reader's last one";
const KEPT: &str = "the subscriber keeps values that the agent lacks: the agent has no data directory and may have forgotten them, or version 0.1.2 has saved them without their topics; compare with `roundelay get`, and choose a new name if they are gone for good";

/// The messages that a subscriber wants.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Topics and patterns. Empty for all topics.
    pub topics: BTreeSet<String>,
    pub exact: bool,
    pub fifo: bool,
    /// Set if the subscriber ends with the present messages: how long it waits for a current answer.
    pub once: Option<Patience>,
    pub is_named: bool,
    pub start: Option<Start>,
    pub batch_max: u32,
}

impl Options {
    /// The command and topics that the name of a subscription belongs to.
    pub fn subject(&self) -> String {
        let is_exact = self.exact && self.topics.iter().any(|text| text.contains('*'));
        let command = if is_exact { "subscribe --exact" } else { "subscribe" };
        self.topics.iter().fold(command.into(), |subject, text| format!("{subject} '{text}'"))
    }

    pub fn filter(&self) -> Option<Topics> {
        let is_pattern = |text: &String| text.contains('*') && !self.exact;

        let mut texts = self.topics.clone();
        if texts.len() > 1 {
            let (patterns, topics) = texts.into_iter().partition(is_pattern);
            return Some(Topics::List(v1::TopicList { topics, patterns }));
        }

        let text = texts.pop_first()?;
        Some(if is_pattern(&text) { Topics::Pattern(text) } else { Topics::Topic(text) })
    }
}

/// Reads from the `saved` position, also across restarts of the agent.
pub async fn read<I: From<Item>>(
    options: Options,
    mut link: Link,
    saved: Option<Position>,
    batches: mpsc::Sender<Batch<I>>,
) -> CallResult<()> {
    let mut source = Source {
        options,
        end: Bytes::new(),
        received: Ledger::default(),
        doubt: Doubt::default(),
        batches,
    };
    if let Some(Position::Cursor(cursor)) = saved {
        source.received = Ledger::take_from(&mut decode(&cursor)?);
        source.options.start = Some(Start::Cursor(cursor));
    }
    source.doubt.wants_earlier = source.options.start.is_some() || source.options.once.is_some();

    link.repeat_with(Policy::Open, &mut source, Source::attempt).await
}

struct Source<I> {
    /// Its start moves with each event.
    options: Options,
    /// The end for `once`, as the first call has fixed it.
    end: Bytes,
    received: Ledger,
    doubt: Doubt,
    batches: mpsc::Sender<Batch<I>>,
}

impl<I: From<Item>> Source<I> {
    fn request(&self) -> CallResult<v1::ListenRequest> {
        let Options { fifo, once, batch_max: batch, .. } = self.options;
        let mut start = self.options.start.clone();
        if let Some(Start::Cursor(cursor)) = &mut start {
            *cursor = self.received.complete(decode(cursor)?).encode();
        }

        let topics = self.options.filter();
        Ok(v1::ListenRequest {
            topics,
            start,
            fifo,
            batch,
            once: once.is_some(),
            values: true,
            tracks_values: true,
            blocks: true,
            end: self.end.clone(),
        })
    }

    /// Lets a subscriber with an end wait for an agent that has just started. Returns the doubt that remains for a named one.
    async fn await_agent(&self, link: &mut Link) -> CallResult<Option<v1::Reason>> {
        let Some(patience) = self.options.once else { return Ok(None) };
        // This fails early if the agent is frozen from the start.
        link.local_status().await?;

        if !self.options.is_named {
            catch_up(link, patience).await?;
            return Ok(None);
        }

        settle(link, Patience::Brief).await?;
        catch_up(link, patience).await?;

        // Only an agent that is current during the call compares the saved values. A later status does not prove that.
        Ok(doubt_of(&link.status().await?, Subject::Values))
    }

    async fn attempt(&mut self, link: &mut Link) -> CallResult<()> {
        let fifo = self.options.fifo;
        let once = self.options.once.is_some();
        let request = self.request()?;
        let earlier_doubt = self.await_agent(link).await?;

        let mut calls = link.agent.calls.clone();
        let opened = check_end(wait(link, once, calls.listen(request)).await?)?;
        let mut events = link.check(opened)?.into_inner();

        let mut is_first = true;
        let mut is_group_checked = once;
        let mut has_reverted = false;
        loop {
            let room = self.batches.reserve().await?;
            let next = check_end(wait(link, once, events.message()).await?)?;
            let event = link.stream_item(next)?;

            if is_first {
                // The agent names the topics of a place that an earlier version has saved.
                self.received.shorten(&mut decode(&event.cursor)?);
            }

            let mut items = Vec::from_iter(self.doubt.check(&event, once)?);
            items.extend((event.kept_values > 0).then(|| Item::warning(KEPT)));
            items.extend(event.is_incomplete.then(|| Item::warning(INCOMPLETE)));
            // The first event fixes the end of `--once`. A slow consumer gets the last one much later.
            if take(&mut is_first) && once && event.catch_up() == v1::CatchUp::Complete {
                // The call itself has waited for the agent to catch up.
                let earlier = earlier_doubt.filter(|doubt| *doubt != v1::Reason::Behind);
                let doubt = doubt_of(&link.status().await?, Subject::Values).or(earlier);
                items.extend(doubt.map(Item::warning));
            }
            // A follower gets the current values after any other doubt, but never from a stray.
            if event.catch_up() != v1::CatchUp::Running && !replace(&mut is_group_checked, true) {
                let doubt = doubt_of(&link.local_status().await?, Subject::Group);
                items.extend(doubt.filter(|doubt| *doubt == v1::Reason::Stray).map(Item::warning));
            }
            if event.rumors.iter().any(|it| it.reverted) && !replace(&mut has_reverted, true) {
                items.push(Item::warning(REVERTED));
            }

            items.extend(event.gaps.iter().map(|gap| gap_notice(gap, fifo)));
            let blocks = add_values(&mut items, event.rumors, &mut self.received);
            let position = Some(Position::Cursor(event.cursor.clone()));
            room.send(Batch { blocks, ..Batch::new(items, position) });

            // An end is valid only together with a cursor.
            self.options.start = Some(Start::Cursor(event.cursor));
            if self.end.is_empty() {
                self.end = event.end;
            }
            if event.is_last {
                return Ok(());
            }
        }
    }
}

/// Tells the user if the earlier messages or the values come from an agent that has not caught up.
#[derive(Default)]
struct Doubt {
    wants_earlier: bool,
    is_shown: bool,
    has_message: bool,
}

impl Doubt {
    fn check(&mut self, event: &v1::ListenEvent, is_once: bool) -> CallResult<Option<Item>> {
        self.has_message |= !event.rumors.is_empty();
        if event.catch_up() != v1::CatchUp::Overdue || self.is_shown {
            return Ok(None);
        }

        if is_once && !self.has_message {
            if event.is_last {
                return Err(v1::Reason::Behind.into());
            }
        } else if self.wants_earlier || event.rumors.iter().any(|it| !it.version.is_empty()) {
            self.is_shown = true;
            return Ok(Some(Item::warning(v1::Reason::Behind)));
        }
        Ok(None)
    }
}

/// Fails if the agent says that it no longer knows the end of the subscriber.
fn check_end<T>(answer: Result<T, Status>) -> CallResult<Result<T, Status>> {
    match answer {
        Err(status) if Failure::of(&status) == Failure::Refused(Code::OutOfRange) => {
            Err(unreachable_end(status.message()))
        }
        answer => Ok(answer),
    }
}

/// Adds the rumors up to the last value to the items, one by one. Returns the blocks after it.
fn add_values(
    items: &mut Vec<Item>,
    mut rumors: Vec<v1::Rumor>,
    received: &mut Ledger,
) -> Vec<v1::Rumor> {
    let last_value = rumors.iter().rposition(|rumor| !rumor.version.is_empty());
    let until_value = rumors.drain(..last_value.map_or(0, |index| index + 1));

    for rumor in until_value.flat_map(v1::Rumor::into_messages) {
        received.finish(&rumor);
        items.push(Item::Rumor(rumor));
    }
    rumors
}

fn gap_notice(gap: &v1::Gap, is_fifo: bool) -> Item {
    Item::Notice(Notice::MissedRumors(gap.count, describe(gap, is_fifo)))
}

fn describe(v1::Gap { origin, count, is_on_topic }: &v1::Gap, is_fifo: bool) -> Explanation {
    if origin.is_empty() {
        return UNKNOWN_GAP.into();
    }

    let what = match count {
        1 => "1 message is missing".to_owned(),
        _ => format!("up to {count} messages are missing"),
    };
    if *is_on_topic {
        return format!("{what}: published by {origin} on this topic, and no longer stored").into();
    }

    let text =
        format!("{what}: published by {origin} on this or another topic, and no longer stored");

    if is_fifo {
        Explanation::option("fifo").map(|fifo| format!("{text} or too late for {fifo}"))
    } else {
        text.into()
    }
}
