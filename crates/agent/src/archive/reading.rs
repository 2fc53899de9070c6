//! Reads the order at any position: from the memory, or else from the store, or else from another member.

use super::{
    Archive,
    backlog::{Backlog, Turn},
    blocks,
    members::{BATCH_BYTES_MAX, Connection, Member},
};
use crate::{
    group::route::{GROUP_TIMEOUT, RETRY_DELAY},
    message_log::{Cursor, Portion},
    peer,
};
use futures_util::{Stream, StreamExt as _, future::Either, stream};
use prost::Message as _;
use roundelay::Delivery;
use roundelay_agent_core::readiness::Need;
use roundelay_client::api::{CUT_OFF, invalid, refused, unavailable, v1};
use std::{
    iter,
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};
use tokio::time::{Instant, sleep};
use tonic::{Code, Status, metadata::MetadataValue};

/// A reader takes this much from the disk at a time.
const READ_BYTES: usize = 512 << 10;

const REPLACED: &str =
    "a new group has replaced the old one, or a backup was restored; its positions are used again";

/// How far back a stream reaches.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Depth {
    /// It reports a gap for the messages that are not in memory.
    Memory,
    /// It reports a gap only for the messages that no member has.
    Group,
}

/// The state of one stream.
struct Reader {
    archive: Arc<Archive>,
    depth: Depth,
    portion: Portion,
    /// None until the agent has joined, for a stream of new messages.
    cursor: Option<Cursor>,
    bookmark: Arc<AtomicU64>,
    /// The member that has supplied the last batch.
    source: Option<Connection>,
    backlog: Backlog,
}

/// The answer of the members to a read.
struct Answer {
    /// A gap if no member has returned the first position.
    found: Vec<v1::Delivery>,
    /// Whether a member that has not answered may have that position.
    is_partial: bool,
}

impl Archive {
    /// Streams the order from position `from`, or only new messages if that is 0. Also returns the first position, or 0
    /// if the agent has not joined yet.
    pub(crate) fn follow(
        self: Arc<Self>,
        v1::DeliveriesRequest { from, blocks }: v1::DeliveriesRequest,
        depth: Depth,
    ) -> (u64, impl Stream<Item = Result<v1::Delivery, Status>>) {
        // The start is fixed now, so that the client receives all that it sends after this call.
        let cursor = if from == 0 { self.log.next() } else { Some(self.log.cursor(from)) };
        let first = cursor.map_or(0, |start| start.position);

        let portion = if blocks { Portion::Blocks } else { Portion::Messages };
        let bookmark = self.log.bookmark(first);
        let backlog = Backlog::default();
        let reader =
            Reader { archive: self, depth, portion, cursor, bookmark, source: None, backlog };

        let batches = stream::unfold(Some(reader), |reader| async move {
            let mut reader = reader?;
            let batch = reader.next().await?;
            let reader = batch.is_ok().then_some(reader);
            Some((batch, reader))
        });
        let items = batches.flat_map(move |batch| match batch {
            Ok(batch) => Either::Left(stream::iter(unpack(batch, portion).map(Ok))),
            Err(error) => Either::Right(stream::iter([Err(error)])),
        });
        (first, items)
    }

    /// Reads one batch for another agent, without the help of further members.
    pub(crate) async fn read_for_agent(
        &self,
        request: peer::ReadLogRequest,
    ) -> Result<peer::LogBatch, Status> {
        let peer::ReadLogRequest { instance, first, end, bytes_max } = request;
        if first == 0 || end <= first {
            return Err(invalid("the request has no positions"));
        }
        self.check_addressee(&instance).await?;

        let _turn = self.read_limits.disk_turn().await;
        let bytes_max = bytes_max.min(BATCH_BYTES_MAX) as usize;
        let mut cursor = self.log.cursor(first);
        let stored = self.read_store(first..end, bytes_max).await?;
        if !blocks::is_gap(&stored) {
            return Ok(peer::LogBatch { blocks: stored });
        }

        let end = blocks::end(&stored).min(self.log.last() + 1);
        let mut found = Vec::new();
        let mut bytes = 0;
        while cursor.position < end
            && bytes <= bytes_max
            && let Some((recent, next)) = self.read_memory(cursor, Portion::Blocks).await
        {
            let is_gap = blocks::is_gap(&recent);
            if found.is_empty() || !is_gap {
                bytes += recent.iter().map(v1::Delivery::encoded_len).sum::<usize>();
                found.extend(blocks::clip_all(recent, cursor.position..end));
            }
            cursor.position = if is_gap { end } else { next.position };
        }

        if found.is_empty() {
            return Err(unavailable("this agent has not caught up with the ordered messages"));
        }
        Ok(peer::LogBatch { blocks: found })
    }

    /// Waits for the position, and returns a batch from the memory with the next position.
    pub(super) async fn read_memory(
        &self,
        cursor: Cursor,
        portion: Portion,
    ) -> Option<(Vec<v1::Delivery>, Cursor)> {
        let name = |delivery: &Delivery| self.node.name_of(delivery.sender);
        self.log.read_batch(cursor, portion, name).await
    }

    /// Returns a batch from another member, if the memory may show a second copy of a message at this position.
    pub(super) async fn settle_doubt(
        &self,
        position: u64,
        source: &mut Option<Connection>,
    ) -> Option<Vec<v1::Delivery>> {
        let end = self.log.end_of_doubt(position).filter(|_| !self.closing.is_requested())?;
        let members = self.members()?;

        let answer = Box::pin(self.read_members(position..end, members, source)).await;
        if blocks::is_gap(&answer.found) {
            // The memory has the messages, so no reader waits for a member.
            self.log.clear_doubt();
            return None;
        }
        Some(answer.found)
    }

    /// Returns the batch that replaces a gap, a loss or a doubtful one from the memory.
    async fn read_older(
        &self,
        position: u64,
        recent: Vec<v1::Delivery>,
        source: &mut Option<Connection>,
    ) -> (Result<Vec<v1::Delivery>, Status>, Turn) {
        let began = Instant::now();
        let turn = self.read_limits.disk_turn().await;
        let is_gap = blocks::is_gap(&recent);

        let positions = position..blocks::end(&recent);
        let stored = self.read_store(positions.clone(), READ_BYTES).await;
        if blocks::begins_with_loss(&recent) {
            return (stored.map(|stored| instead_of_loss(stored, recent)), turn);
        }

        let (hole, failure) = match stored {
            Ok(stored) if !blocks::is_gap(&stored) => return (Ok(stored), turn),
            Ok(gap) => (position..blocks::end(&gap), None),
            Err(error) => (positions, Some(error)),
        };
        drop(turn);

        let turn = self.read_limits.member_turn().await;
        if is_gap {
            return match (self.read_hole(hole, source, began).await, failure) {
                // The own store may have the messages.
                (Ok(found), Some(error)) if blocks::is_gap(&found) => (Err(error), turn),
                (found, _) => (found, turn),
            };
        }
        (Ok(self.settle_doubt(position, source).await.unwrap_or(recent)), turn)
    }

    async fn read_store(
        &self,
        positions: Range<u64>,
        bytes_max: usize,
    ) -> Result<Vec<v1::Delivery>, Status> {
        if !self.is_readable() {
            return Ok(blocks::gap(positions));
        }

        let read = self.with_store(move |store| store.read(positions, bytes_max)).await;
        read.map_err(|error| {
            unavailable(format!(
                "the agent cannot read the messages in its data directory: {error}"
            ))
        })
    }

    /// Reads positions that this agent lacks. Returns a gap only if no member has the first one, because a named reader
    /// would never come back to it.
    async fn read_hole(
        &self,
        positions: Range<u64>,
        source: &mut Option<Connection>,
        began: Instant,
    ) -> Result<Vec<v1::Delivery>, Status> {
        // The members of a working group, and since when they have been the same.
        let mut steady = (None, began);

        loop {
            let members = self.members();
            let asked = members.clone().unwrap_or_default();
            let answer = self.read_members(positions.clone(), asked, source).await;

            // An agent that is neither durable nor an observer is in a group without archives.
            let may_have_members = self.store.is_some() || self.node.observes();
            let is_open = answer.is_partial || (members.is_none() && may_have_members);
            if !blocks::is_gap(&answer.found) || !is_open || self.is_settled(positions.start).await
            {
                return Ok(answer.found);
            }

            let working = members.filter(|_| self.group.has(Need::Majority));
            if working != steady.0 {
                steady = (working, Instant::now());
            }
            match steady {
                // The group would have removed a member that had failed. So this one accepts no calls at all.
                (Some(_), since) if since.elapsed() > GROUP_TIMEOUT => return Ok(answer.found),
                (None, _) if began.elapsed() > GROUP_TIMEOUT => return Err(cut_off(&positions)),
                _ => sleep(RETRY_DELAY + began.elapsed() / 4).await,
            }
        }
    }

    /// Whether the members are known to lack this position, so that a reader need not wait for them.
    async fn is_settled(&self, position: u64) -> bool {
        if !self.is_readable() {
            return false;
        }
        if !self.summary.borrow().is_new {
            // Nobody was asked for the positions that the own limits exclude.
            let summary = self.summary.borrow();
            let was_asked_for = summary
                .held
                .last()
                .is_some_and(|last| (summary.floor..last.end).contains(&position));
            return summary.is_complete && was_asked_for;
        }

        // The gap is from the log of an earlier release, whose members had no archives.
        let last = self.node.last_view().await.filter(|_| self.node.view().is_none());
        last.is_some_and(|last| last.stored > 0 && !last.has_left)
    }

    /// Asks one member after the other, until one has the first of these positions.
    async fn read_members(
        &self,
        mut positions: Range<u64>,
        mut members: Vec<Member>,
        source: &mut Option<Connection>,
    ) -> Answer {
        members.sort_by_key(|member| source.as_ref().is_none_or(|it| it.member != *member));
        let mut is_partial = false;

        for member in members {
            let connected = match source.take().filter(|source| source.member == member) {
                Some(connection) => Ok(Some(connection)),
                None => self.connect(member).await,
            };
            is_partial |= connected.is_err();
            let Ok(Some(mut connection)) = connected else { continue };

            match self.read_at(&mut connection, positions.clone()).await {
                Ok(found) if blocks::is_gap(&found) => positions.end = blocks::end(&found),
                Ok(found) => {
                    *source = Some(connection);
                    return Answer { found, is_partial };
                }
                Err(_) => is_partial = true,
            }
        }
        Answer { found: blocks::gap(positions), is_partial }
    }
}

impl Reader {
    /// Waits for the next blocks. None if the agent stops.
    async fn next(&mut self) -> Option<Result<Vec<v1::Delivery>, Status>> {
        let cursor = match self.cursor {
            Some(cursor) => cursor,
            None => self.archive.log.begin().await?,
        };

        let found = self.read(cursor).await;
        if self.archive.log.is_stale(cursor) {
            return Some(Err(refused(Code::Aborted, REPLACED)));
        }

        if let Some(Ok(found)) = &found {
            let position = blocks::end(found);
            self.bookmark.store(position, Ordering::Relaxed);
            self.cursor = Some(Cursor { position, ..cursor });
        }
        found
    }

    async fn read(&mut self, cursor: Cursor) -> Option<Result<Vec<v1::Delivery>, Status>> {
        loop {
            if let Some(block) = self.backlog.pop() {
                return Some(Ok(vec![block]));
            }

            let (recent, _) = self.archive.read_memory(cursor, self.portion).await?;
            let is_doubtful = || self.archive.log.end_of_doubt(cursor.position).is_some();
            let is_missing = blocks::is_gap(&recent) || blocks::begins_with_loss(&recent);
            if self.depth == Depth::Memory || !(is_missing || is_doubtful()) {
                self.source = None;
                return Some(Ok(recent));
            }

            if let Err(error) = Box::pin(self.fill_backlog(cursor.position, recent)).await? {
                return Some(Err(error));
            }
        }
    }

    async fn fill_backlog(
        &mut self,
        position: u64,
        recent: Vec<v1::Delivery>,
    ) -> Option<Result<(), Status>> {
        let archive = Arc::clone(&self.archive);
        let mut source = self.source.take();
        let read = async move {
            match archive.read_older(position, recent, &mut source).await {
                (Ok(found), turn) => (found, turn, Ok(source)),
                (Err(error), turn) => (Vec::new(), turn, Err(error)),
            }
        };

        let filled = tokio::select! {
            biased;
            () = self.archive.closing.requested() => None,
            filled = self.backlog.fill(&self.archive.read_limits, read) => filled,
        };
        Some(filled?.map(|source| self.source = source))
    }
}

/// Chooses between a loss and the answer of the store. A loss begins at the end of the memory, so the store may have
/// some of its messages.
fn instead_of_loss(stored: Vec<v1::Delivery>, loss: Vec<v1::Delivery>) -> Vec<v1::Delivery> {
    let end = blocks::end(&stored);
    if blocks::is_gap(&stored) {
        blocks::clip_all(loss, 1..end).collect()
    } else if blocks::begins_with_loss(&stored) {
        // Only the whole loss tells a reader that it has passed a part of it.
        loss
    } else {
        stored
    }
}

/// Takes the blocks apart for a client that wants single messages.
fn unpack(batch: Vec<v1::Delivery>, portion: Portion) -> impl Iterator<Item = v1::Delivery> {
    batch.into_iter().flat_map(move |block| {
        let is_wanted = portion == Portion::Blocks || block.sizes.is_empty();
        let (whole, parts) = if is_wanted { (Some(block), None) } else { (None, Some(block)) };

        let events = parts.into_iter().flat_map(v1::Delivery::into_events);
        iter::chain(whole, events.map(|kind| v1::Delivery { kind: Some(kind), ..<_>::default() }))
    })
}

fn cut_off(positions: &Range<u64>) -> Status {
    let Range { start, end } = positions;
    let mut error = unavailable(format!(
        "the agent lacks the messages at positions {start} to {}, and cannot reach the members that may have them; \
         run `roundelay doctor`, or begin at position {end}",
        end - 1
    ));

    error.metadata_mut().insert(CUT_OFF, MetadataValue::from_static("true"));
    error
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_client::api::v1::delivery::Kind;

    fn batch(kind: Kind) -> Vec<v1::Delivery> {
        vec![v1::Delivery { kind: Some(kind), ..<_>::default() }]
    }

    fn loss(after: u64, to: u64) -> Vec<v1::Delivery> {
        batch(Kind::Loss(v1::Loss { after, to }))
    }

    #[test]
    fn loss_hides_no_stored_message() {
        let message = batch(Kind::Message(v1::Message { position: 8, ..<_>::default() }));

        assert_eq!(instead_of_loss(blocks::gap(5..8), loss(4, 20)), loss(4, 7));
        assert_eq!(instead_of_loss(message.clone(), loss(4, 20)), message);
        assert_eq!(instead_of_loss(loss(8, 20), loss(4, 20)), loss(4, 20));
    }
}
