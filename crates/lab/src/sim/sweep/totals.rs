//! Totals of many runs. The result does not depend on the order in which runs are added.

use roundelay_core::id::mix64;
use roundelay_sim::{fault::Tally, goal::Counts, run::Report};
use std::time::Duration;

/// The sum of many runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Totals {
    pub(super) seeds: u64,
    pub(super) steps: u64,
    /// Virtual time.
    pub(super) time: Duration,
    pub(super) counts: Counts,
    pub(super) faults: Tally,
    hash: u64,
}

impl Totals {
    /// Adds the run of a seed.
    pub(super) fn add_run(&mut self, seed: u64, report: &Report) {
        self.seeds += 1;
        self.steps += report.steps;
        self.time += report.time;
        self.counts.add(&report.counts);
        self.faults.add(&report.faults);
        // A sum does not depend on the order. Mixing in the seed makes it depend on the assignment
        // of runs to seeds.
        let run = mix64(report.hash ^ mix64(seed.wrapping_add(1)));
        self.hash = self.hash.wrapping_add(run);
    }

    /// The combined hash of all runs.
    pub(super) fn hash(&self) -> String {
        format!("{:016x}", self.hash)
    }
}
