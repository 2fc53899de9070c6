//! The true state of the agents, and of the links between their machines.

use super::{
    Fact,
    Impairment::{
        self, CutOff, Fading, FarEnd, Frozen, FullDisk, PacketLoss, SlowDisk, SlowUplink, Starved,
    },
};
use crate::trace;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

#[derive(Default)]
pub(super) struct Machines {
    /// The start of each agent that runs.
    started: BTreeMap<String, Duration>,
    /// The machines whose last agent was asked to stop, and has not crashed.
    asked_to_stop: BTreeSet<String>,
    /// The machines whose last agent has got past the first step of its stop.
    pub(super) handed_over: BTreeSet<String>,
    impairments: BTreeSet<(String, Impairment)>,
    /// The pairs that cannot reach each other, in both orders.
    cuts: BTreeSet<(String, String)>,
    /// The time since which each pair has been fit and linked, in both orders.
    together: BTreeMap<(String, String), Duration>,
}

impl Machines {
    pub(super) fn on_fact(&mut self, machine: &str, fact: Fact) {
        match fact {
            Fact::Started => {
                self.started.insert(machine.into(), trace::now());
                self.asked_to_stop.remove(machine);
                self.handed_over.remove(machine);
                self.impairments.remove(&(machine.into(), Frozen));
            }
            Fact::Stopped => _ = self.started.remove(machine),
            Fact::Crashed => {
                self.started.remove(machine);
                self.asked_to_stop.remove(machine);
            }
            Fact::AskedToStop | Fact::AskedToLeave => _ = self.asked_to_stop.insert(machine.into()),
            Fact::HandedOver => _ = self.handed_over.insert(machine.into()),
            Fact::Impaired(impairment) => _ = self.impairments.insert((machine.into(), impairment)),
            _ => {}
        }
    }

    pub(super) fn on_cut(&mut self, one: &str, other: &str) {
        self.cuts.extend([(one.into(), other.into()), (other.into(), one.into())]);
    }

    pub(super) fn on_heal(&mut self) {
        self.impairments.clear();
        self.cuts.clear();
    }

    /// Notes which pairs work together after a change.
    pub(super) fn update(&mut self) {
        let fit = self.fit();
        let pairs = fit.iter().flat_map(|one| fit.iter().map(move |other| (one, other)));

        let with_time = |(one, other): (&String, &String)| {
            let pair = (one.clone(), other.clone());
            let since = self.together.get(&pair).copied().unwrap_or_else(trace::now);
            (pair, since)
        };
        let linked = pairs.filter(|(one, other)| one != other && self.are_linked(one, other));
        self.together = linked.map(with_time).collect();
    }

    /// Returns for how long two machines have been fit and linked.
    pub(super) fn time_together(&self, one: &str, other: &str) -> Duration {
        let since = self.together.get(&(one.into(), other.into()));
        since.map_or(Duration::ZERO, |since| trace::now().saturating_sub(*since))
    }

    /// An agent that still runs long after the repair has refused to leave.
    pub(super) fn forget_requests(&mut self) {
        self.asked_to_stop.clear();
    }

    pub(super) fn asked_to_stop(&self) -> &BTreeSet<String> {
        &self.asked_to_stop
    }

    pub(super) fn running(&self) -> BTreeSet<String> {
        self.started.keys().cloned().collect()
    }

    /// Returns the machines whose agents have run without interruption since this time.
    pub(super) fn running_since(&self, time: Duration) -> BTreeSet<String> {
        self.select(|machine| self.started[machine] <= time)
    }

    /// Returns the machines whose agents can answer a message in time. That needs no disk.
    pub(super) fn responsive(&self) -> BTreeSet<String> {
        &self.answering() - &self.impaired(&[Starved])
    }

    /// Returns the responsive machines, and those that answer after a stall.
    pub(super) fn answering(&self) -> BTreeSet<String> {
        &self.running() - &self.impaired(&[Frozen, SlowUplink, PacketLoss])
    }

    /// Returns the machines whose agents can do all of their work, as far as the network lets them.
    pub(super) fn fit(&self) -> BTreeSet<String> {
        &(&self.responsive() - &self.slow()) - &self.asked_to_stop
    }

    /// Returns the machines whose agents run, but have trouble with their processor, disk or uplink.
    pub(super) fn slow(&self) -> BTreeSet<String> {
        self.impaired(&[Starved, SlowDisk, FullDisk, SlowUplink, PacketLoss])
    }

    pub(super) fn with_full_disk(&self) -> BTreeSet<String> {
        self.impaired(&[FullDisk])
    }

    pub(super) fn with_bad_network(&self) -> BTreeSet<String> {
        self.impaired(&[Fading, PacketLoss])
    }

    /// Returns the machines that are fit, and have all of their links.
    pub(super) fn healthy(&self) -> BTreeSet<String> {
        &self.fit() - &self.impaired(&[CutOff, FarEnd, Fading])
    }

    /// Returns the machines whose agents run despite one of these impairments.
    pub(super) fn impaired(&self, impairments: &[Impairment]) -> BTreeSet<String> {
        self.select(|machine| impairments.iter().any(|it| self.has(machine, *it)))
    }

    pub(super) fn are_linked(&self, one: &str, other: &str) -> bool {
        !self.cuts.contains(&(one.into(), other.into()))
    }

    /// Whether this many of the candidates all reach each other.
    pub(super) fn has_linked(&self, count: usize, candidates: &[&String]) -> bool {
        let is_one_of_them = |(index, one): (usize, &&String)| {
            let later = candidates[index + 1..].iter().copied();
            let linked: Vec<&String> = later.filter(|other| self.are_linked(one, other)).collect();
            self.has_linked(count - 1, &linked)
        };
        count == 0 || candidates.iter().enumerate().any(is_one_of_them)
    }

    fn has(&self, machine: &str, impairment: Impairment) -> bool {
        self.impairments.contains(&(machine.into(), impairment))
    }

    fn select(&self, is_wanted: impl Fn(&str) -> bool) -> BTreeSet<String> {
        self.started.keys().filter(|machine| is_wanted(machine)).cloned().collect()
    }
}
