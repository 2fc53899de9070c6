//! Sends and forwards requests for tokens that are elsewhere (§5).
//!
//! Each member on the way records a request. A try is sent once, and no member records it.

use super::{
    lock::Lock,
    state::{Cx, TokenRing},
    types::{Body, LockName, Refusal, Token},
};
use crate::mutation::Mutation;

/// The hops of a request that was sent to all members, and is not forwarded any more.
const SENT_TO_ALL: u16 = u16::MAX;

impl TokenRing {
    /// Sends the request of this member for a lock, or repeats it (§5, rule 1).
    pub(super) fn send_request(&mut self, name: &LockName, cx: &mut Cx<'_>) {
        let Some(Lock { request: Some(request), .. }) = self.locks.get_mut(name) else { return };
        request.sent = cx.now();
        let number = request.number;
        self.to_repeat.insert(name.clone());

        let requester = self.ring().me as u16;
        let body = |hops| Body::Request { lock: name.clone(), requester, number, hops };
        self.forward(name, 0, body, cx);
    }

    /// Sends a try of this member.
    pub(super) fn send_try(&mut self, name: &LockName, number: u64, cx: &mut Cx<'_>) {
        self.to_repeat.insert(name.clone());
        self.set_repeat_timer(cx);

        let requester = self.ring().me as u16;
        let body = |hops| Body::Try { lock: name.clone(), requester, number, hops };
        self.forward(name, 0, body, cx);
    }

    /// Sends a request or a try that has made `hops` hops towards the token: to the receiver of the
    /// last pass, or else to the home of the lock. The home creates the token, or asks all members
    /// if the token exists. `body` builds the message for a hop count.
    fn forward(&mut self, name: &LockName, hops: u16, body: impl Fn(u16) -> Body, cx: &mut Cx<'_>) {
        if hops == SENT_TO_ALL {
            return;
        }

        let ring = self.ring();
        let lock = &self.locks[name];
        let goes_in_circles = usize::from(hops) > ring.view.len();
        let hops = (hops + 1).min(SENT_TO_ALL - 1);
        if let Some(next) = lock.passed_to
            && !goes_in_circles
        {
            return ring.send(next, body(hops), cx);
        }

        // Only the home creates a token, and only if it has no record of one (H2). Otherwise A and
        // B could both ask for a new lock, find no token, and each create one. A request that
        // misses the token proves nothing, because the token may be in flight.
        let home = ring.home(name);
        if home != ring.me {
            ring.send(home, body(hops), cx);
        } else if lock.exists {
            for peer in &ring.order {
                ring.send(*peer, body(SENT_TO_ALL), cx);
            }
        } else {
            self.create(name, cx);
        }
    }

    /// Creates the token of a lock that no home knows (H2, H9). If a home was lost not long ago, the lock may be in
    /// use, so the token waits for the embargo.
    fn create(&mut self, name: &LockName, cx: &mut Cx<'_>) {
        let turn = self.turn(name);
        let ring = self.ring.as_ref().expect("tokens exist only in a view");
        let fresh = cx.now() < self.unknown_embargo;
        let token = Token { sequence: ring.floor, ..Token::new(ring.view.len(), 0, fresh) };

        let lock = self.locks.get_mut(name).expect("the lock is known");
        lock.accept_token(token, ring.me, turn, self.unknown_embargo);
        self.to_repeat.remove(name);
        self.serve(name, cx);
    }

    pub(super) fn on_request(
        &mut self,
        name: LockName,
        requester: u16,
        number: u64,
        hops: u16,
        cx: &mut Cx<'_>,
    ) {
        if !self.admit(&name, requester, number, cx) {
            return;
        }

        let lock = self.lock_mut(&name);
        let position = usize::from(requester);
        let is_repeat = lock.token.as_ref().is_some_and(|token| token.wanted[position] >= number);

        // A member without the token records the request too, and adds it when the token arrives
        // (H12). Suppose A and B pass a busy token back and forth. C's request reaches A just after
        // the token has left, follows it to B, and is late again. It could miss the token forever,
        // but the token cannot miss the record.
        if lock.token.is_some() || !cx.has(Mutation::RequestNotRecorded) {
            lock.record(position, number);
        }

        if lock.token.is_none() {
            let body = |hops| Body::Request { lock: name.clone(), requester, number, hops };
            self.forward(&name, hops, body, cx);
        }

        // Forwarding may have created the token here.
        if position != self.ring().me {
            self.serve(&name, cx);
            self.confirm_request(&name, position, is_repeat, cx);
        }
    }

    pub(super) fn on_recorded(&mut self, name: &LockName, number: u64) {
        let Some(lock) = self.locks.get_mut(name) else { return };
        let Some(request) = &mut lock.request else { return };
        if request.number != number {
            return;
        }

        request.recorded = true;
        if lock.tries.is_empty() {
            self.to_repeat.remove(name);
        }
    }

    pub(super) fn on_try(
        &mut self,
        name: LockName,
        requester: u16,
        number: u64,
        hops: u16,
        cx: &mut Cx<'_>,
    ) {
        if !self.admit(&name, requester, number, cx) {
            return;
        }

        if self.lock_mut(&name).token.is_none() {
            let body = |hops| Body::Try { lock: name.clone(), requester, number, hops };
            self.forward(&name, hops, body, cx);
        }

        // Forwarding may have created the token here.
        let ring = self.ring();
        let lock = &self.locks[&name];
        let position = usize::from(requester);
        let Some(token) = &lock.token else { return };
        if position == ring.me {
            return;
        }

        let is_unused = lock.granted.is_none() && !lock.is_wanted_here();
        let is_embargoed = lock.embargo_end().is_some_and(|end| cx.now() < end);
        let is_free = is_unused && !is_embargoed && !ring.is_wanted_elsewhere(token, false);
        if is_free && ring.links[position].accepts_tokens() {
            self.pass(&name, position, cx);
        } else {
            ring.send(position, Body::Busy { lock: name, number }, cx);
        }
    }

    pub(super) fn on_busy(&mut self, name: LockName, number: u64, cx: &mut Cx<'_>) {
        let Some(lock) = self.locks.get_mut(&name) else { return };

        if let Some(i) = lock.tries.iter().position(|attempt| attempt.number == number) {
            let attempt = lock.tries.remove(i);
            cx.emit(attempt.waiter.refused(&name, Refusal::NotAvailable));
        } else if lock.unrecorded_request().is_some_and(|request| request.number == number) {
            // The home has no room for another lock.
            lock.request = None;
            self.waiters -= lock.waiters.len();
            for waiter in lock.waiters.drain(..) {
                cx.emit(waiter.refused(&name, Refusal::TooMany));
            }
        }
    }

    /// Returns whether a request or a try can be handled. Ignores an invalid one, and answers
    /// `Busy` if there is no room for another lock.
    fn admit(&mut self, name: &LockName, requester: u16, number: u64, cx: &mut Cx<'_>) -> bool {
        let position = usize::from(requester);
        let is_valid = position < self.ring().view.len() && !self.circulates(name);
        if is_valid && self.has_room(name, cx.now()) {
            return true;
        }

        if is_valid && position != self.ring().me {
            self.ring().send(position, Body::Busy { lock: name.clone(), number }, cx);
        } else {
            self.ignored.add();
        }
        false
    }
}
