//! The true state of the agents, and of the links between their machines.

use super::{Fact, Impairment};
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
    impairments: BTreeSet<(String, Impairment)>,
    /// The pairs that cannot reach each other, in both orders.
    cuts: BTreeSet<(String, String)>,
}

impl Machines {
    pub(super) fn on_fact(&mut self, machine: &str, fact: Fact) {
        match fact {
            Fact::Started => {
                self.started.insert(machine.into(), trace::now());
                self.asked_to_stop.remove(machine);
                self.impairments.remove(&(machine.into(), Impairment::Frozen));
            }
            Fact::Stopped => _ = self.started.remove(machine),
            Fact::Crashed => {
                self.started.remove(machine);
                self.asked_to_stop.remove(machine);
            }
            Fact::AskedToStop | Fact::AskedToLeave => _ = self.asked_to_stop.insert(machine.into()),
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

    /// An agent that still runs after a round has refused to leave.
    pub(super) fn begin_round(&mut self) {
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
        self.select(|machine| {
            !self.has(machine, Impairment::Frozen) && !self.has(machine, Impairment::SlowUplink)
        })
    }

    /// Returns the machines whose agents can do all of their work, as far as the network lets them.
    pub(super) fn fit(&self) -> BTreeSet<String> {
        &(&self.responsive() - &self.slow()) - &self.asked_to_stop
    }

    /// Returns the machines whose agents run, but have trouble with their disk or uplink.
    pub(super) fn slow(&self) -> BTreeSet<String> {
        let troubles = [Impairment::SlowDisk, Impairment::FullDisk, Impairment::SlowUplink];
        self.select(|machine| troubles.iter().any(|it| self.has(machine, *it)))
    }

    /// Returns the machines that are fit, and have all of their links.
    pub(super) fn healthy(&self) -> BTreeSet<String> {
        let has_links = |machine: &str| {
            !self.has(machine, Impairment::CutOff) && !self.has(machine, Impairment::FarEnd)
        };
        &self.fit() & &self.select(has_links)
    }

    pub(super) fn are_linked(&self, one: &str, other: &str) -> bool {
        !self.cuts.contains(&(one.into(), other.into()))
    }

    fn has(&self, machine: &str, impairment: Impairment) -> bool {
        self.impairments.contains(&(machine.into(), impairment))
    }

    fn select(&self, is_wanted: impl Fn(&str) -> bool) -> BTreeSet<String> {
        self.started.keys().filter(|machine| is_wanted(machine)).cloned().collect()
    }
}
