//! Reads totally ordered messages from the agent.

use super::batch::{Batch, Group, Item, Landmark, Position, batch_max};
use crate::{
    args::client::Deliveries,
    commands::{
        calls::CHECK_DELAY,
        doubt::{Warning, doubt_of, settle},
    },
};
use futures_util::FutureExt as _;
use roundelay::core::view::EPOCH_VIEWS;
use roundelay_client::api::{readiness::Subject, versions::current_position};
use roundelay_client::{
    api::{
        FROM,
        v1::{self, delivery::Kind},
    },
    connection::{ANSWER_TIMEOUT, Client, NoAgent},
    link::{Link, Patience, RETRY_DELAY},
};
use roundelay_program::output::Output;
use std::{convert::Infallible, path::PathBuf, pin::pin, time::Duration};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, timeout},
};
use tonic::{Code, Status, Streaming};

/// The size at which a batch is full.
const BATCH_BYTES: usize = 1 << 20;
/// How long an agent that has just found its group may be behind a reader.
const LAG_MAX: Duration = Duration::from_secs(3);

const SILENT: &str = "the agent does not respond, so later messages may be missing; check whether its process is \
                      suspended or overloaded";

/// Reads from the `saved` position, which is kept in the file `place`.
pub(super) async fn read(
    args: &Deliveries,
    mut link: Link,
    saved: Option<Position>,
    place: Option<PathBuf>,
    batches: mpsc::Sender<Batch>,
    output: &Output,
) -> anyhow::Result<()> {
    let (group, next, landmark) = match saved {
        Some(Position::Order { group, next, landmark }) => (Some(group), Some(next), landmark),
        _ => (None, args.from.or(args.once.then_some(1)), None),
    };

    link.is_final = args.once && link.patience() == Patience::Brief;
    let patience = Patience::within(args.call.timeout);
    let mut reader = Reader {
        args,
        output,
        place,
        patience,
        group,
        next,
        landmark,
        expected: None,
        last: None,
        batches,
    };
    let mut warning = Warning::default();

    link.repeat(async |link| {
        let warnings = Box::pin(warn_of_doubts(link.agent.calls.clone(), &mut warning, output));
        tokio::select! {
            biased;
            ended = reader.read(link) => ended,
            never = warnings, if !args.once => match never {},
        }
    })
    .await
}

struct Reader<'a> {
    args: &'a Deliveries,
    output: &'a Output,
    place: Option<PathBuf>,
    /// How long `--once` waits for a current answer.
    patience: Patience,
    /// The group and the next position may be unknown until the agent is in a group.
    group: Option<Group>,
    next: Option<u64>,
    landmark: Option<Landmark>,
    /// The landmark, until the current stream has shown it.
    expected: Option<Landmark>,
    /// The position at which `--once` ends.
    last: Option<u64>,
    batches: mpsc::Sender<Batch>,
}

impl Reader<'_> {
    /// Makes sure that the positions of the agent are those of this reader, and finds the end for `--once`.
    async fn prepare(&mut self, link: &mut Link) -> anyhow::Result<()> {
        let had_group = self.group.is_some();
        if had_group || self.args.receive.name.is_some() {
            // A position means nothing without its group.
            let status = link.check(joined(link.agent.calls.clone()).await)?;
            self.note_group(&status).await?;
        }

        if self.args.once && self.last.is_none() {
            let status = settle(link, self.patience).await?;
            if let Some(doubt) = doubt_of(&status, Subject::Group) {
                let has_message = Some(status.position) >= self.next;
                anyhow::ensure!(has_message || !doubt.lacks_state(), doubt);
                self.output.stderr_line(format!("warning: {doubt}")).await;
            }
        }

        if had_group {
            self.check_length(link).await?;
        }
        if self.args.once && self.last.is_none() {
            self.last = Some(current_position(&link.status().await?));
        }
        Ok(())
    }

    /// Reports an order that ends before the messages that this reader has seen.
    async fn check_length(&self, link: &mut Link) -> anyhow::Result<()> {
        let Some(seen) = self.seen() else { return Ok(()) };
        let deadline = Instant::now() + LAG_MAX;

        let mut status = link.status().await?;
        while status.position < seen && Instant::now() < deadline {
            sleep(RETRY_DELAY).await;
            status = link.status().await?;
        }
        // An agent without a majority may be far behind, and the reader warns of that.
        if status.position >= seen || doubt_of(&status, Subject::Group).is_some() {
            return Ok(());
        }

        let last = status.position;
        let problem = self.restored(&format!(
            "this reader has reached position {seen}, but the agent has only {last} messages"
        ));
        anyhow::ensure!(!self.args.once || self.landmark.is_none(), problem);

        // The agent may only be slow, or the place may come from an earlier `--from`.
        self.output.stderr_line(format!("warning: {problem}")).await;
        Ok(())
    }

    /// Fails if the agent has dropped its messages since it named the end for `--once`, which would then never come. An open
    /// stream reports that itself.
    async fn confirm_end(&self, link: &mut Link) -> anyhow::Result<()> {
        let Some(last) = self.last else { return Ok(()) };

        let reason =
            "a new group has just replaced the old one, or a backup was restored; try again";
        anyhow::ensure!(link.local_status().await?.position >= last, reason);
        Ok(())
    }

    /// The last position that is known to have existed. `--from` may name one that does not exist yet.
    fn seen(&self) -> Option<u64> {
        let passed = self.next.filter(|next| Some(*next) != self.args.from).map(|next| next - 1);
        self.landmark.map(|landmark| landmark.position).or(passed)
    }

    fn restored(&self, evidence: &str) -> String {
        let remove = self.place.as_ref().map(|path| format!("remove {} and ", path.display()));
        format!(
            "{evidence}. If the group was restored from a backup, {}start again with --from and the first position \
             after that backup",
            remove.unwrap_or_default()
        )
    }

    async fn read(&mut self, link: &mut Link) -> anyhow::Result<()> {
        let knew_end = self.last.is_some();
        self.prepare(link).await?;
        let is_in_reach = |it: &Landmark| self.last.is_none_or(|last| it.position <= last);
        self.expected = self.landmark.filter(is_in_reach);

        let from = self.expected.map(|landmark| landmark.position).or(self.next);
        let request = v1::DeliveriesRequest { from: from.unwrap_or(0) };
        let answer = link.agent.calls.deliveries(request).await;
        let (metadata, mut order, _) = link.check(answer)?.into_parts();
        if !knew_end {
            self.confirm_end(link).await?;
        }

        let first = metadata.get(FROM).and_then(|first| first.to_str().ok()?.parse().ok());
        self.next = self.next.or(first.filter(|first| *first > 0));

        // Version 0.1 does not report where its stream begins, so the command cannot resume.
        link.is_final |= first.is_none() && self.group.is_none();
        link.confirm();

        let mut joining = pin!(joined(link.agent.calls.clone()));
        while !self.is_complete() {
            tokio::select! {
                biased;
                status = &mut joining, if self.group.is_none() && !link.is_final => {
                    self.note_group(&link.check(status)?).await?;
                }
                first = order.message() => {
                    let mut items = Vec::new();
                    let ended = self.read_batch(first, &mut order, &mut items, link);
                    self.send_batch(items).await?;
                    ended?;
                }
            }
        }
        Ok(())
    }

    /// Notes the agent's group. Positions restart in a new group, but not in a recovered one.
    async fn note_group(&mut self, status: &v1::StatusResponse) -> anyhow::Result<()> {
        let now = Group { id: status.group, epoch: status.view / EPOCH_VIEWS };
        let mut items = Vec::new();
        if self.group.replace(now).is_some_and(|old| old.id != now.id && old.epoch >= now.epoch) {
            let text = "a new group has replaced the old one, whose last messages may be missing; positions start \
                        at 1 again";
            items.push(Item::notice(text.into()));
            self.next = Some(1);
            self.landmark = None;
            self.last = None;
        }
        self.next.get_or_insert(status.position + 1);
        self.send_batch(items).await
    }

    /// Collects the messages that have arrived.
    fn read_batch(
        &mut self,
        first: Result<Option<v1::Delivery>, Status>,
        order: &mut Streaming<v1::Delivery>,
        items: &mut Vec<Item>,
        link: &mut Link,
    ) -> anyhow::Result<()> {
        let mut bytes = 0;
        let items_max = batch_max(&self.args.receive) as usize;
        let ready = std::iter::from_fn(|| order.message().now_or_never());
        for next in [first].into_iter().chain(ready) {
            if let Err(error) = &next
                && error.code() == Code::Aborted
                && self.args.receive.name.is_some()
            {
                // The next connection finds the new group.
                anyhow::bail!(NoAgent(error.message().into()));
            }
            // An event of a newer agent, which this version cannot interpret.
            let Some(kind) = link.stream_item(next)?.kind else { continue };
            let Some(kind) = self.unread(kind)? else { break };

            self.next = Some(kind.positions().1 + 1);
            if kind.is_repetition() {
                break;
            }
            let Kind::Message(message) = kind else {
                items.push(Item::Notice(Box::new(kind.into())));
                break;
            };
            bytes += message.payload.len();
            items.push(Item::Message(message));
            if items.len() == items_max || bytes >= BATCH_BYTES || self.is_complete() {
                break;
            }
        }
        Ok(())
    }

    /// Compares the first event of a stream with the landmark. Returns the part that this reader has not seen.
    fn unread(&mut self, kind: Kind) -> anyhow::Result<Option<Kind>> {
        let Some((expected, next)) = self.expected.take().zip(self.next) else {
            return Ok(Some(kind));
        };

        if let Kind::Message(message) = &kind
            && Landmark::of(message) != expected
        {
            let position = expected.position;
            anyhow::bail!(self.restored(&format!(
                "the message at position {position} is not the one that this reader has seen there"
            )));
        }

        Ok(match kind {
            _ if kind.positions().1 < next => None,
            Kind::Missed(missed) => Some(Kind::Missed(v1::Missed { from: next, ..missed })),
            kind => Some(kind),
        })
    }

    async fn send_batch(&mut self, items: Vec<Item>) -> anyhow::Result<()> {
        match items.last() {
            Some(Item::Message(message)) => self.landmark = Some(Landmark::of(message)),
            Some(_) => self.landmark = None,
            None => {}
        }

        let Self { group, next, landmark, .. } = *self;
        let position =
            group.zip(next).map(|(group, next)| Position::Order { group, next, landmark });
        Ok(self.batches.send(Batch { items, position }).await?)
    }

    fn is_complete(&self) -> bool {
        self.last.is_some() && self.last < self.next && self.expected.is_none()
    }
}

/// Tells the user while the agent may not get new messages.
async fn warn_of_doubts(mut calls: Client, warning: &mut Warning, output: &Output) -> Infallible {
    let mut previous = None;

    loop {
        sleep(CHECK_DELAY).await;
        let problem =
            match timeout(ANSWER_TIMEOUT, calls.status(v1::StatusRequest::default())).await {
                Ok(Ok(status)) => {
                    doubt_of(status.get_ref(), Subject::Group).map(|doubt| doubt.to_string())
                }
                // The reader reports a lost connection.
                Ok(Err(_)) => continue,
                Err(_) => Some(SILENT.to_owned()),
            };

        // A start or a change of the members passes before the next check.
        if problem.is_none() || problem == previous {
            warning.update(problem.clone(), output).await;
        }
        previous = problem;
    }
}

/// Waits until the agent is in a group that it will keep, and returns its status.
async fn joined(mut calls: Client) -> Result<v1::StatusResponse, Status> {
    loop {
        let status = calls.status(v1::StatusRequest::default()).await?.into_inner();
        if status.view > 0 && status.group != 0 && !status.provisional {
            return Ok(status);
        }
        sleep(RETRY_DELAY).await;
    }
}
