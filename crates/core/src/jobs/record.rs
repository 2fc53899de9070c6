//! The record of a job, and when the job is due.

use super::table::Entry;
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

    /// Returns whether the job is due for this call after a success that was called at this time (J1).
    ///
    /// A success that lies equally far in the future comes from a wrong clock, and must not stop
    /// the job.
    pub fn is_due_after(&self, success_ms: u64) -> bool {
        self.time_ms.abs_diff(success_ms) >= self.pause_ms()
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

    /// Returns the number for a change by the holder with this fence.
    pub(super) fn next_number(&self, fence: u64) -> u64 {
        let newest = self.last.as_ref().map_or(self.forgotten, |run| run.number);
        fence.max(newest.saturating_add(1))
    }

    fn runs(&self) -> impl Iterator<Item = &Run> {
        self.last.iter().chain(&self.success)
    }
}

impl Entry for Record {
    fn empty(name: LockName) -> Self {
        Self::new(name)
    }

    fn name(&self) -> &LockName {
        &self.lock
    }

    fn merge(&mut self, other: Self) {
        let forgotten = self.forgotten.max(other.forgotten);
        let counts = |run: &Run| run.number > forgotten;

        self.last = self.last.take().max(other.last).filter(counts);
        self.success = self.success.take().max(other.success).filter(counts);
        self.forgotten = forgotten;
    }

    fn expiry_ms(&self) -> u64 {
        self.runs().map(|run| run.call.next_due_ms()).max().unwrap_or(0)
    }

    fn check_invariants(&self) {
        assert!(self.runs().all(|run| run.number > self.forgotten), "no run is forgotten");
    }
}
