//! The invariants of the role of one node. They hold after every input, even from a faulty peer.

use super::{Phase, Roles};
use crate::view::View;

impl Roles {
    /// Panics if an invariant is violated. `view` is the view in which this node is a member.
    #[cold]
    pub(crate) fn check_invariants(&self, view: Option<&View>) {
        assert!(self.received.is_none(), "an update follows each input");
        self.check_phase();
        self.departure.check_invariants(self.is_round_set);

        let is_known = |node| node == self.me.name.id() || self.spreading.is_linked(node);
        assert!(self.places.zones.keys().copied().all(is_known), "a zone ends with its link");

        if let Some(view) = view {
            self.check_member(view);
        }
    }

    fn check_phase(&self) {
        match self.phase {
            Phase::Observing(_) | Phase::Retiring | Phase::Yielding => {
                assert!(self.observes, "a node that gives up its place serves no clients");
            }
            Phase::Starting | Phase::Member => {
                assert!(!self.observes, "a node observes only after it has found no place");
            }
            Phase::Provisional | Phase::Joining(_) => {
                assert!(self.me.is_automatic(), "only an automatic node competes for a place");
            }
        }
    }

    fn check_member(&self, view: &View) {
        let has_place = matches!(self.phase, Phase::Member | Phase::Retiring | Phase::Yielding);
        assert!(has_place, "a member has a place");

        let planned = self.plan().map(|plan| (plan.view, plan.voters.len()));
        assert_eq!(planned, Some((view.number, view.len())), "a member has the plan of its view");

        let has_task = self.phase == Phase::Retiring || self.places.wanted_size.is_some();
        assert!(!has_task || self.is_round_set, "a timer repeats each retirement and resize");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{id::InstanceId, testing::name};

    #[test]
    #[should_panic(expected = "serves no clients")]
    fn observer_that_serves_clients_is_found() {
        let observer = Roles::new(name(0), InstanceId(1), &[]);
        Roles { observes: false, ..observer }.check_invariants(None);
    }
}
