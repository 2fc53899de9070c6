//! The queue of locks that are checked periodically, and forgotten if they are unused.

use super::{lock::Lock, types::LockName};
use alloc::collections::VecDeque;

/// The queue does not shrink below this capacity.
const CAPACITY_MIN: usize = 64;

/// The locks that may be forgotten, in the order of their checks.
///
/// Using a lock only sets a flag, which the next check clears. No lock needs a timer of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct IdleQueue {
    pub(super) names: VecDeque<LockName>,
    /// How many locks are left to check in this round.
    pub(super) due: usize,
    pub(super) timer_is_set: bool,
}

impl IdleQueue {
    /// Notes that a lock is used, and queues it for a check.
    pub(super) fn mark_used(&mut self, name: &LockName, lock: &mut Lock) {
        lock.used = true;
        if !core::mem::replace(&mut lock.queued, true) {
            self.names.push_back(name.clone());
        }
    }

    pub(super) fn pop(&mut self) -> Option<LockName> {
        self.due = self.due.saturating_sub(1);
        // A burst of locks leaves a large buffer behind.
        let capacity = self.names.capacity();
        if capacity > CAPACITY_MIN && self.names.len() < capacity / 4 {
            self.names.shrink_to(capacity / 2);
        }
        self.names.pop_front()
    }
}
