//! Numbers the passes on a link, so that each token is accepted exactly once (H1, H9).

use super::types::{LockName, Received, Token};
use crate::time::Time;
use alloc::{
    collections::{BTreeSet, VecDeque},
    vec::Vec,
};
use core::time::Duration;

/// How many passes to one peer may be unacknowledged, and how far beyond a gap a pass is accepted.
pub(super) const WINDOW: u64 = 4096;

/// Every pass whose number is a multiple of this is acknowledged at once, long before the window is
/// full.
pub(super) const ACK_EVERY: u64 = WINDOW / 16;

/// The passes to one peer, and from it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct PassLink {
    /// Whether the peer is probably reachable.
    pub(super) up: bool,
    pub(super) down_since: Time,
    /// Whether a pass has arrived since the last acknowledgement.
    pub(super) ack_is_due: bool,
    sent: u64,
    /// Sorted by number. A map would allocate for each pass, and there is seldom more than one.
    pub(super) unacknowledged: VecDeque<Pass>,
    received_up_to: u64,
    received_beyond: BTreeSet<u64>,
}

/// A pass that the peer has not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Pass {
    pub(super) number: u64,
    pub(super) lock: LockName,
    pub(super) token: Token,
    sent: Time,
}

impl PassLink {
    /// Creates the link to a peer at the beginning of a view.
    pub(super) fn new(up: bool, now: Time) -> Self {
        Self { up, down_since: now, ..Self::default() }
    }

    /// Returns whether a token may be passed to the peer (H16).
    pub(super) fn accepts_tokens(&self) -> bool {
        self.up && (self.unacknowledged.len() as u64) < WINDOW
    }

    /// Numbers a pass, and keeps it until it is acknowledged (H1).
    pub(super) fn pass(&mut self, lock: LockName, token: Token, now: Time) -> u64 {
        debug_assert!(self.accepts_tokens(), "tokens go only to reachable peers with room (H16)");

        self.sent += 1;
        self.unacknowledged.push_back(Pass { number: self.sent, lock, token, sent: now });
        self.sent
    }

    /// Drops the passes that the peer has received.
    pub(super) fn acknowledge(&mut self, received: &Received) {
        while self.unacknowledged.front().is_some_and(|pass| pass.number <= received.up_to) {
            self.unacknowledged.pop_front();
        }

        if !received.also.is_empty() {
            self.unacknowledged.retain(|pass| received.also.binary_search(&pass.number).is_err());
        }
    }

    /// Drops one pass whose token has returned.
    pub(super) fn acknowledge_one(&mut self, number: u64) {
        if let Ok(at) = self.unacknowledged.binary_search_by_key(&number, |pass| pass.number) {
            self.unacknowledged.remove(at);
        }
    }

    /// Returns the passes that were last sent `after` ago or earlier. They count as sent `now`.
    pub(super) fn overdue(&mut self, now: Time, after: Duration) -> Vec<Pass> {
        let mut overdue = Vec::new();
        for pass in self.unacknowledged.iter_mut().filter(|pass| pass.sent + after <= now) {
            pass.sent = now;
            overdue.push(pass.clone());
        }

        overdue
    }

    /// Records a pass from the peer. Only its number decides whether it is new (H9).
    pub(super) fn receive(&mut self, number: u64) -> Receipt {
        if number > self.received_up_to + WINDOW {
            return Receipt::Impossible;
        }

        self.ack_is_due = true;
        if number <= self.received_up_to {
            return Receipt::Duplicate;
        }

        if number == self.received_up_to + 1 {
            self.received_up_to = number;
        } else if !self.received_beyond.insert(number) {
            return Receipt::Duplicate;
        }

        // The pass may have closed a gap.
        while self.received_beyond.remove(&(self.received_up_to + 1)) {
            self.received_up_to += 1;
        }

        Receipt::New
    }

    /// Returns the acknowledgement to send, if one is due.
    pub(super) fn take_ack(&mut self) -> Option<Received> {
        if !self.ack_is_due {
            return None;
        }

        self.ack_is_due = false;
        Some(self.received())
    }

    /// Returns the numbers of all passes that have arrived.
    pub(super) fn received(&self) -> Received {
        let also = self.received_beyond.iter().copied().collect();
        Received { up_to: self.received_up_to, also }
    }

    /// Panics if the passes in either direction are not within their window.
    pub(super) fn check_invariants(&self) {
        let passes = &self.unacknowledged;
        assert!(passes.len() as u64 <= WINDOW, "the unacknowledged passes fit into the window");
        if let (Some(oldest), Some(newest)) = (passes.front(), passes.back()) {
            assert!(oldest.number <= newest.number, "passes are sorted by number");
            assert!(newest.number <= self.sent, "passes are numbered by the counter (H9)");
        }

        let beyond = &self.received_beyond;
        if let (Some(first), Some(last)) = (beyond.first(), beyond.last()) {
            assert!(*first > self.received_up_to + 1, "only passes after a gap are listed");
            assert!(*last <= self.received_up_to + WINDOW, "received passes are within the window");
        }
    }
}

/// What the number of a pass says about it.
#[derive(PartialEq, Eq)]
pub(super) enum Receipt {
    New,
    Duplicate,
    /// The number is beyond the window.
    Impossible,
}
