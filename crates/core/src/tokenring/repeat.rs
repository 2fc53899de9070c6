//! Repeats messages that may be lost, and reports the unreachable member that a lock waits for.

use super::{
    lock::Lock,
    state::{Cx, Ring, TokenRing},
    types::{Event, LockName, Refusal, Timer},
};
use crate::id::NodeId;
use core::time::Duration;

/// How long a member is unreachable before the lock reports that it waits for it. Most links are up again by then.
const UNREACHABLE_MIN: Duration = Duration::from_secs(1);

impl TokenRing {
    pub(super) fn set_repeat_timer(&mut self, cx: &mut Cx<'_>) {
        if !self.repeat_timer_is_set {
            self.repeat_timer_is_set = true;
            cx.set_timer(Timer::Repeat, self.config.repeat);
        }
    }

    pub(super) fn on_repeat(&mut self, cx: &mut Cx<'_>) {
        self.repeat_timer_is_set = false;
        if self.open_ring().is_none() {
            return;
        }
        for name in self.to_repeat.clone() {
            self.repeat_lock(&name, cx);
        }
        let ring = self.ring.as_mut().expect("seen above");
        for position in ring.order.clone() {
            ring.repeat_passes(position, self.config.repeat, cx);
        }
        self.pass_blocked(cx);
        self.update_waiting_for(cx);
        if self.ring().unacknowledged() > 0 || !self.to_repeat.is_empty() || self.waiters > 0 {
            self.set_repeat_timer(cx);
        }
    }

    /// Repeats passes and requests to a member that has just installed the view. It has ignored earlier ones.
    pub(super) fn repeat_to(&mut self, to: usize, cx: &mut Cx<'_>) {
        let Some(ring) = &mut self.ring else { return };
        ring.repeat_passes(to, Duration::ZERO, cx);
        for name in self.to_repeat.clone() {
            let Some(lock) = self.locks.get(&name) else { continue };
            let asked = lock.passed_to.unwrap_or_else(|| self.ring().home(&name));
            if asked == to && lock.request.is_some_and(|request| !request.recorded) {
                self.send_request(&name, cx);
            }
        }
    }

    fn repeat_lock(&mut self, name: &LockName, cx: &mut Cx<'_>) {
        let (now, after) = (cx.now(), self.config.repeat);
        let lock = self.locks.get_mut(name).expect("locks to repeat are known");
        for late in lock.tries.extract_if(.., |attempt| attempt.deadline <= now) {
            cx.emit(late.waiter.refused(name, Refusal::NotAvailable));
        }
        if lock.token.is_some() {
            // A client waits for permits, or for a lease.
            self.to_repeat.remove(name);
            return self.serve(name, cx);
        }
        let unrecorded = lock.request.filter(|request| !request.recorded);
        if unrecorded.is_some_and(|request| request.sent + after <= now) {
            self.send_request(name, cx);
        } else if unrecorded.is_none() && lock.tries.is_empty() {
            self.to_repeat.remove(name);
        }
    }

    pub(super) fn on_link_up(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        self.reachable.insert(peer);
        let Some(ring) = &mut self.ring else { return };
        let Some(position) = ring.peer_position(peer) else { return };
        ring.links[position].up = true;
        if ring.is_wedged() {
            return;
        }
        ring.renew_lease_with(position, cx);
        ring.repeat_passes(position, Duration::ZERO, cx);
        self.set_repeat_timer(cx);
        for name in &self.to_repeat {
            // A recall, or its answer, may be lost.
            self.locks.get_mut(name).expect("locks to repeat are known").recall = None;
        }
        self.serve_blocked(cx);
        for name in self.to_repeat.clone() {
            self.send_request(&name, cx);
        }
        self.update_waiting_for(cx);
    }

    pub(super) fn on_link_down(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        self.reachable.remove(&peer);
        let Some(ring) = &mut self.ring else { return };
        let Some(position) = ring.peer_position(peer) else { return };
        ring.links[position].up = false;
        ring.links[position].down_since = cx.now();
        self.update_waiting_for(cx);
    }

    /// Finds the unreachable member that a lock waits for, and reports a change once.
    pub(super) fn update_waiting_for(&mut self, cx: &mut Cx<'_>) {
        let Some(ring) = self.ring.as_ref().filter(|ring| !ring.is_wedged()) else { return };
        let is_down = |p: &&usize| !ring.links[**p].up;
        let is_down_long = |p: &&usize| ring.links[**p].down_since + UNREACHABLE_MIN <= cx.now();
        let has_pass = |p: &&usize| !ring.links[**p].unacknowledged.is_empty();
        let blocks_token =
            |p: &&usize| self.blocked.iter().any(|name| self.is_blocked_for(ring, name, **p));
        let waits = |lock: &Lock| lock.token.is_none() && !lock.waiters.is_empty();
        let mut unreachable = ring.order.iter().filter(is_down);
        let blocker = unreachable.clone().find(|p| has_pass(p) || blocks_token(p));
        if blocker.is_some_and(|p| !is_down_long(&p)) {
            return self.set_repeat_timer(cx);
        }
        let waiting_for = blocker.or_else(|| {
            // Any unreachable member may have the token that a local client waits for.
            unreachable
                .find(|p| is_down_long(p) && self.waiters > 0 && self.locks.values().any(waits))
        });
        let waiting_for = waiting_for.map(|p| ring.view.members[*p].id);
        if waiting_for != self.waiting_for {
            self.waiting_for = waiting_for;
            if let Some(member) = waiting_for {
                cx.emit(Event::WaitingFor(member));
            }
        }
    }

    /// Returns whether this node has the token of a lock, but needs another member to pass or grant it.
    fn is_blocked_for(&self, ring: &Ring, name: &LockName, member: usize) -> bool {
        let Some(Lock { token: Some(token), .. }) = self.locks.get(name) else { return false };
        token.is_wanted_by(member)
            || (self.circulates(name) && ring.order.first() == Some(&member))
            || token.taken.iter().any(|taken| usize::from(taken.at) == member)
    }
}
