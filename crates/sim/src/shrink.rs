//! Reduces a failing scenario: removes faults and tasks as long as the same property stays
//! violated.
//!
//! This is delta debugging (Zeller, Hildebrandt 2002), which removes large sets of parts first.
//! Each random aspect of a run has its own stream, so the remaining parts mostly behave as before.

use crate::{
    attempt,
    dice::ms,
    run::Failure,
    scenario::{Scenario, ScenarioPart},
};
use core::time::Duration;
use std::collections::BTreeSet;

/// A smaller scenario that violates the same property.
#[derive(Clone, Debug)]
pub struct Shrunk {
    /// The removed parts.
    pub removed: BTreeSet<ScenarioPart>,
    /// The shortened period of faults, if it could be shortened.
    pub fault_time: Option<Duration>,
    /// The failure of the smaller scenario.
    pub failure: Failure,
    /// The number of runs that were needed.
    pub runs: usize,
}

/// Removes the parts of a scenario that `failure` does not need, in at most `runs_max` runs.
/// Returns the best result so far when `stop` returns true.
pub fn shrink(
    scenario: &Scenario,
    failure: Failure,
    runs_max: usize,
    stop: &dyn Fn() -> bool,
) -> Shrunk {
    let best = Shrunk { removed: BTreeSet::new(), fault_time: None, failure, runs: 0 };
    let mut search = Search { scenario, runs_max, stop, best };
    search.remove_kinds();
    search.remove_chunks();
    search.shorten();
    search.best
}

struct Search<'a> {
    scenario: &'a Scenario,
    runs_max: usize,
    stop: &'a dyn Fn() -> bool,
    best: Shrunk,
}

impl Search<'_> {
    /// Removes all parts of one kind at a time.
    fn remove_kinds(&mut self) {
        let all: Vec<ScenarioPart> = self.scenario.scenario_parts().into_iter().collect();
        for kind in all.chunk_by(|a, b| a.kind == b.kind) {
            self.try_without(kind);
        }
    }

    /// Removes half of the remaining parts, then a quarter, and so on down to single parts.
    fn remove_chunks(&mut self) {
        let mut size = self.remaining().len().div_ceil(2);
        while size > 0 && !self.is_over() {
            let mut has_shrunk = false;
            // Late parts are needed least.
            for chunk in self.remaining().rchunks(size) {
                has_shrunk |= self.try_without(chunk);
            }
            size = if size > 1 { size / 2 } else { usize::from(has_shrunk) };
        }
    }

    /// Shortens the period of faults.
    fn shorten(&mut self) {
        for part in [8, 4, 2] {
            // The command line takes milliseconds.
            let fault_time = ms((self.scenario.fault_time / part).as_millis() as u64);
            if self.accept(self.best.removed.clone(), Some(fault_time)) {
                return;
            }
        }
    }

    fn remaining(&self) -> Vec<ScenarioPart> {
        self.scenario.scenario_parts().difference(&self.best.removed).copied().collect()
    }

    fn try_without(&mut self, parts: &[ScenarioPart]) -> bool {
        let mut removed = self.best.removed.clone();
        removed.extend(parts);
        self.accept(removed, self.best.fault_time)
    }

    /// Keeps a smaller scenario if it violates the same property.
    fn accept(&mut self, removed: BTreeSet<ScenarioPart>, fault_time: Option<Duration>) -> bool {
        if self.is_over() {
            return false;
        }
        self.best.runs += 1;
        let smaller = self.scenario.without(&removed).with_fault_time(fault_time);
        match attempt(&smaller, &mut |_| ()) {
            Err(failure) if self.best.failure.resembles(&failure) => {
                self.best = Shrunk { removed, fault_time, failure, runs: self.best.runs };
                true
            }
            _ => false,
        }
    }

    fn is_over(&self) -> bool {
        self.best.runs >= self.runs_max || (self.stop)()
    }
}
