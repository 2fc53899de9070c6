//! The records that one member stores.

use super::record::Record;
use crate::tokenring::LockName;
use alloc::collections::BTreeMap;

/// The most jobs that a group remembers.
pub const JOBS_MAX: usize = 1000;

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
}
