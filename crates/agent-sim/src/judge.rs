//! Records what has happened to the machines, and which checks have failed.
//!
//! An excuse rests on these facts, which the simulation has caused itself. Agents supply only the names of the members,
//! the steps of a stop, and the losses that they admit.

mod excuse;
mod fact;
mod machines;
mod members;
mod outages;
pub(crate) mod testing;
mod trio;
mod witness;

pub(crate) use excuse::Excuse;
pub(crate) use fact::{Fact, Impairment};
pub(crate) use outages::Silence;

use crate::{secs, trace};
use members::Members;
use outages::Connected;
use std::{
    cell::{Cell, RefCell, RefMut},
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    ops::Range,
    time::Duration,
};

type Names = BTreeSet<String>;

/// Stands for the machine in a fact about the whole group.
const GROUP: &str = "group";

#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) time: Duration,
    pub(crate) machine: String,
    pub(crate) fact: Fact,
    /// Whether the machine was in the newest view at that time.
    pub(crate) is_member: bool,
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
    connected: RefCell<Vec<(Duration, Connected)>>,
    /// The stalls that lost packets have caused, by lossy machine and peer.
    stalls: RefCell<BTreeMap<[String; 2], Vec<Range<Duration>>>>,
    /// The last time when the fleet was whole, and all machines had all data.
    round_began: Cell<Duration>,
    outcome: RefCell<Outcome>,
}

impl Judge {
    pub(crate) fn new(has_witnesses: bool) -> Self {
        let judge = Self::default();
        judge.members().set_witnesses(has_witnesses);
        judge
    }

    /// Notes a machine that can be a member, but neither a witness nor a member beside one.
    pub(crate) fn expect_tie_rule(&self) {
        self.members().set_witnesses(false);
    }

    pub(crate) fn record(&self, machine: &str, fact: Fact) {
        // Only `force` may turn damaged files into a loss.
        if fact == Fact::Forced && self.has(Fact::DamagedFile) {
            self.add(GROUP, Fact::HalfLostData(Excuse::DisksLost));
        }

        self.members().on_fact(machine, fact);
        self.add(machine, fact);
        self.note_consequences();
    }

    pub(crate) fn record_view(&self, machine: &str, view: u64, names: &[&str]) {
        // A new group counts its views from the start, so the judge misses some.
        if !self.has(Fact::Forgotten) && self.members().is_alone_by_failure(view, names) {
            self.fail(format!("{} continues alone after a failure", names[0]));
        }

        let newcomers: Vec<_> = names.iter().filter(|it| !self.is_member(it)).collect();
        let removed = self.members().on_view(machine, view, names);
        if let Some(removed) = removed {
            self.add(GROUP, Fact::NewView);
            for machine in removed {
                self.add(&machine, Fact::Removed);
            }
            for machine in newcomers {
                self.add(machine, Fact::Admitted);
            }
        }
        self.note_consequences();
    }

    pub(crate) fn record_cut(&self, one: &str, other: &str) {
        self.members().machines.on_cut(one, other);
        self.note_consequences();
    }

    pub(crate) fn record_heal(&self) {
        self.members().machines.on_heal();
        self.add(GROUP, Fact::Healed);
        self.note_consequences();
    }

    pub(crate) fn begin_round(&self) {
        self.members().begin_round();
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

    pub(crate) fn member_count(&self) -> usize {
        self.members.borrow().names.len()
    }

    /// Whether every agent has to know of another one, because the only group has several members.
    pub(crate) fn has_several_members(&self) -> bool {
        self.member_count() > 1 && !self.has(Fact::Forgotten)
    }

    /// Returns the machines that have been starved at some time since this one.
    pub(crate) fn starved_since(&self, time: Duration) -> BTreeSet<String> {
        let entries = self.entries.borrow();
        let is_repair = |it: &&Entry| it.fact == Fact::Healed && it.time <= time;

        let unrepaired = entries.iter().rev().take_while(|it| !is_repair(it));
        let starved = unrepaired.filter(|it| it.fact == Fact::Impaired(Impairment::Starved));
        starved.map(|entry| entry.machine.clone()).collect()
    }

    pub(crate) fn was_member_since(&self, machine: &str, time: Duration) -> bool {
        self.is_member(machine) || self.has_hit(machine, time, &[Fact::Removed])
    }

    /// Whether a machine has been a member, and has not lost its data since.
    pub(crate) fn has_data(&self, machine: &str) -> bool {
        self.members.borrow().with_data.contains(machine)
    }

    pub(crate) fn newest_view(&self) -> u64 {
        self.members.borrow().view
    }

    /// Whether an agent has run since this time, and has been in reach during the whole round.
    pub(crate) fn has_connected_agent(&self, since: Duration) -> bool {
        use Impairment::{CutOff, Fading, FarEnd, Frozen, PacketLoss};

        let unreachable =
            self.machines(&[CutOff, FarEnd, Fading, PacketLoss, Frozen].map(Fact::Impaired));
        !self.members.borrow().machines.running_since(since).is_subset(&unreachable)
    }

    /// Returns the machines on which the group has to work now, whatever has hit the others.
    pub(crate) fn with_majority(&self) -> BTreeSet<String> {
        if self.has(Fact::Forgotten) { BTreeSet::new() } else { self.members().with_majority() }
    }

    /// Returns the excuse of a machine that waits, although [`Self::with_majority`] has named it.
    pub(crate) fn excuse_standstill(&self, machine: &str, is_durable: bool) -> Option<Excuse> {
        let excuse = self.members().excuse_standstill(Some(machine), is_durable);
        excuse.or(self.is_added_during_partition(machine).then_some(Excuse::AddedDuringPartition))
    }

    pub(crate) fn has_member_with_full_disk(&self) -> bool {
        let full = self.members().machines.with_full_disk();
        full.iter().any(|machine| self.is_member(machine))
    }

    /// Whether a machine that is no member has had its first start during a partition that still lasts.
    fn is_added_during_partition(&self, machine: &str) -> bool {
        let entries = self.entries.borrow();
        let first_start =
            entries.iter().find(|it| it.machine == machine && it.fact == Fact::Started);
        let Some(start) = first_start.filter(|_| !self.is_member(machine)) else { return false };

        let mut unrepaired = entries.iter().rev().take_while(|it| it.fact != Fact::Healed);
        unrepaired.any(|it| it.fact == Fact::Impaired(Impairment::CutOff) && it.time < start.time)
    }

    /// Whether a member has crashed in the first second after all members had ended. Without logs, the others then wait for
    /// its position (V4, V5).
    pub(crate) fn has_crash_just_after_restart(&self) -> bool {
        let entries = self.round();
        let Some(end) = entries.iter().rposition(|it| it.fact == Fact::MembersEnded) else {
            return false;
        };

        let mut since_view = entries[end..].iter().skip_while(|it| it.fact != Fact::NewView);
        since_view.next().is_some_and(|view| {
            since_view.any(|it| {
                it.fact == Fact::Crashed && it.is_member && it.time <= view.time + secs(1)
            })
        })
    }

    /// Whether a machine was out of reach in this round, and none of the `present` ones had started before that.
    pub(crate) fn has_outlived_contacts(&self, machine: &str, present: &[&str]) -> bool {
        let outages = [Impairment::Frozen, Impairment::CutOff].map(Fact::Impaired);
        let is_outage = |it: &Entry| it.machine == machine && outages.contains(&it.fact);
        let Some(outage) = self.round().into_iter().find(is_outage) else { return false };

        let is_contact =
            |it: &Entry| it.fact == Fact::Started && it.time < outage.time && it.machine != machine;
        !self.entries.borrow().iter().any(|it| is_contact(it) && present.contains(&&*it.machine))
    }

    /// Whether exactly two of three members with data directories have to work now.
    pub(crate) fn has_only_two_of_three(&self) -> bool {
        self.members().has_only_two_of_three()
    }

    /// Returns the excuse of a repaired group that waits for `force`.
    pub(crate) fn excuse_force(&self, is_durable: bool) -> Option<Excuse> {
        let mut members = self.members();
        members.machines.forget_requests();

        match members.excuse_lost_data() {
            Some(Excuse::DisksLost) => Some(Excuse::NeedsForce),
            None if members.lacks_intact_copy() || members.lacks_intact_majority() => {
                Some(Excuse::NeedsForce)
            }
            excuse => excuse.or(members.excuse_standstill(None, is_durable)),
        }
    }

    /// Whether each member that had all values and job records has lost some.
    pub(crate) fn lacks_intact_copy(&self) -> bool {
        self.members().lacks_intact_copy()
    }

    /// Returns the members that have lost their data, if the others cannot be sure to outvote them.
    pub(crate) fn missed_members(&self) -> BTreeSet<String> {
        if self.has(Fact::HalfAway) { self.members().blank() } else { BTreeSet::new() }
    }

    /// Returns the excuse of a member that stops, and cannot hear whether the commands of an observer have ended.
    pub(crate) fn if_observer_silent(&self, machine: &str) -> Option<Excuse> {
        let members = self.members();
        let machines = &members.machines;
        let responsive = machines.responsive();

        let observers = &machines.running() - &members.names;
        let is_heard = |it: &String| responsive.contains(it) && machines.are_linked(machine, it);
        let has_silent = observers.iter().any(|it| it != machine && !is_heard(it));
        has_silent.then_some(Excuse::SilentObserver)
    }

    /// Returns the excuse of an agent that stops, and whose own client has just ignored the loss of its lock.
    pub(crate) fn if_loss_ignored(&self, machine: &str) -> Option<Excuse> {
        let recently = trace::now().saturating_sub(secs(10));
        self.has_hit(machine, recently, &[Fact::IgnoredLoss]).then_some(Excuse::StubbornHolder)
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
        let is_loss = |fact| matches!(fact, Fact::LostData | Fact::DamagedFile);
        let is_lost = |name| since.iter().any(|it| is_loss(it.fact) && it.machine == name);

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

    /// Returns the time of the first loss that [`Self::if_disks_lost`] counts.
    pub(crate) fn first_loss_of_disks(&self, written: Duration) -> Option<Duration> {
        let forgotten = self.round().into_iter().filter(|it| it.fact == Fact::Forgotten);
        let later = self.since(written).into_iter();
        let lost = later.filter(|it| matches!(it.fact, Fact::HalfLostData(_)));
        forgotten.chain(lost).map(|entry| entry.time).min()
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

    /// Returns the members as of now.
    fn members(&self) -> RefMut<'_, Members> {
        let mut members = self.members.borrow_mut();
        members.update();
        members
    }

    /// Notes what the last change means for the whole group.
    fn note_consequences(&self) {
        let facts = self.members().facts();
        for fact in facts {
            self.add(GROUP, fact);
        }
        self.connected.borrow_mut().push((trace::now(), self.members().connected()));
    }

    fn add(&self, machine: &str, fact: Fact) {
        let is_member = self.is_member(machine);
        let entry = Entry { time: trace::now(), machine: machine.into(), fact, is_member };
        self.entries.borrow_mut().push(entry);
    }
}

mod tests;
