//! Rounds that starve machines, and cause no other fault on a member.

use super::Trial;
use crate::{
    judge::Fact,
    manual::{REPLACEMENT, STARVED_SLOWDOWN},
    millis, secs, trace,
    workload::Workload,
};
use std::time::Duration;

/// Each median covers this many calls.
const SAMPLES: usize = 5;
/// A member prints this when it stops serving its clients.
const OBSERVES: &str = "this agent is an observer";

impl Trial {
    /// Starves one member, and fills the disk of an observer that could replace it. After a while, a job and a message on
    /// another member may take only a little longer than before, and that observer must still run.
    /// The starved machine has to keep its hold.
    pub(crate) fn starve_one(&mut self) {
        let members = self.settled_members();
        let drawn = self.dice.sample(members.clone(), 2);
        let (starved, healthy) = (drawn[0], drawn[1]);
        let before = self.time_calls(healthy);
        let holder = self.fleet.hold(starved, "starved");
        self.fleet.wait(secs(1));

        let can_succeed = |at: &usize| !members.contains(at) && !self.fleet.is_observer(*at);
        let full = self.fleet.present().into_iter().find(can_succeed);
        if let Some(at) = full {
            self.fleet.fill_disk(at);
        }

        self.fleet.starve(starved);
        self.fleet.wait(REPLACEMENT);
        let after = self.time_calls(healthy);

        let judge = &self.fleet.judge;
        judge.count("required: speed beside a starved machine");

        // The successor has links with other latencies.
        let margin = 4 * self.fleet.setup.latency;
        if before.into_iter().zip(after).any(|(old, new)| new > STARVED_SLOWDOWN * old + margin) {
            judge.fail(format!("a job and a message take {after:?} instead of {before:?}"));
        }
        if let Some(at) = full.filter(|at| !self.fleet.is_running(*at)) {
            judge.fail(format!("{} has asked for a place with a full disk", self.fleet.name(at)));
        }
        if !holder.is_running() {
            judge.fail(format!("{} has lost its lock with its place", self.fleet.name(starved)));
        }
        self.fleet.end(&holder);
    }

    /// Starves all machines alike, each at its own times. No member may give up its place, even when the load ends.
    pub(crate) fn starve_all(&mut self) {
        let members = self.settled_members();
        let began = trace::now();
        let lines: Vec<usize> = members.iter().map(|at| self.fleet.printed(*at).len()).collect();

        let machines = self.fleet.present();
        for at in &machines {
            self.fleet.starve(*at);
            self.fleet.wait(self.dice.up_to(secs(2) / machines.len() as u32));
        }
        self.fleet.wait(REPLACEMENT);
        self.fleet.heal();
        self.fleet.wait(secs(15));

        let judge = &self.fleet.judge;
        judge.count("required: all starved members stay");

        for (at, earlier) in members.into_iter().zip(lines) {
            let name = self.fleet.name(at);
            let observes = self.fleet.printed(at)[earlier..].iter().any(|it| it.contains(OBSERVES));
            if observes || judge.has_hit(name, began, &[Fact::Removed]) {
                judge.fail(format!("{name} has given up its place among equals"));
            }
        }
    }

    /// Waits until the last machines have joined, and returns the members.
    fn settled_members(&mut self) -> Vec<usize> {
        self.fleet.wait(secs(5));

        let mut members = self.fleet.present();
        members.retain(|at| self.fleet.judge.is_member(self.fleet.name(*at)));
        members
    }

    /// Returns the median times of a job and of an ordered message.
    fn time_calls(&mut self, at: usize) -> [Duration; 2] {
        let mut jobs = Vec::new();
        let mut messages = Vec::new();

        for _ in 0..SAMPLES {
            jobs.push(self.fleet.time_job(at));
            self.fleet.wait(millis(300));
            messages.push(self.time_message(at));
            self.fleet.wait(millis(300));
        }

        [jobs, messages].map(|mut times| {
            times.sort_unstable();
            times[SAMPLES / 2]
        })
    }

    /// The workload sends the message, because it checks the whole order.
    fn time_message(&mut self, at: usize) -> Duration {
        let began = trace::now();
        for sender in self.spawn_on(&[at], Workload::send_one) {
            self.fleet.join(sender);
        }
        trace::now().saturating_sub(began)
    }
}
