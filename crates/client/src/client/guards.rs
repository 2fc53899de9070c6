//! Keeps track of the guards of a client and its clones.

use crate::under_lock::{Grant, UnderLock};
use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread::{self, ThreadId},
};
use tokio::task;

#[derive(Clone, Debug, Default)]
pub(super) struct Guards(Arc<Mutex<Table>>);

/// Lists one guard until it is dropped, also after the loss of its lock.
#[derive(Debug)]
pub(super) struct Registration {
    guards: Guards,
    caller: Caller,
    number: u64,
}

#[derive(Debug, Default)]
struct Table {
    /// The guards that each caller has acquired, by their numbers.
    by_caller: HashMap<Caller, BTreeMap<u64, Arc<Grant>>>,
    last_number: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Caller {
    Task(task::Id),
    /// The future of `block_on` is no task.
    Thread(ThreadId),
}

impl Guards {
    pub(super) fn register(&self, grant: Arc<Grant>) -> Registration {
        let caller = Caller::current();

        let mut table = self.table();
        table.last_number += 1;
        let number = table.last_number;

        table.by_caller.entry(caller).or_default().insert(number, grant);
        Registration { guards: self.clone(), caller, number }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.table().by_caller.is_empty()
    }

    /// Whether the current task has acquired a guard of this lock.
    pub(super) fn is_from_this_task(&self, lock: &str) -> bool {
        let table = self.table();
        let own = table.by_caller.get(&Caller::current());
        own.is_some_and(|own| own.values().any(|grant| grant.id.lock == lock))
    }

    /// Describes the locks for a change that the current task begins now.
    pub(super) fn under_lock(&self) -> UnderLock {
        let table = self.table();

        // A task without a guard may do the work of any holder.
        let guards: BTreeMap<_, _> = match table.by_caller.get(&Caller::current()) {
            Some(own) => own.iter().collect(),
            None => table.by_caller.values().flatten().collect(),
        };
        UnderLock::begin(guards.into_values().cloned())
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut table = self.guards.table();

        let own = table.by_caller.get_mut(&self.caller).expect("`register` has added the caller");
        own.remove(&self.number);
        if own.is_empty() {
            table.by_caller.remove(&self.caller);
        }
    }
}

impl Caller {
    fn current() -> Self {
        task::try_id().map_or_else(|| Self::Thread(thread::current().id()), Self::Task)
    }
}
