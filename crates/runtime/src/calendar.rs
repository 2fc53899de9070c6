//! Cron expressions and time zones: which time of a schedule a call belongs to.
//!
//! ```
//! use roundelay::calendar::{Calendar, Zone};
//!
//! let weekdays = Calendar::new("0 2 * * mon-fri", Zone::named("Europe/Berlin")?)?;
//! let saturday_ms = 1_798_286_400_000;
//! let next_ms = weekdays.next_after(saturday_ms).unwrap();
//! assert_eq!(weekdays.zone().format(next_ms), "Mon 2026-12-28 02:00:00 CET");
//! # Ok::<(), roundelay::calendar::CalendarError>(())
//! ```

mod expression;
mod zone;

pub use zone::Zone;

use croner::Cron;
use expression::Seconds;
use roundelay_core::{
    Name,
    jobs::Call,
    scheduler::{Request, Schedule, Timing},
    tokenring::LockName,
};
use std::iter;

/// A call that is early by at most this, and by at most a tenth of the distance between two times, is on time.
const EARLY_MAX_MS: u64 = 5 * 60_000;
/// Two calendars agree if so many of their next times are the same.
const COMPARED_TIMES: usize = 40;
/// 1 January 2030. An expression without a time before and after it has none.
const PROBE_MS: u64 = 1_893_456_000_000;

/// The reason why a schedule cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct CalendarError(String);

/// A cron expression in a time zone.
///
/// A time that summer time skips takes place at the end of the jump, and one that it repeats takes place once. If the
/// minute or the hour begins with a star, the expression matches whatever the clock shows instead, as in Debian's cron.
#[derive(Clone, Debug)]
pub struct Calendar {
    schedule: Schedule,
    cron: Cron,
    zone: Zone,
}

impl Calendar {
    /// Parses the five fields of a crontab, optionally after a field for seconds, or a name such as `@daily`.
    ///
    /// # Errors
    ///
    /// If the expression is invalid, or never matches. The error names the field.
    pub fn new(expression: &str, zone: Zone) -> Result<Self, CalendarError> {
        let (text, cron) = expression::parse(expression).map_err(CalendarError)?;
        let calendar = Self { schedule: Schedule::new(text, zone.name().clone()), cron, zone };

        match calendar.times_around(PROBE_MS) {
            Some(_) => Ok(calendar),
            None => Err(CalendarError("no such day exists; check the day and the month".into())),
        }
    }

    /// Parses the schedule of a job.
    ///
    /// # Errors
    ///
    /// If this version or this machine does not know the expression or the zone.
    pub fn of(schedule: &Schedule) -> Result<Self, CalendarError> {
        Self::new(schedule.expression.as_str(), Zone::new(schedule.zone.as_str())?)
    }

    /// Returns the expression and the name of the zone.
    pub fn schedule(&self) -> &Schedule {
        &self.schedule
    }

    /// Returns the time zone.
    pub fn zone(&self) -> &Zone {
        &self.zone
    }

    /// Returns the first time after this one. All times are in milliseconds since 1970.
    pub fn next_after(&self, time_ms: u64) -> Option<u64> {
        let next = self.cron.find_next_occurrence(&self.zone.at(time_ms)?, false).ok()?;
        next.timestamp().as_millisecond().try_into().ok()
    }

    /// Returns the latest time up to this one.
    pub fn latest(&self, time_ms: u64) -> Option<u64> {
        self.times_around(time_ms).map(|(latest_ms, _)| latest_ms)
    }

    /// Returns a warning with the next three times, if the expression probably does not mean what its author thinks.
    ///
    /// A caller that `repeats` on its own has a use for seconds, which cron has not.
    pub fn warning(&self, now_ms: u64, repeats: bool) -> Option<String> {
        self.warning_for(if repeats { Seconds::Possible } else { Seconds::Unlikely }, now_ms)
    }

    /// Like [`Self::warning`], for a line of a crontab. Such a line has seconds only on purpose.
    pub fn crontab_warning(&self, now_ms: u64) -> Option<String> {
        self.warning_for(Seconds::Meant, now_ms)
    }

    /// Returns the request for a call. It belongs to the latest time, or to the next one if that is very near.
    ///
    /// A call that `catches_up` is never early, and does not run a new job. Returns None for an absurd clock.
    pub fn request(
        &self,
        job: LockName,
        machine: Name,
        called_ms: u64,
        catches_up: bool,
    ) -> Option<Request> {
        let (mut time_ms, mut next_ms) = self.times_around(called_ms)?;
        let early_max_ms = EARLY_MAX_MS.min((next_ms - time_ms) / 10);
        if !catches_up && next_ms - called_ms <= early_max_ms {
            (time_ms, next_ms) = (next_ms, self.next_after(next_ms)?);
        }

        let call = Call { machine, time_ms: called_ms, period_ms: next_ms - time_ms };
        let timing = Timing::Schedule { schedule: self.schedule.clone(), time_ms, catches_up };
        Some(Request::new(job, call, timing))
    }

    /// Returns whether both calendars mean the same from now on, although they may be written differently.
    pub fn agrees_with(&self, other: &Self, now_ms: u64) -> bool {
        self.schedule == other.schedule
            || self.zone.agrees_with(&other.zone, now_ms)
                && self.upcoming(now_ms).eq(other.upcoming(now_ms))
    }

    fn warning_for(&self, seconds: Seconds, now_ms: u64) -> Option<String> {
        let expression = &self.schedule.expression;
        let pitfall = expression::pitfall(expression.as_str(), seconds)?;

        let times: Vec<String> =
            self.upcoming(now_ms).take(3).map(|it| self.zone.format(it)).collect();
        Some(format!(
            "the schedule '{expression}' {pitfall}. Its next times are {}",
            times.join(", ")
        ))
    }

    fn upcoming(&self, now_ms: u64) -> impl Iterator<Item = u64> {
        iter::successors(self.next_after(now_ms), |time_ms| self.next_after(*time_ms))
            .take(COMPARED_TIMES)
    }

    /// Returns the latest time up to this one, and the time after it.
    fn times_around(&self, time_ms: u64) -> Option<(u64, u64)> {
        let latest = self.cron.find_previous_occurrence(&self.zone.at(time_ms)?, true).ok()?;
        let latest_ms = latest.timestamp().as_millisecond().try_into().ok()?;
        let next_ms = self.next_after(time_ms)?;
        (latest_ms..next_ms).contains(&time_ms).then_some((latest_ms, next_ms))
    }
}
