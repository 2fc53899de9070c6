//! Jobs and their runs.

use super::{log::warn, millis, non_empty};
use crate::{
    Error, Guard, LockBuilder,
    api::{jobs::default_zone, readiness::Subject, v1},
    calls::repeatable,
    doubt::{NOT_CONFIRMED, doubt_of, is_up_to_date, refusal, settle},
    fault::{CallError, CallResult, Fault},
    link::{Link, Policy, Retry},
};
use futures_util::future::BoxFuture;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// How long a read waits for all members. That is enough for the group to remove a silent one.
const ROUND_TIMEOUT: Duration = Duration::from_secs(10);

/// Says when a job is due.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Schedule {
    /// Once per period, counted from the last success.
    Every(Duration),
    /// Once for each time of a cron expression, such as `0 2 * * 1-5`.
    Cron(String),
    /// Out of turn, without an effect on other calls.
    Now,
}

/// The answer to the call of a job.
#[derive(Debug)]
#[must_use = "a job that is due has to run"]
#[non_exhaustive]
pub enum Turn {
    /// Run the job, and then call [`Guard::finish`].
    Due(Guard),
    /// This run has already succeeded.
    Skipped(Run),
    /// The job is paused, was given up for this time, or would start too late. The text says which.
    Withheld(String),
}

/// A job that the group knows. It is current: an agent that cannot vouch for that returns an error.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Job {
    /// The name of the job.
    pub name: String,
    /// The name of its lock.
    pub lock: String,
    /// The last run that has begun.
    pub last: Option<Run>,
    /// Whether that run still holds the lock.
    pub running: bool,
    /// Whether all machines skip the job.
    pub paused: bool,
    /// Its next due time.
    pub next: Option<SystemTime>,
    /// The last run that has succeeded in its turn.
    pub success: Option<Run>,
    /// Its cron expression, unless it has a period.
    pub schedule: Option<String>,
    /// The time zone of that expression.
    pub timezone: Option<String>,
    /// The time from which it counts as overdue, unless it succeeds before.
    pub overdue: Option<SystemTime>,
}

/// One run of a job.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Run {
    /// The name of its agent.
    pub machine: String,
    /// The time of its call.
    pub called: SystemTime,
    /// Its duration, once it has reported back.
    pub duration: Option<Duration>,
    /// Its result, once it has reported back: 0 for a success.
    pub exit_code: Option<u32>,
    /// The fencing token of its lock.
    pub fence: u64,
    /// The period of its job, or the distance to the next time of the schedule.
    pub every: Duration,
    /// The time that it counts for.
    pub scheduled: Option<SystemTime>,
    /// The time at which the job is due again, if this run has succeeded.
    pub next_due: Option<SystemTime>,
    /// Whether it was started with [`Schedule::Now`].
    pub out_of_turn: bool,
    /// Whether somebody has broken its lock.
    pub broken: bool,
    /// The end of its output, if it is the last run that has failed with `--keep-output`. Only a history has it.
    pub output: Option<String>,
}

/// The options of [`Client::job`](crate::Client::job).
#[derive(Debug)]
#[must_use = "the call starts when it is awaited"]
#[non_exhaustive]
pub struct JobBuilder {
    lock: LockBuilder,
    job: v1::Job,
}

impl JobBuilder {
    pub(super) fn new(lock: LockBuilder, schedule: Schedule) -> Self {
        let mut job = v1::Job::default();
        match schedule {
            Schedule::Every(period) => job.every_ms = millis(period),
            Schedule::Cron(expression) => job.schedule = expression,
            Schedule::Now => job.now = true,
        }
        Self { lock, job }
    }

    /// Names the job, so that several jobs can share a lock. The default is the name of the lock.
    pub fn name(mut self, name: &str) -> Self {
        self.job.name = name.into();
        self
    }

    /// Sets the time zone of the schedule, such as `Europe/Berlin`.
    ///
    /// The default is `$CRON_TZ`, or else the zone that the job already has, or else that of this machine.
    pub fn timezone(mut self, zone: &str) -> Self {
        self.job.timezone = zone.into();
        self
    }

    /// Limits the runs for one time, on all machines together.
    pub fn attempts(mut self, attempts: u32) -> Self {
        self.job.attempts = attempts;
        self
    }

    /// Waits this long after a failed run, and twice as long after each further one for the same time.
    ///
    /// The turn is [withheld](Turn::Withheld) if the pause would last until the next time, or beyond the time limit.
    pub fn retry_delay(mut self, delay: Duration) -> Self {
        self.job.retry_delay_ms = millis(delay);
        self
    }

    /// Starts no run later than this after its time of a [`Schedule::Cron`].
    pub fn max_delay(mut self, delay: Duration) -> Self {
        self.job.max_delay_ms = Some(millis(delay));
        self
    }

    /// See [`LockBuilder::ttl`].
    pub fn ttl(mut self, ttl: Duration) -> Self {
        self.lock = self.lock.ttl(ttl);
        self
    }

    /// See [`LockBuilder::grace`].
    pub fn grace(mut self, grace: Duration) -> Self {
        self.lock = self.lock.grace(grace);
        self
    }

    /// See [`LockBuilder::note`].
    pub fn note(mut self, note: &str) -> Self {
        self.lock = self.lock.note(note);
        self
    }

    async fn call(mut self) -> Result<Turn, Error> {
        if self.job.timezone.is_empty() {
            match default_zone() {
                Ok((zone, origin)) => {
                    self.job.timezone = zone.name().to_string();
                    self.job.timezone_origin = origin.into();
                }
                // Only a schedule needs a zone.
                Err(_) if self.job.schedule.is_empty() => {}
                Err(reason) => return Err(Error::of(CallError::misconfigured(reason))),
            }
        }

        self.lock.message.job = Some(self.job);
        let error = match async { self.lock.begin()?.await }.await {
            Ok(guard) => return Ok(Turn::Due(guard)),
            Err(error) => error,
        };
        match error.kind() {
            Fault::NotDue(success) => Ok(Turn::Skipped(to_run(v1::Run::clone(success)))),
            Fault::Withheld(_) => Ok(Turn::Withheld(error.reason().for_program.clone())),
            _ => Err(Error::of(error)),
        }
    }
}

impl IntoFuture for JobBuilder {
    type Output = Result<Turn, Error>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.call())
    }
}

pub(super) async fn list(link: &mut Link) -> CallResult<Vec<Job>> {
    let (jobs, _) = read(link, String::new(), false).await?;
    Ok(jobs.into_iter().map(to_job).collect())
}

pub(super) async fn history(link: &mut Link, name: String) -> CallResult<Vec<Run>> {
    let (jobs, _) = read(link, name.clone(), false).await?;
    let job = jobs.into_iter().find(|job| job.name == name).ok_or_else(|| {
        CallError::misconfigured(format!("the agent has no history of a job {name}"))
    })?;
    Ok(job.history.into_iter().map(to_run).collect())
}

/// Returns the jobs, and whether they are those of a stray.
pub(super) async fn read(
    link: &mut Link,
    name: String,
    accepts_stray: bool,
) -> CallResult<(Vec<v1::JobInfo>, bool)> {
    link.repeat(Policy::Prompt, async |link| attempt(link, &name, accepts_stray).await).await
}

async fn attempt(
    link: &mut Link,
    name: &str,
    accepts_stray: bool,
) -> CallResult<(Vec<v1::JobInfo>, bool)> {
    let status = settle(link, link.patience()).await?;
    let doubt = doubt_of(&status, Subject::Group);
    match doubt {
        Some(v1::Reason::Stray) if accepts_stray => warn(v1::Reason::Stray),
        Some(doubt) => return Err(refusal(&status, doubt)),
        None => await_members(link).await?,
    }

    let request = v1::JobsRequest { name: name.into(), call: None };
    let answer = link.agent.promptly(link.agent.calls.clone().jobs(request)).await?;
    let jobs = repeatable(link, answer)?.jobs;
    match doubt {
        // An empty answer has no place for the doubt, and the right group may have jobs.
        Some(doubt) if jobs.is_empty() => Err(doubt.into()),
        _ => Ok((jobs, doubt.is_some())),
    }
}

async fn await_members(link: &mut Link) -> CallResult<()> {
    if is_up_to_date(&link.agent, ROUND_TIMEOUT).await {
        return Ok(());
    }

    let status = link.status().await?;
    Err(match doubt_of(&status, Subject::Group) {
        Some(doubt) => refusal(&status, doubt),
        None => Fault::Postponed.because(NOT_CONFIRMED).with_retry(Retry::WithinLimit),
    })
}

fn to_job(job: v1::JobInfo) -> Job {
    Job {
        name: job.name,
        lock: job.lock,
        last: job.last.map(to_run),
        running: job.running,
        paused: job.paused_ms.is_some(),
        next: job.next_ms.map(to_time),
        success: job.success.map(to_run),
        schedule: non_empty(job.schedule),
        timezone: non_empty(job.timezone),
        overdue: job.overdue_ms.map(to_time),
    }
}

pub(super) fn to_run(run: v1::Run) -> Run {
    Run {
        machine: run.machine,
        called: to_time(run.called_ms),
        duration: run.duration_ms.map(Duration::from_millis),
        exit_code: run.exit_code,
        fence: run.fence,
        every: Duration::from_millis(run.period_ms),
        scheduled: run.scheduled_ms.map(to_time),
        next_due: run.next_due_ms.map(to_time),
        out_of_turn: run.out_of_turn,
        broken: run.broken,
        output: run.output,
    }
}

fn to_time(ms: u64) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(ms)
}
