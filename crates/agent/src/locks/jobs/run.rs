//! One run of a job, as the API represents it.

use super::health::next_due_ms;
use crate::locks::owner::note_text;
use roundelay::{
    host::clock::wall_ms,
    jobs::{Attempt, Failure, Output, Run},
};
use roundelay_client::api::v1;

/// Converts a run for a client, without its output.
pub(super) fn to_api(attempt: &Attempt) -> v1::Run {
    let Run { fence, call, outcome, .. } = &attempt.run;
    let schedule = attempt.schedule();

    v1::Run {
        machine: call.machine.to_string(),
        called_ms: call.time_ms,
        period_ms: call.period_ms,
        fence: *fence,
        duration_ms: outcome.map(|outcome| outcome.duration_ms),
        exit_code: outcome.map(|outcome| outcome.exit_code),
        next_due_ms: next_due_ms(attempt),
        scheduled_ms: attempt.slot.as_ref().map(|slot| slot.time_ms),
        attempt: attempt.slot.as_ref().map_or(0, |slot| slot.attempt),
        schedule: note_text(schedule.map(|schedule| &schedule.expression)),
        timezone: note_text(schedule.map(|schedule| &schedule.zone)),
        out_of_turn: attempt.is_out_of_turn,
        broken: attempt.is_broken,
        leftover: note_text(attempt.leftover.as_ref()),
        mismatch: String::new(),
        output: None,
    }
}

/// Converts a run for a history. Lists of many jobs would be too long with the output.
pub(super) fn with_output(attempt: &Attempt) -> v1::Run {
    v1::Run { output: attempt.output().map(|output| output.as_str().to_owned()), ..to_api(attempt) }
}

/// Converts the details of a run that has just ended.
pub(crate) fn to_failure(details: Option<v1::RunFailure>) -> Failure {
    let v1::RunFailure { stopped, output } = details.unwrap_or_default();

    let mut failure = Failure::new(wall_ms());
    failure.is_stopped = stopped;
    failure.output = output.as_deref().map(Output::end_of);
    failure
}
