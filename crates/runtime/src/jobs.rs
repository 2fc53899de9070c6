//! Jobs: work under a lock that one machine of the group does once per period, or once for each time of a schedule.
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
//!
//! For a schedule, a name or a limit of attempts, pass a [`Request`] to [`Guard::begin_request`]. A
//! [`Calendar`] creates the request for a cron expression.

use crate::{
    calendar::{Calendar, Zone},
    host::clock::wall_ms,
    lock::Guard,
    node::Node,
    request::{self, OpenQuery},
};
use roundelay_core::{
    Name,
    scheduler::{Answer, Command, Refusal, Scheduler},
    tokenring::{Access, LockName},
};
pub use roundelay_core::{
    jobs::{Call, JOBS_MAX, Outcome, Record, Run, longest_wait},
    scheduler::{
        Announcement, Attempt, Cause, ClockChange, Definition, Failure, Gap, HISTORY_MAX,
        IDLE_DAYS, Job, Notice, OUTPUT_BYTES_MAX, Offer, Output, Pause, Report, Request, Schedule,
        Skip, Slot, Timing,
    },
};
use std::{ops::Range, sync::Arc, time::Duration};
use tokio::time::Instant;

/// Whether the holder of the lock has to run the job.
#[derive(Debug)]
#[must_use = "a job that is due has to be run and finished"]
#[non_exhaustive]
pub enum Turn {
    /// The job is due. Run it, then call [`Guard::finish_job`].
    Due(Running),
    /// The job is not due, because this run has succeeded.
    Skipped(Run),
    /// The job is not due, for this reason. [`Guard::begin_job`] reports a success as [`Turn::Skipped`] instead.
    NotDue(Box<Skip>),
}

/// A run that all members know of. If it is dropped, the next caller runs the job again.
#[derive(Debug)]
pub struct Running {
    job: LockName,
    fence: u64,
    slot: Option<Box<Slot>>,
    is_out_of_turn: bool,
    previous: Option<Box<Attempt>>,
    since: Instant,
}

impl Running {
    /// Returns the time that this run counts for, and its attempt. None for a run out of turn.
    pub fn slot(&self) -> Option<&Slot> {
        self.stands_for().filter(|_| !self.is_out_of_turn)
    }

    /// Like [`Self::slot`], but a run out of turn has the time that was due at its start, if there was one.
    pub fn stands_for(&self) -> Option<&Slot> {
        self.slot.as_deref()
    }

    /// Returns the run before this one. If that has no outcome, it may have left its work half done.
    pub fn previous(&self) -> Option<&Run> {
        Some(&self.previous.as_ref()?.run)
    }

    /// Like [`Self::previous`], with all details.
    pub fn previous_attempt(&self) -> Option<&Attempt> {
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
    /// The caller has waited longer than [`Request::longest_wait`].
    #[error("the call has waited too long for the lock, so the job is left to the next call")]
    TooLate,
    /// The group remembers [`JOBS_MAX`] other jobs, and none of them has been idle for [`IDLE_DAYS`].
    #[error(
        "the group has {JOBS_MAX} jobs already, which is its limit; forget one that is no longer needed"
    )]
    TooMany,
    /// The job runs under this other lock.
    #[error("the job runs under the lock {0}; use that lock, or forget the job first")]
    OtherLock(LockName),
    /// The group knows no such job.
    #[error("there is no such job")]
    Unknown,
    /// The change is in effect, but these members could not save it. They keep trying.
    #[error("the change of the job is in effect, but may not survive a restart, because {} cannot save it; check the disk there", .0.join(", "))]
    Unsaved(Vec<String>),
}

impl Node {
    /// Creates the argument for [`Guard::begin_job`], with the current time. Call this before you
    /// wait for the lock.
    pub fn job_call(&self, period: Duration) -> Call {
        Call { machine: self.name().clone(), time_ms: wall_ms(), period_ms: millis(period) }
    }

    /// Returns the last run and the last success of all jobs that this node knows, in the order of their names.
    pub async fn jobs(&self) -> Vec<Record> {
        let records = self.job_histories().await.into_iter().map(|job| job.to_record());
        records.filter(|record| record.last.is_some()).collect()
    }

    /// Returns all jobs that this node knows, in the order of their names.
    pub async fn job_histories(&self) -> Vec<Arc<Job>> {
        self.inspect(|core| {
            let jobs = core.scheduler().into_iter().flat_map(Scheduler::jobs);
            jobs.filter(|job| job.exists()).cloned().collect()
        })
        .await
    }

    /// Returns a future that completes at the first change of a job after this call.
    #[doc(hidden)]
    pub fn next_job_change(&self) -> impl Future<Output = ()> + use<> {
        self.shared().job_watchers.next_change_of_any()
    }

    /// Returns a job, if this node knows it.
    pub async fn job(&self, name: LockName) -> Option<Arc<Job>> {
        self.inspect(move |core| Some(core.scheduler()?.job(&name)).filter(|job| job.exists()))
            .await
    }

    /// Like [`Self::job`], but first asks all members. A node that has just joined may know only an old state.
    ///
    /// # Errors
    ///
    /// [`JobError::Lost`]: the node is not a member.
    pub async fn read_job(&self, name: LockName) -> Result<Option<Arc<Job>>, JobError> {
        self.ask_jobs(|ticket| Command::Read { ticket, job: name.clone() }).await?;
        Ok(self.job(name).await)
    }

    /// Waits until `find` returns something for a job. It is called now, and after each change of the job.
    ///
    /// With [`Job::skip_without_lock`], all callers that wait for the lock learn of a success together. The future
    /// never completes if the node stops.
    pub async fn wait_for_job<T>(&self, name: &LockName, find: impl Fn(&Job) -> Option<T>) -> T {
        loop {
            let changed = self.shared().job_watchers.next_change(name);
            if let Some(found) = self.job(name.clone()).await.as_deref().and_then(&find) {
                return found;
            }
            changed.await;
        }
    }

    /// Tells the group of a call before it waits for the lock, so that the job is known even if it never gets that.
    /// May return a reason not to wait. [`Guard::begin_request`] announces its call in any case.
    ///
    /// # Errors
    ///
    /// See [`JobError`]. [`JobError::Lost`] means that the node is not a member.
    pub async fn announce_job(&self, mut notice: Notice) -> Result<Option<Skip>, JobError> {
        let name = notice.request.job.clone();
        if self.job(name.clone()).await.is_some_and(|job| !job.needs(&notice)) {
            return Ok(None);
        }

        let known = self.read_job(name).await?.and_then(|job| job.definition()?.schedule);
        notice.synonym = known.filter(|known| has_same_times(known, &notice.request));

        match self.ask_jobs(|ticket| Command::Announce { ticket, notice: notice.into() }).await? {
            Answer::Skipped(skip) => Ok(Some(*skip)),
            _ => Ok(None),
        }
    }

    /// Pauses or resumes a job for the whole group. A run that has begun goes on. `machine` is where the request was made.
    ///
    /// # Errors
    ///
    /// [`JobError::Unknown`], or [`JobError::Lost`] if the node is not a member.
    pub async fn pause_job(
        &self,
        job: LockName,
        is_paused: bool,
        machine: Name,
    ) -> Result<(), JobError> {
        let time_ms = wall_ms();
        self.ask_jobs(|ticket| Command::Pause { ticket, job, is_paused, machine, time_ms }).await?;
        Ok(())
    }

    /// Records the result of [`Job::offer_changes`], and returns when all members have it.
    ///
    /// # Errors
    ///
    /// [`JobError::Unknown`], or [`JobError::Lost`] if the node is not a member.
    #[doc(hidden)]
    pub async fn change_offers(&self, job: LockName, offers: Vec<Offer>) -> Result<(), JobError> {
        self.ask_jobs(|ticket| Command::Offer { ticket, job, offers }).await?;
        Ok(())
    }

    /// Adds a report to the run with this fencing token, and returns when all members have it.
    ///
    /// # Errors
    ///
    /// [`JobError::Unknown`]: this member does not know the run yet, or a later run has replaced it.
    /// [`JobError::Lost`]: the node is not a member.
    pub async fn report_run(
        &self,
        lock: LockName,
        fence: u64,
        report: Report,
    ) -> Result<(), JobError> {
        self.ask_jobs(|ticket| Command::Report { ticket, job: None, lock, fence, report }).await?;
        Ok(())
    }

    /// Withdraws the runs that a request has begun with fencing tokens up to this one. Call this only if their work has
    /// never started. They then count neither as failures nor as attempts.
    ///
    /// # Errors
    ///
    /// [`JobError::Lost`]: the node is not a member.
    pub async fn withdraw_runs(&self, request: Request, fence: u64) -> Result<(), JobError> {
        self.ask_jobs(|ticket| Command::Withdraw { ticket, request: request.into(), fence })
            .await?;
        Ok(())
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
        self.finish_job_of_with(lock, fence, outcome, Failure::new(wall_ms())).await
    }

    /// Like [`Self::finish_job_of`], with the details for a run that has failed.
    ///
    /// # Errors
    ///
    /// [`JobError::Lost`]: the job may run again.
    pub async fn finish_job_of_with(
        &self,
        lock: LockName,
        fence: u64,
        outcome: Outcome,
        failure: Failure,
    ) -> Result<(), JobError> {
        match self.report_run(lock, fence, Report::of_end(outcome, failure)).await {
            Err(JobError::Unknown) => Err(JobError::Lost),
            reported => reported,
        }
    }

    /// Sends a command to the core, and waits for its answer.
    async fn ask_jobs(&self, command: impl FnOnce(u64) -> Command) -> Result<Answer, JobError> {
        let ticket = self.shared().ticket();
        let _open = OpenQuery::new(self.requests(), ticket);
        let command = Box::new(command(ticket));

        match self.ask(|reply| request::Request::Job { ticket, command, reply }).await {
            Ok(Answer::Refused(refusal)) => Err(match refusal {
                Refusal::TooLate => JobError::TooLate,
                Refusal::TooMany => JobError::TooMany,
                Refusal::OtherLock(lock) => JobError::OtherLock(lock),
                Refusal::Unknown => JobError::Unknown,
                Refusal::Unsaved(names) => {
                    JobError::Unsaved(names.iter().map(Name::to_string).collect())
                }
                _ => JobError::Lost,
            }),
            Ok(answer) => Ok(answer),
            Err(_) => Err(JobError::Lost),
        }
    }
}

impl Guard {
    /// Checks whether the job of this lock is due: it is, unless it has succeeded within about nine tenths of the period.
    ///
    /// # Errors
    ///
    /// See [`JobError`]. Do not run the job then.
    pub async fn begin_job(&self, call: Call) -> Result<Turn, JobError> {
        let jump = Zone::local().ok().and_then(|zone| zone.last_jump(call.time_ms));
        let request = Request::new(self.lock().clone(), call, Timing::Period(jump));

        let turn = self.begin_request(request).await?;
        if let Turn::NotDue(skip) = &turn
            && let Skip::Done(success) = &**skip
        {
            return Ok(Turn::Skipped(success.run.clone()));
        }
        Ok(turn)
    }

    /// Checks whether a job is due. The answer is [`Turn::Due`] or [`Turn::NotDue`].
    ///
    /// # Errors
    ///
    /// See [`JobError`]. Do not run the job then.
    pub async fn begin_request(&self, request: Request) -> Result<Turn, JobError> {
        self.begin_request_after(request, Duration::ZERO).await
    }

    /// Like [`Self::begin_request`], for a call that was made at least so long ago, perhaps by the clock of another machine.
    ///
    /// # Errors
    ///
    /// See [`JobError`]. Do not run the job then.
    pub async fn begin_request_after(
        &self,
        request: Request,
        age: Duration,
    ) -> Result<Turn, JobError> {
        // The call may be older than the request for the lock.
        let age = age.max(self.waited()).max(self.age_of(&request.call));
        let started = Instant::now();

        let now_ms = request.call.time_ms.saturating_add(millis(age));
        let notice = Notice::new(request.clone(), self.lock().clone(), now_ms);
        if let Some(skip) = self.while_held(Box::pin(self.node().announce_job(notice))).await? {
            return Ok(Turn::NotDue(skip.into()));
        }

        let waited = age.saturating_add(started.elapsed());
        let fence = self.fence();
        let job = request.job.clone();
        let request = Box::new(request);

        let begin = |ticket, lock| Command::Begin { ticket, lock, fence, request, waited };
        match self.ask(begin).await? {
            Answer::Started { attempt, previous } => {
                let slot = self.slot_of(&job, &attempt).await?.map(Box::new);
                let is_out_of_turn = attempt.is_out_of_turn;
                let since = Instant::now();
                Ok(Turn::Due(Running { job, fence, slot, is_out_of_turn, previous, since }))
            }
            Answer::Skipped(skip) => Ok(Turn::NotDue(skip)),
            answer => unreachable!("{answer:?} does not answer the beginning of a job"),
        }
    }

    /// Records how a run has ended, and returns when all members know. Exit code 0 is a success.
    ///
    /// # Errors
    ///
    /// [`JobError::Lost`]: the job may run again.
    pub async fn finish_job(&self, job: Running, exit_code: u32) -> Result<(), JobError> {
        self.finish_job_with(job, exit_code, Failure::new(wall_ms())).await
    }

    /// Like [`Self::finish_job`], with the details for a run that has failed.
    ///
    /// # Errors
    ///
    /// [`JobError::Lost`]: the job may run again.
    pub async fn finish_job_with(
        &self,
        job: Running,
        exit_code: u32,
        failure: Failure,
    ) -> Result<(), JobError> {
        let Running { job, fence, since, .. } = job;
        let outcome = Outcome { duration_ms: millis(since.elapsed()), exit_code };
        let report = Report::of_end(outcome, failure);

        match self
            .ask(|ticket, lock| Command::Report { ticket, job: Some(job), lock, fence, report })
            .await
        {
            Err(JobError::Unknown) => Err(JobError::Lost),
            answer => answer.map(drop),
        }
    }

    /// Removes the record of this lock's job. The next call runs it.
    ///
    /// # Errors
    ///
    /// [`JobError::Lost`]: the record may still be there.
    pub async fn forget_job(&self) -> Result<(), JobError> {
        self.forget_named_job(self.lock().clone()).await
    }

    /// Like [`Self::forget_job`], for one of several jobs that share this lock.
    ///
    /// # Errors
    ///
    /// [`JobError::Lost`]: the record may still be there.
    pub async fn forget_named_job(&self, job: LockName) -> Result<(), JobError> {
        let fence = self.fence();
        self.ask(|ticket, _| Command::Forget { ticket, job, fence }).await?;
        Ok(())
    }

    /// Returns the time that a run stands for. The record does not store it for a run out of turn (J11).
    async fn slot_of(&self, name: &LockName, attempt: &Attempt) -> Result<Option<Slot>, JobError> {
        if !attempt.is_out_of_turn {
            return Ok(attempt.slot.clone());
        }

        let job = self.while_held(async { Ok(self.node().job(name.clone()).await) }).await?;
        let started_ms = attempt.run.call.time_ms.saturating_add(attempt.waited_ms);
        let jump = Zone::local().ok().and_then(|zone| zone.last_jump(started_ms));
        Ok(job.and_then(|job| job.slot_due_at(attempt, jump, times_around)))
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

    /// Sends a command to the core, under this lock.
    async fn ask(
        &self,
        command: impl FnOnce(u64, LockName) -> Command,
    ) -> Result<Answer, JobError> {
        self.while_held(self.node().ask_jobs(|ticket| command(ticket, self.lock().clone()))).await
    }

    /// Waits for an answer, which only counts if the lock was held throughout.
    async fn while_held<T>(
        &self,
        asked: impl Future<Output = Result<T, JobError>>,
    ) -> Result<T, JobError> {
        if self.access() != Access::Exclusive {
            return Err(JobError::NotExclusive);
        }

        let answer = tokio::select! {
            biased;
            _ = self.lost() => return Err(JobError::Lost),
            answer = asked => answer,
        };
        if self.is_valid() { answer } else { Err(JobError::Lost) }
    }
}

/// Returns whether a schedule has the time of a call, and the same times after it.
fn has_same_times(schedule: &Schedule, request: &Request) -> bool {
    let Timing::Schedule { schedule: own, time_ms, .. } = &request.timing else { return false };

    let calendars = Calendar::of(schedule).ok().zip(Calendar::of(own).ok());
    calendars.is_some_and(|(one, other)| one.agrees_with(&other, time_ms.saturating_sub(1)))
}

/// Returns the latest time of a schedule up to a moment, and the next one.
fn times_around(schedule: &Schedule, time_ms: u64) -> Option<Range<u64>> {
    let calendar = Calendar::of(schedule).ok()?;
    let latest_ms = calendar.latest(time_ms)?;
    Some(latest_ms..calendar.next_after(latest_ms)?)
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
