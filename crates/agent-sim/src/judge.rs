//! Records what has happened to the machines, and which checks have failed.
//!
//! An excuse rests on these facts, which the simulation has caused itself. Agents supply only the names of the members,
//! and the losses that they admit.

mod excuse;
mod fact;
mod machines;
mod members;
pub(crate) mod testing;

pub(crate) use excuse::Excuse;
pub(crate) use fact::{Fact, Impairment};

use crate::trace;
use members::Members;
use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    ops::Range,
    time::Duration,
};

/// Stands for the machine in a fact about the whole group.
const GROUP: &str = "group";

#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) time: Duration,
    pub(crate) machine: String,
    pub(crate) fact: Fact,
}

/// The result of a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) violations: Vec<String>,
    pub(crate) excuses: BTreeSet<Excuse>,
    /// How often each fault has happened, and each kind of answer was checked.
    pub(crate) counts: BTreeMap<String, usize>,
}

#[derive(Default)]
pub(crate) struct Judge {
    members: RefCell<Members>,
    entries: RefCell<Vec<Entry>>,
    /// The machines that have reached the majority, from each time on.
    connected: RefCell<Vec<(Duration, BTreeSet<String>)>>,
    /// The last time when the fleet was whole, and all machines had all data.
    round_began: Cell<Duration>,
    outcome: RefCell<Outcome>,
}

impl Judge {
    pub(crate) fn record(&self, machine: &str, fact: Fact) {
        self.members.borrow_mut().on_fact(machine, fact);
        self.add(machine, fact);
        self.note_consequences();
    }

    pub(crate) fn record_view(&self, machine: &str, view: u64, names: &[&str]) {
        if let Some(removed) = self.members.borrow_mut().on_view(machine, view, names) {
            self.add(GROUP, Fact::NewView);
            for machine in removed {
                self.add(&machine, Fact::Removed);
            }
        }
        self.note_consequences();
    }

    pub(crate) fn record_cut(&self, one: &str, other: &str) {
        self.members.borrow_mut().machines.on_cut(one, other);
        self.note_consequences();
    }

    pub(crate) fn record_heal(&self) {
        self.members.borrow_mut().machines.on_heal();
        self.add(GROUP, Fact::Healed);
        self.note_consequences();
    }

    pub(crate) fn begin_round(&self) {
        self.members.borrow_mut().begin_round();
        self.round_began.set(trace::now());
        self.note_consequences();
    }

    pub(crate) fn since(&self, time: Duration) -> Vec<Entry> {
        self.entries.borrow().iter().filter(|entry| entry.time >= time).cloned().collect()
    }

    pub(crate) fn round(&self) -> Vec<Entry> {
        self.since(self.round_began.get())
    }

    /// Returns the machines that one of these facts has hit in this round.
    pub(crate) fn machines(&self, facts: &[Fact]) -> BTreeSet<String> {
        let entries = self.round().into_iter();
        entries.filter(|entry| facts.contains(&entry.fact)).map(|entry| entry.machine).collect()
    }

    pub(crate) fn has(&self, fact: Fact) -> bool {
        !self.machines(&[fact]).is_empty()
    }

    pub(crate) fn has_since(&self, time: Duration, fact: Fact) -> bool {
        self.entries.borrow().iter().any(|entry| entry.time >= time && entry.fact == fact)
    }

    /// Whether one of these facts has hit a machine since a time.
    pub(crate) fn has_hit(&self, machine: &str, time: Duration, facts: &[Fact]) -> bool {
        self.since(time).iter().any(|it| it.machine == machine && facts.contains(&it.fact))
    }

    pub(crate) fn is_member(&self, machine: &str) -> bool {
        self.members.borrow().names.contains(machine)
    }

    /// Whether an agent has run since this time, and has been in reach during the whole round.
    pub(crate) fn has_connected_agent(&self, since: Duration) -> bool {
        use Impairment::{CutOff, FarEnd, Frozen};

        let unreachable = self.machines(&[CutOff, FarEnd, Frozen].map(Fact::Impaired));
        !self.members.borrow().machines.running_since(since).is_subset(&unreachable)
    }

    /// Returns for how long the agent of a machine has reached no member of a majority, since this time.
    pub(crate) fn time_cut_off(&self, machine: &str, since: Duration) -> Duration {
        let mut total = Duration::ZERO;
        let mut end = trace::now();

        for (start, connected) in self.connected.borrow().iter().rev() {
            if !connected.contains(machine) {
                total += end.saturating_sub(since.max(*start));
            }
            end = *start;
        }
        total
    }

    /// Returns the machines on which the group has to work now, whatever has hit the others.
    pub(crate) fn with_majority(&self) -> BTreeSet<String> {
        if self.has(Fact::Forgotten) {
            BTreeSet::new()
        } else {
            self.members.borrow().with_majority()
        }
    }

    /// Returns the excuse of a machine that waits, although [`Self::with_majority`] has named it.
    pub(crate) fn excuse_standstill(&self, machine: &str, is_durable: bool) -> Option<Excuse> {
        let members = self.members.borrow();
        members.excuse_left_behind(machine).or(members.excuse_standstill(is_durable))
    }

    /// Returns the excuse of a repaired group that waits for `force`.
    pub(crate) fn excuse_force(&self, is_durable: bool) -> Option<Excuse> {
        let members = self.members.borrow();
        match members.excuse_lost_data() {
            Some(Excuse::DisksLost) => Some(Excuse::NeedsForce),
            excuse => excuse.or(members.excuse_standstill(is_durable)),
        }
    }

    /// Returns the members that have lost their data, if the others cannot be sure to outvote them.
    pub(crate) fn missed_members(&self) -> BTreeSet<String> {
        if self.has(Fact::HalfAway) { self.members.borrow().blank() } else { BTreeSet::new() }
    }

    pub(crate) fn if_forgotten(&self) -> Option<Excuse> {
        self.has(Fact::Forgotten).then_some(Excuse::GroupForgotten)
    }

    /// Whether an agent may have heard of the group before its last data was lost, and has kept its own since.
    pub(crate) fn has_agent_from_before_the_loss(&self) -> bool {
        let entries = self.entries.borrow();
        let mut before =
            entries.iter().enumerate().take_while(|(_, it)| it.fact != Fact::Forgotten);

        before.any(|(index, start)| {
            let is_loss = |it: &Entry| it.machine == start.machine && it.fact == Fact::LostData;
            start.fact == Fact::Started && !entries[index..].iter().any(is_loss)
        })
    }

    /// Returns the excuse for a second holder. An agent cannot tell an emptied data directory from that of a first start.
    pub(crate) fn if_holder_forgotten(&self, granted: Duration, has_disks: bool) -> Option<Excuse> {
        (has_disks && self.has_since(granted, Fact::Forgotten)).then_some(Excuse::HolderForgotten)
    }

    /// Returns the members, if all of them work.
    pub(crate) fn healthy_members(&self) -> BTreeSet<String> {
        self.members.borrow().if_healthy()
    }

    /// Whether one of these machines still has the disk to which it has saved something in this time, without a fault.
    pub(crate) fn has_disk_with(
        &self,
        machines: &BTreeSet<String>,
        saving: &Range<Duration>,
    ) -> bool {
        let since = self.since(saving.start);
        let is_lost = |name| since.iter().any(|it| it.fact == Fact::LostData && it.machine == name);

        since.iter().all(|it| !saving.contains(&it.time))
            && !machines.iter().map(String::as_str).all(is_lost)
    }

    pub(crate) fn round_began(&self) -> Duration {
        self.round_began.get()
    }

    /// Returns the excuse for the loss of something that a majority has stored after this time.
    pub(crate) fn if_disks_lost(&self, written: Duration) -> Option<Excuse> {
        let last = self.since(written).into_iter().rev().find_map(|entry| match entry.fact {
            Fact::HalfLostData(excuse) => Some(excuse),
            _ => None,
        });
        self.if_forgotten().or(last)
    }

    pub(crate) fn count(&self, what: &str) {
        *self.outcome.borrow_mut().counts.entry(what.into()).or_default() += 1;
    }

    pub(crate) fn fail(&self, text: impl Display) {
        self.outcome.borrow_mut().violations.push(trace::note(format!("VIOLATION: {text}")));
    }

    pub(crate) fn fail_unless(&self, excuse: Option<Excuse>, text: impl Display) {
        let Some(excuse) = excuse else { return self.fail(text) };

        trace::note(format!("excused as {excuse:?}: {text}"));
        self.outcome.borrow_mut().excuses.insert(excuse);
    }

    pub(crate) fn has_failed(&self) -> bool {
        !self.outcome.borrow().violations.is_empty()
    }

    pub(crate) fn outcome(&self) -> Outcome {
        self.outcome.borrow().clone()
    }

    /// Notes what the last change means for the whole group.
    fn note_consequences(&self) {
        let members = self.members.borrow();
        for fact in members.facts() {
            self.add(GROUP, fact);
        }
        self.connected.borrow_mut().push((trace::now(), members.connected()));
    }

    fn add(&self, machine: &str, fact: Fact) {
        self.entries.borrow_mut().push(Entry { time: trace::now(), machine: machine.into(), fact });
    }
}

mod tests {
    use super::*;
    use crate::secs;

    #[test]
    fn one_lost_disk_of_three_excuses_nothing() {
        let judge = Judge::of_three();
        judge.lose_disk("n0");

        assert_eq!(judge.if_disks_lost(Duration::ZERO), None);
        assert_eq!(judge.excuse_force(false), None);
    }

    #[test]
    fn two_lost_disks_of_three_need_force() {
        let judge = Judge::of_three();
        judge.lose_disk("n0");
        judge.lose_disk("n1");

        assert_eq!(judge.if_disks_lost(Duration::ZERO), Some(Excuse::DisksLost));
        assert_eq!(judge.excuse_force(false), Some(Excuse::NeedsForce));
    }

    #[test]
    fn force_beside_most_disks_has_its_own_excuses() {
        for (ending, excuse) in
            [(Fact::Crashed, Excuse::ViewOfTwo), (Fact::AskedToStop, Excuse::ViewHadShrunk)]
        {
            let judge = Judge::of_three();
            judge.record("n2", ending);
            judge.view(2, &["n0", "n1"]);
            judge.record("n1", ending);
            judge.view(3, &["n0"]);

            judge.lose_disk("n0");
            assert_eq!(judge.excuse_force(false), Some(excuse));
        }
    }

    #[test]
    fn first_of_two_members_may_leave_two_fit_machines_behind() {
        let judge = Judge::of_three();
        judge.view(2, &["n0", "n1"]);
        judge.record_cut("n0", "n1");
        judge.record_cut("n0", "n2");
        assert_eq!(Vec::from_iter(judge.with_majority()), ["n1", "n2"]);

        judge.view(3, &["n0"]);
        let excuses = ["n0", "n1"].map(|it| judge.excuse_standstill(it, false));
        assert_eq!(excuses, [None, Some(Excuse::ViewOfTwo)]);
    }

    #[test]
    fn majority_is_the_larger_side_of_a_partition() {
        let judge = Judge::of_three();
        let began = trace::now();
        judge.record_cut("n0", "n1");
        assert_eq!(Vec::from_iter(judge.with_majority()), ["n2"]);

        trace::advance(secs(1));
        judge.record_cut("n0", "n2");
        assert_eq!(Vec::from_iter(judge.with_majority()), ["n1", "n2"]);
        assert_eq!(judge.excuse_standstill("n1", false), None);

        trace::advance(secs(2));
        judge.record_heal();
        trace::advance(secs(4));
        assert_eq!(["n0", "n1"].map(|it| judge.time_cut_off(it, began)), [secs(2), secs(0)]);
    }
}
