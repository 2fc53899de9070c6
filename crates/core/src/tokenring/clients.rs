//! Commands of local clients: acquiring a lock, releasing it, and cancelling a wait.

use super::{
    lock::{Lock, Request, Try, Waiter},
    state::{Cx, Leaving, TokenRing},
    types::{Access, Event, LockName, Refusal, Ticket, Wait},
};
use crate::time::Time;

impl TokenRing {
    pub(super) fn on_lock(&mut self, name: LockName, waiter: Waiter, wait: Wait, cx: &mut Cx<'_>) {
        if let Some(reason) = self.refusal(&name, waiter, wait, cx.now()) {
            return cx.emit(waiter.refused(&name, reason));
        }

        match wait {
            Wait::Queue => {
                self.waiters += 1;
                self.lock_mut(&name).waiters.push_back(waiter);
                self.advance(&name, cx);
            }
            Wait::Try => self.try_lock(name, waiter, cx),
        }
    }

    /// Returns the reason to refuse a client without queueing it, if there is one.
    pub(super) fn refusal(
        &mut self,
        name: &LockName,
        waiter: Waiter,
        wait: Wait,
        now: Time,
    ) -> Option<Refusal> {
        if !waiter.access.is_valid() {
            Some(Refusal::NoSuchPermits)
        } else if self.leaving != Leaving::No {
            Some(Refusal::Leaving)
        } else if self.waiters >= self.config.waiters_max || !self.has_room(name, now) {
            Some(Refusal::TooMany)
        } else if wait == Wait::Try && self.ring.is_none() {
            Some(Refusal::NotStarted)
        } else if wait == Wait::Try && self.is_wedged() {
            Some(Refusal::NotAvailable)
        } else {
            None
        }
    }

    /// Grants a lock to its local waiters, or requests its token.
    pub(super) fn advance(&mut self, name: &LockName, cx: &mut Cx<'_>) {
        let circulates = self.circulates(name);
        let Some(lock) = self.locks.get(name) else { return };
        if lock.token.is_some() {
            return self.serve(name, cx);
        }
        if self.open_ring().is_none() {
            return;
        }

        // A circulating token comes without a request.
        if !circulates && !lock.waiters.is_empty() && lock.request.is_none() {
            // One counter serves all locks, and outlives each of them (H13). Suppose the token has
            // served request 5 of A, and A then forgets the idle lock. A counter per lock would
            // restart at 1, and the token would treat the new request as served.
            self.requests += 1;
            let request = Request { number: self.requests, recorded: false, sent: cx.now() };
            self.lock_mut(name).request = Some(request);
            self.send_request(name, cx);
        }

        self.set_repeat_timer(cx);
    }

    /// Releases the guard with this ticket, or cancels its wait.
    pub(super) fn on_unlock(&mut self, name: LockName, ticket: Ticket, cx: &mut Cx<'_>) {
        let refused = |reason| Event::Refused { lock: name.clone(), ticket, reason };
        let Some(lock) = self.locks.get_mut(&name) else {
            return cx.emit(refused(Refusal::NotHeld));
        };

        if let Some(grant) = lock.granted.take_if(|grant| grant.ticket == ticket) {
            lock.used = true;
            cx.emit(grant.released(&name));
            self.serve(&name, cx);
        } else if let Some(i) = lock.permits.iter().position(|grant| grant.ticket == ticket) {
            lock.used = true;
            cx.emit(lock.permits.remove(i).released(&name));
            self.on_permit_ended(&name, cx);
        } else if let Some(i) = lock.waiters.iter().position(|waiter| waiter.ticket == ticket) {
            lock.waiters.remove(i);
            self.waiters -= 1;
            cx.emit(refused(Refusal::Cancelled));
            // The token may have stayed only for this client.
            self.serve(&name, cx);
        } else if let Some(i) =
            lock.tries.iter().position(|attempt| attempt.waiter.ticket == ticket)
        {
            lock.tries.remove(i);
            cx.emit(refused(Refusal::Cancelled));
            self.serve(&name, cx);
        } else {
            cx.emit(refused(Refusal::NotHeld));
        }
    }

    pub(super) fn on_relock(
        &mut self,
        name: LockName,
        ticket: Ticket,
        next: Waiter,
        cx: &mut Cx<'_>,
    ) {
        let may_wait = self.refusal(&name, next, Wait::Queue, cx.now()).is_none();
        if may_wait
            && let Some(lock) = self.locks.get_mut(&name)
            && lock.has_only_client(ticket)
        {
            // The client queues before it releases the lock, so that the token carries its request.
            // Its turn is over, so other members come first.
            lock.turn_left = 0;
            lock.waiters.push_back(next);
            self.waiters += 1;
            self.on_unlock(name, ticket, cx);
        } else {
            self.on_unlock(name.clone(), ticket, cx);
            self.on_lock(name, next, Wait::Queue, cx);
        }
    }

    /// Grants the lock at once if that is possible, or asks the member that has the token.
    fn try_lock(&mut self, name: LockName, waiter: Waiter, cx: &mut Cx<'_>) {
        let circulates = self.circulates(&name);
        self.requests += 1;
        let number = self.requests;
        let deadline = cx.now() + self.config.try_timeout;

        let lock = self.lock_mut(&name);
        let has_token = lock.token.is_some();
        if !lock.accepts_try(waiter.access) || (circulates && !has_token) {
            return cx.emit(waiter.refused(&name, Refusal::NotAvailable));
        }

        lock.tries.push(Try { waiter, number, deadline });
        // Answers to earlier recalls may be out of date.
        lock.recall = None;

        if has_token {
            self.serve(&name, cx);
        } else {
            self.send_try(&name, number, cx);
        }
    }
}

impl Lock {
    /// Returns whether the client with this ticket holds the lock exclusively, and no other local
    /// client wants it.
    fn has_only_client(&self, ticket: Ticket) -> bool {
        let is_holder = self.granted.is_some_and(|grant| grant.ticket == ticket);
        is_holder && self.token.is_some() && !self.is_wanted_here()
    }

    /// Returns whether no local client stands in the way of a try with this access.
    fn accepts_try(&self, access: Access) -> bool {
        // Several clients may get permits at once.
        let may_overlap = access != Access::Exclusive || self.tries.is_empty();
        self.granted.is_none() && self.waiters.is_empty() && may_overlap
    }
}
