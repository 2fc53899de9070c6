//! The members of the newest view that an agent has printed, and what has really become of them.

use super::{Excuse, Fact, machines::Machines};
use std::collections::BTreeSet;

type Names = BTreeSet<String>;

#[derive(Default)]
pub(super) struct Members {
    pub(super) machines: Machines,
    view: u64,
    pub(super) names: Names,
    /// The member that decides a tie.
    first: String,
    /// Whether the view has admitted a member, whose log may not have caught up.
    has_newcomer: bool,
    /// The last view of three or more, while the view has two members, or a failure has left one of those alone.
    before_two: Names,
    /// All machines that have been members in this round.
    of_round: Names,
    /// The machines whose current process has been a member.
    with_memory: Names,
    /// The machines that have been members, and have not lost their data since.
    with_data: Names,
}

impl Members {
    /// Notes a view that a machine has printed, and returns the members that it has left out, if it is new.
    pub(super) fn on_view(&mut self, machine: &str, view: u64, list: &[&str]) -> Option<Names> {
        self.admit(&Names::from([machine.to_owned()]));
        if view <= self.view {
            return None;
        }

        let names: Names = list.iter().map(ToString::to_string).collect();
        let newcomers = &names - &self.names;
        let removed = &self.names - &names;
        // A new member prints the view a moment later, unless it has ended.
        self.admit(&(&newcomers & &self.machines.running()));
        self.has_newcomer = !newcomers.is_empty();

        let is_left_alone = names.len() == 1 && removed.is_subset(self.machines.asked_to_stop());
        if names.len() > 2 || is_left_alone {
            self.before_two.clear();
        } else if self.names.len() > 2 {
            self.before_two = self.names.clone();
        }

        self.of_round.extend(names.iter().cloned());
        self.view = view;
        self.names = names;
        self.first = list[0].into();
        Some(removed)
    }

    pub(super) fn on_fact(&mut self, machine: &str, fact: Fact) {
        self.machines.on_fact(machine, fact);
        match fact {
            Fact::Stopped | Fact::Crashed => _ = self.with_memory.remove(machine),
            Fact::LostData => _ = self.with_data.remove(machine),
            _ => {}
        }
    }

    pub(super) fn begin_round(&mut self) {
        self.machines.begin_round();
        self.of_round = self.names.clone();
    }

    /// Returns the members that have lost their data.
    pub(super) fn blank(&self) -> Names {
        &self.names - &self.with_data
    }

    /// Returns the members, if all of them work.
    pub(super) fn if_healthy(&self) -> Names {
        if self.names.is_subset(&self.healthy()) { self.names.clone() } else { Names::new() }
    }

    /// Returns the machines whose agents reach a member of a majority that is not about to stop.
    pub(super) fn connected(&self) -> Names {
        let mut machines = self.machines.responsive();
        let staying = &machines - self.machines.asked_to_stop();
        let mut majority = self.majority(&self.names, &staying);
        if self.continues_alone(&staying) {
            majority.insert(self.first.clone());
        }

        machines.retain(|one| majority.iter().any(|other| self.machines.are_linked(one, other)));
        machines
    }

    /// Returns the machines on which the group has to work: they are fit, and reach all members of a fit majority.
    pub(super) fn with_majority(&self) -> Names {
        let mut machines = self.machines.fit();
        let mut majority = self.majority(&self.names, &machines);
        if majority.is_empty() {
            majority = self.majority(&self.before_two, &machines);
        }

        let reaches_all = |one: &str| majority.iter().all(|it| self.machines.are_linked(one, it));
        machines.retain(|one| !majority.is_empty() && reaches_all(one));
        machines
    }

    /// Returns the excuse of a group that waits, although [`Self::with_majority`] names machines.
    pub(super) fn excuse_standstill(&self, is_durable: bool) -> Option<Excuse> {
        let majority = self.majority(&self.names, &self.machines.fit());
        if majority.is_empty() {
            let is_weak =
                !self.before_two.is_empty() && !self.continues_alone(&self.with_majority());
            return is_weak.then_some(Excuse::ViewOfTwo);
        }

        // A durable log is as good as memory, once it has caught up.
        let remembering = (&majority & &self.with_memory).len();
        let may_wait = if is_durable { self.has_newcomer } else { remembering > 0 };
        let has_too_few = 2 * remembering < self.names.len();
        (may_wait && has_too_few && majority != self.names).then_some(Excuse::OnlyCopyAbsent)
    }

    /// Returns the excuse of a machine that waits because the first of two members has continued out of its reach.
    pub(super) fn excuse_left_behind(&self, machine: &str) -> Option<Excuse> {
        let is_left_behind = !self.before_two.is_empty() && !self.with_majority().contains(machine);
        is_left_behind.then_some(Excuse::ViewOfTwo)
    }

    /// If half of the members have lost their data, returns the excuse that fits the number of lost disks.
    pub(super) fn excuse_lost_data(&self) -> Option<Excuse> {
        if is_majority(&self.with_data, &self.names) {
            None
        } else if is_majority(&self.with_data, &self.before_two) {
            Some(Excuse::ViewOfTwo)
        } else if is_majority(&self.with_data, &self.of_round) {
            Some(Excuse::ViewHadShrunk)
        } else {
            Some(Excuse::DisksLost)
        }
    }

    /// Returns the facts about the whole group that hold now.
    pub(super) fn facts(&self) -> Vec<Fact> {
        if self.view == 0 {
            return Vec::new();
        }

        let facts = [
            (!is_majority(&self.healthy(), &self.names)).then_some(Fact::HalfAway),
            self.names.is_disjoint(&self.with_memory).then_some(Fact::MembersEnded),
            self.excuse_lost_data().map(Fact::HalfLostData),
            self.names.is_disjoint(&self.with_data).then_some(Fact::MembersLostData),
            self.with_data.is_empty().then_some(Fact::Forgotten),
        ];
        facts.into_iter().flatten().collect()
    }

    fn admit(&mut self, machines: &Names) {
        self.with_memory.extend(machines.iter().cloned());
        self.with_data.extend(machines.iter().cloned());
    }

    fn healthy(&self) -> Names {
        &self.with_memory & &self.machines.healthy()
    }

    /// Whether the first of two members works, and needs no other. It does not remove one that is only slow.
    fn continues_alone(&self, working: &Names) -> bool {
        self.names.len() == 2
            && working.contains(&self.first)
            && self.with_memory.contains(&self.first)
            && self.names.is_disjoint(&self.machines.slow())
    }

    /// Returns the working members of a view that each reach a working majority of it.
    fn majority(&self, view: &Names, working: &Names) -> Names {
        let voters = &(view & working) & &self.with_data;
        let reaches_majority = |one: &&String| {
            let linked = voters.iter().filter(|other| self.machines.are_linked(one, other));
            2 * linked.count() > view.len()
        };
        voters.iter().filter(reaches_majority).cloned().collect()
    }
}

fn is_majority(machines: &Names, view: &Names) -> bool {
    2 * (machines & view).len() > view.len()
}
