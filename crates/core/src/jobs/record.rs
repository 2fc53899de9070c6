//! The record of a job, and when the job is due.

use crate::{id::Name, tokenring::LockName};
use core::time::Duration;

/// A request to run a job if it is due.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Call {
    /// The machine that would run the job.
    pub machine: Name,
    /// The time of the request on the wall clock of that machine, in milliseconds since 1970.
    pub time_ms: u64,
    /// How often the job should run, in milliseconds.
    pub period_ms: u64,
}

/// One run of a job. Later runs compare greater, and so does a run once it has an outcome.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Run {
    /// Orders the runs of a job. It is the fence, unless an earlier group had larger ones.
    pub number: u64,
    /// The fencing token of the lock.
    pub fence: u64,
    /// The request that started the run.
    pub call: Call,
    /// None while the job runs, and if it never reports back.
    pub outcome: Option<Outcome>,
}

/// How a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Outcome {
    /// How long the job ran, in milliseconds.
    pub duration_ms: u64,
    /// 0 for a success.
    pub exit_code: u32,
}

/// The last run and the last success of a job.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Record {
    /// The lock of the job.
    pub lock: LockName,
    /// The last run that was started.
    pub last: Option<Run>,
    /// The last run that succeeded.
    pub success: Option<Run>,
    /// Runs up to this number were forgotten on request.
    pub forgotten: u64,
}

/// Returns how long a call may wait for the lock, so that it never runs in the next period (J4).
pub fn longest_wait(period: Duration) -> Duration {
    period / 4 * 3
}

impl Call {
    /// Returns when the job is due again if this call succeeds, in milliseconds since 1970 (J1).
    pub fn next_due_ms(&self) -> u64 {
        self.time_ms.saturating_add(self.pause_ms())
    }

    /// Nine tenths of the period leave room for clocks that differ, and for summer time.
    fn pause_ms(&self) -> u64 {
        self.period_ms - self.period_ms / 10
    }
}

impl Record {
    /// Creates the record of a job that has never run.
    pub fn new(lock: LockName) -> Self {
        Self { lock, last: None, success: None, forgotten: 0 }
    }
}
