//! The invariant: the machine of a service tries each time once, and no attempt cuts its pause short (J21, J22).
//!
//! It knows only the calls and the ends of their commands. It never reads the record of the job.

use roundelay_core::{
    Name,
    scheduler::{Answer, Failure, HISTORY_MAX, Request},
};
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct Retries {
    /// The runs for the times of a schedule, by their fences.
    runs: BTreeMap<u64, Run>,
    /// The number of calls that have got the lock.
    begun: usize,
}

struct Run {
    machine: Name,
    time_ms: u64,
    /// The number of calls that had got the lock, including its own.
    begun: usize,
    failure: Option<Failure>,
}

impl Retries {
    pub(super) fn on_begin(&mut self) {
        self.begun += 1;
    }

    pub(super) fn on_failure(&mut self, fence: u64, failure: &Failure) {
        self.runs.entry(fence).and_modify(|run| run.failure = Some(failure.clone()));
    }

    /// Checks the answer that a call gets at this time of its clock.
    pub(super) fn check(
        &mut self,
        request: &Request,
        answer: &Answer,
        clock_ms: u64,
    ) -> Result<(), String> {
        let Answer::Started { attempt, .. } = answer else { return Ok(()) };
        let Some(time_ms) = request.scheduled_ms() else { return Ok(()) };

        if request.repeats && self.has_tried(&request.call.machine, time_ms) {
            return Err(format!("a service tries a time again: {request:?}"));
        }
        if let Some(ended_ms) = self.failed_just_now(time_ms)
            && request.retry_delay_ms > 0
            && clock_ms < ended_ms + request.retry_delay_ms
        {
            return Err(format!("a call starts during the pause: {request:?}"));
        }

        let machine = request.call.machine.clone();
        self.runs
            .insert(attempt.run.fence, Run { machine, time_ms, begun: self.begun, failure: None });
        Ok(())
    }

    /// A machine may make up for one run that was stopped.
    fn has_tried(&self, machine: &Name, time_ms: u64) -> bool {
        let remembered = self.runs.values().filter(|run| self.begun - run.begun < HISTORY_MAX);
        let mut own = remembered.filter(|run| run.machine == *machine && run.time_ms == time_ms);

        let Some(first) = own.next() else { return false };
        own.next().is_some() || first.failure.as_ref().is_none_or(|failure| !failure.is_stopped)
    }

    /// Returns the end of a run for this time that has failed by itself, if it was the last holder of the lock.
    fn failed_just_now(&self, time_ms: u64) -> Option<u64> {
        let last = self.runs.values().next_back()?;
        let failure = last.failure.as_ref().filter(|failure| !failure.is_stopped)?;
        (last.time_ms == time_ms && last.begun + 1 == self.begun).then_some(failure.ended_ms)
    }
}
