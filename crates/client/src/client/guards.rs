//! Keeps track of the guards of a client and its clones.

use crate::{
    boot,
    under_lock::{Exchanges, SharedDeadline, UnderLock},
};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{Arc, Mutex, MutexGuard, PoisonError, atomic::Ordering},
    thread::{self, ThreadId},
    time::Duration,
};
use tokio::task;

#[derive(Clone, Debug, Default)]
pub(super) struct Guards(Arc<Mutex<Table>>);

/// Lists one guard until it is dropped.
#[derive(Debug)]
pub(super) struct Registration {
    guards: Guards,
    caller: Caller,
    number: u64,
    deadline: SharedDeadline,
}

#[derive(Debug, Default)]
struct Table {
    /// The guards that each caller has acquired, by their numbers.
    by_caller: HashMap<Caller, BTreeMap<u64, Entry>>,
    last_number: u64,
    /// Others may change values beside these guards.
    shared: BTreeSet<u64>,
    lost: BTreeSet<u64>,
    /// Each grant and each loss replaces this. A call from before still writes to the old one, which no later call reads.
    exchanges: Arc<Exchanges>,
}

#[derive(Debug)]
struct Entry {
    lock: String,
    deadline: SharedDeadline,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Caller {
    Task(task::Id),
    /// The future of `block_on` is no task.
    Thread(ThreadId),
}

impl Guards {
    pub(super) fn register(
        &self,
        lock: String,
        is_exclusive: bool,
        expires: Duration,
    ) -> Registration {
        self.note_grant();
        let caller = Caller::current();
        let deadline = SharedDeadline::new(boot::nanos(expires).into());

        let mut table = self.table();
        table.last_number += 1;
        let number = table.last_number;

        let entry = Entry { lock, deadline: Arc::clone(&deadline) };
        table.by_caller.entry(caller).or_default().insert(number, entry);
        if !is_exclusive {
            table.shared.insert(number);
        }
        Registration { guards: self.clone(), caller, number, deadline }
    }

    /// Forgets all exchanges, because the last holder of a new lock may have changed any value since (K13).
    pub(super) fn note_grant(&self) {
        self.table().exchanges = Arc::default();
    }

    pub(super) fn is_empty(&self) -> bool {
        self.table().by_caller.is_empty()
    }

    /// Whether the current task has acquired a guard of this lock.
    pub(super) fn is_from_this_task(&self, lock: &str) -> bool {
        self.table().of_this_task().any(|entry| entry.lock == lock)
    }

    /// Describes the locks for a call that the current task begins now.
    pub(super) fn under_lock(&self) -> Option<UnderLock> {
        let table = self.table();
        if table.by_caller.is_empty() {
            return UnderLock::inherited();
        }

        let own = table.of_this_task().map(|entry| Arc::clone(&entry.deadline)).collect();
        let is_only_holder = table.shared.is_empty() && table.lost.is_empty();
        let exchanges = is_only_holder.then(|| Arc::clone(&table.exchanges));
        Some(UnderLock::new(own, exchanges.unwrap_or_default()))
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Registration {
    pub(super) fn note_deadline(&self, expires: Duration) {
        self.deadline.store(boot::nanos(expires), Ordering::Relaxed);
    }

    pub(super) fn note_loss(&self) {
        let mut table = self.guards.table();
        table.lost.insert(self.number);
        table.exchanges = Arc::default();
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut table = self.guards.table();
        table.shared.remove(&self.number);

        // A broken lock ends long before its deadline. After an ordinary release, a change that still waits belongs to
        // another future of the same task, and must not fail.
        if table.lost.remove(&self.number) {
            self.deadline.fetch_min(boot::nanos(boot::now()), Ordering::Relaxed);
        }

        let own = table.by_caller.get_mut(&self.caller).expect("`register` has added the caller");
        own.remove(&self.number);
        if own.is_empty() {
            table.by_caller.remove(&self.caller);
        }
    }
}

impl Table {
    fn of_this_task(&self) -> impl Iterator<Item = &Entry> {
        self.by_caller.get(&Caller::current()).into_iter().flat_map(BTreeMap::values)
    }
}

impl Caller {
    fn current() -> Self {
        task::try_id().map_or_else(|| Self::Thread(thread::current().id()), Self::Task)
    }
}
