//! The invariants of holds at one member. They hold after every input, even from a faulty peer.

use super::{
    hold::State,
    machine::{Holds, Role},
};

/// Up to this number of holds, all are checked after each input.
const FEW_HOLDS: usize = 8;

impl Holds {
    /// Panics if an invariant is violated.
    #[cold]
    pub(super) fn check_invariants(&self) {
        self.table.check_invariants();
        self.expiry.check_invariants(self.table.len(), self.open().is_some());
        if let Some(disk) = &self.disk {
            disk.check_invariants();
        }

        match &self.role {
            Role::Member { members, is_wedged } => {
                assert_eq!(self.applied.len(), members.view.len(), "each sender has a counter");
                if !is_wedged {
                    self.check_progress();
                }
            }
            Role::Outside | Role::Restarted(_) => {
                assert!(self.table.is_empty(), "only a member has holds");
                assert!(self.requests.is_idle(), "requests wait only in a view");
                assert!(self.renewals.is_idle(), "renewals wait only in a view");
            }
        }

        if self.table.len() <= FEW_HOLDS {
            self.check_holds();
        }
    }

    /// Checks that no request waits forever.
    fn check_progress(&self) {
        let has_batch = self.requests.batch.is_some();
        assert!(has_batch || self.requests.is_idle(), "requests wait only for an exchange");

        if has_batch || !self.renewals.is_idle() {
            assert!(self.is_ticking, "messages without a reply are repeated");
        }
    }

    fn check_holds(&self) {
        for hold in self.table.holds() {
            let has_timer = self.expiry.end_of(hold.id).is_some();
            assert!(
                has_timer || hold.state == State::Closed,
                "a hold expires unless it is renewed"
            );
        }

        for id in self.returns.keys() {
            assert!(self.table.is_held(*id), "only a hold that is held can return (L14)");
        }
    }
}
