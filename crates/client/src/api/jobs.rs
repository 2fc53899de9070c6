//! The call of a job, as clients and agents both read it.

use super::{
    PERIODS, refused,
    v1::{self, job::Origin},
};
use roundelay::{
    LockName, Name,
    calendar::{Calendar, Zone},
    jobs::{Call, Request, Timing},
};
use std::{env, fmt::Display, num::NonZeroU32, time::Duration};
use tonic::{Code, Status, metadata::MetadataValue};

/// The metadata key under which an error says why a job does not run.
const WITHHELD: &str = "roundelay-job";
/// A crontab names its time zone in this variable.
const ZONE_VARIABLE: &str = "CRON_TZ";

/// Why a call does not run its job, although that has not succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Withheld {
    /// Somebody has paused the job.
    Paused,
    /// The first time of the job has not come.
    New,
    /// All attempts for this time have failed.
    Exhausted,
    /// Somebody has stopped the run for this time.
    Broken,
    /// The call only catches up, and its time needs no run.
    Settled,
    /// The run would start too long after its time.
    Late,
    /// The caller repeats, and its machine has already tried this time.
    Tried,
}

impl Withheld {
    /// Returns the reason in the error of a `Lock` call, if it has one.
    pub fn of(error: &Status) -> Option<Self> {
        let word = error.metadata().get(WITHHELD)?;
        [
            Self::Paused,
            Self::New,
            Self::Exhausted,
            Self::Broken,
            Self::Settled,
            Self::Late,
            Self::Tried,
        ]
        .into_iter()
        .find(|it| word == it.word())
    }

    /// Returns the error that ends a call for this reason.
    pub fn error(self, text: impl Display) -> Status {
        let mut error = refused(Code::Aborted, text);
        error.metadata_mut().insert(WITHHELD, MetadataValue::from_static(self.word()));
        error
    }

    /// Returns the word for programs.
    pub fn word(self) -> &'static str {
        match self {
            Self::Paused => "paused",
            Self::New => "new",
            Self::Exhausted => "exhausted",
            Self::Broken => "broken",
            Self::Settled => "settled",
            Self::Late => "late",
            Self::Tried => "tried",
        }
    }
}

impl Origin {
    /// Returns whether the time zone that a job already has takes precedence.
    pub fn yields_to_job(self) -> bool {
        matches!(self, Self::Machine | Self::Job)
    }
}

/// Returns the time zone for a caller that has no option for it, and where that comes from.
pub fn default_zone() -> Result<(Zone, Origin), String> {
    match zone_of_variable()? {
        Some(zone) => Ok((zone, Origin::Variable)),
        None => Zone::local()
            .map(|zone| (zone, Origin::Machine))
            .map_err(|error| format!("cannot use the time zone of this machine: {error}")),
    }
}

/// Returns the time zone that `$CRON_TZ` names.
pub fn zone_of_variable() -> Result<Option<Zone>, String> {
    let text = env::var(ZONE_VARIABLE).ok().filter(|text| !text.is_empty());
    let zone = text.map(|text| Zone::new(&text)).transpose();
    zone.map_err(|error| format!("cannot use {ZONE_VARIABLE}: {error}"))
}

/// Parses the name of a job.
pub fn job_name(text: &str) -> Result<LockName, String> {
    LockName::new(text)
        .ok_or_else(|| "a job name must have 1 to 255 bytes and no control characters".into())
}

/// Validates a call that has its machine, time and time zone.
pub fn request(job: &v1::Job, lock: &LockName) -> Result<Request, String> {
    let name = if job.name.is_empty() { lock.clone() } else { job_name(&job.name)? };
    let machine = Name::new(&job.machine).map_err(|error| error.to_string())?;
    let time_ms = job.called_ms();

    let is_limited = !job.limited_schedule.is_empty();
    let schedule = if is_limited { &job.limited_schedule } else { &job.schedule };
    if schedule.is_empty() && job.max_delay_ms.is_some() {
        return Err("a maximum delay needs a schedule".into());
    }
    if job.max_delay_ms.is_some_and(|ms| !PERIODS.contains(&Duration::from_millis(ms))) {
        return Err("a maximum delay must be between 1 second and 366 days".into());
    }
    if Duration::from_millis(job.retry_delay_ms) > *PERIODS.end() {
        return Err("the pause before the next attempt must be at most 366 days".into());
    }

    let kinds =
        [job.period_ms > 0, job.every_ms > 0, !job.schedule.is_empty(), is_limited, job.now];
    if kinds.into_iter().filter(|is_set| *is_set).count() > 1 {
        return Err("a job has only one of period_ms, every_ms, schedule and now".into());
    }

    let mut request = if job.now {
        Request::new(name, Call { machine, time_ms, period_ms: 0 }, Timing::OutOfTurn)
    } else if schedule.is_empty() {
        let period_ms = job.period_ms.max(job.every_ms);
        if !PERIODS.contains(&Duration::from_millis(period_ms)) {
            return Err("a period must be between 1 second and 366 days".into());
        }
        let jump = Zone::new(&job.timezone).ok().and_then(|zone| zone.last_jump(time_ms));
        Request::new(name, Call { machine, time_ms, period_ms }, Timing::Period(jump))
    } else {
        let calendar = Zone::new(&job.timezone).and_then(|zone| Calendar::new(schedule, zone));
        let calendar = calendar.map_err(|error| format!("the schedule is not valid: {error}"))?;
        let request = calendar.request(name, machine, time_ms, job.catch_up);
        request.ok_or("the schedule has no time near that of the call; check the clock")?
    };

    request.attempts = NonZeroU32::new(job.attempts);
    request.max_delay_ms = job.max_delay_ms;
    request.repeats = job.repeats;
    request.retry_delay_ms = job.retry_delay_ms;
    Ok(request)
}
