//! Records what has happened to the machines, and which checks have failed.
//!
//! An excuse rests on these facts, which the simulation has caused itself. Agents supply only the names of the members,
//! and the losses that they admit.

mod excuse;
mod members;

pub(crate) use excuse::Excuse;

use crate::trace;
use members::Members;
use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    ops::Range,
    time::Duration,
};

/// Something that has happened to one machine, or through it to the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fact {
    Started,
    /// Its agent has ended in order.
    Stopped,
    /// Its agent was killed, or has ended with an error.
    Crashed,
    /// It was cut off or frozen, or its disk was slow or full.
    Impaired,
    /// Its disk is gone, or its agent has ended without one.
    LostData,
    AskedToStop,
    Forced,
    WarnedOfValues,
    WarnedOfPublished,
    /// Its agent has reported that ordered messages after this position may be lost.
    AnnouncedLoss(u64),

    /// Half of the members or more have ended, are stopping or are impaired.
    HalfAway,
    HalfLostData,
    /// All members have lost their data.
    MembersLostData,
    /// All former members have, too.
    Forgotten,
}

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
    /// The last time when the fleet was whole, and all machines had all data.
    round_began: Cell<Duration>,
    outcome: RefCell<Outcome>,
}

impl Judge {
    pub(crate) fn record(&self, machine: &str, fact: Fact) {
        self.members.borrow_mut().on_fact(machine, fact);
        self.add(machine, [fact]);
        self.add(machine, self.members.borrow().facts());
    }

    pub(crate) fn record_view(&self, machine: &str, view: u64, names: BTreeSet<String>) {
        self.members.borrow_mut().on_view(machine, view, names);
        self.add(machine, self.members.borrow().facts());
    }

    pub(crate) fn record_heal(&self) {
        self.members.borrow_mut().on_heal();
    }

    pub(crate) fn begin_round(&self) {
        self.round_began.set(trace::now());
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

    /// Returns the members that have lost their data, if the others cannot be sure to outvote them.
    pub(crate) fn missed_members(&self) -> BTreeSet<String> {
        if self.has(Fact::HalfAway) { self.members.borrow().blank() } else { BTreeSet::new() }
    }

    pub(crate) fn if_forgotten(&self) -> Option<Excuse> {
        self.has(Fact::Forgotten).then_some(Excuse::GroupForgotten)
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
        let are_lost =
            self.has_since(written, Fact::HalfLostData) || self.has_since(written, Fact::Forced);
        self.if_forgotten().or(are_lost.then_some(Excuse::DisksLost))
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

    fn add(&self, machine: &str, facts: impl IntoIterator<Item = Fact>) {
        let entry = |fact| Entry { time: trace::now(), machine: machine.into(), fact };
        self.entries.borrow_mut().extend(facts.into_iter().map(entry));
    }
}
