//! The members of the newest view that an agent has printed, and what has really become of them.

use super::{
    Excuse, Fact, Impairment, Names, machines::Machines, outages::Connected, trio::Trio,
    witness::Witness,
};
use crate::{secs, trace};
use std::{collections::BTreeMap, time::Duration};

/// A new member has all data after this time beside another member.
const CATCH_UP_MAX: Duration = secs(5);

#[derive(Default)]
pub(super) struct Members {
    pub(super) machines: Machines,
    pub(super) view: u64,
    pub(super) names: Names,
    /// The member that decides a tie.
    first: String,
    /// The excuse of the others while only the first member knows the view, because it has ended a view of two by itself.
    unannounced: Option<Excuse>,
    /// Whether the view has admitted a member, whose log may not have caught up.
    has_newcomer: bool,
    /// The members that may not have caught up, each with the earliest start of its transfer.
    behind: BTreeMap<String, Duration>,
    /// None if the group always has the tie rule.
    witness: Option<Witness>,
    trio: Trio,
    /// In a group without witnesses: the last view of three or more, while the view has two members, or a failure has
    /// left one of those alone.
    before_two: Names,
    /// All machines that have been members in this round.
    of_round: Names,
    /// The machines whose current process has been a member.
    with_memory: Names,
    /// The machines that have been members, and have not lost their data since.
    pub(super) with_data: Names,
    /// The machines that have lost their values or job records, and may not have fetched them again.
    damaged: Names,
    /// The healthy machines that a group of four or more has removed while it kept a member with a bad network.
    pushed_out: Names,
}

impl Members {
    pub(super) fn set_witnesses(&mut self, has_witnesses: bool) {
        self.witness = has_witnesses.then(Witness::default);
        self.trio = Trio::default();
    }

    /// Notes a view that a machine has printed, and returns the members that it has left out, if it is new.
    pub(super) fn on_view(&mut self, machine: &str, view: u64, list: &[&str]) -> Option<Names> {
        let remaining = &self.names & &self.with_memory;
        self.admit(&Names::from([machine.to_owned()]));
        if view == self.view && machine != self.first {
            self.unannounced = None;
        }
        if view <= self.view {
            return None;
        }
        self.unannounced = self.excuse_tie_rule().filter(|_| machine == self.first);

        let names: Names = list.iter().map(ToString::to_string).collect();
        let newcomers = &names - &self.names;
        let removed = &self.names - &names;
        // A new member prints the view a moment later, unless it has ended.
        self.admit(&(&newcomers & &self.machines.running()));
        self.has_newcomer = !newcomers.is_empty();

        let joined = &names - &remaining;
        self.behind.retain(|name, _| names.contains(name));
        self.behind.extend(joined.iter().map(|name| (name.clone(), trace::now())));
        self.trio.on_members(&names);
        if let Some(witness) = &mut self.witness {
            let staying = &self.machines.running() - self.machines.asked_to_stop();
            witness.on_view(&self.names, &names, &(&joined & &staying));
        }

        let is_left_alone = names.len() == 1 && removed.is_subset(self.machines.asked_to_stop());
        if names.len() > 2 || is_left_alone || self.witness.is_some() {
            self.before_two.clear();
        } else if self.names.len() > 2 {
            self.before_two = self.names.clone();
        }

        if self.names.len() + self.pushed_out.len() > 3
            && !names.is_disjoint(&self.machines.with_bad_network())
        {
            self.pushed_out.extend(&removed & &self.machines.healthy());
        }
        self.pushed_out = &self.pushed_out - &names;

        self.of_round.extend(names.iter().cloned());
        self.view = view;
        self.names = names;
        self.first = list[0].into();
        Some(removed)
    }

    pub(super) fn on_fact(&mut self, machine: &str, fact: Fact) {
        self.machines.on_fact(machine, fact);
        self.trio.on_fact(machine, fact);
        if let Some(witness) = &mut self.witness {
            witness.on_fact(machine, fact);
        }

        match fact {
            Fact::Stopped | Fact::Crashed => _ = self.with_memory.remove(machine),
            Fact::LostData => _ = self.with_data.remove(machine),
            Fact::DamagedFile => _ = self.damaged.insert(machine.into()),
            _ => {}
        }
    }

    pub(super) fn begin_round(&mut self) {
        self.machines.forget_requests();
        self.of_round = self.names.clone();
        self.pushed_out.clear();
        self.damaged.clear();

        let is_trio = self.witness.is_some() && self.names.len() == 3;
        self.trio = if is_trio { Trio::new(self.names.clone()) } else { Trio::default() };
    }

    /// Notes what the last change and the passing time have done.
    pub(super) fn update(&mut self) {
        self.machines.update();
        let intact = self.intact();
        self.trio.update(&self.machines, &intact);

        let members = &self.names & &self.with_memory;
        self.behind.retain(|name, since| {
            let is_donor = |it: &String| self.machines.time_together(name, it) >= CATCH_UP_MAX;
            let has_donor = members.contains(name) && members.iter().any(is_donor);
            !has_donor || trace::now() < *since + CATCH_UP_MAX
        });
        self.damaged.retain(|name| !members.contains(name) || self.behind.contains_key(name));

        let outvoted = self.outvoted();
        self.behind.extend(outvoted.into_iter().map(|name| (name, trace::now())));

        if let Some(witness) = self.witness.as_mut().filter(|_| self.behind.is_empty()) {
            witness.on_copied();
        }
    }

    /// Whether only a failure can have caused this new view of one member, although the group has witnesses.
    pub(super) fn is_alone_by_failure(&self, view: u64, list: &[&str]) -> bool {
        let needs_two = self.witness.as_ref().is_some_and(|it| !it.may_leave_one(&self.names));
        view > self.view && list.len() == 1 && needs_two
    }

    /// Whether the group has to work on two of its three machines, and the third is unfit or out of their reach.
    pub(super) fn has_only_two_of_three(&self) -> bool {
        self.majority(&self.trio.voters(), &self.machines.fit()).len() == 2
    }

    /// Returns the members that have lost their data.
    pub(super) fn blank(&self) -> Names {
        &self.names - &self.with_data
    }

    /// Whether a member has a damaged file, and no other one is certain to have its content.
    pub(super) fn lacks_intact_copy(&self) -> bool {
        let mut copies = self.names.intersection(&self.with_data);
        !self.names.is_disjoint(&self.damaged)
            && copies.all(|name| self.damaged.contains(name) || self.is_behind(name))
    }

    /// Returns the members, if all of them work.
    pub(super) fn if_healthy(&self) -> Names {
        if self.names.is_subset(&self.healthy()) { self.names.clone() } else { Names::new() }
    }

    /// Returns the machines whose agents can renew holds: they reach a member of a majority that is not about to stop.
    pub(super) fn connected(&self) -> Connected {
        Connected {
            at_all: self.connected_among(&self.machines.answering()),
            without_stalls: self.connected_among(&self.machines.responsive()),
        }
    }

    fn connected_among(&self, working: &Names) -> Names {
        let mut machines = working - &self.machines.handed_over;
        let staying = &machines - self.machines.asked_to_stop();
        let mut majority = self.quorum(&staying);
        if self.lacks_only_copy() {
            majority = self.majority(&self.names, &staying);
        }
        if self.continues_alone(&staying) {
            majority.insert(self.first.clone());
        }

        // After a restart of most members, nothing is renewed until the next view.
        majority = &majority & &self.with_memory;
        if 2 * majority.len() < self.names.len() {
            return Names::new();
        }

        machines.retain(|one| majority.iter().any(|other| self.machines.are_linked(one, other)));
        machines
    }

    /// Returns the machines on which the group has to work: they are fit, and reach all members of a fit majority.
    pub(super) fn with_majority(&self) -> Names {
        let fit = self.machines.fit();
        let mut majority = self.quorum(&fit);
        if majority.is_empty() {
            majority = self.majority(&self.before_two, &fit);
        }

        // The second one does not depend on the views, so agents that install a wrong one cannot escape the check.
        let majorities = [majority, self.majority(&self.trio.voters(), &fit)];
        let reaches = |one: &str, majority: &Names| {
            let needed = majority | &self.lasting(majority);
            !majority.is_empty() && needed.iter().all(|it| self.machines.are_linked(one, it))
        };
        fit.into_iter().filter(|one| majorities.iter().any(|it| reaches(one, it))).collect()
    }

    /// Returns the excuse of a machine or a whole group that waits, although [`Self::with_majority`] has named it.
    pub(super) fn excuse_standstill(
        &self,
        machine: Option<&str>,
        is_durable: bool,
    ) -> Option<Excuse> {
        let required = self.with_majority();
        let majority = self.majority(&self.names, &self.machines.fit());

        // The view has changed since, and the members are out of its reach.
        let is_left_behind = machine.is_some_and(|it| !required.contains(it));
        let lacks_first = majority.is_empty() && !self.continues_alone(&required);
        if !self.before_two.is_empty() && (is_left_behind || lacks_first) {
            return Some(Excuse::ViewOfTwo);
        }

        if self.unannounced.is_some() && !required.contains(&self.first) {
            return self.unannounced;
        }

        let needs_sick =
            majority.is_empty() && !self.names.is_disjoint(&self.machines.with_bad_network());
        if is_left_behind && needs_sick && !self.pushed_out.is_empty() {
            return Some(Excuse::ViewHadShrunk);
        }
        if majority.is_empty() {
            return self.lacks_only_copy().then_some(Excuse::OnlyCopyAbsent);
        }

        // A durable log is as good as memory, once it has caught up.
        let remembering = (&majority & &self.with_memory).len();
        let may_wait = if is_durable { self.has_newcomer } else { remembering > 0 };
        let has_too_few = 2 * remembering < self.names.len();
        (may_wait && has_too_few && majority != self.names).then_some(Excuse::OnlyCopyAbsent)
    }

    /// If half of the members have lost their data, returns the excuse that fits the number of lost disks.
    pub(super) fn excuse_lost_data(&self) -> Option<Excuse> {
        let witnesses = self.witnesses();
        let has_copy = |name: &String| self.with_data.contains(name) && !self.is_behind(name);
        let has_witness = !witnesses.is_empty() && witnesses.is_subset(&self.with_data);

        if is_majority(&self.with_data, &self.names)
            || (has_witness && self.names.iter().any(has_copy))
        {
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
            self.have_all_ended().then_some(Fact::MembersEnded),
            self.excuse_lost_data().map(Fact::HalfLostData),
            self.names.is_disjoint(&self.with_data).then_some(Fact::MembersLostData),
            self.with_data.is_empty().then_some(Fact::Forgotten),
        ];
        facts.into_iter().flatten().collect()
    }

    /// Whether no member is left. A majority that stops together removes those that it cannot reach, and prints no view.
    fn have_all_ended(&self) -> bool {
        let stopped = &(&self.names & self.machines.asked_to_stop()) - &self.with_memory;
        let responsive = self.machines.responsive();
        let is_reached = |one: &String| {
            responsive.contains(one) && stopped.iter().all(|it| self.machines.are_linked(one, it))
        };

        let mut left = self.names.intersection(&self.with_memory);
        left.all(|it| is_majority(&stopped, &self.names) && !is_reached(it))
    }

    fn admit(&mut self, machines: &Names) {
        self.with_memory.extend(machines.iter().cloned());
        self.with_data.extend(machines.iter().cloned());
    }

    /// Whether a member has lost its disk, and those with damaged files bring such members to half of all.
    pub(super) fn lacks_intact_majority(&self) -> bool {
        let intact = self.names.intersection(&self.intact()).count();
        let has_both =
            !self.names.is_subset(&self.with_data) && !self.names.is_disjoint(&self.damaged);
        has_both && 2 * intact <= self.names.len()
    }

    /// Returns the machines that count towards a required majority. A damaged file is like a lost disk in that respect.
    fn intact(&self) -> Names {
        &self.with_data - &self.damaged
    }

    fn healthy(&self) -> Names {
        &self.with_memory & &self.machines.healthy()
    }

    /// Whether the first of two members works, and needs no other. It does not remove one that is only slow.
    fn continues_alone(&self, working: &Names) -> bool {
        // Beside a witness, it needs the vote of the second one, which that gives while it stops.
        let stopping = &self.machines.responsive() & self.machines.asked_to_stop();
        let gives_way =
            |it: &String| stopping.contains(it) && self.machines.are_linked(&self.first, it);

        self.names.len() == 2
            && (self.witness.is_none() || self.names.iter().any(gives_way))
            && working.contains(&self.first)
            && self.with_memory.contains(&self.first)
            && self.names.is_disjoint(&self.machines.slow())
    }

    /// Returns the slow members that may keep their places beside a majority. Every other member has to reach them.
    fn lasting(&self, majority: &Names) -> Names {
        let machines = &self.machines;
        let going = &machines.impaired(&[Impairment::Frozen]) | machines.asked_to_stop();
        let partners = majority & &self.names;

        let mut slow = &(&self.names & &machines.slow()) - &going;
        slow.retain(|one| partners.iter().any(|other| machines.are_linked(one, other)));
        slow
    }

    /// Returns the possible witnesses. None counts after an orderly stop, which may have decided a view of one unnoticed.
    fn witnesses(&self) -> Names {
        let witness = self.witness.as_ref().filter(|it| !it.may_leave_one(&self.names));
        witness.map_or_default(Witness::candidates)
    }

    /// Returns the members of a view of two that the other one may have replaced with the witness, without printing that.
    fn outvoted(&self) -> Names {
        let machines = &self.machines;
        let awake =
            &(&machines.running() - &machines.impaired(&[Impairment::Frozen])) & &self.with_data;
        let witnesses = &self.witnesses() & &awake;
        let has_witness = |one: &&String| witnesses.iter().any(|it| machines.are_linked(one, it));

        let responsive = machines.responsive();
        let misses = |one: &str, other: &str| {
            one != other && !(responsive.contains(other) && machines.are_linked(one, other))
        };
        let proposers: Names =
            self.names.intersection(&awake).filter(has_witness).cloned().collect();
        self.names
            .iter()
            .filter(|it| proposers.iter().any(|one| misses(one, it)))
            .cloned()
            .collect()
    }

    /// Returns the excuse for a wait for the first of two members, if that one can end the view without another vote.
    fn excuse_tie_rule(&self) -> Option<Excuse> {
        let excuse = match &self.witness {
            None => Some(Excuse::ViewOfTwo),
            Some(witness) => witness.awaits_copy().then_some(Excuse::OnlyCopyAbsent),
        };
        excuse.filter(|_| self.names.len() == 2)
    }

    /// Whether one of two members is away, and may be the only one that has caught up.
    fn lacks_only_copy(&self) -> bool {
        let Some(witness) = &self.witness else { return false };

        let present = &(&self.names & &self.machines.fit()) & &self.with_data;
        let is_behind = |name: &String| witness.awaits_copy() || self.is_behind(name);
        self.names.len() == 2 && present.iter().any(is_behind)
    }

    fn is_behind(&self, name: &str) -> bool {
        self.behind.contains_key(name)
    }

    /// Returns the working voters that can end the view: a majority of its members, or one of two and the witness.
    fn quorum(&self, working: &Names) -> Names {
        let majority = self.majority(&self.names, working);
        let voters = working & &self.intact();
        let witnesses = self.witnesses();

        // The witness has to save its vote, and then all data.
        let can_vote = witnesses.is_subset(&(&voters & &self.machines.fit()));
        if !majority.is_empty() || witnesses.is_empty() || !can_vote {
            return majority;
        }

        let mut members = &self.names & &voters;
        members.retain(|one| witnesses.iter().all(|it| self.machines.are_linked(one, it)));
        if members.is_empty() { members } else { &members | &witnesses }
    }

    /// Returns the working members of a view that each reach a working majority of it, if some majority has all its links.
    fn majority(&self, view: &Names, working: &Names) -> Names {
        let voters = &(view & working) & &self.intact();
        if !self.machines.has_linked(view.len() / 2 + 1, &Vec::from_iter(&voters)) {
            return Names::new();
        }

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
