//! The last ordered messages, which clients read at their own pace.
//!
//! The log has two sources: the node, and a member while the agent observes. Both deliver the same order, and they
//! overlap when the role changes. So each position counts the first time that it arrives.

use super::payloads::Payloads;
use futures_util::{Stream, stream};
use roundelay::{
    Delivered, Delivery, Name, Node,
    core::{bootstrap::GroupId, roles::Plan, view::EPOCH_VIEWS},
};
use roundelay_client::api::{
    refused,
    v1::{self, delivery::Kind},
};
use std::{
    collections::VecDeque,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, Weak,
        atomic::{AtomicU64, Ordering},
    },
};
use tokio::sync::watch;
use tonic::{Code, Status};

/// The most entries, unless a connected client has not read the older ones.
const ENTRIES_MAX: usize = 10_000;
/// The memory limit of the log.
const BYTES_MAX: usize = (64 << 20) + ENTRIES_MAX * ENTRY_BYTES;
/// The memory of an entry without its payload, including spare capacity and allocator overhead.
const ENTRY_BYTES: usize = 192;

/// The last ordered messages. Every position from the first entry on is in exactly one entry.
#[derive(Default)]
pub(crate) struct MessageLog {
    stored: Mutex<Stored>,
    end: watch::Sender<End>,
    relayed: Payloads,
}

/// The end of the log.
#[derive(Clone, Copy, Default)]
struct End {
    /// How often a new group has replaced the old one, which restarts the positions.
    generation: u64,
    /// The last position.
    last: u64,
    /// The last position from before this agent joined. None until it has joined.
    joined_at: Option<u64>,
    is_closed: bool,
    /// The group of the positions. None until the agent has observed one.
    group: Option<GroupOfLog>,
}

/// Identifies the group whose order a log has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct GroupOfLog {
    pub(crate) id: GroupId,
    /// The first group in its history, or 0 if that is unknown.
    pub(crate) origin: u64,
}

/// A position in the total order of one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Cursor {
    generation: u64,
    pub(crate) position: u64,
}

#[derive(Default)]
struct Stored {
    /// The next position of each connected reader. The log keeps the messages from there on while
    /// it has memory, because a burst can be longer than [`ENTRIES_MAX`].
    bookmarks: Vec<Weak<AtomicU64>>,
    entries: VecDeque<Entry>,
    bytes: usize,
    /// Messages that were ever added.
    count: u64,
}

#[derive(Clone)]
enum Entry {
    /// A message from the node, and the observer that has sent it, if any. The name of a member is
    /// looked up when a client reads it.
    Message(Delivery, Option<Name>),
    /// A gap, or a message that an observer received from a member.
    Api(Kind),
}

impl GroupOfLog {
    /// The group of a member, unless its version does not report that.
    pub(crate) fn of_member(status: &v1::StatusResponse) -> Option<Self> {
        (status.group != 0).then(|| Self::new(status.group, status.view, status.origin))
    }

    pub(crate) fn of_plan(plan: &Plan) -> Self {
        Self::new(plan.group_id, plan.view, plan.origin)
    }

    fn new(run: u64, view: u64, origin: u64) -> Self {
        Self { id: GroupId { run, lineage: view / EPOCH_VIEWS }, origin }
    }

    /// Whether this group continues the positions of the other one, as after a recovery without a quorum.
    fn continues(self, before: Self) -> bool {
        let is_unrelated = self.origin != before.origin && self.origin != 0 && before.origin != 0;
        self.id.run == before.id.run || (self.id.lineage > before.id.lineage && !is_unrelated)
    }
}

impl Entry {
    /// The first and the last position of the entry.
    fn positions(&self) -> (u64, u64) {
        match self {
            Self::Message(delivery, _) => (delivery.position, delivery.position),
            Self::Api(kind) => kind.positions(),
        }
    }

    fn last(&self) -> u64 {
        self.positions().1
    }

    /// The part of the entry after this position, if there is one.
    fn after(self, known: u64) -> Option<Self> {
        let (first, last) = self.positions();
        if last <= known || last < first {
            return None;
        }

        let from = first.max(known + 1);
        Some(match self {
            Self::Api(Kind::Missed(_)) => Self::Api(Kind::Missed(v1::Missed { from, to: last })),
            Self::Api(Kind::Loss(_)) => {
                Self::Api(Kind::Loss(v1::Loss { after: from - 1, to: last }))
            }
            message => message,
        })
    }

    /// The payload, if the entry is a message.
    fn payload(&self) -> Option<&[u8]> {
        match self {
            Self::Message(Delivery { payload, .. }, _)
            | Self::Api(Kind::Message(v1::Message { payload, .. })) => Some(payload),
            Self::Api(_) => None,
        }
    }

    fn bytes(&self) -> usize {
        ENTRY_BYTES + self.payload().map_or(0, <[u8]>::len)
    }
}

impl MessageLog {
    /// The last position.
    pub(crate) fn last(&self) -> u64 {
        self.end.borrow().last
    }

    /// The last position that was delivered here or before this agent joined.
    pub(crate) fn reached(&self) -> u64 {
        let end = self.end.borrow();
        end.last.max(end.joined_at.unwrap_or_default())
    }

    /// Registers a reader, until the result is dropped.
    fn bookmark(&self, position: u64) -> Arc<AtomicU64> {
        let bookmark = Arc::new(AtomicU64::new(position));
        let bookmarks = &mut self.stored().bookmarks;
        // A search for each new reader would take quadratic time.
        if bookmarks.len() == bookmarks.capacity() {
            bookmarks.retain(|bookmark| bookmark.strong_count() > 0);
            bookmarks.reserve(bookmarks.len());
        }
        bookmarks.push(Arc::downgrade(&bookmark));
        bookmark
    }

    /// This position in the current order.
    pub(crate) fn cursor(&self, position: u64) -> Cursor {
        Cursor { generation: self.end.borrow().generation, position }
    }

    /// The position of the next message, or None until this agent has joined.
    fn next(&self) -> Option<Cursor> {
        let end = self.end.borrow();
        Some(Cursor { generation: end.generation, position: end.last.max(end.joined_at?) + 1 })
    }

    /// Waits until this agent has joined. Returns the first position after that.
    async fn begin(&self) -> Option<Cursor> {
        let mut end = self.end.subscribe();
        let ready = end.wait_for(|end| end.is_closed || end.joined_at.is_some()).await;
        let end = *ready.expect("`self` holds the sender");
        Some(Cursor { generation: end.generation, position: end.joined_at? + 1 })
    }

    /// Notes that this agent has joined after this position.
    pub(crate) fn note_joined(&self, position: u64) {
        self.end.send_modify(|end| _ = end.joined_at.get_or_insert(position));
    }

    /// Whether this is a position in the order of a group that no longer exists.
    pub(crate) fn is_stale(&self, cursor: Cursor) -> bool {
        self.end.borrow().generation != cursor.generation
    }

    /// The group of the positions, if the agent has observed one.
    pub(crate) fn group(&self) -> Option<GroupOfLog> {
        self.end.borrow().group
    }

    /// Whether the positions of this group are unrelated to those in the log.
    pub(crate) fn is_replaced_by(&self, group: GroupOfLog) -> bool {
        self.group().is_some_and(|before| !group.continues(before))
    }

    /// Notes that the next entries come from this group.
    pub(crate) fn enter_group(&self, group: GroupOfLog) {
        if self.is_replaced_by(group) {
            self.start_over();
        }
        self.end.send_if_modified(|end| end.group.replace(group) != Some(group));
    }

    /// Whether the log has another message at the position of this one.
    pub(crate) fn contradicts(&self, message: &v1::Message) -> bool {
        let stored = self.stored();
        let at = stored.entries.partition_point(|entry| entry.last() < message.position);

        let (position, time, payload) = match stored.entries.get(at) {
            Some(Entry::Message(it, _)) => (it.position, it.time, &it.payload),
            Some(Entry::Api(Kind::Message(it))) => (it.position, it.time, &it.payload),
            Some(Entry::Api(_)) | None => return false,
        };
        position == message.position && (time, payload) != (message.time, &message.payload)
    }

    /// Clears the log, because the group was replaced or restored.
    pub(crate) fn start_over(&self) {
        let mut stored = self.stored();
        stored.entries = VecDeque::new();
        stored.bytes = 0;
        self.end.send_modify(|end| *end = End { generation: end.generation + 1, ..End::default() });
    }

    /// How many messages were delivered here.
    pub(crate) fn count(&self) -> u64 {
        self.stored().count
    }

    /// Adds the next delivery. If messages may be lost, returns the position before them.
    pub(crate) fn add(&self, delivered: Delivered, origin: Option<&Name>) -> Option<u64> {
        if let Delivered::View(installed) = &delivered {
            if installed.view.number == 1 && self.last() > 0 {
                self.start_over();
            }
            self.note_joined(installed.position);
        }

        let after = self.last();
        match delivered {
            Delivered::Message(delivery) => {
                _ = self.push(Entry::Message(delivery, origin.cloned()));
            }
            Delivered::Missed { from, to } => {
                self.push(Entry::Api(Kind::Missed(v1::Missed { from, to })));
            }
            Delivered::View(view) if view.loss => {
                self.push(Entry::Api(Kind::Loss(v1::Loss { after, to: view.position })));
                return Some(after.min(view.position));
            }
            // An agent has no application state to save.
            Delivered::View(_) | Delivered::Restored { .. } | Delivered::Snapshot(_) => {}
        }
        None
    }

    /// Like [`MessageLog::add`], for a delivery that an observer received from a member.
    pub(crate) fn add_relayed(&self, mut kind: Kind) -> Option<u64> {
        let loss = if let Kind::Loss(loss) = &kind { Some(loss.after) } else { None };
        if let Kind::Message(v1::Message { payload, .. }) = &mut kind {
            *payload = self.relayed.detach(std::mem::take(payload));
        }

        let is_new = self.push(Entry::Api(kind));
        loss.filter(|_| is_new)
    }

    /// Adds the positions of an entry that the log does not have yet. Returns whether there are any.
    fn push(&self, entry: Entry) -> bool {
        let mut stored = self.stored();
        let Some(entry) = entry.after(self.last()) else { return false };

        let last = entry.last();
        stored.push(entry);
        self.end.send_modify(|end| end.last = last);
        true
    }

    /// Ends all readers.
    pub(crate) fn close(&self) {
        self.end.send_modify(|end| end.is_closed = true);
    }

    /// Waits for the entry at this position or after it, and returns it with the next position.
    /// None if the log is closed or a new group has replaced the old one.
    pub(crate) async fn read(
        &self,
        cursor: Cursor,
        name: impl Fn(&Delivery) -> String,
    ) -> Option<(Kind, Cursor)> {
        let Cursor { generation, position } = cursor;
        let is_ready =
            |end: &End| end.is_closed || end.generation != generation || end.last >= position;
        if !is_ready(&self.end.borrow()) {
            drop(self.end.subscribe().wait_for(is_ready).await.expect("`self` holds the sender"));
        }

        let entry = {
            let stored = self.stored();
            // `start_over` holds this lock, too.
            let end = *self.end.borrow();
            if end.is_closed || end.generation != generation {
                return None;
            }
            let at = stored.entries.partition_point(|entry| entry.last() < position);
            stored.entries.get(at)?.clone()
        };

        let (first, last) = entry.positions();
        if first > position {
            let missed = Kind::Missed(v1::Missed { from: position, to: first - 1 });
            return Some((missed, Cursor { generation, position: first }));
        }

        let next = Cursor { generation, position: last + 1 };
        let kind = match entry {
            Entry::Message(delivery, origin) => Kind::Message(v1::Message {
                position: delivery.position,
                time: delivery.time,
                sender: origin.map_or_else(|| name(&delivery), |origin| origin.to_string()),
                sequence: delivery.sequence,
                payload: delivery.payload,
            }),
            Entry::Api(Kind::Missed(_)) => Kind::Missed(v1::Missed { from: position, to: last }),
            Entry::Api(kind) => kind,
        };
        Some((kind, next))
    }

    /// Streams the entries from position `from`, or only new ones if that is 0. Also returns the
    /// first position, or 0 if the agent has not joined yet.
    pub(crate) fn follow(
        self: Arc<Self>,
        from: u64,
        node: Node,
    ) -> (u64, impl Stream<Item = Result<v1::Delivery, Status>>) {
        // The start is fixed now, so that the client receives all that it sends after this call.
        let start = if from == 0 { self.next() } else { Some(self.cursor(from)) };
        let first = start.map_or(0, |start| start.position);

        let reader = (self.bookmark(first), self, node, start);
        let entries = stream::unfold(Some(reader), |reader| async move {
            let (bookmark, log, node, cursor) = reader?;
            let cursor = match cursor {
                Some(cursor) => cursor,
                None => log.begin().await?,
            };

            let name = |delivery: &Delivery| node.name_of(delivery.sender);
            let Some((kind, next)) = log.read(cursor, name).await else {
                if !log.is_stale(cursor) {
                    return None;
                }
                let reason = "a new group has replaced the old one, or a backup was restored; its positions are used again";
                return Some((Err(refused(Code::Aborted, reason)), None));
            };

            bookmark.store(next.position, Ordering::Relaxed);
            Some((Ok(v1::Delivery { kind: Some(kind) }), Some((bookmark, log, node, Some(next)))))
        });
        (first, entries)
    }

    fn stored(&self) -> MutexGuard<'_, Stored> {
        // No change can panic halfway, so the state behind a poisoned lock is valid.
        self.stored.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Stored {
    /// Adds an entry, and drops the oldest ones beyond the limits.
    fn push(&mut self, entry: Entry) {
        self.bytes += entry.bytes();
        self.count += u64::from(entry.payload().is_some());
        self.entries.push_back(entry);

        let unread = self.first_unread();
        while self.bytes > BYTES_MAX
            || self.entries.len() > ENTRIES_MAX && self.entries[0].last() < unread
        {
            let oldest = self.entries.pop_front().expect("the log exceeds a limit");
            self.bytes -= oldest.bytes();
        }
    }

    /// The first position that a connected reader still needs.
    fn first_unread(&mut self) -> u64 {
        self.bookmarks.retain(|bookmark| bookmark.strong_count() > 0);

        let bookmarks = self.bookmarks.iter().filter_map(Weak::upgrade);
        bookmarks.map(|bookmark| bookmark.load(Ordering::Relaxed)).min().unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay::NodeId;

    fn message(position: u64) -> Delivered {
        Delivered::Message(Delivery {
            position,
            time: position,
            sender: NodeId::from_name("a"),
            incarnation: 1,
            sequence: position,
            payload: vec![0; 3].into(),
        })
    }

    #[test]
    fn burst_is_kept_for_a_connected_reader() {
        let log = MessageLog::default();
        let bookmark = log.bookmark(5);
        (1..20_000).for_each(|position| _ = log.add(message(position), None));
        assert_eq!(log.stored().entries[0].positions(), (5, 5));

        drop(bookmark);
        log.add(message(20_000), None);
        assert_eq!(log.stored().entries.len(), ENTRIES_MAX);
    }

    #[tokio::test]
    async fn readers_are_told_of_gaps() {
        let log = MessageLog::default();
        let read = async |position| {
            let read = log.read(log.cursor(position), |_| "a".into()).await;
            read.map(|(kind, next)| (kind, next.position))
        };

        log.add(message(1), None);
        log.add(Delivered::Missed { from: 2, to: 4 }, None);
        log.add(message(5), None);
        assert!(matches!(read(1).await, Some((Kind::Message(_), 2))));
        assert_eq!(read(3).await, Some((Kind::Missed(v1::Missed { from: 3, to: 4 }), 5)));
        assert!(matches!(read(5).await, Some((Kind::Message(_), 6))));

        for position in 6..=ENTRIES_MAX as u64 + 10 {
            log.add(message(position), None);
        }
        assert_eq!(read(2).await, Some((Kind::Missed(v1::Missed { from: 2, to: 10 }), 11)));

        let next = log.last() + 1;
        let (waited, ()) = tokio::join!(read(next), async {
            tokio::task::yield_now().await;
            log.add(message(next), None);
        });
        assert!(matches!(waited, Some((Kind::Message(_), _))));

        log.close();
        assert_eq!(read(next + 1).await, None);
    }

    fn relayed(position: u64) -> Kind {
        Kind::Message(v1::Message { position, ..v1::Message::default() })
    }

    fn positions(log: &MessageLog) -> Vec<(u64, u64)> {
        log.stored().entries.iter().map(Entry::positions).collect()
    }

    #[test]
    fn each_position_counts_once() {
        let log = MessageLog::default();
        (1..=3).for_each(|position| _ = log.add_relayed(relayed(position)));

        // The node catches up from an earlier position, and overtakes the member.
        log.add(Delivered::Missed { from: 1, to: 2 }, None);
        (3..=4).for_each(|position| _ = log.add(message(position), None));
        log.add_relayed(relayed(4));
        assert_eq!(log.add_relayed(Kind::Loss(v1::Loss { after: 2, to: 4 })), None);
        log.add_relayed(Kind::Missed(v1::Missed { from: 3, to: 6 }));

        assert_eq!(positions(&log), [(1, 1), (2, 2), (3, 3), (4, 4), (5, 6)]);
        assert_eq!(log.count(), 4);
    }

    #[test]
    fn only_a_recovered_group_continues_the_positions() {
        let log = MessageLog::default();
        log.enter_group(GroupOfLog::new(7, 3, 7));
        log.add_relayed(relayed(1));

        log.enter_group(GroupOfLog::new(8, EPOCH_VIEWS + 1, 7));
        assert_eq!(log.last(), 1);

        // A new group has high view numbers if its fencing tokens start high.
        log.enter_group(GroupOfLog::new(9, 5 * EPOCH_VIEWS, 9));
        assert_eq!(log.last(), 0);
    }

    #[tokio::test]
    async fn new_group_ends_old_readers() {
        let log = MessageLog::default();
        log.add(message(1), None);
        let cursor = log.cursor(2);

        let (read, ()) = tokio::join!(log.read(cursor, |_| "a".into()), async {
            tokio::task::yield_now().await;
            log.start_over();
            log.add(message(1), None);
            log.add(message(2), None);
        });
        assert!(read.is_none() && log.is_stale(cursor));
        assert_eq!(log.next(), None, "the agent has not joined yet");

        log.note_joined(1);
        assert_eq!(log.begin().await, Some(log.cursor(2)));
        assert_eq!(log.next(), Some(log.cursor(3)));
    }
}
