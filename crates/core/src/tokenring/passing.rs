//! Sends and receives tokens, and chooses their next holder (H1, H9, H16).

use super::{
    fences::SEQUENCE_BITS,
    links::{Pass, Receipt},
    lock::Request,
    state::{Cx, Ring, TokenRing},
    types::{Body, Event, LockName, Token},
};
use crate::mutation::Mutation;
use core::time::Duration;

impl TokenRing {
    /// Passes the token of a lock to the member at `to`.
    pub(super) fn pass(&mut self, name: &LockName, to: usize, cx: &mut Cx<'_>) {
        let circulates = self.circulates(name);
        let ring = self.ring.as_mut().expect("tokens exist only in a view");
        if ring.is_wedged() {
            return;
        }
        self.blocked.remove(name);
        let lock = self.locks.get_mut(name).expect("the lock is known");
        if ring.homes.are_older_half {
            lock.end_embargo(cx.now());
        }
        let mut token = lock.token.take().expect("the token is here");
        if !lock.tries.is_empty() {
            // These clients do not wait until the token is back.
            lock.refuse_tries(name, cx);
        }
        lock.recall = None;
        if !lock.permits.is_empty() {
            token.taken.extend(lock.permits_in_use(ring.me));
        }
        if circulates {
            token.hops += u64::from(to > 0 || !cx.has(Mutation::HopNotCounted));
        } else if !lock.waiters.is_empty() {
            // The turn is over. The remaining waiters queue again, in the token itself.
            self.requests += 1;
            token.wanted[ring.me] = self.requests;
            let (number, sent) = (self.requests, cx.now());
            lock.request = Some(Request { number, recorded: true, sent });
        }
        lock.passed_to = Some(to);
        let link = &mut ring.links[to];
        let number = link.pass(name.clone(), token.clone(), cx.now());
        lock.pass_number = number;
        ring.send(to, Body::Pass { number, lock: name.clone(), token }, cx);
        self.set_repeat_timer(cx);
    }

    pub(super) fn on_pass(
        &mut self,
        from: usize,
        number: u64,
        name: LockName,
        token: Token,
        cx: &mut Cx<'_>,
    ) {
        let (circulates, turn, embargo) = (self.circulates(&name), self.turn(&name), self.embargo);
        let ring = self.ring.as_mut().expect("messages are handled only in a view");
        let (n, me) = (ring.view.len(), ring.me);
        let is_in_range = token.sequence < 1 << SEQUENCE_BITS && token.hops < 1 << 62;
        let has_valid_positions = token.taken.iter().all(|taken| usize::from(taken.at) < n);
        let has_valid_size = token.wanted.len() == n && token.served.len() == n;
        if !(has_valid_size && is_in_range && has_valid_positions) {
            return self.ignored.add();
        }
        let receipt = ring.links[from].receive(number);
        if receipt == Receipt::Impossible {
            return self.ignored.add();
        }
        let (view, hop, sender) = (ring.view.number, token.hops, ring.view.members[from].id);
        let is_repeat = receipt == Receipt::Duplicate;
        self.acknowledge_pass(number, is_repeat, cx);
        if is_repeat && !cx.has(Mutation::DuplicatePass) {
            return;
        }
        self.confirm_returned_pass(&name);
        let lock = self.lock_mut(&name);
        if lock.token.is_some() {
            // No correct member sends a second token.
            return self.ignored.add();
        }
        lock.accept_token(token, me, turn, embargo);
        self.to_repeat.remove(&name);
        if circulates {
            cx.emit(Event::Token { view, hop, from: sender });
        }
        self.serve(&name, cx);
    }
}

impl Ring {
    /// Returns the next holder of this token. A circulating token goes only to the successor.
    pub(super) fn next_holder(
        &self,
        token: &Token,
        circulates: bool,
        cx: &Cx<'_>,
    ) -> Option<usize> {
        if circulates {
            return self.order.first().copied().filter(|p| self.links[*p].accepts_tokens());
        }
        // The first waiting member in ring order that can be reached (§5, rule 3).
        let is_reachable = |p: &usize| self.links[*p].accepts_tokens();
        let mut waiting = self.order.iter().copied().filter(|p| token.is_wanted_by(*p));
        if cx.has(Mutation::FarthestFirst) {
            return waiting.rfind(is_reachable);
        }
        waiting.find(is_reachable)
    }

    /// Returns whether the token should go to another member, reachable or not.
    pub(super) fn is_wanted_elsewhere(&self, token: &Token, circulates: bool) -> bool {
        self.order.iter().any(|p| circulates || token.is_wanted_by(*p))
    }

    /// Repeats the passes to a member that were sent `after` ago or earlier (H1).
    pub(super) fn repeat_passes(&mut self, to: usize, after: Duration, cx: &mut Cx<'_>) {
        if cx.has(Mutation::PassSentOnce) {
            return;
        }
        for Pass { number, lock, token, .. } in self.links[to].overdue(cx.now(), after) {
            self.send(to, Body::Pass { number, lock, token }, cx);
        }
    }
}
