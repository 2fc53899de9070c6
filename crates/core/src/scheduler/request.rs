//! A call of a job, and the time that it belongs to.

use crate::{
    holds::Note,
    jobs::{Call, longest_wait},
    tokenring::LockName,
};
use core::{num::NonZeroU32, time::Duration};

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;

/// The least allowance for a period of a minute or more. A busy machine starts its cron jobs that late.
const ALLOWANCE_MIN_MS: u64 = 20_000;
/// The largest allowance. Months, quarters and years differ by up to three days and an hour.
const ALLOWANCE_MAX_MS: u64 = 4 * 24 * HOUR_MS;
/// Every call of a schedule may wait this long, even just before the next time.
const WAIT_MIN: Duration = Duration::from_secs(1);

/// A request to run a job if it is due.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(remote = "Self"))]
#[non_exhaustive]
pub struct Request {
    /// The name of the job. Several jobs can share one lock.
    pub job: LockName,
    /// The caller and its clock. With a schedule, the period is the distance to the following time.
    pub call: Call,
    /// When the job is due.
    pub timing: Timing,
    /// The most runs for one time, on all machines together (J9).
    pub attempts: Option<NonZeroU32>,
    /// With a schedule: no run starts later than this after its time (J19).
    #[cfg_attr(feature = "serde", serde(default))]
    pub max_delay_ms: Option<u64>,
    /// With a schedule: the caller stays and calls at each time, so a call that is delayed only catches up (J18).
    /// Its machine tries each time once (J21).
    #[cfg_attr(feature = "serde", serde(default))]
    pub repeats: bool,
    /// The pause after the first failed run for a time, or 0. It doubles with each further one (J22).
    #[cfg_attr(feature = "serde", serde(default))]
    pub retry_delay_ms: u64,
}

/// When a job is due.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Timing {
    /// About one period after the time of the last success (J1). The caller names the latest start of summer time.
    Period(Option<ClockChange>),
    /// Once for each time of a schedule (J8).
    Schedule {
        /// The schedule of the caller.
        schedule: Schedule,
        /// The time that the call belongs to, in milliseconds since 1970.
        time_ms: u64,
        /// Whether the caller has just started, and only makes up for a missed time. A new or changed job has missed none.
        catches_up: bool,
    },
    /// Now. A success stands for the run that was due at its start, if there was one (J11).
    OutOfTurn,
}

/// A cron expression and its time zone. The scheduler only stores and compares them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Schedule {
    /// The expression, such as `0 2 * * 1-5`.
    pub expression: Note,
    /// The time zone, such as `Europe/Berlin`.
    pub zone: Note,
}

/// A moment at which local time has jumped forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct ClockChange {
    /// The moment, in milliseconds since 1970.
    pub time_ms: u64,
    /// The length of the jump, in milliseconds.
    pub skipped_ms: u64,
}

impl Schedule {
    /// Creates a schedule.
    pub fn new(expression: Note, zone: Note) -> Self {
        Self { expression, zone }
    }
}

impl ClockChange {
    /// Describes a jump at this moment.
    pub fn new(time_ms: u64, skipped_ms: u64) -> Self {
        Self { time_ms, skipped_ms }
    }
}

impl Timing {
    /// Returns how long before the end of its period a job is due (J1).
    pub fn allowance_ms(period_ms: u64) -> u64 {
        let least = if period_ms >= MINUTE_MS { ALLOWANCE_MIN_MS } else { 0 };
        (period_ms / 10).clamp(least, ALLOWANCE_MAX_MS)
    }
}

impl Request {
    /// Creates a request without a limit of attempts.
    pub fn new(job: LockName, call: Call, timing: Timing) -> Self {
        Self {
            job,
            call,
            timing,
            attempts: None,
            max_delay_ms: None,
            repeats: false,
            retry_delay_ms: 0,
        }
    }

    /// Returns the schedule, if the request has one.
    pub fn schedule(&self) -> Option<&Schedule> {
        match &self.timing {
            Timing::Schedule { schedule, .. } => Some(schedule),
            Timing::Period(_) | Timing::OutOfTurn => None,
        }
    }

    /// Returns the time of the schedule that the call belongs to, in milliseconds since 1970.
    pub fn scheduled_ms(&self) -> Option<u64> {
        match self.timing {
            Timing::Schedule { time_ms, .. } => Some(time_ms),
            Timing::Period(_) | Timing::OutOfTurn => None,
        }
    }

    /// Returns whether the call only makes up for a missed time.
    pub fn catches_up(&self) -> bool {
        matches!(self.timing, Timing::Schedule { catches_up: true, .. })
            || self.repeats && !self.is_punctual(self.call.time_ms)
    }

    /// Returns how long the call may wait for the lock, so that it never runs beside the call for the next time (J4).
    pub fn longest_wait(&self) -> Option<Duration> {
        let Call { time_ms: called_ms, period_ms, .. } = self.call;

        match self.timing {
            Timing::Period(_) => Some(longest_wait(Duration::from_millis(period_ms))),
            Timing::Schedule { time_ms, .. } => {
                let left_ms = time_ms.saturating_add(period_ms).saturating_sub(called_ms);
                Some(Duration::from_millis(left_ms).max(WAIT_MIN))
            }
            Timing::OutOfTurn => None,
        }
    }

    /// Returns when the job is due again for such a call, after a success for this time.
    pub fn next_due_ms(&self, success_ms: u64) -> u64 {
        match self.timing {
            Timing::Schedule { time_ms, .. } => {
                let next_ms = time_ms.saturating_add(self.call.period_ms);
                if success_ms < next_ms {
                    next_ms
                } else {
                    success_ms.saturating_add(self.call.period_ms)
                }
            }
            Timing::Period(_) | Timing::OutOfTurn => {
                success_ms.saturating_add(self.pause_after(success_ms))
            }
        }
    }

    /// Returns whether the time of the call has only just come.
    pub(super) fn is_punctual(&self, now_ms: u64) -> bool {
        self.delay_ms(now_ms) <= (self.call.period_ms / 10).clamp(1000, MINUTE_MS)
    }

    pub(super) fn is_too_late(&self, now_ms: u64) -> bool {
        self.max_delay_ms.is_some_and(|max_ms| self.delay_ms(now_ms) > max_ms)
    }

    fn delay_ms(&self, now_ms: u64) -> u64 {
        self.scheduled_ms().map_or(0, |time_ms| now_ms.saturating_sub(time_ms))
    }

    /// Returns whether this call belongs to the same time as a run that counts for `slot_ms`.
    pub(super) fn shares(&self, slot_ms: u64) -> bool {
        match self.timing {
            // A time that lies equally far in the future comes from a wrong clock, and must not stop the job.
            Timing::Period(_) => self.call.time_ms.abs_diff(slot_ms) < self.pause_after(slot_ms),
            Timing::Schedule { time_ms, .. } => time_ms == slot_ms,
            Timing::OutOfTurn => false,
        }
    }

    fn pause_after(&self, slot_ms: u64) -> u64 {
        let jump = match self.timing {
            Timing::Period(jump) => jump,
            Timing::Schedule { .. } | Timing::OutOfTurn => None,
        };
        pause_ms(self.call.period_ms, jump, slot_ms, self.call.time_ms)
    }
}

/// Returns a period without its allowance, and without the time that summer time has skipped since a slot.
pub(super) fn pause_ms(
    period_ms: u64,
    jump: Option<ClockChange>,
    slot_ms: u64,
    now_ms: u64,
) -> u64 {
    let pause_ms = period_ms - Timing::allowance_ms(period_ms);

    match jump {
        // Calls with a shorter period keep their distance: the jump leaves out whole calls.
        Some(ClockChange { time_ms, skipped_ms })
            if slot_ms < time_ms && time_ms <= now_ms && skipped_ms <= period_ms / 2 =>
        {
            pause_ms - skipped_ms
        }
        _ => pause_ms,
    }
}
