//! The facts that span the protocols of a group, and hold between any two inputs of the stack.
//!
//! Each protocol checks its own state. These checks show that the stack has passed on every event.

use super::{Group, Leaving};
use crate::{
    multicast::Multicast,
    time::Time,
    tokenring::TokenRing,
    view::{MEMBERS_MAX, View},
};

/// The report of the lock grows with the number of locks, so it is checked only up to this number.
const LOCKS_CHECKED_MAX: usize = 16;

impl Group {
    /// Panics if the state is inconsistent. `is_leaving` tells whether the stack was asked to leave.
    #[cold]
    pub(in crate::stack) fn check_invariants(&self, is_leaving: bool, now: Time) {
        assert!(!self.has_events(), "each input handles the events that it causes");
        assert!(
            self.trusted.iter().take(MEMBERS_MAX).all(|peer| self.up.contains(peer)),
            "only peers that are up are trusted"
        );

        self.check_branch();
        self.check_silence();
        self.check_leaving(is_leaving);

        // The last member keeps its view after it has left, but its lock and total order do not.
        if self.is_overridden || self.change.machine.has_left() {
            return;
        }
        if let Some(lock) = &self.lock {
            self.check_lock(&lock.machine, now);
        }
        if let Some(order) = &self.order {
            self.check_order(&order.machine);
        }
    }

    fn check_branch(&self) {
        let has_branch = self.rivals.branch.is_some();
        assert!(has_branch || !self.rivals.gave_way, "a node that gave way knows the winner");

        if self.change.machine.is_listed() {
            assert!(has_branch, "a member is on a branch");
            assert!(!self.rivals.gave_way, "a member no longer looks for the winner");
        }
    }

    /// Checks that the record is updated before the first message (V5).
    fn check_silence(&self) {
        let may_have_messages = self.has_sent || self.has_log();
        assert!(!(self.is_silent && may_have_messages), "a message or a log ends the silence");

        let change = &self.change.machine;
        if change.view().is_some() && change.is_silent() {
            assert!(self.is_silent, "the first message updates a silent record");
        }
    }

    fn check_leaving(&self, is_leaving: bool) {
        match self.leaving {
            Leaving::No => assert!(!is_leaving, "the group leaves with the stack"),
            Leaving::Later | Leaving::Draining | Leaving::Drained | Leaving::Asking => {
                assert!(is_leaving, "the group leaves only on request");
            }
            Leaving::Left => {
                assert!(self.change.machine.has_left(), "the view change completes the leave");
            }
        }
    }

    /// Checks that the lock is in a view, and is frozen there, exactly when the view change is (V2).
    fn check_lock(&self, lock: &TokenRing, now: Time) {
        let change = &self.change.machine;
        let Some(view) = change.view() else {
            assert_eq!(lock.lease_until(now), Time::ZERO, "only a member has a lease");
            return;
        };

        let is_frozen = change.has_reported();
        assert!(is_frozen || change.is_open(view.number), "a wedged member has reported");

        if lock.known().nth(LOCKS_CHECKED_MAX).is_none() {
            // Only the report of a frozen lock has an entry for each member.
            let reported = lock.report().received.len();
            let expected = if is_frozen { view.len() } else { 0 };
            assert_eq!(reported, expected, "the lock freezes with the view");
        }
    }

    /// Checks that the total order is frozen only in the view that is ending. The reverse cannot be
    /// checked, because a frozen total order without memory has no report (V4, V6).
    fn check_order(&self, order: &Multicast) {
        let change = &self.change.machine;
        assert!(change.is_listed() || !order.is_behind(), "only a member is behind its view");

        let Some(report) = order.report() else { return };
        assert!(change.has_reported(), "the total order freezes with the view");

        if let Some(members) = change.view().map(View::len) {
            assert_eq!(report.received.len(), members, "the total order has the same members");
        }
    }
}
