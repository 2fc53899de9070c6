//! Detects members that respond but delay the order (V11). Safety does not depend on this file.

use super::queue::Queue;
use crate::time::Time;
use alloc::{vec, vec::Vec};
use core::time::Duration;

/// Counters of a member that owes something: any change is progress. None if it owes nothing.
type Progress = Option<[u64; 3]>;

/// The clocks and acknowledgements that the other members owe, and for how long.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct SlowMembers {
    /// For each position, the owed clock and the owed acknowledgements.
    debts: Vec<[Debt; 2]>,
    /// The time of the last check.
    checked: Time,
    /// The time between the last two checks.
    interval: Duration,
    /// The members that have delayed the order for too long: a bit for each position.
    pub(super) accused: u64,
}

/// A clock or acknowledgements that a member owes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Debt {
    progress: Progress,
    /// The time since the last progress.
    waited: Duration,
}

impl Debt {
    /// Takes the progress, `span` after the last check. Returns the time without progress.
    fn update(&mut self, progress: Progress, span: Duration) -> Duration {
        let is_stalled = progress.is_some() && progress == self.progress;
        self.waited = if is_stalled { self.waited + span } else { Duration::ZERO };
        self.progress = progress;
        self.waited
    }
}

impl SlowMembers {
    pub(super) fn new(members: usize, now: Time) -> Self {
        let debts = vec![<[Debt; 2]>::default(); members];
        Self { debts, checked: now, interval: Duration::ZERO, accused: 0 }
    }

    /// Begins a check, and returns the time that counts since the last one. If this node was
    /// suspended, it did not receive anything, so the shorter of two intervals counts.
    pub(super) fn begin_check(&mut self, now: Time) -> Duration {
        let interval = now.since(self.checked);
        let span = interval.min(self.interval);

        self.checked = now;
        self.interval = interval;
        self.accused = 0;
        span
    }

    /// Checks one member, and accuses it if it has made no progress for longer than `allowed`.
    /// Returns whether it has made none since the last check.
    pub(super) fn check(
        &mut self,
        member: usize,
        queue: &Queue,
        underway: u64,
        span: Duration,
        allowed: Duration,
    ) -> bool {
        let [clock, receipts] = &mut self.debts[member];
        let for_clock = clock.update(owed_clock(queue, member, underway), span);
        let for_receipts = receipts.update(owed_receipts(queue, member, underway), span);

        let waited = for_clock.max(for_receipts);
        if waited >= allowed {
            self.accused |= 1 << member;
        }
        !waited.is_zero()
    }
}

/// Whether the head of the queue waits for the clock of `member` (b). Fragments of a large message
/// count as progress, because that message comes first (T1).
fn owed_clock(queue: &Queue, member: usize, underway: u64) -> Progress {
    let head = queue.head()?;
    if !queue.awaits_clock(member, head.time) {
        return None;
    }

    let stream = &queue.streams[member];
    Some([stream.clock(), stream.buffered_bytes() as u64, underway])
}

/// Whether `member` has not acknowledged delivered messages, which keeps the windows of their
/// senders closed, or the head of the queue if a majority is missing (c).
fn owed_receipts(queue: &Queue, member: usize, underway: u64) -> Progress {
    let head = queue.head().filter(|head| !queue.has_majority(*head));
    let due = |sender: usize| match head {
        Some(head) if head.sender == sender => head.sequence,
        _ => queue.streams[sender].delivered(),
    };

    let mut owes = false;
    let mut received = 0;
    for sender in (0..queue.streams.len()).filter(|sender| *sender != member) {
        let acknowledged = queue.receipts.of(member, sender);
        owes |= acknowledged < due(sender);
        received += acknowledged;
    }

    owes.then_some([received, 0, underway])
}
