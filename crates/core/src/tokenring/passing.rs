//! Sends and receives tokens, and chooses their next holder (H1, H9, H16).

use super::{
    fences::SEQUENCE_BITS,
    links::{Pass, Receipt},
    lock::Request,
    state::{Cx, Ring, TokenRing},
    types::{Body, Event, LockName, Token},
};
use crate::{mutation::Mutation, view::View};
use core::time::Duration;

/// A token with this many hops is invalid, so that counting further hops cannot overflow.
const HOPS_LIMIT: u64 = 1 << 62;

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
        lock.end_embargo(cx.now());
        let mut token = lock.token.take().expect("the token is here");

        if !lock.tries.is_empty() {
            // These clients do not wait until the token is back.
            lock.refuse_tries(name, cx);
        }
        lock.recall = None;
        if !lock.permits.is_empty() {
            // The token lists every permit in use before it leaves (H8). Otherwise A could admit a
            // reader and pass the token to B, which would find the lock free and admit a writer.
            token.taken.extend(lock.permits_in_use(ring.me));
        }

        if circulates {
            // Every hop counts, including the one that closes the round. Otherwise the last member
            // and the first would report the same `(view, hop)` for two different visits.
            if to > 0 || !cx.has(Mutation::HopNotCounted) {
                token.hops += 1;
            }
        } else if !lock.waiters.is_empty() {
            // The turn is over. The remaining waiters queue again, in the token itself.
            self.requests += 1;
            token.wanted[ring.me] = self.requests;
            lock.request = Some(Request { number: self.requests, recorded: true, sent: cx.now() });
        }

        let number = ring.links[to].pass(name.clone(), token.clone(), cx.now());
        lock.passed_to = Some(to);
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
        let ring = self.ring.as_mut().expect("messages are handled only in a view");
        if !token.is_valid_in(&ring.view) {
            return self.ignored.add();
        }

        let receipt = ring.links[from].receive(number);
        if receipt == Receipt::Impossible {
            return self.ignored.add();
        }

        let is_repeat = receipt == Receipt::Duplicate;
        self.acknowledge_pass(number, is_repeat, cx);

        // The number of the pass alone identifies a duplicate (H9). Suppose A passes the token to
        // B, the acknowledgement is lost, and B passes the token on to C. A repeats its pass. If B
        // accepted it, B and C would each have a token. The token's sequence cannot decide this: a
        // token that returns without a grant has the same sequence as a duplicate.
        if is_repeat && !cx.has(Mutation::DuplicatePass) {
            return;
        }

        self.confirm_returned_pass(&name);
        self.accept_pass(from, &name, token, cx);
    }

    /// Takes the token of a new pass, and serves its lock.
    fn accept_pass(&mut self, from: usize, name: &LockName, token: Token, cx: &mut Cx<'_>) {
        let circulates = self.circulates(name);
        let turn = self.turn(name);
        let me = self.ring().me;
        let embargo = self.embargo;
        let hop = token.hops;

        let lock = self.lock_mut(name);
        if lock.token.is_some() {
            // No correct member sends a second token.
            return self.ignored.add();
        }

        lock.accept_token(token, me, turn, embargo);
        self.to_repeat.remove(name);
        if circulates {
            let ring = self.ring();
            cx.emit(Event::Token { view: ring.view.number, hop, from: ring.id_at(from) });
        }

        self.serve(name, cx);
    }
}

impl Token {
    /// Returns whether a correct member of this view can have sent the token.
    fn is_valid_in(&self, view: &View) -> bool {
        let members = view.len();
        let has_valid_size = self.wanted.len() == members && self.served.len() == members;
        let is_in_range = self.sequence < 1 << SEQUENCE_BITS && self.hops < HOPS_LIMIT;
        let has_valid_positions = self.taken.iter().all(|taken| usize::from(taken.at) < members);

        has_valid_size && is_in_range && has_valid_positions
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
        // A pass is never taken back, so a token for an unreachable member would be stuck until the
        // link recovers or the view ends, while others could use the lock (H16).
        let is_reachable = |peer: &usize| self.links[*peer].accepts_tokens();
        if circulates {
            return self.order.first().copied().filter(is_reachable);
        }

        // The token goes to the first waiting member after this one (§5, rule 3). It always moves
        // in the same direction and skips no reachable waiter, so each other member has at most one
        // turn first. If the search began at a fixed position, A and B could alternate while C
        // waits forever. A backward search would be fair too, but would serve C before B, against
        // the order of the ring.
        let mut waiting = self.order.iter().copied().filter(|peer| token.is_wanted_by(*peer));
        if cx.has(Mutation::FarthestFirst) {
            return waiting.rfind(is_reachable);
        }
        waiting.find(is_reachable)
    }

    /// Returns whether the token should go to another member, reachable or not.
    pub(super) fn is_wanted_elsewhere(&self, token: &Token, circulates: bool) -> bool {
        self.order.iter().any(|peer| circulates || token.is_wanted_by(*peer))
    }

    /// Repeats the passes to a member that were sent `after` ago or earlier (H1).
    pub(super) fn repeat_passes(&mut self, to: usize, after: Duration, cx: &mut Cx<'_>) {
        // Suppose A's pass to B is lost. Now no member has the token, and since none has failed, no
        // view change replaces it. A cannot take it back either: if only the acknowledgement was
        // lost, there would be two. So A repeats the pass until B acknowledges it.
        if cx.has(Mutation::PassSentOnce) {
            return;
        }

        for Pass { number, lock, token, .. } in self.links[to].overdue(cx.now(), after) {
            self.send(to, Body::Pass { number, lock, token }, cx);
        }
    }
}
