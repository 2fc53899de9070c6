//! The last ordered messages, which clients read at their own pace. The archive has the older ones.
//!
//! The log has two sources: the node, and a member while the agent observes. Both deliver the same order, and they
//! overlap when the role changes. So each position counts the first time that it arrives.

mod arrivals;
mod ids;
mod reading;

use crate::{payloads::Payloads, peer};
use arrivals::Arrivals;
use bytes::Bytes;
use ids::Ids;
pub(crate) use ids::window as id_window;
pub(crate) use reading::Portion;
use roundelay::{
    Delivered, Delivery, MessageId, Name,
    core::{bootstrap::GroupId, id::hash64, roles::Plan, view::EPOCH_VIEWS},
    host::{clock::wall_ms, limits::ordered_messages},
};
use roundelay_client::{
    api::v1::{self, delivery::Kind},
    history::Group,
};
use std::{
    collections::VecDeque,
    ops::Range,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, Weak,
        atomic::{AtomicU64, Ordering},
    },
};
use tokio::sync::watch;

/// The memory limit for the payloads of a full log.
const PAYLOAD_BYTES_MAX: usize = 64 << 20;
/// The memory of an entry without its payload, including spare capacity and allocator overhead.
const ENTRY_BYTES: usize = 192;

/// A delivery, the observer that has sent it through a member, and its id.
pub(crate) type Labeled = (Delivered, Option<Name>, Option<MessageId>);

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
    /// The size of all entries so far.
    bytes: u64,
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
    pub(crate) generation: u64,
    pub(crate) position: u64,
}

#[derive(Default)]
struct Stored {
    /// The next position of each connected reader. The log keeps the messages from there on while
    /// it has memory, because a burst can be longer than [`ordered_messages`].
    bookmarks: Vec<Weak<AtomicU64>>,
    entries: VecDeque<Entry>,
    bytes: usize,
    /// Messages that were ever added.
    count: u64,
    ids: Ids,
    /// The positions that the node has caught up with after a gap. They may have second copies of messages in the gap,
    /// which the other members hide.
    doubt: Range<u64>,
    arrivals: Arrivals,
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
    /// The group of a member, if it knows one.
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
        let group = |it: Self| Group::new(it.id.run, it.id.lineage, it.origin);
        group(self).continues(group(before))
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
            Self::Api(Kind::Missed(gap)) => Self::Api(Kind::Missed(v1::Missed { from, ..gap })),
            // A loss also concerns the messages that this log has, because the group may lack them.
            whole => whole,
        })
    }

    /// The payload, if the entry is a message.
    fn payload(&self) -> Option<&Bytes> {
        match self {
            Self::Message(Delivery { payload, .. }, _)
            | Self::Api(Kind::Message(v1::Message { payload, .. })) => Some(payload),
            Self::Api(_) => None,
        }
    }

    /// Whether the entry stands for messages that the log lacks.
    fn is_gap(&self) -> bool {
        matches!(self, Self::Api(Kind::Missed(missed)) if missed.repeats == 0)
    }

    /// Whether the entry is a gap or a loss. The archive may have messages at its positions.
    fn lacks_messages(&self) -> bool {
        self.is_gap() || matches!(self, Self::Api(Kind::Loss(_)))
    }

    fn bytes(&self) -> usize {
        ENTRY_BYTES + self.payload().map_or(0, Bytes::len)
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

    /// How often the positions have started again.
    pub(crate) fn generation(&self) -> u64 {
        self.end.borrow().generation
    }

    /// The position of the oldest message.
    pub(crate) fn first_message(&self) -> Option<u64> {
        self.stored().entries.iter().find(|entry| entry.payload().is_some()).map(Entry::last)
    }

    /// The position of the first of the last `count` messages, or 1 if there are fewer. Positions jump after a loss, so a
    /// subtraction would not find it.
    pub(crate) fn start_of_last(&self, count: usize) -> u64 {
        let stored = self.stored();
        let mut messages = stored.entries.iter().rev().filter(|entry| entry.payload().is_some());
        messages.nth(count - 1).map_or(1, Entry::last)
    }

    /// Whether this position has the second copy of a message.
    pub(crate) fn is_repetition(&self, position: u64) -> bool {
        let stored = self.stored();
        let entry = stored.at(position).filter(|entry| entry.last() == position);
        matches!(entry, Some(Entry::Api(kind)) if kind.is_repetition())
    }

    /// The positions after the last gap or loss, and the size of their payloads.
    pub(crate) fn newest_run(&self) -> (Range<u64>, u64) {
        let stored = self.stored();
        let end = self.last() + 1;

        let run = stored.entries.iter().rev().take_while(|entry| !entry.lacks_messages());
        run.fold((end..end, 0), |(_, bytes), entry| {
            (entry.positions().0..end, bytes + entry.payload().map_or(0, Bytes::len) as u64)
        })
    }

    /// Whether the entries from this position on fill half of the log.
    pub(crate) fn is_half_full_from(&self, position: u64) -> bool {
        let half = PAYLOAD_BYTES_MAX / 2;
        let stored = self.stored();
        stored.bytes > half && stored.starting_at(position).map(Entry::bytes).sum::<usize>() > half
    }

    /// If the log may show a second copy of a message at this position, returns the first one where it cannot.
    pub(crate) fn end_of_doubt(&self, position: u64) -> Option<u64> {
        let Stored { doubt, ids, .. } = &*self.stored();
        let doubt = doubt.start..doubt.end.min(ids.last + 1);
        doubt.contains(&position).then_some(doubt.end)
    }

    /// Notes that no member knows those positions better.
    pub(crate) fn clear_doubt(&self) {
        self.stored().doubt = 0..0;
    }

    /// Completes when the messages since this call fill a good part of the log.
    pub(crate) fn next_burst(&self) -> impl Future<Output = ()> + use<> {
        let mut end = self.end.subscribe();
        let before = *end.borrow();
        let last = before.last + ordered_messages() as u64 / 4;
        let bytes = before.bytes + PAYLOAD_BYTES_MAX as u64 / 16;

        async move { drop(end.wait_for(|end| end.last >= last || end.bytes >= bytes).await) }
    }

    /// Registers a reader, until the result is dropped.
    pub(crate) fn bookmark(&self, position: u64) -> Arc<AtomicU64> {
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

    /// Frees the messages that a bookmark has passed. Otherwise the next message would free them.
    pub(crate) fn trim(&self) {
        self.stored().trim();
    }

    /// This position in the current order.
    pub(crate) fn cursor(&self, position: u64) -> Cursor {
        Cursor { generation: self.end.borrow().generation, position }
    }

    /// The position of the next message, or None until this agent has joined.
    pub(crate) fn next(&self) -> Option<Cursor> {
        let end = self.end.borrow();
        Some(Cursor { generation: end.generation, position: end.last.max(end.joined_at?) + 1 })
    }

    /// Waits until this agent has joined. Returns the first position after that.
    pub(crate) async fn begin(&self) -> Option<Cursor> {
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
        let (position, time, payload) = match stored.at(message.position) {
            Some(Entry::Message(it, _)) => (it.position, it.time, &it.payload),
            Some(Entry::Api(Kind::Message(it))) => (it.position, it.time, &it.payload),
            Some(Entry::Api(_)) | None => return false,
        };
        position == message.position && (time, payload) != (message.time, &message.payload)
    }

    /// Clears the log, because the group was replaced or restored.
    pub(crate) fn start_over(&self) {
        self.change(Stored::start_over);
    }

    /// The minute in which a recent message arrived here, in milliseconds since 1970.
    pub(crate) fn arrival_ms(&self, position: u64) -> Option<u64> {
        self.stored().arrivals.minute_ms(position)
    }

    /// How many messages were delivered here.
    pub(crate) fn count(&self) -> u64 {
        self.stored().count
    }

    /// Counts the messages from this position on among the last `limit` entries, and returns whether there may be more.
    /// Positions jump after a loss, so their difference is no count.
    pub(crate) fn count_from(&self, position: u64, limit: usize) -> (u64, bool) {
        let mut first = self.reached() + 1;
        let mut count = 0;

        for entry in
            self.stored().entries.iter().rev().take(limit).take_while(|it| it.last() >= position)
        {
            (first, _) = entry.positions();
            count += u64::from(entry.payload().is_some());
        }
        (count, position < first)
    }

    /// Whether the node has delivered the messages up to this position, and those from before its view.
    pub(crate) fn has_ids_up_to(&self, position: u64) -> bool {
        let ids = &self.stored().ids;
        ids.last >= position.max(ids.view_position)
    }

    /// Whether the log knows the id of each message after this position.
    pub(crate) fn has_ids_after(&self, position: u64) -> bool {
        self.stored().ids.is_complete_after(position)
    }

    /// Whether the node has missed messages whose ids would still count.
    pub(crate) fn lacks_ids(&self) -> bool {
        self.stored().ids.has_gap()
    }

    /// The ids that count, as far as the log still has their messages.
    pub(crate) fn ids(&self) -> Vec<peer::SentId> {
        let ids: Vec<MessageId> = self.stored().ids.all().collect();
        let describe = |id: MessageId| {
            let (position, payload) = self.find(id)?;
            Some(peer::SentId {
                series: id.series,
                number: id.number,
                position,
                content: hash64(&payload?),
            })
        };
        ids.into_iter().filter_map(describe).collect()
    }

    /// Whether the log lacks this id, but has a later one of its series.
    pub(crate) fn has_forgotten(&self, id: MessageId) -> bool {
        let ids = &self.stored().ids;
        ids.position_of(id).is_none() && ids.all().any(|it| follows(it, id))
    }

    /// The position of the message with this id, and its payload unless that has left the log.
    pub(crate) fn find(&self, id: MessageId) -> Option<(u64, Option<Bytes>)> {
        let stored = self.stored();
        let position = stored.ids.position_of(id)?;

        let entry = stored.at(position).filter(|entry| entry.last() == position);
        Some((position, entry.and_then(Entry::payload).cloned()))
    }

    /// Waits until the log [has the ids](Self::has_ids_up_to) up to this position.
    pub(crate) async fn wait_for_ids(&self, position: u64) {
        let mut end = self.end.subscribe();
        while !self.has_ids_up_to(position) {
            end.changed().await.expect("`self` holds the sender");
        }
    }

    /// Waits until the log has this position, or is closed.
    pub(crate) async fn wait_for(&self, position: u64) {
        let mut end = self.end.subscribe();
        drop(end.wait_for(|end| end.is_closed || end.last >= position).await);
    }

    /// Adds the next deliveries. Wherever messages may be lost, returns the position before them.
    pub(crate) fn add_all(&self, batch: impl IntoIterator<Item = Labeled>) -> Vec<u64> {
        self.change(|stored, end| batch.into_iter().filter_map(|it| stored.add(it, end)).collect())
    }

    /// Like [`MessageLog::add_all`], for a delivery that an observer received from a member.
    pub(crate) fn add_relayed(&self, mut kind: Kind) -> Option<u64> {
        let loss = if let Kind::Loss(loss) = &kind { Some(loss.after) } else { None };
        if let Kind::Message(v1::Message { payload, .. }) = &mut kind {
            *payload = self.relayed.detach(payload);
        }

        let is_new = self.change(|stored, end| stored.push(Entry::Api(kind), end));
        loss.filter(|_| is_new)
    }

    /// Changes the entries and their end together, and wakes the readers once.
    fn change<T: Default>(&self, change: impl FnOnce(&mut Stored, &mut End) -> T) -> T {
        let mut stored = self.stored();
        let mut result = T::default();

        self.end.send_modify(|end| {
            let before = *end;
            result = change(&mut stored, end);

            let first = if end.generation == before.generation { before.last + 1 } else { 1 };
            // Earlier messages come from the disk or from a catch-up, long after they were sent.
            if let Some(joined_at) = end.joined_at {
                stored.arrivals.note(first.max(joined_at + 1), wall_ms());
            }
        });
        stored.trim();
        result
    }

    /// Ends all readers.
    pub(crate) fn close(&self) {
        self.end.send_modify(|end| end.is_closed = true);
    }

    fn stored(&self) -> MutexGuard<'_, Stored> {
        // No change can panic halfway, so the state behind a poisoned lock is valid.
        self.stored.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Stored {
    /// The entry that has this position, or the next one.
    fn at(&self, position: u64) -> Option<&Entry> {
        self.starting_at(position).next()
    }

    fn starting_at(&self, position: u64) -> impl Iterator<Item = &Entry> {
        self.entries.range(self.entries.partition_point(|entry| entry.last() < position)..)
    }

    /// Adds the next delivery. If messages may be lost, returns the position before them.
    fn add(&mut self, (delivered, origin, id): Labeled, end: &mut End) -> Option<u64> {
        if let Delivered::View(installed) = &delivered {
            if installed.view.number == 1 && end.last > 0 {
                self.start_over(end);
            }
            end.joined_at.get_or_insert(installed.position);
            self.ids.view_position = installed.position;
            self.doubt.end = self.doubt.end.min(installed.position + 1);
        }

        match delivered {
            Delivered::Message(delivery) => {
                let position = delivery.position;
                let entry = match self.ids.add(position, id, delivery.payload.len()) {
                    Some(repeats) => Entry::Api(Kind::Missed(v1::Missed {
                        from: position,
                        to: position,
                        repeats,
                    })),
                    None => Entry::Message(delivery, origin),
                };
                self.push(entry, end);
            }
            Delivered::Missed { from, to } => {
                self.note_doubt(to);
                self.ids.skip_to(to);
                self.push(Entry::Api(missed(from, to)), end);
            }
            Delivered::View(view) if view.loss => {
                let after = end.last;
                self.ids.note_loss(view.position);
                self.push(Entry::Api(Kind::Loss(v1::Loss { after, to: view.position })), end);
                return Some(after.min(view.position));
            }
            // An agent has no application state to save.
            Delivered::View(_) | Delivered::Restored { .. } | Delivered::Snapshot(_) => {}
        }
        None
    }

    /// Notes that the node has missed the ids up to this position. It has all that count once it is in a view.
    fn note_doubt(&mut self, missed: u64) {
        let view = Some(self.ids.view_position).filter(|position| *position >= missed);
        let last = view.unwrap_or(u64::MAX).min(missed + id_window());
        self.doubt = missed + 1..last + 1;
    }

    /// Adds the positions of an entry that the log does not have yet. Returns whether there are any.
    fn push(&mut self, entry: Entry, end: &mut End) -> bool {
        let Some(entry) = entry.after(end.last) else { return false };

        end.last = entry.last();
        end.bytes += entry.bytes() as u64;
        self.bytes += entry.bytes();
        self.count += u64::from(entry.payload().is_some());
        self.entries.push_back(entry);
        true
    }

    fn start_over(&mut self, end: &mut End) {
        self.arrivals = Arrivals::default();
        self.entries = VecDeque::new();
        self.bytes = 0;
        self.ids = Ids::default();
        self.doubt = 0..0;
        *end = End { generation: end.generation + 1, ..End::default() };
    }

    /// Drops the oldest entries beyond the limits.
    fn trim(&mut self) {
        let entries_max = ordered_messages();
        let bytes_max = PAYLOAD_BYTES_MAX + entries_max * ENTRY_BYTES;

        let unread = if self.entries.len() > entries_max { self.first_unread() } else { 0 };
        while self.bytes > bytes_max
            || self.entries.len() > entries_max && self.entries[0].last() < unread
        {
            let oldest = self.entries.pop_front().expect("the log exceeds a limit");
            self.bytes -= oldest.bytes();
        }
    }

    /// The first position that a connected reader still needs.
    fn first_unread(&self) -> u64 {
        let bookmarks = self.bookmarks.iter().filter_map(Weak::upgrade);
        bookmarks.map(|bookmark| bookmark.load(Ordering::Relaxed)).min().unwrap_or(u64::MAX)
    }
}

fn missed(from: u64, to: u64) -> Kind {
    Kind::Missed(v1::Missed { from, to, repeats: 0 })
}

/// Whether `later` comes after `id` in the same series.
pub(crate) fn follows(later: MessageId, id: MessageId) -> bool {
    later.series == id.series && later.number > id.number
}

#[cfg(test)]
mod tests;
