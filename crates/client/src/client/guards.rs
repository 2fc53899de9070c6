//! Keeps track of the guards of a client and its clones.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread::{self, ThreadId},
};
use tokio::task;

/// The callers that have acquired each lock.
#[derive(Clone, Debug, Default)]
pub(super) struct Guards(Arc<Mutex<BTreeMap<String, Vec<Caller>>>>);

/// Lists one guard until it is dropped.
#[derive(Debug)]
pub(super) struct Registration {
    guards: Guards,
    lock: String,
    caller: Caller,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Caller {
    Task(task::Id),
    /// The future of `block_on` is no task.
    Thread(ThreadId),
}

impl Guards {
    pub(super) fn register(&self, lock: String) -> Registration {
        let caller = Caller::current();
        self.callers().entry(lock.clone()).or_default().push(caller);
        Registration { guards: self.clone(), lock, caller }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.callers().is_empty()
    }

    /// Whether the current task has acquired a guard of this lock.
    pub(super) fn is_from_this_task(&self, lock: &str) -> bool {
        self.callers().get(lock).is_some_and(|callers| callers.contains(&Caller::current()))
    }

    fn callers(&self) -> MutexGuard<'_, BTreeMap<String, Vec<Caller>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut all = self.guards.callers();
        let callers = all.get_mut(&self.lock).expect("`register` has added the lock");
        let own = callers.iter().position(|it| *it == self.caller);

        callers.swap_remove(own.expect("`register` has added the caller"));
        if callers.is_empty() {
            all.remove(&self.lock);
        }
    }
}

impl Caller {
    fn current() -> Self {
        task::try_id().map_or_else(|| Self::Thread(thread::current().id()), Self::Task)
    }
}
