//! Reads totally ordered messages from the agent.

use super::{
    batch::{Batch, Group, Item, Position, batch_max},
    link::{Link, RETRY_DELAY},
};
use crate::args::client::Deliveries;
use futures_util::FutureExt as _;
use roundelay::core::view::EPOCH_VIEWS;
use roundelay_client::{
    api::{
        FROM,
        v1::{self, delivery::Kind},
    },
    connection::{Client, NoAgent},
};
use std::pin::pin;
use tokio::{sync::mpsc, time::sleep};
use tonic::{Code, Status, Streaming};

/// The size at which a batch is full.
const BATCH_BYTES: usize = 1 << 20;

pub(super) async fn read(
    args: &Deliveries,
    mut link: Link,
    saved: Option<Position>,
    batches: mpsc::Sender<Batch>,
) -> anyhow::Result<()> {
    let (group, next) = match saved {
        Some(Position::Order { group, next }) => (Some(group), Some(next)),
        _ => (None, args.from.or(args.once.then_some(1))),
    };

    link.is_final = args.once;
    if args.once {
        if args.receive.name.is_some() {
            // A named subscription waits for its group without a limit.
            link.check(joined(link.agent.calls.clone()).await)?;
        }
        link.expect_order(next.unwrap_or(1)).await?;
    }

    let mut reader = Reader { args, group, next, last: None, batches };
    link.with_reconnect(async |link| reader.read(link).await).await
}

struct Reader<'a> {
    args: &'a Deliveries,
    /// The group and the next position may be unknown until the agent is in a group.
    group: Option<Group>,
    next: Option<u64>,
    /// The position at which `--once` ends.
    last: Option<u64>,
    batches: mpsc::Sender<Batch>,
}

impl Reader<'_> {
    async fn read(&mut self, link: &mut Link) -> anyhow::Result<()> {
        if self.group.is_some() || self.args.receive.name.is_some() {
            // A position means nothing without its group.
            let status = link.check(joined(link.agent.calls.clone()).await)?;
            self.note_group(&status).await?;
        }
        if self.args.once {
            self.last = Some(link.status().await?.position);
        }
        let request = v1::DeliveriesRequest { from: self.next.unwrap_or(0) };
        let answer = link.agent.calls.deliveries(request).await;
        let (metadata, mut order, _) = link.check(answer)?.into_parts();
        let first = metadata.get(FROM).and_then(|first| first.to_str().ok()?.parse().ok());
        self.next = self.next.or(first.filter(|first| *first > 0));
        // Version 0.1 does not report where its stream begins, so the command cannot resume.
        link.is_final |= first.is_none() && self.group.is_none();
        link.confirm().await;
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
            self.next = Some(kind.positions().1 + 1);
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

    async fn send_batch(&self, items: Vec<Item>) -> anyhow::Result<()> {
        let position =
            self.group.zip(self.next).map(|(group, next)| Position::Order { group, next });
        Ok(self.batches.send(Batch { items, position }).await?)
    }

    fn is_complete(&self) -> bool {
        self.last.is_some() && self.last < self.next
    }
}

/// Waits until the agent is in a group, and returns its status.
async fn joined(mut calls: Client) -> Result<v1::StatusResponse, Status> {
    loop {
        let status = calls.status(v1::StatusRequest {}).await?.into_inner();
        if status.view > 0 && status.group != 0 {
            return Ok(status);
        }
        sleep(RETRY_DELAY).await;
    }
}
