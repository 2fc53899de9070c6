//! Guards represent the clients that hold a lock. An invalid guard stays invalid (H7).

use super::{
    lock::Lock,
    state::{Cx, TokenRing},
    types::{LockName, Loss, Ticket},
};
use crate::time::Time;
use alloc::vec::Vec;

impl TokenRing {
    /// Returns the guards of local clients: the lock, the ticket and the fence of each. They are valid before
    /// [`TokenRing::lease_until`].
    pub fn guards(&self) -> impl Iterator<Item = (&LockName, Ticket, u64)> {
        self.locks.iter().flat_map(|(name, lock)| {
            lock.guards().map(move |grant| (name, grant.ticket, grant.fence))
        })
    }

    /// Returns the fence and the time of the grant for each local client that holds this lock now.
    pub(crate) fn valid_guards(
        &self,
        name: &LockName,
        now: Time,
    ) -> impl Iterator<Item = (u64, Time)> {
        let lock = if self.has_lease(now) { self.locks.get(name) } else { None };
        lock.into_iter().flat_map(Lock::guards).map(|grant| (grant.fence, grant.since))
    }

    /// Returns how many local clients wait for this lock.
    pub(crate) fn waiter_count(&self, name: &LockName) -> usize {
        self.locks.get(name).map_or(0, |lock| lock.waiters.len())
    }

    /// Drops all guards if the lease is over, and serves others that want these locks.
    pub(super) fn expire_guards(&mut self, cx: &mut Cx<'_>) {
        for name in self.drop_expired_guards(cx) {
            self.on_permit_ended(&name, cx);
        }
    }

    /// Drops all guards if the lease is over, and returns their locks. Their tokens stay here.
    pub(super) fn drop_expired_guards(&mut self, cx: &mut Cx<'_>) -> Vec<LockName> {
        if self.has_lease(cx.now()) {
            return Vec::new();
        }
        self.drop_guards(Loss::LeaseEnded, cx)
    }

    /// Drops all guards, and returns their locks.
    pub(super) fn drop_guards(&mut self, reason: Loss, cx: &mut Cx<'_>) -> Vec<LockName> {
        let mut lost = Vec::new();
        for (name, lock) in &mut self.locks {
            if lock.is_held() {
                lost.push(name.clone());
            }
            for grant in lock.take_guards() {
                cx.emit(grant.lost(name, reason));
            }
        }

        lost
    }
}
