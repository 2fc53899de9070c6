//! Jobs: work under a lock that one machine of the group does once per period.
//!
//! Every machine calls at the planned time. The first one finds the job due, and the others skip it.
//!
//! ```no_run
//! # async fn f(node: roundelay::Node) -> Result<(), Box<dyn std::error::Error>> {
//! # async fn back_up() {}
//! use roundelay::jobs::Turn;
//! use std::time::Duration;
//!
//! let call = node.job_call(Duration::from_hours(24));
//! let guard = node.lock("nightly").await?;
//! if let Turn::Due(job) = guard.begin_job(call).await? {
//!     back_up().await;
//!     guard.finish_job(job, 0).await?;
//! }
//! guard.release().await;
//! # Ok(())
//! # }
//! ```

use crate::{
    clock::wall_ms,
    lock::Guard,
    node::Node,
    request::{OpenQuery, Request},
};
pub use roundelay_core::jobs::{Call, JOBS_MAX, Outcome, Record, Run, longest_wait};
use roundelay_core::{
    Name,
    jobs::{Answer, Command, Jobs, Refusal},
    tokenring::{Access, LockName},
};
use std::time::{Duration, Instant};

/// Whether the holder of the lock has to run the job.
#[derive(Debug)]
#[must_use = "a job that is due has to be run and finished"]
#[non_exhaustive]
pub enum Turn {
    /// The job is due. Run it, then call [`Guard::finish_job`].
    Due(Running),
    /// The job is not due, because this run has succeeded.
    Skipped(Run),
}

/// A run that all members know of. If it is dropped, the next caller runs the job again.
#[derive(Debug)]
pub struct Running {
    run: Box<Run>,
    previous: Option<Box<Run>>,
    since: Instant,
}

impl Running {
    /// Returns the run before this one. If that has no outcome, it may have left its work half done.
    pub fn previous(&self) -> Option<&Run> {
        self.previous.as_deref()
    }
}

/// The reason why the record of a job cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum JobError {
    /// The lock was lost, or the node has stopped. Another machine may run the job.
    #[error("the lock was lost before all members had the record of the job")]
    Lost,
    /// The lock is shared, or has permits.
    #[error("a job needs its lock exclusively")]
    NotExclusive,
    /// This member has to be upgraded first.
    #[error("{0} runs a version that cannot remember jobs; upgrade it first")]
    OldMember(Name),
    /// The caller has waited longer than [`longest_wait`].
    #[error(
        "three quarters of the period have passed since the call, so the job waits for the next one"
    )]
    TooLate,
    /// The group remembers [`JOBS_MAX`] other jobs, and none of them is due.
    #[error("the group has {JOBS_MAX} jobs already; forget one that is no longer needed")]
    TooMany,
}

impl Node {
    /// Creates the argument for [`Guard::begin_job`], with the current time. Call this before you
    /// wait for the lock.
    pub fn job_call(&self, period: Duration) -> Call {
        Call { machine: self.name().clone(), time_ms: wall_ms(), period_ms: millis(period) }
    }

    /// Returns the records of all jobs that this node knows, in the order of their names.
    pub async fn jobs(&self) -> Vec<Record> {
        self.inspect(|core| {
            let records = core.jobs().into_iter().flat_map(Jobs::records);
            records.filter(|record| record.last.is_some()).cloned().collect()
        })
        .await
    }

    /// Like [`Guard::finish_job`], for a job whose lock has become a [hold](crate::holds). Any member can record the
    /// outcome of the run with this fencing token. The call can be repeated: a run keeps its first outcome.
    ///
    /// # Errors
    ///
    /// [`JobError::Lost`]: this member does not know the run yet, a later run has replaced it, or the node is not a
    /// member. The job may run again.
    pub async fn finish_job_of(
        &self,
        lock: LockName,
        fence: u64,
        outcome: Outcome,
    ) -> Result<(), JobError> {
        let name = lock.clone();
        let run = self.inspect(move |core| {
            let record = core.jobs()?.records().find(|record| record.lock == name)?;
            record.last.iter().chain(&record.success).find(|run| run.fence == fence).cloned()
        });
        let mut run = Box::new(run.await.ok_or(JobError::Lost)?);

        // A run that has its outcome is sent again, because other members may lack it.
        run.outcome.get_or_insert(outcome);
        self.ask_jobs(|ticket| Command::Finish { ticket, lock, run }).await?;
        Ok(())
    }

    /// Sends a command to the core, and waits for its answer.
    async fn ask_jobs(&self, command: impl FnOnce(u64) -> Command) -> Result<Answer, JobError> {
        let ticket = self.shared().ticket();
        let _open = OpenQuery::new(self.requests(), ticket);
        let command = Box::new(command(ticket));

        match self.ask(|reply| Request::Job { ticket, command, reply }).await {
            Ok(Answer::Refused(Refusal::Outside)) | Err(_) => Err(JobError::Lost),
            Ok(Answer::Refused(Refusal::OldMember(name))) => Err(JobError::OldMember(name)),
            Ok(Answer::Refused(Refusal::TooLate)) => Err(JobError::TooLate),
            Ok(Answer::Refused(Refusal::TooMany)) => Err(JobError::TooMany),
            Ok(answer) => Ok(answer),
        }
    }
}

impl Guard {
    /// Checks whether the job of this lock is due: it is, unless a call within the last nine tenths
    /// of the period has succeeded.
    ///
    /// # Errors
    ///
    /// See [`JobError`]. Do not run the job then.
    pub async fn begin_job(&self, call: Call) -> Result<Turn, JobError> {
        // The call may be older than the request for the lock.
        let waited = self.waited().max(self.age_of(&call));
        let fence = self.fence();
        let call = Box::new(call);

        let begin = |ticket, lock| Command::Begin { ticket, lock, fence, call, waited };
        match self.ask(begin).await? {
            Answer::Started { run, previous } => {
                Ok(Turn::Due(Running { run, previous, since: Instant::now() }))
            }
            Answer::Skipped(success) => Ok(Turn::Skipped(*success)),
            answer => unreachable!("{answer:?} does not answer the beginning of a job"),
        }
    }

    /// Records how a run has ended, and returns when all members know. Exit code 0 is a success.
    ///
    /// # Errors
    ///
    /// [`JobError::Lost`]: the job may run again.
    pub async fn finish_job(&self, job: Running, exit_code: u32) -> Result<(), JobError> {
        let Running { mut run, since, .. } = job;
        run.outcome = Some(Outcome { duration_ms: millis(since.elapsed()), exit_code });

        self.ask(|ticket, lock| Command::Finish { ticket, lock, run }).await?;
        Ok(())
    }

    /// Removes the record of this lock's job. The next call runs it.
    ///
    /// # Errors
    ///
    /// [`JobError::Lost`]: the record may still be there.
    pub async fn forget_job(&self) -> Result<(), JobError> {
        let fence = self.fence();
        self.ask(|ticket, lock| Command::Forget { ticket, lock, fence }).await?;
        Ok(())
    }

    /// Returns how long ago a call was made. Only the clock that made it can tell, so the call of another machine
    /// counts as new.
    fn age_of(&self, call: &Call) -> Duration {
        let now = self.node().job_call(Duration::ZERO);
        if now.machine != call.machine {
            return Duration::ZERO;
        }

        Duration::from_millis(now.time_ms.saturating_sub(call.time_ms))
    }

    /// Sends a command to the core. The answer only counts if the lock was held throughout.
    async fn ask(
        &self,
        command: impl FnOnce(u64, LockName) -> Command,
    ) -> Result<Answer, JobError> {
        if self.access() != Access::Exclusive {
            return Err(JobError::NotExclusive);
        }

        let answer = tokio::select! {
            biased;
            _ = self.lost() => return Err(JobError::Lost),
            answer = self.node().ask_jobs(|ticket| command(ticket, self.lock().clone())) => answer,
        };
        if self.is_valid() { answer } else { Err(JobError::Lost) }
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
