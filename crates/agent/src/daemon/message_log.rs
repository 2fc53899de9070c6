//! The last ordered messages, which clients read at their own pace.

use crate::api::{payloads::Payloads, v1};
use roundelay::{Delivered, Delivery};
use std::{
    collections::VecDeque,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, Weak,
        atomic::{AtomicU64, Ordering},
    },
};
use tokio::sync::watch;

/// The most entries, unless a connected client has not read the older ones.
const ENTRIES_MAX: usize = 10_000;
/// The memory of the log.
const BYTES_MAX: usize = (64 << 20) + ENTRIES_MAX * ENTRY_BYTES;
/// The memory of an entry beside its payload, with spare capacity and the headers of allocations.
const ENTRY_BYTES: usize = 192;

/// The last ordered messages. Every position from the first entry on is in exactly one entry.
#[derive(Debug)]
pub(super) struct MessageLog {
    kept: Mutex<Kept>,
    end: watch::Sender<End>,
    relayed: Payloads,
}

/// The end of the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct End {
    /// How often a new group has replaced the old one, which restarts the positions.
    orders: u64,
    /// The last position.
    last: u64,
    /// The last position from before this agent joined. None until it has joined.
    past: Option<u64>,
    /// Whether the log is closed.
    is_over: bool,
}

impl End {
    /// The position of the next message.
    fn next(&self) -> Option<Cursor> {
        let past = self.past?;
        Some(Cursor { order: self.orders, position: self.last.max(past) + 1 })
    }
}

/// A position in the total order of one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cursor {
    order: u64,
    pub(super) position: u64,
}

/// The next position of a reader. The log keeps the messages from there on while it has memory, because a burst can
/// be longer than [`ENTRIES_MAX`].
#[derive(Debug)]
pub(super) struct Bookmark(AtomicU64);

impl Bookmark {
    pub(super) fn set(&self, position: u64) {
        self.0.store(position, Ordering::Relaxed);
    }
}

#[derive(Debug, Default)]
struct Kept {
    bookmarks: Vec<Weak<Bookmark>>,
    entries: VecDeque<Entry>,
    bytes: usize,
    /// Messages that were ever added.
    count: u64,
}

#[derive(Clone, Debug)]
enum Entry {
    Message(Delivery),
    /// A message that an observer received from a member.
    Heard(v1::Message),
    /// Messages that were delivered while this node was outside the group.
    Missed {
        from: u64,
        to: u64,
    },
    /// Positions whose messages are lost.
    Lost {
        after: u64,
        to: u64,
    },
}

impl Entry {
    fn first(&self) -> u64 {
        match self {
            Self::Message(delivery) => delivery.position,
            Self::Heard(message) => message.position,
            Self::Missed { from, .. } => *from,
            Self::Lost { after, .. } => after + 1,
        }
    }

    fn last(&self) -> u64 {
        match self {
            Self::Message(delivery) => delivery.position,
            Self::Heard(message) => message.position,
            Self::Missed { to, .. } | Self::Lost { to, .. } => *to,
        }
    }

    fn bytes(&self) -> usize {
        ENTRY_BYTES
            + match self {
                Self::Message(delivery) => delivery.payload.len(),
                Self::Heard(message) => message.payload.len(),
                Self::Missed { .. } | Self::Lost { .. } => 0,
            }
    }
}

impl MessageLog {
    pub(super) fn new() -> Self {
        Self { kept: Mutex::default(), end: watch::Sender::default(), relayed: Payloads::default() }
    }

    /// The last position.
    pub(super) fn last(&self) -> u64 {
        self.end.borrow().last
    }

    /// The last position that was delivered here or before this agent joined.
    pub(super) fn reached(&self) -> u64 {
        let end = self.end.borrow();
        end.last.max(end.past.unwrap_or_default())
    }

    /// Registers a reader, until the result is dropped.
    pub(super) fn bookmark(&self, position: u64) -> Arc<Bookmark> {
        let bookmark = Arc::new(Bookmark(position.into()));
        let bookmarks = &mut self.kept().bookmarks;
        bookmarks.retain(|bookmark| bookmark.strong_count() > 0);
        bookmarks.push(Arc::downgrade(&bookmark));
        bookmark
    }

    /// This position in the current order.
    pub(super) fn cursor(&self, position: u64) -> Cursor {
        Cursor { order: self.end.borrow().orders, position }
    }

    /// The position of the next message. None before this agent knows which messages are older than itself.
    pub(super) fn next(&self) -> Option<Cursor> {
        self.end.borrow().next()
    }

    /// Waits until this agent has joined. Returns the first position after that.
    pub(super) async fn begin(&self) -> Option<Cursor> {
        let mut end = self.end.subscribe();
        let there = end.wait_for(|end| end.is_over || end.past.is_some()).await;
        let end = *there.expect("this keeps the sender");
        Some(Cursor { order: end.orders, position: end.past? + 1 })
    }

    /// Notes that this agent has joined after this position.
    pub(super) fn note_past(&self, position: u64) {
        self.end.send_if_modified(|end| {
            let is_new = end.past.is_none();
            end.past.get_or_insert(position);
            is_new
        });
    }

    /// Whether this is a position in the order of a group that no longer exists.
    pub(super) fn is_past(&self, cursor: Cursor) -> bool {
        self.end.borrow().orders != cursor.order
    }

    /// Clears the log, because a new group has replaced the old one.
    pub(super) fn start_over(&self) {
        let mut kept = self.kept();
        (kept.entries, kept.bytes) = (VecDeque::new(), 0);
        self.end.send_modify(|end| *end = End { orders: end.orders + 1, ..End::default() });
    }

    /// How many messages were delivered here.
    pub(super) fn count(&self) -> u64 {
        self.kept().count
    }

    /// Adds the next delivery. Returns the position after which messages may be lost, if any are.
    pub(super) fn add(&self, delivered: Delivered) -> Option<u64> {
        if let Delivered::View(installed) = &delivered {
            if installed.view.number == 1 && self.last() > 0 {
                self.start_over();
            }
            self.note_past(installed.position);
        }
        let after = self.last();
        let (entry, loss) = match delivered {
            Delivered::Message(delivery) => (Entry::Message(delivery), None),
            Delivered::Missed { from, to } => (Entry::Missed { from, to }, None),
            Delivered::View(view) if view.loss && view.position > after => {
                (Entry::Lost { after, to: view.position }, Some(after))
            }
            Delivered::View(view) => return view.loss.then_some(after),
            // An agent has no application state to save.
            Delivered::Restored { .. } | Delivered::Snapshot(_) => return None,
        };
        self.push(entry);
        loss
    }

    /// Adds a delivery that an observer received from a member.
    pub(super) fn add_relayed(&self, kind: v1::delivery::Kind) -> Option<u64> {
        use v1::delivery::Kind;
        let (entry, loss) = match kind {
            Kind::Message(message) => {
                let payload = self.relayed.detach(message.payload);
                (Entry::Heard(v1::Message { payload, ..message }), None)
            }
            Kind::Missed(v1::Missed { from, to }) => (Entry::Missed { from, to }, None),
            Kind::Loss(v1::Loss { after, to }) => (Entry::Lost { after, to }, Some(after)),
        };
        // Ignores positions that the log already has.
        if entry.first() <= self.last() || entry.last() < entry.first() {
            return None;
        }
        self.push(entry);
        loss
    }

    fn push(&self, entry: Entry) {
        let last = entry.last();
        let mut kept = self.kept();
        kept.bytes += entry.bytes();
        kept.count += u64::from(matches!(entry, Entry::Message(_) | Entry::Heard(_)));
        kept.entries.push_back(entry);
        let bookmarks = kept.bookmarks.iter().filter_map(Weak::upgrade);
        let unread = bookmarks.map(|it| it.0.load(Ordering::Relaxed)).min().unwrap_or(u64::MAX);
        while kept.bytes > BYTES_MAX
            || kept.entries.len() > ENTRIES_MAX && kept.entries[0].last() < unread
        {
            let oldest = kept.entries.pop_front().expect("it has more than it may");
            kept.bytes -= oldest.bytes();
        }
        drop(kept);
        self.end.send_modify(|end| end.last = last);
    }

    /// Whether the log is closed.
    pub(super) fn end(&self) {
        self.end.send_modify(|end| end.is_over = true);
    }

    /// Waits for the entry at this position or after it, and returns it with the next position.
    /// None if the log is closed or a new group has replaced the old one.
    pub(super) async fn read(
        &self,
        cursor: Cursor,
        name: impl Fn(&Delivery) -> String,
    ) -> Option<(v1::delivery::Kind, Cursor)> {
        let Cursor { order, position } = cursor;
        let is_there = |end: &End| end.is_over || end.orders != order || end.last >= position;
        if !is_there(&self.end.borrow()) {
            drop(self.end.subscribe().wait_for(is_there).await.expect("this keeps the sender"));
        }
        let entry = {
            let kept = self.kept();
            // `start_over` holds this lock, too.
            let end = *self.end.borrow();
            if end.is_over || end.orders != order {
                return None;
            }
            let at = kept.entries.partition_point(|entry| entry.last() < position);
            kept.entries.get(at)?.clone()
        };
        if entry.first() > position {
            let to = entry.first() - 1;
            let missed = v1::delivery::Kind::Missed(v1::Missed { from: position, to });
            return Some((missed, Cursor { order, position: to + 1 }));
        }
        let next = Cursor { order, position: entry.last() + 1 };
        let kind = match entry {
            Entry::Message(delivery) => v1::delivery::Kind::Message(v1::Message {
                position: delivery.position,
                time: delivery.time,
                sender: name(&delivery),
                sequence: delivery.sequence,
                payload: delivery.payload,
            }),
            Entry::Heard(message) => v1::delivery::Kind::Message(message),
            Entry::Missed { to, .. } => {
                v1::delivery::Kind::Missed(v1::Missed { from: position, to })
            }
            Entry::Lost { after, to } => v1::delivery::Kind::Loss(v1::Loss { after, to }),
        };
        Some((kind, next))
    }

    fn kept(&self) -> MutexGuard<'_, Kept> {
        // No change can panic halfway, so the state behind a poisoned lock is valid.
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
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
        let log = MessageLog::new();
        let bookmark = log.bookmark(5);
        (1..20_000).for_each(|position| _ = log.add(message(position)));
        assert_eq!(log.kept().entries[0].first(), 5);
        drop(bookmark);
        log.add(message(20_000));
        assert_eq!(log.kept().entries.len(), ENTRIES_MAX);
    }

    #[tokio::test]
    async fn everybody_reads_at_their_own_pace_and_hears_what_is_gone() {
        use v1::delivery::Kind;
        let log = MessageLog::new();
        let read = async |position| {
            let read = log.read(log.cursor(position), |_| "a".into()).await;
            read.map(|(kind, next)| (kind, next.position))
        };
        log.add(message(1));
        log.add(Delivered::Missed { from: 2, to: 4 });
        log.add(message(5));
        assert!(matches!(read(1).await, Some((Kind::Message(_), 2))));
        assert_eq!(read(3).await, Some((Kind::Missed(v1::Missed { from: 3, to: 4 }), 5)));
        assert!(matches!(read(5).await, Some((Kind::Message(_), 6))));

        for position in 6..=ENTRIES_MAX as u64 + 10 {
            log.add(message(position));
        }
        assert_eq!(read(2).await, Some((Kind::Missed(v1::Missed { from: 2, to: 10 }), 11)));

        let next = log.last() + 1;
        let (heard, ()) = tokio::join!(read(next), async {
            tokio::task::yield_now().await;
            log.add(message(next));
        });
        assert!(matches!(heard, Some((Kind::Message(_), _))));
        log.end();
        assert_eq!(read(next + 1).await, None);
    }

    #[tokio::test]
    async fn who_reads_the_order_of_a_group_that_is_no_more_is_told_nothing_of_the_next_one() {
        let log = MessageLog::new();
        log.add(message(1));
        let cursor = log.cursor(2);
        let (read, ()) = tokio::join!(log.read(cursor, |_| "a".into()), async {
            tokio::task::yield_now().await;
            log.start_over();
            log.add(message(1));
            log.add(message(2));
        });
        assert!(read.is_none() && log.is_past(cursor));
        assert_eq!(log.next(), None, "nobody knows yet what is new");
        log.note_past(1);
        assert_eq!(log.begin().await, Some(log.cursor(2)));
        assert_eq!(log.next(), Some(log.cursor(3)));
    }
}
