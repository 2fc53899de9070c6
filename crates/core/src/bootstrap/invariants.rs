//! The facts that hold between any two inputs of the bootstrap.
//!
//! They follow from the code of this node alone, whatever its peers send.

use super::{
    Start,
    state::{ABANDONED_MAX, Active, Bootstrap, State},
};

impl Bootstrap {
    /// Panics if the state is inconsistent.
    pub(super) fn check_invariants(&self) {
        assert!(self.abandoned.len() <= ABANDONED_MAX, "the abandoned walks are limited");

        for absent in [self.absent.named, self.absent.agreed] {
            assert!(self.is_majority_without(absent), "a walk needs this node and a majority");
            assert!(absent == 0 || self.absent.allowed, "leaving members out needs permission");
        }

        // An open group may have any number of peers.
        if !self.config.open {
            let mut peers =
                self.connected.iter().chain(self.groups.keys()).chain(self.outsiders.keys());
            assert!(peers.all(|peer| self.others.contains(peer)), "all peers are listed");
        }

        match &self.state {
            State::Idle => {}
            State::Tentative(start) => self.check_yes(*start),
            State::Active(active) => self.check_active(active),
            State::Outside(group) => {
                assert!(!group.installed, "a node outside of the group uses no view");
                group.check_leader();
            }
        }
    }

    fn check_yes(&self, start: Start) {
        assert!(usize::from(start.index) < self.ids.len(), "the starter is listed");

        if start.index == self.me {
            assert!(!self.wants_start, "a start that is under way no longer waits");
        } else {
            assert!(self.has_saved_yes, "a yes is saved before it is sent");
            assert!(!self.leaving, "a leaving node agrees to no other start");
        }
    }

    fn check_active(&self, active: &Active) {
        active.check_leader();

        if !active.installed {
            let is_listed =
                active.view.members.iter().any(|member| member.name == self.config.name);
            assert!(is_listed, "a node waits only for a view that lists it");
            assert!(!self.has_active_majority(active), "an active majority lets the view begin");
        }
    }
}

impl Active {
    fn check_leader(&self) {
        // A command may pass a view without members.
        let is_member = usize::from(self.leader) < self.view.len();
        assert!(is_member || self.view.is_empty(), "the leader has a position in the view");
    }
}
