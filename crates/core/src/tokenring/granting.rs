//! Grants locks to local waiters, and decides when to pass a token on.

use super::{
    fences::{SEQUENCE_BITS, fence_of},
    lock::{Grant, Lock, Waiter},
    state::{Cx, Ring, TokenRing},
    types::{Access, Event, LockName, Refusal, Timer, Token},
};
use crate::{mutation::Mutation, time::Time, view::VIEWS_MAX};

impl TokenRing {
    /// Decides what happens to a token that is here and not in use.
    pub(super) fn serve(&mut self, name: &LockName, cx: &mut Cx<'_>) {
        // A client with a permit does not keep the token, so there may be more to grant.
        while self.serve_one(name, cx) {}
    }

    /// Grants the lock, passes its token on, or leaves it here. Returns true if another waiter may
    /// be served.
    fn serve_one(&mut self, name: &LockName, cx: &mut Cx<'_>) -> bool {
        let circulates = self.circulates(name);
        let Some(lock) = self.locks.get(name) else { return false };
        let Some(token) = &lock.token else { return false };
        let ring = self.ring.as_ref().expect("tokens exist only in a view");

        // The token stays while a client has the lock exclusively, because it does not list such a
        // guard. If A passed it on, B would find the lock free and grant it while A's client still
        // works.
        let is_held = lock.granted.is_some() && !cx.has(Mutation::PassedWhileHeld);
        if is_held || ring.is_wedged() {
            return false;
        }

        let was_blocked = self.blocked.remove(name);
        let next = ring.next_holder(token, circulates, cx);
        let is_next_unreachable = next.is_none() && ring.is_wanted_elsewhere(token, circulates);
        let has_turn_left = lock.turn_left > 0;

        // Local clients come first during their turn, and whenever no other member can take the
        // token. The turn has to end (§5, rule 3): if two clients of A each queue again while the
        // other has the lock, A's queue is never empty, and B would wait forever.
        let is_local_turn = has_turn_left || cx.has(Mutation::EndlessTurn) || next.is_none();
        if lock.is_wanted_here() && is_local_turn {
            if !self.is_reserved(name, lock) && Self::may_grant(ring, lock, token, cx) {
                return match self.admits(name, lock, token) {
                    Ok(slot) => self.grant(name, slot, cx),
                    Err(obstacle) => self.recall_or_refuse(name, obstacle, cx),
                };
            }

            self.postpone(name, cx);
            if self.blocked.contains(name) && !circulates {
                return false;
            }
        }

        match next {
            // A request that comes in the meantime does not prolong the stay of the token.
            Some(_) if circulates && has_turn_left && was_blocked => {}
            Some(_) if circulates && has_turn_left => cx.set_timer(Timer::Hold, self.config.hold),
            Some(next) if self.has_lease(cx.now()) => self.pass(name, next, cx),
            Some(_) => {
                self.blocked.insert(name.clone());
                self.set_repeat_timer(cx);
            }
            None if is_next_unreachable => {
                self.blocked.insert(name.clone());
                self.update_waiting_for(cx);
            }
            None => {}
        }

        false
    }

    /// Returns whether this token may be granted here and now (H10; §4, rules 3 and 4).
    fn may_grant(ring: &Ring, lock: &Lock, token: &Token, cx: &Cx<'_>) -> bool {
        let now = cx.now();

        // The token alone does not prove that this member may grant (§4, rule 3). Suppose A has it
        // and is cut off. B and C form a view without A, replace the token, and grant the lock
        // after the embargo. No message tells A of this, so only the end of its lease keeps it from
        // granting the lock too.
        let has_lease = now < ring.lease.deadline(now) || cx.has(Mutation::GrantsWithoutLease);
        let is_embargoed = lock.embargo_end().is_some_and(|end| now < end);

        has_lease && !is_embargoed && !ring.is_wedged() && !ring.fences_exhausted(token)
    }

    /// Schedules another attempt for a token that is wanted here but may not be granted yet.
    /// Refuses tries during an embargo, and if a hold has the lock.
    fn postpone(&mut self, name: &LockName, cx: &mut Cx<'_>) {
        let lock = &self.locks[name];
        let embargo = lock.embargo_end().filter(|end| cx.now() < *end);
        let token = lock.token.as_ref();
        let is_exhausted = token.is_some_and(|token| self.ring().fences_exhausted(token));
        let is_reserved = self.is_reserved(name, lock);

        let lock = self.locks.get_mut(name).expect("the lock is known");
        if is_reserved {
            lock.refuse_tries(name, cx);
        }
        if is_exhausted {
            lock.refuse_tries(name, cx);
            cx.emit(Event::FencesUsedUp);
        }

        if let Some(end) = embargo {
            lock.refuse_tries(name, cx);
            if !lock.waiters.is_empty() && self.embargo_timer.is_none_or(|timer| end < timer) {
                self.embargo_timer = Some(end);
                cx.set_timer(Timer::Embargo, end.since(cx.now()));
            }
        }

        if !lock.tries.is_empty() {
            self.to_repeat.insert(name.clone());
        }
        if lock.is_wanted_here() {
            self.blocked.insert(name.clone());
            self.set_repeat_timer(cx);
        }
    }

    /// Grants the locks whose embargo is over.
    pub(super) fn on_embargo(&mut self, cx: &mut Cx<'_>) {
        self.embargo_timer = None;
        self.serve_blocked(cx);
    }

    /// Tries again to grant or pass each blocked token.
    pub(super) fn serve_blocked(&mut self, cx: &mut Cx<'_>) {
        for name in core::mem::take(&mut self.blocked) {
            self.serve(&name, cx);
        }
    }

    /// Passes the blocked tokens that other members want: all of them without a lease, and otherwise those that
    /// a hold may need for its return (L14).
    ///
    /// The caller waits for the repetition timer first. The next member may have no lease either
    /// and return the token, and this member may yet learn that the token was replaced.
    pub(super) fn pass_blocked(&mut self, cx: &mut Cx<'_>) {
        let has_lease = self.has_lease(cx.now());
        if has_lease && !self.holds_return {
            return;
        }

        for name in self.blocked.clone() {
            if let Some(lock @ Lock { token: Some(token), granted: None, .. }) =
                self.locks.get(&name)
                && (!has_lease || self.yields_token(&name, lock))
                && let Some(next) = self.ring().next_holder(token, self.circulates(&name), cx)
            {
                self.pass(&name, next, cx);
            }
        }
    }

    /// Passes a circulating token on after its hold time.
    pub(super) fn on_hold(&mut self, cx: &mut Cx<'_>) {
        let name = LockName::default_lock();
        if let Some(lock) = self.locks.get_mut(&name) {
            lock.turn_left = 0;
            self.serve(&name, cx);
        }
    }

    /// Takes the next local client of a lock out of the queue. Waiters come before tries.
    pub(super) fn pop_waiter(&mut self, name: &LockName) -> Waiter {
        let lock = self.locks.get_mut(name).expect("the lock is known");

        match lock.waiters.pop_front() {
            Some(waiter) => {
                self.waiters -= 1;
                waiter
            }
            None => lock.tries.remove(0).waiter,
        }
    }

    /// Grants the lock, or this permit of it, to the next local client. Returns whether the token is still free.
    fn grant(&mut self, name: &LockName, slot: u16, cx: &mut Cx<'_>) -> bool {
        let circulates = self.circulates(name);
        let turn = self.turn(name);
        let view = self.ring().view.number;
        let first_sequence = self.ring().first_sequence;

        let waiter @ Waiter { ticket, access } = self.pop_waiter(name);
        let lock = self.locks.get_mut(name).expect("the lock is known");
        lock.used = true;
        if access == Access::Exclusive {
            lock.refuse_tries(name, cx);
        }

        if view > VIEWS_MAX {
            // H10: no view has larger fences.
            lock.refuse_tries(name, cx);
            self.waiters -= lock.waiters.len();
            for waiter in lock.waiters.drain(..).chain([waiter]) {
                cx.emit(waiter.refused(name, Refusal::FencesUsedUp));
            }
            return false;
        }

        // The view forms the high bits of the fence (H10). Suppose A grants sequence 7 and crashes
        // with the token. No survivor knows how far A has counted, so the new token cannot continue
        // from there. With the sequence alone, the next holder would get fence 1, and a resource
        // would reject it but accept a late write of A's client.
        let fence = if cx.has(Mutation::ViewNotInFence) {
            lock.count_grant(access, 0)
        } else {
            fence_of(view, lock.count_grant(access, first_sequence))
        };
        // Readers use up no turns.
        if access != Access::Shared {
            lock.use_turn(turn);
        }

        let grant = Grant { ticket, fence, access, slot, since: cx.now() };
        let is_permit = access != Access::Exclusive;
        if is_permit {
            lock.permits.push(grant);
        } else {
            lock.granted = Some(grant);
            if circulates {
                cx.cancel_timer(Timer::Hold);
            }
        }

        cx.emit(Event::Granted { lock: name.clone(), ticket, fence, access, slot });
        self.set_lease_timer(cx);
        is_permit
    }
}

impl Lock {
    /// Returns the end of the embargo, if this member has the token, and the token is fresh (§4, rule 4).
    pub(super) fn embargo_end(&self) -> Option<Time> {
        self.token.as_ref()?.fresh.then_some(self.embargo)
    }

    /// Records a grant in the token, and returns its sequence, which is above `first_sequence`.
    fn count_grant(&mut self, access: Access, first_sequence: u64) -> u64 {
        let is_free = self.token.as_ref().is_some_and(|token| self.is_free(token));
        let token = self.token.as_mut().expect("the token is here");

        token.sequence = token.sequence.max(first_sequence) + 1;
        token.fresh = false;
        if is_free {
            token.kind = access.kind();
        }

        self.sequence = token.sequence;
        token.sequence
    }

    /// Counts a grant against the turn of this member, which serves `turn` waiters.
    fn use_turn(&mut self, turn: usize) {
        if self.turn_left == 0 {
            // No other member could take the token, so another turn begins.
            self.turn_left = turn;
        }
        self.turn_left -= 1;
    }
}

impl Ring {
    /// Returns whether the lock of this token has used up the fences of the view. Only the next view has larger
    /// ones (H10).
    fn fences_exhausted(&self, token: &Token) -> bool {
        token.sequence + 1 >= 1 << SEQUENCE_BITS && self.view.number <= VIEWS_MAX
    }
}
