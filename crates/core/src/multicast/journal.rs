//! Tracks which entries of the durable log are on disk, and which are still needed (T9).

use super::{
    queue::Queue,
    stream::{Received, Stream},
    types::{Cut, Delivery, Line, LogEntry},
};
use crate::view::View;
use alloc::{boxed::Box, collections::VecDeque, vec::Vec};

/// The most anchors that are kept.
const ANCHORS_MAX: usize = 64;
/// Catch-up pauses while more entries than this wait for the disk.
const BACKLOG_MAX: u64 = 1024;
/// Catch-up may append this many bytes while the disk is full. The rest of the log's reserve stays for views.
const FULL_DISK_BYTES_MAX: usize = 8 << 20;
/// An entry of the log is about this much larger than its message.
const ENTRY_OVERHEAD: usize = 128;
/// The limits for the number of messages between two marks.
const MARK_MESSAGES_MIN: usize = 16;
const MARK_MESSAGES_MAX: usize = 1024;
/// A mark is written after at most this many bytes.
const MARK_BYTES: usize = 1 << 20;

/// The state of the durable log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Journal {
    /// The number of the last entry.
    last: u64,
    /// The number of the last entry on disk.
    durable: u64,
    /// The last entry that was received by catch-up.
    last_caught_up: u64,
    /// Messages of the view that are not on disk, oldest first.
    pending: VecDeque<Pending>,
    /// The view, if this node is in one.
    view: Option<View>,
    /// The entry that says that the last view began.
    began: Option<u64>,
    /// The delivered position in that entry, or in a later mark.
    marked: u64,
    /// Places where reading can start, oldest first. If there are too many, every second one is
    /// dropped, so that they still reach back as far as necessary.
    anchors: VecDeque<Anchor>,
    /// Entries up to this one are not needed.
    since: u64,
    /// The number of messages since the last anchor.
    messages: usize,
    /// The bytes of messages since the last anchor.
    bytes: usize,
    full_disk: Option<FullDisk>,
}

/// The use of the log's reserve since the disk has filled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct FullDisk {
    /// The bytes that catch-up has appended.
    used: usize,
    /// Whether this node does not ask for a place.
    rests: bool,
}

/// A message that is not on disk yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Pending {
    number: u64,
    sender: usize,
    sequence: u64,
}

/// A place in the log where reading can start.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Anchor {
    number: u64,
    view: u64,
    /// For each position of the view, the last sequence in the entries before. None at the
    /// beginning of a view, and outside one.
    received: Option<Vec<u64>>,
    /// The last position that was delivered here.
    position: u64,
    /// Reading from this anchor does not need the entries up to this one.
    since: u64,
}

impl Journal {
    /// Continues a log whose entries up to `last` are useless.
    pub(super) fn after(last: u64) -> Self {
        Self { last, durable: last, since: last, ..Self::default() }
    }

    /// Continues the log of an earlier instance. It keeps the anchors, so that the log is trimmed
    /// as usual even if the node restarts often. An anchor is set after `interval` messages.
    pub(super) fn restored(entries: &[LogEntry], interval: usize) -> Self {
        let since = entries.first().map_or(0, |entry| entry.number - 1);
        let mut journal = Self { since, ..Self::default() };

        for entry in entries {
            journal.last = entry.number;
            journal.restore(&entry.line, interval);
        }

        Self { durable: journal.last, view: None, ..journal }
    }

    fn restore(&mut self, line: &Line, interval: usize) {
        match line {
            Line::Began { view, position, .. } => self.note_began(view, *position),
            Line::Mark { view, position, since, .. } => {
                if *since > self.needed() || self.is_mark_due(interval) {
                    self.add_anchor(view.number, None, *position, *since);
                }
            }
            Line::Message { payload, .. } => self.count(payload.len()),
            Line::Learned(delivery) => self.note_caught_up(delivery, interval),
            Line::Missed { .. } | Line::Unlogged => {}
        }
    }

    /// Continues the log for another group, which needs none of the entries so far.
    pub(super) fn begin_new_group(self) -> Self {
        let Self { last, durable, last_caught_up, full_disk, .. } = self;
        Self { durable, last_caught_up, full_disk, ..Self::after(last) }
    }

    fn append(&mut self, line: Line) -> LogEntry {
        self.last += 1;
        LogEntry { number: self.last, line }
    }

    fn count(&mut self, bytes: usize) {
        self.messages += 1;
        self.bytes += bytes;
    }

    /// The entry for a new view.
    pub(super) fn begin(&mut self, view: &View, cut: &Cut, position: u64) -> LogEntry {
        let line =
            Line::Began { view: Box::new(view.clone()), cut: Box::new(cut.clone()), position };
        let entry = self.append(line);

        self.pending.clear();
        self.note_began(view, position);
        entry
    }

    fn note_began(&mut self, view: &View, position: u64) {
        // Other members may be missing messages of the view before, but not of earlier ones (V1).
        let since = self.needed().max(self.began.map_or(0, |number| number - 1));
        self.add_anchor(view.number, None, position, since);

        self.view = Some(view.clone());
        self.began = Some(self.last);
        self.marked = position;
    }

    /// Notes that the view continues without this node.
    pub(super) fn leave_view(&mut self) {
        self.view = None;
        self.began = None;
    }

    /// Returns to a view that the log contains.
    pub(super) fn resume(&mut self, view: &View) {
        self.view = Some(view.clone());
    }

    /// Adds an anchor at the last entry.
    fn add_anchor(&mut self, view: u64, received: Option<Vec<u64>>, position: u64, since: u64) {
        self.messages = 0;
        self.bytes = 0;

        if self.anchors.len() == ANCHORS_MAX {
            self.anchors = self.anchors.drain(..).step_by(2).collect();
        }
        self.anchors.push_back(Anchor { number: self.last, view, received, position, since });
    }

    /// Reading from the last anchor does not need the entries up to this one.
    fn needed(&self) -> u64 {
        self.anchors.back().map_or(self.since, |anchor| anchor.since)
    }

    /// The entry for a message that was received by catch-up.
    pub(super) fn catch_up(&mut self, delivery: &Delivery, interval: usize) -> LogEntry {
        let entry = self.append(Line::Learned(delivery.clone()));
        self.last_caught_up = entry.number;
        self.note_caught_up(delivery, interval);

        if let Some(disk) = &mut self.full_disk {
            disk.used += delivery.payload.len() + ENTRY_OVERHEAD;
        }
        entry
    }

    /// Outside a view, reading can start at any delivery.
    fn note_caught_up(&mut self, delivery: &Delivery, interval: usize) {
        self.count(delivery.payload.len());
        if self.view.is_none() && self.is_mark_due(interval) {
            self.add_anchor(0, None, delivery.position - 1, self.last - 1);
        }
    }

    /// The entry for a part of the order that no node keeps.
    pub(super) fn miss(&mut self, from: u64, to: u64) -> LogEntry {
        let entry = self.append(Line::Missed { from, to });
        self.last_caught_up = entry.number;
        entry
    }

    /// The entry for a message that was received or sent in the view. It must be on disk before it
    /// is acknowledged or sent.
    pub(super) fn receive(&mut self, sender: usize, sequence: u64, message: &Received) -> LogEntry {
        self.count(message.payload.len());
        let entry = self.fetch(sender, sequence, message);
        self.pending.push_back(Pending { number: entry.number, sender, sequence });
        entry
    }

    /// The entry for a message that was fetched for a cut.
    pub(super) fn fetch(&mut self, sender: usize, sequence: u64, message: &Received) -> LogEntry {
        let Received { time, payload } = message.clone();
        self.append(Line::Message { sender: sender as u16, sequence, time, payload })
    }

    /// Takes the next message of the view that is now on disk: its sender and sequence.
    pub(super) fn next_durable(&mut self) -> Option<(usize, u64)> {
        let pending = self.pending.pop_front_if(|pending| pending.number <= self.durable)?;
        Some((pending.sender, pending.sequence))
    }

    /// Whether all entries are on disk.
    pub(super) fn is_synced(&self) -> bool {
        self.durable == self.last
    }

    /// Whether everything that was received by catch-up is on disk.
    pub(super) fn is_catch_up_durable(&self) -> bool {
        self.durable >= self.last_caught_up
    }

    /// Whether so many entries wait for the disk that catch-up must pause.
    pub(super) fn is_behind(&self) -> bool {
        self.last - self.durable > BACKLOG_MAX
    }

    /// Notes the state of the disk. Returns whether catch-up has got room again.
    pub(super) fn note_disk(&mut self, is_full: bool, rests: bool) -> bool {
        let lacked_room = self.lacks_room();
        let before = self.full_disk.unwrap_or_default();

        self.full_disk = is_full.then_some(FullDisk { rests, ..before });
        lacked_room && !self.lacks_room()
    }

    /// Whether catch-up must pause to spare the reserve of the log (W6). A node that rests keeps its share until it
    /// enters a view. It then needs only the messages that the others still have.
    pub(super) fn lacks_room(&self) -> bool {
        self.full_disk.is_some_and(|disk| {
            disk.used >= FULL_DISK_BYTES_MAX || (disk.rests && self.view.is_none())
        })
    }

    /// Notes that the entries up to `number` are on disk. Returns the last entry that can now be
    /// trimmed. An anchor on disk keeps the log readable from position `first` on.
    pub(super) fn sync(&mut self, number: u64, first: u64) -> Option<u64> {
        self.durable = number.clamp(self.durable, self.last);

        let suffices = |anchor: &Anchor| anchor.position < first && anchor.number <= self.durable;
        let oldest_needed = self.anchors.iter().rposition(suffices)?;
        self.anchors.drain(..oldest_needed);

        let since = self.anchors[0].since;
        if since <= self.since {
            return None;
        }

        self.since = since;
        Some(since)
    }

    fn is_mark_due(&self, interval: usize) -> bool {
        let due = interval.clamp(MARK_MESSAGES_MIN, MARK_MESSAGES_MAX);
        self.messages >= due || self.bytes >= MARK_BYTES
    }

    /// The entry that marks the progress in the view, if one is due.
    pub(super) fn mark(
        &mut self,
        queue: &Queue,
        position: u64,
        interval: usize,
    ) -> Option<LogEntry> {
        if !self.is_mark_due(interval) {
            return None;
        }
        let view = self.view.clone()?;
        let number = view.number;

        // If a message of this view is stable and delivered, all members have begun the view, so
        // nobody requests messages from before it.
        let since = self.last_stable_anchor(number, queue).unwrap_or(0).max(self.needed());

        let entry = self.append_mark(view, queue, position, since);

        let received = queue.streams.iter().map(Stream::received).collect();
        self.add_anchor(number, Some(received), position, since);
        Some(entry)
    }

    /// The entry that saves the delivered position, if that has changed (T12). It is no anchor, because one for each
    /// heartbeat would displace the old ones, by which the log is trimmed.
    pub(super) fn mark_position(&mut self, queue: &Queue, position: u64) -> Option<LogEntry> {
        let view = self.view.as_ref().filter(|_| position > self.marked)?;
        Some(self.append_mark(view.clone(), queue, position, self.needed()))
    }

    fn append_mark(&mut self, view: View, queue: &Queue, position: u64, since: u64) -> LogEntry {
        self.marked = position;

        let delivered = queue.streams.iter().map(Stream::delivered).collect();
        self.append(Line::Mark { view: Box::new(view), delivered, position, since })
    }

    pub(super) fn check_invariants(&self) {
        assert!(self.durable <= self.last, "only appended entries are on disk");
        assert!(self.last_caught_up <= self.last, "entries from catch-up are appended");
        assert!(self.anchors.len() <= ANCHORS_MAX, "the anchors stay within their limit");

        if let Some(pending) = self.pending.back() {
            assert!(pending.number <= self.last, "pending messages are appended");
        }
    }

    /// The entry of the last anchor in `view` that follows only stable and delivered messages.
    fn last_stable_anchor(&self, view: u64, queue: &Queue) -> Option<u64> {
        let is_stable = |received: &[u64]| {
            let mut senders = queue.streams.iter().zip(received).enumerate();
            senders.all(|(sender, (stream, sequence))| {
                *sequence <= queue.receipts.stable(sender).min(stream.delivered())
            })
        };

        let mut of_view = self.anchors.iter().rev().filter(|anchor| anchor.view == view);
        let anchor = of_view.find(|anchor| anchor.received.as_deref().is_some_and(is_stable))?;
        Some(anchor.number)
    }
}
