//! The messages of one sender: reassembles fragments, detects gaps and tracks the sender's clock.

use super::types::{Body, Config, DELIVERY_OVERHEAD, UNSTABLE_MESSAGES_MAX};
use alloc::{
    collections::{BTreeMap, VecDeque},
    vec,
    vec::Vec,
};
use bytes::{Bytes, BytesMut};

/// The most ranges of missing messages that are requested from one sender at a time.
const RANGES_MAX: usize = 8;

/// A fragment of a message, or a whole message.
#[derive(Debug)]
pub(super) struct Fragment {
    pub(super) sequence: u64,
    pub(super) time: u64,
    pub(super) index: u32,
    pub(super) count: u32,
    pub(super) payload: Bytes,
}

impl Fragment {
    /// Whether a correct sender can have made this fragment.
    fn is_valid(&self, limits: &Limits) -> bool {
        self.index < self.count
            && self.count as usize <= limits.fragments
            && self.payload.len() <= limits.message
            && self.sequence > 0
    }

    /// The fragment as a message from its original sender.
    pub(super) fn data(self, collects: bool) -> Body {
        let Self { sequence, time, index, count, payload } = self;
        Body::Data { sequence, time, index, count, payload, collects }
    }

    /// The fragment as an answer to `Fetch`.
    pub(super) fn fetched(self, sender: u16) -> Body {
        let Self { sequence, time, index, count, payload } = self;
        Body::Fetched { sender, sequence, time, index, count, payload }
    }
}

/// Splits a message into fragments of at most `fragment_bytes`.
pub(super) fn fragments(
    sequence: u64,
    time: u64,
    payload: &Bytes,
    fragment_bytes: usize,
) -> impl Iterator<Item = Fragment> {
    let count = payload.len().div_ceil(fragment_bytes).max(1);

    (0..count).map(move |index| {
        let start = index * fragment_bytes;
        let payload = payload.slice(start..payload.len().min(start + fragment_bytes));
        Fragment { sequence, time, index: index as u32, count: count as u32, payload }
    })
}

/// The limits that every correct sender respects.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Limits {
    /// The largest message, in bytes.
    message: usize,
    /// The most fragments of a message.
    fragments: usize,
    /// The most bytes that are buffered of messages that are incomplete or follow a gap. A sender
    /// has no more than this outstanding.
    pub(super) buffered: usize,
    /// The most bytes that a sender has unstable, unless it is a single message.
    unstable: usize,
}

impl Limits {
    /// The limits in a view of `n` members.
    pub(super) fn new(config: &Config, n: usize) -> Self {
        let share = (config.unstable_bytes_max / n).max(1);
        Self {
            message: config.message_bytes_max,
            fragments: config.message_bytes_max / config.fragment_bytes + 1,
            buffered: share.max(config.message_bytes_max),
            unstable: config.unstable_bytes_max,
        }
    }

    /// The same limits, with this much more room for messages that arrive out of order.
    pub(super) fn with_room(&self, bytes: usize) -> Self {
        Self { buffered: self.buffered.saturating_add(bytes), ..*self }
    }
}

/// The effect of a fragment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// One or more messages are now complete and contiguous (T5).
    Received,
    /// The fragment waits for others. If the buffer is full it was dropped, and will be sent again.
    Buffered,
    /// The fragment had been received before.
    Duplicate,
    /// No correct sender sends this.
    Invalid,
}

/// A received message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Received {
    pub(super) time: u64,
    pub(super) payload: Bytes,
}

/// A clock that is not valid yet: all messages after sequence `after` have a time above `time`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Promise {
    after: u64,
    time: u64,
}

/// A message that is incomplete, or complete but after a gap.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Partial {
    time: u64,
    bytes: usize,
    missing: usize,
    fragments: Vec<Option<Bytes>>,
}

impl Partial {
    fn is_complete(&self) -> bool {
        self.missing == 0
    }

    /// The memory that the message takes, including the table of its fragments.
    fn cost(&self) -> usize {
        self.bytes + table_bytes(self.fragments.len())
    }

    fn join(mut self) -> Bytes {
        if self.fragments.len() == 1 {
            return self.fragments.remove(0).expect("the message is complete");
        }

        let mut whole = BytesMut::with_capacity(self.bytes);
        for fragment in self.fragments.into_iter().flatten() {
            whole.extend_from_slice(&fragment);
        }
        whole.freeze()
    }
}

/// The size of a table of fragments, beyond its first entry.
fn table_bytes(fragments: usize) -> usize {
    // An entry has this size on 64-bit machines. Smaller machines count the same, so that runs are equal on all.
    const ENTRY_BYTES: usize = 32;
    (fragments - 1) * ENTRY_BYTES
}

/// The messages of one sender.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Stream {
    /// Everything up to this sequence is received: complete and contiguous (T5).
    received: u64,
    /// The time of the last received message.
    time: u64,
    /// The size of that message.
    last_bytes: usize,
    /// The valid clock of the sender (T1).
    clock: u64,
    /// The latest clock that is not valid yet.
    promised: Option<Promise>,
    /// The last received messages: first those that are delivered but may be missing at another
    /// member, which can fetch them when the view ends (T7), then the undelivered ones.
    kept: VecDeque<Received>,
    kept_bytes: usize,
    undelivered: usize,
    undelivered_bytes: usize,
    /// The messages that are incomplete or follow a gap, by sequence.
    buffer: BTreeMap<u64, Partial>,
    buffered_bytes: usize,
    /// The highest sequence with an arrived fragment.
    seen: u64,
    /// The highest sequence that the sender has announced.
    announced: u64,
    /// Missing messages up to this sequence have been requested in the current interval.
    requested: u64,
}

impl Stream {
    /// A stream that continues after sequence `received` with messages later than `clock` (T6).
    pub(super) fn beginning(received: u64, clock: u64) -> Self {
        Self {
            received,
            time: clock,
            clock,
            seen: received,
            announced: received,
            requested: received,
            ..Self::default()
        }
    }

    pub(super) fn received(&self) -> u64 {
        self.received
    }

    pub(super) fn time(&self) -> u64 {
        self.time
    }

    pub(super) fn clock(&self) -> u64 {
        self.clock
    }

    /// The last delivered sequence.
    pub(super) fn delivered(&self) -> u64 {
        self.received - self.undelivered as u64
    }

    pub(super) fn undelivered(&self) -> usize {
        self.undelivered
    }

    pub(super) fn undelivered_bytes(&self) -> usize {
        self.undelivered_bytes
    }

    /// The oldest received message that is not delivered.
    pub(super) fn first_undelivered(&self) -> Option<&Received> {
        self.kept.get(self.kept.len() - self.undelivered)
    }

    /// Marks the oldest undelivered message as delivered, and returns it.
    pub(super) fn deliver(&mut self) -> Option<Received> {
        let message = self.first_undelivered()?.clone();
        self.undelivered -= 1;
        self.undelivered_bytes -= message.payload.len();
        Some(message)
    }

    /// The kept messages from `from` to `to`, with their sequences.
    pub(super) fn range(&self, from: u64, to: u64) -> impl Iterator<Item = (u64, &Received)> {
        let first = self.first_kept();
        let start = from.clamp(first, self.received + 1);
        let end = to.saturating_add(1).clamp(start, self.received + 1);

        (start..).zip(self.kept.range((start - first) as usize..(end - first) as usize))
    }

    /// The sequence of the oldest kept message, or of the next one if none is kept.
    fn first_kept(&self) -> u64 {
        self.received + 1 - self.kept.len() as u64
    }

    /// Drops the delivered messages up to `stable`, which all members have. Also drops messages
    /// beyond the sender's limits: it could not have sent more if a member were missing them.
    pub(super) fn release(&mut self, stable: u64, limits: &Limits) {
        while self.kept.len() > self.undelivered {
            if self.first_kept() > stable && !self.keeps_too_much(limits) {
                return;
            }

            let Some(oldest) = self.kept.pop_front() else { return };
            self.kept_bytes -= oldest.payload.len();
        }
    }

    /// Whether more is kept than the window of the sender can contain.
    fn keeps_too_much(&self, limits: &Limits) -> bool {
        self.kept.len() > UNSTABLE_MESSAGES_MAX
            || (self.kept_bytes > limits.unstable && self.kept.len() > 1)
    }

    /// Drops all undelivered messages after sequence `end`.
    pub(super) fn truncate(&mut self, end: u64) {
        while self.received > end && self.undelivered > 0 {
            let Some(last) = self.kept.pop_back() else { return };

            self.received -= 1;
            self.undelivered -= 1;
            self.undelivered_bytes -= last.payload.len();
            self.kept_bytes -= last.payload.len();
        }
    }

    /// Whether the sender has sent messages that are not received.
    pub(super) fn is_incomplete(&self) -> bool {
        self.last_known() > self.received
    }

    /// Estimates the size of the messages that are sent and not received, from the last one.
    pub(super) fn incomplete_bytes(&self) -> usize {
        let messages = self.last_known().saturating_sub(self.received) as usize;
        self.buffered_bytes + messages.saturating_mul(self.last_bytes + DELIVERY_OVERHEAD)
    }

    /// The last sequence that the sender is known to have sent.
    pub(super) fn last_known(&self) -> u64 {
        self.seen.max(self.announced)
    }

    /// Whether a message is missing although a later one has arrived.
    pub(super) fn has_gap(&self) -> bool {
        self.seen > self.received + 1
    }

    pub(super) fn buffered_bytes(&self) -> usize {
        self.buffered_bytes
    }

    /// Takes a clock: all messages after sequence `after` have a time above `time`. Returns false
    /// if it is invalid.
    pub(super) fn take_clock(&mut self, time: u64, after: u64) -> bool {
        if after > self.received + UNSTABLE_MESSAGES_MAX as u64 {
            return false;
        }

        self.announced = self.announced.max(after);
        if after <= self.received {
            self.clock = self.clock.max(time);
        } else {
            // T1: the clock becomes valid when everything up to `after` is received. Keeping the
            // latest is enough, because the messages in between are clocks too.
            self.promised = self.promised.max(Some(Promise { after, time }));
        }

        true
    }

    /// Appends a complete message.
    pub(super) fn push(&mut self, time: u64, payload: Bytes) {
        self.received += 1;
        self.time = time;
        self.last_bytes = payload.len();
        self.clock = self.clock.max(time);

        self.undelivered += 1;
        self.undelivered_bytes += payload.len();
        self.kept_bytes += payload.len();
        self.kept.push_back(Received { time, payload });

        if let Some(promise) = self.promised
            && promise.after <= self.received
        {
            self.promised = None;
            self.clock = self.clock.max(promise.time);
        }
    }

    /// Takes a fragment from the network.
    pub(super) fn receive(&mut self, fragment: Fragment, limits: &Limits) -> Outcome {
        if !fragment.is_valid(limits) {
            return Outcome::Invalid;
        }
        if fragment.sequence <= self.received {
            return Outcome::Duplicate;
        }

        let is_beyond_window = fragment.sequence - self.received > UNSTABLE_MESSAGES_MAX as u64;
        let contradicts_clock = fragment.time <= self.clock; // T1
        if is_beyond_window || contradicts_clock {
            return Outcome::Invalid;
        }
        self.seen = self.seen.max(fragment.sequence);

        // In the usual case, the next message arrives whole and needs no buffer.
        if fragment.count == 1 && fragment.sequence == self.received + 1 {
            if let Some(partial) = self.buffer.remove(&fragment.sequence) {
                self.buffered_bytes -= partial.cost();
            }
            self.push(fragment.time, fragment.payload);
            self.push_buffered();
            return Outcome::Received;
        }

        let before = self.received;
        if self.buffer(fragment, limits) == Outcome::Invalid {
            return Outcome::Invalid;
        }

        self.push_buffered();
        if self.received > before { Outcome::Received } else { Outcome::Buffered }
    }

    /// The missing ranges before the latest message that were not requested in this interval. On
    /// ordered links these are lost, while later messages may still be on their way.
    pub(super) fn missing_ranges(&mut self) -> Vec<(u64, u64)> {
        let end = self.seen.saturating_sub(1);
        let mut next = self.received.max(self.requested) + 1;
        let mut ranges = Vec::new();
        if next > end {
            return ranges;
        }

        // The complete messages in the buffer separate the ranges.
        let complete = self.buffer.range(next..=end).filter(|(_, partial)| partial.is_complete());
        for (sequence, _) in complete {
            if ranges.len() == RANGES_MAX {
                break;
            }
            if next < *sequence {
                ranges.push((next, sequence - 1));
            }
            next = sequence + 1;
        }

        if next <= end && ranges.len() < RANGES_MAX {
            ranges.push((next, end));
            next = end + 1;
        }

        self.requested = next - 1;
        ranges
    }

    /// Begins an interval: missing messages may be requested again.
    pub(super) fn begin_interval(&mut self) {
        self.requested = self.received;
    }

    pub(super) fn check_invariants(&self) {
        assert!(self.undelivered <= self.kept.len(), "undelivered messages are kept");
        assert!(self.kept.len() as u64 <= self.received, "kept messages are received");
        assert!(self.undelivered_bytes <= self.kept_bytes, "undelivered bytes are kept");
        assert!(
            self.undelivered > 0 || self.undelivered_bytes == 0,
            "delivered bytes do not count"
        );
        assert!(!self.kept.is_empty() || self.kept_bytes == 0, "dropped bytes do not count");

        assert!(self.time <= self.clock, "a message is also a clock (T1)");
        if let Some(promise) = self.promised {
            assert!(promise.after > self.received, "a clock waits only for missing messages (T1)");
        }

        if let Some((sequence, partial)) = self.buffer.first_key_value() {
            assert!(*sequence > self.received, "received messages are not buffered");
            let is_next = *sequence == self.received + 1;
            assert!(!is_next || !partial.is_complete(), "the next whole message is received (T5)");
        } else {
            assert_eq!(self.buffered_bytes, 0, "an empty buffer has no bytes");
        }
    }

    /// Adds a fragment to the buffer if there is room. The outcome is `Buffered` or `Invalid`.
    fn buffer(&mut self, fragment: Fragment, limits: &Limits) -> Outcome {
        let bytes = fragment.payload.len();
        let count = fragment.count as usize;
        let is_new = !self.buffer.contains_key(&fragment.sequence);
        let table = if is_new { table_bytes(count) } else { 0 };

        // The next message always fits, or nothing would ever be received again.
        let is_next = fragment.sequence == self.received + 1;
        if !is_next && self.buffered_bytes + table + bytes > limits.buffered {
            return Outcome::Buffered;
        }

        self.buffered_bytes += table;
        let partial = self.buffer.entry(fragment.sequence).or_insert_with(|| Partial {
            time: fragment.time,
            bytes: 0,
            missing: count,
            fragments: vec![None; count],
        });

        let is_same_message = partial.time == fragment.time && partial.fragments.len() == count;
        if !is_same_message || partial.bytes + bytes > limits.message {
            return Outcome::Invalid;
        }

        let slot = &mut partial.fragments[fragment.index as usize];
        if slot.is_none() {
            *slot = Some(fragment.payload);
            partial.missing -= 1;
            partial.bytes += bytes;
            self.buffered_bytes += bytes;
        }

        Outcome::Buffered
    }

    /// Appends the buffered messages that are now complete and contiguous (T5).
    fn push_buffered(&mut self) {
        while let Some(first) = self.buffer.first_entry() {
            if *first.key() != self.received + 1 || !first.get().is_complete() {
                return;
            }

            let partial = first.remove();
            self.buffered_bytes -= partial.cost();
            if partial.time <= self.clock {
                return; // A clock that arrived later shows that the message is invalid.
            }

            self.push(partial.time, partial.join());
        }
    }
}
