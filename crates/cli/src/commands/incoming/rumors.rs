//! Reads published messages from the agent.

use super::batch::{Batch, Item, Position, batch_max};
use crate::{args::client::Subscribe, commands::doubt::doubt_of};
use roundelay_client::api::readiness::Subject;
use roundelay_client::{
    api::{
        Failure,
        v1::{
            self,
            listen_request::{Start, Topics},
        },
    },
    connection::NoAgent,
    link::Link,
};
use roundelay_program::{Usage, output::Output};
use std::collections::BTreeSet;
use std::mem::take;
use tokio::sync::mpsc;

/// Whether the subscription covers more than one topic.
pub(super) fn has_many_topics(args: &Subscribe) -> bool {
    !matches!(topics(args), Some(Topics::Topic(_)))
}

/// The command and topics that the name of a subscription belongs to.
pub(super) fn subject(args: &Subscribe) -> String {
    let texts = texts(args);
    let is_exact = args.exact && texts.iter().any(|text| text.contains('*'));

    let command = if is_exact { "subscribe --exact" } else { "subscribe" };
    texts.iter().fold(command.into(), |subject, text| format!("{subject} '{text}'"))
}

pub(super) async fn read(
    args: &Subscribe,
    mut link: Link,
    saved: Option<Position>,
    batches: mpsc::Sender<Batch>,
    output: &Output,
) -> anyhow::Result<()> {
    let since = args.since.map(|age| Start::SinceMs(age.as_millis() as u64));
    let last = args.last.map(Start::Last);
    let start = match saved {
        Some(Position::Cursor(cursor)) => Some(Start::Cursor(cursor)),
        _ => since.or(last),
    };

    let wants_earlier = start.is_some() || args.once;
    let mut doubt = Doubt { wants_earlier, is_shown: false, has_message: false };
    let mut request = v1::ListenRequest {
        topics: topics(args),
        start,
        fifo: args.fifo,
        batch: batch_max(&args.receive),
        values: true,
        tracks_values: false,
        once: args.once,
    };

    link.repeat(async |link| {
        ensure_features(link, &request).await?;
        let answer = link.agent.calls.listen(request.clone()).await;
        if answer.as_ref().is_err_and(|error| Failure::of(error) == Failure::Unsupported) {
            let is_named = args.receive.name.is_some();
            return read_without_cursor(link, &request, is_named, &batches).await;
        }

        let mut events = link.check(answer)?.into_inner();
        link.confirm();

        let mut is_first = true;
        loop {
            let room = batches.reserve().await?;
            let event = link.stream_item(events.message().await)?;
            doubt.check(&event, args.once, output).await?;

            // The first event fixes the end of `--once`. A slow consumer gets the last one much later.
            if take(&mut is_first)
                && args.once
                && event.catch_up() == v1::CatchUp::Complete
                && let Some(reason) = doubt_of(&link.status().await?, Subject::Values)
            {
                output.stderr_line(format!("warning: {reason}")).await;
            }

            let v1::ListenEvent { gaps, rumors, cursor, is_last, .. } = event;
            let gaps = gaps.iter().map(|gap| gap_notice(gap, args.fifo));
            let items = gaps.chain(rumors.into_iter().map(Item::Rumor)).collect();
            room.send(Batch { items, position: Some(Position::Cursor(cursor.clone())) });

            request.start = Some(Start::Cursor(cursor));
            if is_last {
                return Ok(());
            }
        }
    })
    .await
}

/// Tells the user if the earlier messages or the values come from an agent that has not caught up.
struct Doubt {
    wants_earlier: bool,
    is_shown: bool,
    has_message: bool,
}

impl Doubt {
    async fn check(
        &mut self,
        event: &v1::ListenEvent,
        is_once: bool,
        output: &Output,
    ) -> anyhow::Result<()> {
        self.has_message |= !event.rumors.is_empty();
        if event.catch_up() != v1::CatchUp::Overdue || self.is_shown {
            return Ok(());
        }

        if is_once && !self.has_message {
            anyhow::ensure!(!event.is_last, v1::Reason::Behind);
        } else if self.wants_earlier || event.rumors.iter().any(|it| !it.version.is_empty()) {
            self.is_shown = true;
            output.stderr_line(format!("warning: {}", v1::Reason::Behind)).await;
        }
        Ok(())
    }
}

/// Reads from an agent of version 0.1. Reconnecting would repeat messages, so errors are final.
async fn read_without_cursor(
    link: &mut Link,
    request: &v1::ListenRequest,
    is_named: bool,
    batches: &mpsc::Sender<Batch>,
) -> anyhow::Result<()> {
    link.is_final = true;
    if is_named || request.start.is_some() {
        let address = &link.agent.address;
        anyhow::bail!(NoAgent(format!(
            "the agent at {address} is too old to return earlier messages; upgrade it, or subscribe without --as, \
             --since and --last"
        )));
    }
    let topic = match &request.topics {
        Some(Topics::Topic(topic)) => Some(topic.clone()),
        Some(Topics::Pattern(_) | Topics::List(_)) | None => None,
    };
    let answer =
        link.agent.calls.subscribe(v1::SubscribeRequest { topic, fifo: request.fifo }).await;
    let mut rumors = link.check(answer)?.into_inner();
    loop {
        let rumor = link.stream_item(rumors.message().await)?;
        let mut items = Vec::new();
        if rumor.missed > 0 {
            let text = "messages are missing: they arrived too fast to print, or no node stores them any longer";
            items.push(Item::notice(format!("{} {text}", rumor.missed)));
        }
        if request.topics.as_ref().is_none_or(|topics| topics.matches(&rumor.topic)) {
            items.push(Item::Rumor(rumor));
        }
        batches.send(Batch { items, position: None }).await?;
    }
}

/// An earlier version would take a list for all topics, and never end.
async fn ensure_features(link: &mut Link, request: &v1::ListenRequest) -> anyhow::Result<()> {
    let lack = match request.topics {
        Some(Topics::List(_)) => {
            "that serves one topic per subscription; upgrade it, or use a pattern"
        }
        _ if request.once => "without --once; upgrade it, or use --last and --count",
        _ => return Ok(()),
    };

    let v1::StatusResponse { node, features, .. } = link.local_status().await?;
    anyhow::ensure!(features.is_some(), Usage(format!("{node} runs a version {lack}")));
    Ok(())
}

pub(super) fn topics(args: &Subscribe) -> Option<Topics> {
    let is_pattern = |text: &String| text.contains('*') && !args.exact;

    let mut texts = texts(args);
    if texts.len() > 1 {
        let (patterns, topics) = texts.into_iter().partition(is_pattern);
        return Some(Topics::List(v1::TopicList { topics, patterns }));
    }

    let text = texts.pop_first()?;
    Some(if is_pattern(&text) { Topics::Pattern(text) } else { Topics::Topic(text) })
}

/// The topics and patterns. Their order on the command line has no meaning.
fn texts(args: &Subscribe) -> BTreeSet<String> {
    args.topic.iter().map(ToString::to_string).collect()
}

fn gap_notice(v1::Gap { origin, count }: &v1::Gap, is_fifo: bool) -> Item {
    let what = match count {
        1 => "1 message is missing".to_owned(),
        _ => format!("up to {count} messages are missing"),
    };
    let late = if is_fifo { " or too late for --fifo" } else { "" };
    Item::notice(format!(
        "{what}: published by {origin} on this or another topic, and no longer stored{late}"
    ))
}
