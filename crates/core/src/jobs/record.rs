//! The record of a job, when the job is due, and the table of records that a member stores.

use crate::{id::Name, tokenring::LockName};
use alloc::collections::BTreeMap;
use core::time::Duration;

/// The most jobs that a group remembers.
pub const JOBS_MAX: usize = 1000;

/// Up to this number of records, the invariants of all are checked after each input.
const FEW_JOBS: usize = 8;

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

    /// Adds what another member knows. The result does not depend on the order of merges.
    fn merge(&mut self, other: Self) {
        let forgotten = self.forgotten.max(other.forgotten);
        let counts = |run: &Run| run.number > forgotten;

        self.last = self.last.take().max(other.last).filter(counts);
        self.success = self.success.take().max(other.success).filter(counts);
        self.forgotten = forgotten;
    }

    /// Returns the number for a change by the holder with this fence.
    pub(super) fn next_number(&self, fence: u64) -> u64 {
        let newest = self.last.as_ref().map_or(self.forgotten, |run| run.number);
        fence.max(newest.saturating_add(1))
    }

    /// Returns when the job is due again. The record can be dropped from then on.
    fn expiry_ms(&self) -> u64 {
        let runs = self.last.iter().chain(&self.success);
        runs.map(|run| run.call.next_due_ms()).max().unwrap_or(0)
    }
}

/// The records, by the names of their locks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Table(BTreeMap<LockName, Record>);

impl Table {
    pub(super) fn records(&self) -> impl Iterator<Item = &Record> {
        self.0.values()
    }

    /// Returns the record of a job, which is empty if the job is unknown.
    pub(super) fn get(&self, lock: &LockName) -> Record {
        self.0.get(lock).cloned().unwrap_or_else(|| Record::new(lock.clone()))
    }

    /// Merges a record, and returns whether that changed anything. A full table drops the record
    /// that expires first.
    pub(super) fn merge(&mut self, record: Record) -> bool {
        let before = self.get(&record.lock);
        let mut merged = before.clone();
        merged.merge(record);
        if merged == before {
            return false;
        }

        debug_assert!(merged.forgotten >= before.forgotten, "forgotten runs stay forgotten");
        debug_assert!(
            merged.last.is_none() || merged.last >= before.last,
            "the last run never goes back"
        );

        self.0.insert(before.lock, merged);
        if self.0.len() > JOBS_MAX
            && let Some(first) = self.records().min_by_key(|record| record.expiry_ms())
        {
            self.0.remove(&first.lock.clone());
        }

        true
    }

    /// Returns whether this job fits without dropping a record that has not expired (J6).
    pub(super) fn has_room(&self, lock: &LockName, now_ms: u64) -> bool {
        self.0.len() < JOBS_MAX
            || self.0.contains_key(lock)
            || self.records().any(|record| record.expiry_ms() <= now_ms)
    }

    /// Panics if an invariant is violated. The records are checked only while there are few.
    pub(super) fn check_invariants(&self) {
        assert!(self.0.len() <= JOBS_MAX, "the table is within its limit (J6)");
        if self.0.len() > FEW_JOBS {
            return;
        }

        for (lock, record) in &self.0 {
            assert_eq!(*lock, record.lock, "a record is stored under its lock");
            for run in record.last.iter().chain(&record.success) {
                assert!(run.number > record.forgotten, "a record has no forgotten runs");
            }
        }
    }
}
