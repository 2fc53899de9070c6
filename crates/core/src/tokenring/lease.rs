//! The lease, which limits how long this member may grant locks (§4).
//!
//! Members exchange readings of their own clocks. If a quorum has returned a reading of this
//! member, none of them was wedged at that time, so no view without this member can have begun
//! earlier. Only readings of the same clock are compared, so a delayed message cannot extend the
//! lease (H5).

use crate::{
    time::Time,
    view::{View, positions::set_of, quorum::Quorum},
};
use alloc::{vec, vec::Vec};
use core::time::Duration;

/// The clock readings that one member has exchanged in a view.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Lease {
    length: Duration,
    /// A witness returns no readings, so the lease then needs both members (W1). That is safe, because each quorum that
    /// can end the view includes one of them.
    quorum: Quorum,
    /// Whether this member is a quorum of the view by itself.
    is_quorum: bool,
    /// The later of two deadlines: the one at the installation, and the one that follows from returned readings.
    deadline: Time,
    /// When this member promised to end the view. Its own vote stays at that instant (H6).
    pub(super) promised: Option<Time>,
    /// By position: the newest own reading that the member has returned.
    returned: Vec<Time>,
    /// By position: the newest reading that the member has sent.
    pub(super) received: Vec<u64>,
}

impl Lease {
    /// Creates the lease for a view. Installing a view does not extend the lease, so `deadline` is
    /// that of the previous view.
    pub(super) fn new(view: &View, quorum: Quorum, me: usize, deadline: Time) -> Self {
        Self {
            length: view.lease,
            quorum,
            is_quorum: quorum.is_reached(1 << me),
            deadline,
            promised: None,
            returned: vec![Time::ZERO; view.len()],
            received: vec![0; view.len()],
        }
    }

    /// Returns the instant before which grants are valid (§4, rule 2).
    pub(super) fn deadline(&self, now: Time) -> Time {
        if self.is_quorum {
            // No returned reading is later than the own vote.
            return self.deadline.max(self.promised.unwrap_or(now) + self.length);
        }
        self.deadline
    }

    /// Returns when the lease ends without another reading. A member that is a quorum renews its lease by itself.
    pub(super) fn end(&self) -> Option<Time> {
        let is_endless = self.is_quorum && self.promised.is_none();
        if is_endless { None } else { Some(self.deadline(Time::ZERO)) }
    }

    /// Counts an own reading that the member at `from` has returned before its promise.
    pub(super) fn on_returned(&mut self, from: usize, reading: Time, view: &View, me: usize) {
        self.returned[from] = self.returned[from].max(reading);

        if let Some(newest) = self.newest_at_quorum(view, me) {
            // The lease counts from the reading, not from its return (H5). Suppose B's echo is
            // delayed while B and C remove A and wait out the embargo. Counted from its arrival,
            // the echo would give A a new lease while B grants the same locks.
            self.deadline = self.deadline.max(newest + self.length);
        }
    }

    /// Returns the newest reading that a quorum has returned. The own vote is never older.
    fn newest_at_quorum(&self, view: &View, me: usize) -> Option<Time> {
        let is_enough = |since: Time| {
            let has_returned = |member: &usize| *member == me || self.returned[*member] >= since;
            self.quorum.is_reached(set_of((0..view.len()).filter(has_returned)))
        };

        let returned = self.returned.iter().copied().filter(|reading| *reading > Time::ZERO);
        returned.filter(|reading| is_enough(*reading)).max()
    }

    /// Returns whether less than half of the lease is left, so that answers are needed at once.
    pub(super) fn is_short(&self, now: Time) -> bool {
        !self.is_quorum && self.deadline <= now + self.length / 2
    }

    /// Returns whether a peer has not yet returned a reading in this view.
    pub(super) fn awaits_echo_from(&self, peer: usize) -> bool {
        !self.is_quorum && self.returned[peer] == Time::ZERO
    }
}
