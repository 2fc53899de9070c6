//! Finds two lines of this machine that share a job by mistake. One of them would be skipped at every time.
//!
//! Other machines may have other commands, as during an upgrade. So the agent compares only the hashes of its own clients.

use super::request::JobRequest;
use roundelay::{LockName, jobs::JOBS_MAX};
use roundelay_client::api::{refused, v1};
use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};
use tonic::{Code, Status};

/// The commands for the last scheduled time of each job.
#[derive(Default)]
pub(crate) struct Commands(Mutex<BTreeMap<LockName, Calls>>);

struct Calls {
    scheduled_ms: u64,
    first_hash: u64,
    /// Whether a call has had another hash than the first one.
    differ: bool,
    /// The fencing token and the hash of the last run.
    run: Option<(u64, u64)>,
}

impl Commands {
    pub(crate) fn note_call(&self, request: &JobRequest) {
        let Some(scheduled_ms) = checked_time(request) else { return };
        let mut jobs = self.jobs();

        let new =
            || Calls { scheduled_ms, first_hash: request.command_hash, differ: false, run: None };
        let calls = jobs.entry(request.own.job.clone()).or_insert_with(new);
        if calls.scheduled_ms != scheduled_ms {
            *calls = new();
        }
        calls.differ |= calls.first_hash != request.command_hash;

        if jobs.len() > JOBS_MAX {
            let oldest_ms = jobs.values().map(|calls| calls.scheduled_ms).min();
            jobs.retain(|_, calls| Some(calls.scheduled_ms) != oldest_ms);
        }
    }

    pub(crate) fn note_run(&self, request: &JobRequest, fence: u64) {
        if let Some(calls) = self.jobs().get_mut(&request.own.job)
            && Some(calls.scheduled_ms) == checked_time(request)
        {
            calls.run = Some((fence, request.command_hash));
        }
    }

    /// Refuses to skip a call if the success may be that of another command.
    pub(crate) fn check_skip(&self, request: &JobRequest, success: &v1::Run) -> Result<(), Status> {
        let name = &request.own.job;
        let is_doubtful = self.jobs().get(name).is_some_and(|calls| {
            Some(calls.scheduled_ms) == checked_time(request)
                && calls.differ
                && calls.run != Some((success.fence, request.command_hash))
        });
        if !is_doubtful {
            return Ok(());
        }

        let by_hand =
            if request.own.repeats { "" } else { ", or add --now to run a changed command" };
        let reason = format!(
            "this machine has already called the job {name} with another command for the same scheduled time, so \
             this one was not run; give each line its own name with --job{by_hand}"
        );
        Err(refused(Code::FailedPrecondition, reason))
    }

    fn jobs(&self) -> MutexGuard<'_, BTreeMap<LockName, Calls>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the scheduled time of a call that has asked for the check.
fn checked_time(request: &JobRequest) -> Option<u64> {
    request.own.scheduled_ms().filter(|_| request.command_hash != 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::locks::jobs::{
        health::tests::{FRIDAY, HOUR},
        request::tests::daily,
    };

    fn call(commands: &Commands, day: u64, command_hash: u64) -> JobRequest {
        let called_ms = Some(FRIDAY + day * 24 * HOUR);
        let mut job = v1::Job { called_ms, command_hash, ..daily() };

        let request = JobRequest::new(&mut job, &LockName::default_lock()).unwrap();
        commands.note_call(&request);
        request
    }

    fn may_skip(commands: &Commands, request: &JobRequest) -> bool {
        commands.check_skip(request, &v1::Run { fence: 7, ..<_>::default() }).is_ok()
    }

    #[test]
    fn only_another_command_for_the_same_time_is_refused() {
        let commands = Commands::default();
        let calls = [(0, 1), (0, 1), (0, 0), (0, 2), (0, 0), (1, 2)];

        let skips = calls.map(|(day, hash)| may_skip(&commands, &call(&commands, day, hash)));
        assert_eq!(skips, [true, true, true, false, true, true]);
    }

    #[test]
    fn first_caller_is_refused_if_the_second_has_won_the_lock() {
        let commands = Commands::default();
        let requests = [1, 2].map(|hash| call(&commands, 0, hash));
        commands.note_run(&requests[1], 7);

        assert_eq!(requests.map(|request| may_skip(&commands, &request)), [false, true]);
    }
}
