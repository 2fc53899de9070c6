//! The invariant: a success by hand stands for the run that was due when it started, and for no later one (J11).
//!
//! It knows only the clocks of the callers and the ends of their commands. It never reads the record of the job.

use super::ledger::time_of;
use core::ops::Range;
use roundelay_core::scheduler::{Answer, HISTORY_MAX, Request, Skip};
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct ByHand {
    /// The runs by hand, by their fences.
    runs: BTreeMap<u64, Run>,
    /// The number of calls that have got the lock.
    begun: usize,
    /// The latest time of those calls.
    latest_ms: u64,
}

struct Run {
    /// The clock of the caller at the call, and when it has got the lock.
    called_ms: u64,
    started_ms: u64,
    /// The values of the invariant at that moment.
    begun: usize,
    latest_ms: u64,
    has_succeeded: bool,
    is_confirmed: bool,
}

impl ByHand {
    pub(super) fn on_begin(&mut self, fence: u64, request: &Request, clock_ms: u64) {
        self.begun += 1;
        if let Some(time_ms) = time_of(request) {
            self.latest_ms = self.latest_ms.max(time_ms);
            return;
        }

        let run = Run {
            called_ms: request.call.time_ms,
            started_ms: clock_ms,
            begun: self.begun,
            latest_ms: self.latest_ms,
            has_succeeded: false,
            is_confirmed: false,
        };
        self.runs.insert(fence, run);
    }

    pub(super) fn on_success(&mut self, fence: u64) {
        self.runs.entry(fence).and_modify(|run| run.has_succeeded = true);
    }

    pub(super) fn on_confirmed(&mut self, fence: u64) {
        self.runs.entry(fence).and_modify(|run| run.is_confirmed = true);
    }

    pub(super) fn check(&self, request: &Request, answer: &Answer) -> Result<(), String> {
        let Some(time_ms) = time_of(request) else { return Ok(()) };

        // The run for a time is due until the next one is. With `--every`, both are due a tenth of the period early.
        let period_ms = request.call.period_ms;
        let early_ms = if request.schedule().is_some() { 0 } else { period_ms / 10 };
        let due = time_ms - early_ms..time_ms + period_ms - early_ms;

        let fault = match answer {
            Answer::Started { .. } if self.has_done(&due) => "repeats the work of a run by hand",
            Answer::Skipped(skip) if self.is_premature(skip, &due) => {
                "yields to a run by hand that has not done its work"
            }
            _ => return Ok(()),
        };
        Err(format!("a call {fault}: {request:?}"))
    }

    /// Returns whether a success by hand has certainly started in this interval, on all clocks that have called the job.
    fn has_done(&self, due: &Range<u64>) -> bool {
        let remembered = self.runs.values().filter(|run| self.begun - run.begun < HISTORY_MAX);
        remembered.filter(|run| run.is_confirmed).any(|run| {
            // The group knows the start to within a second.
            let earliest_ms = run.called_ms.max(run.started_ms - 1000);
            due.start <= earliest_ms && run.started_ms.max(run.latest_ms) < due.end
        })
    }

    /// Returns whether a reason names a run by hand that has failed, or has started before this interval on all clocks.
    fn is_premature(&self, skip: &Skip, due: &Range<u64>) -> bool {
        let Skip::Done(done) = skip else { return false };
        let run = self.runs.get(&done.run.fence);
        run.is_some_and(|run| !run.has_succeeded || run.started_ms.max(run.latest_ms) < due.start)
    }
}
