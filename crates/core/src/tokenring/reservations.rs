//! Locks that [holds](crate::holds) reserve. No member grants a lock against a hold (L2).
//!
//! A hold has no token. A member whose client waits for a hold keeps the token, so the order of turns stays the same.

use super::{
    lock::{Lock, Waiter},
    permits::Obstacle,
    state::{Cx, TokenRing},
    types::{Access, Kind, LockName, Refusal, Ticket, Token, Wait},
};
use crate::time::Time;
use alloc::collections::{BTreeMap, btree_map::Entry};

/// The holds of one lock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Reservations {
    /// The number of holds for each access and permit. A take that has failed can conflict with another hold.
    counts: BTreeMap<(Access, u16), usize>,
    /// The waiters that replace one of these holds, with its permit (L14).
    returning: BTreeMap<Ticket, u16>,
}

impl Reservations {
    /// Returns the permit of the hold that the next waiter replaces, if it replaces one.
    fn returning_slot(&self, lock: &Lock) -> Option<u16> {
        self.returning.get(&lock.waiters.front()?.ticket).copied()
    }

    /// Returns whether the next client has to wait until holds end.
    fn block(&self, lock: &Lock) -> bool {
        let wanted = lock.next_access();
        let conflicts = |held: Access| {
            matches!((held, wanted), (Access::Exclusive, _) | (Access::Shared, Access::Exclusive))
        };

        self.returning_slot(lock).is_none() && self.counts.keys().any(|(held, _)| conflicts(*held))
    }

    /// Like [`Lock::admits`], for a client that these holds do not [block](Self::block).
    #[inline(never)]
    fn admits(&self, lock: &Lock, token: &Token) -> Result<u16, Obstacle> {
        let access = lock.next_access();
        let returning = self.returning_slot(lock);

        let mut kinds = self.counts.keys().map(|(held, _)| held.kind());
        if returning.is_none()
            && let Some(other) = kinds.find(|kind| *kind != access.kind())
        {
            return Err(Obstacle::OtherKind(other));
        }

        let slot = lock.admits(token, access)?;
        let Kind::Counted(permits) = access.kind() else { return Ok(slot) };

        let is_available = |slot: &u16| match returning {
            Some(own) => *slot == own,
            None => !self.counts.contains_key(&(access, *slot)),
        };
        lock.free_slots(token, permits).find(is_available).ok_or(Obstacle::InUse)
    }
}

// The steps of the stack.
impl TokenRing {
    /// Notes a new hold.
    pub(crate) fn reserve(&mut self, name: LockName, access: Access, slot: u16) {
        *self.reserved.entry(name).or_default().counts.entry((access, slot)).or_default() += 1;
    }

    /// Notes the end of a hold, and serves the clients that have waited for it.
    pub(crate) fn unreserve(
        &mut self,
        name: &LockName,
        access: Access,
        slot: u16,
        cx: &mut Cx<'_>,
    ) {
        let Some(reservations) = self.reserved.get_mut(name) else { return };
        if let Entry::Occupied(mut count) = reservations.counts.entry((access, slot)) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
        if reservations.counts.is_empty() {
            self.reserved.remove(name);
        }

        self.serve(name, cx);
    }

    /// Queues a client before all others, for a guard in place of its hold (L14).
    pub(crate) fn replace_hold(
        &mut self,
        name: &LockName,
        ticket: Ticket,
        (access, slot): (Access, u16),
        cx: &mut Cx<'_>,
    ) {
        let waiter = Waiter { ticket, access };
        if let Some(reason) = self.refusal(name, waiter, Wait::Queue, cx.now()) {
            return cx.emit(waiter.refused(name, reason));
        }

        if let Some(reservations) = self.reserved.get_mut(name) {
            reservations.returning.insert(ticket, slot);
        }
        self.waiters += 1;
        self.lock_mut(name).waiters.push_front(waiter);

        self.advance(name, cx);
        self.set_idle_timer(cx);
    }

    /// Refuses a client of [`Self::replace_hold`], unless it has its guard already.
    pub(crate) fn revoke_replacement(&mut self, name: &LockName, ticket: Ticket, cx: &mut Cx<'_>) {
        if let Some(reservations) = self.reserved.get_mut(name) {
            reservations.returning.remove(&ticket);
        }

        let Some(lock) = self.locks.get_mut(name) else { return };
        let position = lock.waiters.iter().position(|waiter| waiter.ticket == ticket);
        let Some(waiter) = position.and_then(|position| lock.waiters.remove(position)) else {
            return;
        };

        self.waiters -= 1;
        cx.emit(waiter.refused(name, Refusal::NotHeld));
        self.serve(name, cx);
    }

    /// Notes whether clients replace their holds. Members then pass on the tokens of reserved locks (L14).
    pub(crate) fn set_holds_return(&mut self, holds_return: bool) {
        self.holds_return = holds_return;
    }

    /// Returns whether a local client has this guard now.
    pub(crate) fn has_guard(
        &self,
        name: &LockName,
        fence: u64,
        (access, slot): (Access, u16),
        now: Time,
    ) -> bool {
        let mut guards = self.locks.get(name).into_iter().flat_map(Lock::guards);
        let is_granted =
            guards.any(|it| it.fence == fence && it.access == access && it.slot == slot);
        is_granted && self.has_lease(now)
    }
}

impl TokenRing {
    /// Returns whether the next client of a lock has to wait until holds end.
    #[inline]
    pub(super) fn is_reserved(&self, name: &LockName, lock: &Lock) -> bool {
        self.reservations(name).is_some_and(|reservations| reservations.block(lock))
    }

    /// Returns the permit for the next client of a lock, or the reason why it cannot get the lock.
    #[inline]
    pub(super) fn admits(
        &self,
        name: &LockName,
        lock: &Lock,
        token: &Token,
    ) -> Result<u16, Obstacle> {
        match self.reservations(name) {
            Some(reservations) => reservations.admits(lock, token),
            None => lock.admits(token, lock.next_access()),
        }
    }

    /// Returns whether a blocked token should move on, because a client elsewhere may want to replace its hold.
    pub(super) fn yields_token(&self, name: &LockName, lock: &Lock) -> bool {
        let has_no_claim =
            |reservations: &Reservations| reservations.returning_slot(lock).is_none();
        self.holds_return && self.reservations(name).is_some_and(has_no_claim)
    }

    /// Each grant asks for the holds of its lock, so a group without any skips the search.
    #[inline]
    fn reservations(&self, name: &LockName) -> Option<&Reservations> {
        if self.reserved.is_empty() { None } else { self.reserved.get(name) }
    }
}
