//! The records that one member stores.

use crate::tokenring::LockName;
use alloc::collections::BTreeMap;
use core::{fmt::Debug, hash::Hash, ops::Bound};

/// The most jobs that a group remembers.
pub const JOBS_MAX: usize = 1000;

/// A table keeps what other members have admitted meanwhile, so it can exceed the limit for new jobs.
const RECORDS_MAX: usize = 2 * JOBS_MAX;

/// Up to this number of records, the invariants of all are checked after each input.
const FEW_JOBS: usize = 8;

/// The record of one job.
pub(crate) trait Entry: Clone + Debug + Eq + Hash {
    /// Creates the record of a job that has never run.
    fn empty(name: LockName) -> Self;

    fn name(&self) -> &LockName;

    /// Adds what another member knows. The result does not depend on the order of merges.
    fn merge(&mut self, other: Self);

    /// Returns when a full table can drop the record.
    fn expiry_ms(&self) -> u64;

    /// Returns whether a full table drops another record for this one.
    fn displaces(&self, other: &Self) -> bool;

    /// Panics if the record is inconsistent.
    fn check_invariants(&self);
}

/// The records, by the names of their jobs.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Table<E>(BTreeMap<LockName, E>);

impl<E> Default for Table<E> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<E: Entry> Table<E> {
    pub(crate) fn records(&self) -> impl Iterator<Item = &E> {
        self.0.values()
    }

    /// Returns the records that follow a name, or all of them.
    pub(super) fn after(&self, name: Option<&LockName>) -> impl Iterator<Item = &E> + use<'_, E> {
        let start = name.map_or(Bound::Unbounded, Bound::Excluded);
        self.0.range::<LockName, _>((start, Bound::Unbounded)).map(|(_, record)| record)
    }

    /// Returns the record of a job, which is empty if the job is unknown.
    pub(crate) fn get(&self, name: &LockName) -> E {
        self.0.get(name).cloned().unwrap_or_else(|| E::empty(name.clone()))
    }

    /// Merges a record, and returns its name if that changed anything. A full table drops the
    /// record that expires first, if the new one displaces that.
    pub(super) fn merge(&mut self, record: E) -> Option<LockName> {
        let name = record.name().clone();
        let before = self.get(&name);
        let mut merged = before.clone();
        merged.merge(record);
        if merged == before {
            return None;
        }

        let is_new = self.0.insert(name.clone(), merged).is_none();
        if is_new
            && self.0.len() > JOBS_MAX
            && let Some(first) = self.records().min_by_key(|record| record.expiry_ms())
            && (self.0[&name].displaces(first) || self.0.len() > RECORDS_MAX)
        {
            self.0.remove(&first.name().clone());
        }

        Some(name)
    }

    /// Returns whether this job fits without dropping a record that has not expired (J6).
    pub(crate) fn has_room(&self, name: &LockName, now_ms: u64) -> bool {
        self.0.len() < JOBS_MAX
            || self.0.contains_key(name)
            || self.records().any(|record| record.expiry_ms() <= now_ms)
    }

    /// Panics if an invariant is violated. The records are checked only while there are few.
    pub(super) fn check_invariants(&self) {
        assert!(self.0.len() <= RECORDS_MAX, "the table is within its limit (J6)");
        if self.0.len() > FEW_JOBS {
            return;
        }

        for (name, record) in &self.0 {
            assert_eq!(name, record.name(), "a record is stored under its name");
            record.check_invariants();
        }
    }
}
