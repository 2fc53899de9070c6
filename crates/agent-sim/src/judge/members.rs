//! The members of the newest view that an agent has printed, and what has really become of them.

use super::Fact;
use std::collections::BTreeSet;

#[derive(Default)]
pub(super) struct Members {
    view: u64,
    names: BTreeSet<String>,
    /// The machines whose current process has been a member, and is not about to stop.
    running: BTreeSet<String>,
    /// The machines that have been members, and have not lost their data since.
    with_data: BTreeSet<String>,
    started: BTreeSet<String>,
    impaired: BTreeSet<String>,
}

impl Members {
    pub(super) fn on_view(&mut self, machine: &str, view: u64, names: BTreeSet<String>) {
        let mut joined = BTreeSet::from([machine.to_owned()]);
        if view > self.view {
            // A new member prints the view a moment later, unless it has ended.
            joined.extend(&(&names - &self.names) & &self.started);
            self.view = view;
            self.names = names;
        }

        self.running.extend(joined.clone());
        self.with_data.extend(joined);
    }

    pub(super) fn on_fact(&mut self, machine: &str, fact: Fact) {
        match fact {
            Fact::Started => _ = self.started.insert(machine.into()),
            Fact::Stopped | Fact::Crashed => {
                self.started.remove(machine);
                self.running.remove(machine);
            }
            Fact::AskedToStop => _ = self.running.remove(machine),
            Fact::LostData => _ = self.with_data.remove(machine),
            Fact::Impaired => _ = self.impaired.insert(machine.into()),
            _ => {}
        }
    }

    pub(super) fn on_heal(&mut self) {
        self.impaired.clear();
    }

    /// Returns the members that have lost their data.
    pub(super) fn blank(&self) -> BTreeSet<String> {
        &self.names - &self.with_data
    }

    /// Returns the members, if all of them work.
    pub(super) fn if_healthy(&self) -> BTreeSet<String> {
        let are_healthy = self.names.is_subset(&(&self.running - &self.impaired));
        if are_healthy { self.names.clone() } else { BTreeSet::new() }
    }

    /// Returns the facts about the whole group that hold now.
    pub(super) fn facts(&self) -> Vec<Fact> {
        let has_majority = |machines| 2 * (&self.names & machines).len() > self.names.len();
        let healthy = &self.running - &self.impaired;

        let facts = [
            (Fact::HalfAway, !has_majority(&healthy)),
            (Fact::HalfLostData, !has_majority(&self.with_data)),
            (Fact::MembersLostData, self.names.is_disjoint(&self.with_data)),
            (Fact::Forgotten, self.with_data.is_empty()),
        ];
        facts
            .into_iter()
            .filter(|(_, holds)| *holds && self.view > 0)
            .map(|(fact, _)| fact)
            .collect()
    }
}
