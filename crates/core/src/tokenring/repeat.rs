//! Repeats messages that may be lost, and reports the unreachable member that a lock waits for.

use super::{
    lock::Lock,
    state::{Cx, Ring, TokenRing},
    types::{Event, LockName, Refusal, Timer},
};
use crate::{id::NodeId, time::Time};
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
            if asked == to && lock.unrecorded_request().is_some() {
                self.send_request(&name, cx);
            }
        }
    }

    /// Refuses the tries of a lock that have timed out, and repeats its request or its recall.
    fn repeat_lock(&mut self, name: &LockName, cx: &mut Cx<'_>) {
        let now = cx.now();
        let lock = self.locks.get_mut(name).expect("locks to repeat are known");
        for late in lock.tries.extract_if(.., |attempt| attempt.deadline <= now) {
            cx.emit(late.waiter.refused(name, Refusal::NotAvailable));
        }

        if lock.token.is_some() {
            // A client waits for permits, or for a lease.
            self.to_repeat.remove(name);
            return self.serve(name, cx);
        }

        match lock.unrecorded_request() {
            Some(request) if request.sent + self.config.repeat <= now => {
                self.send_request(name, cx);
            }
            None if lock.tries.is_empty() => _ = self.to_repeat.remove(name),
            _ => {}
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
        let Some(ring) = self.open_ring() else { return };

        let blocker = ring.unreachable().find(|peer| self.holds_up_token(ring, *peer));
        let position = match blocker {
            Some(peer) if ring.is_down_for_long(peer, cx.now()) => Some(peer),
            // The timer checks again whether the link has come back.
            Some(_) => return self.set_repeat_timer(cx),
            None => self.possible_holder(ring, cx.now()),
        };

        let waiting_for = position.map(|position| ring.id_at(position));
        if waiting_for != self.waiting_for {
            self.waiting_for = waiting_for;
            if let Some(member) = waiting_for {
                cx.emit(Event::WaitingFor(member));
            }
        }
    }

    /// Returns whether a pass or a blocked token waits for this peer.
    fn holds_up_token(&self, ring: &Ring, peer: usize) -> bool {
        let has_pass = !ring.links[peer].unacknowledged.is_empty();
        has_pass || self.blocked.iter().any(|name| self.is_blocked_for(ring, name, peer))
    }

    /// Returns an unreachable member if a local client waits for a token, since any member may have it.
    fn possible_holder(&self, ring: &Ring, now: Time) -> Option<usize> {
        let peer = ring.unreachable().find(|peer| ring.is_down_for_long(*peer, now))?;
        let is_waiting = self.waiters > 0 && self.locks.values().any(Lock::waits_for_token);
        is_waiting.then_some(peer)
    }

    /// Returns whether this node has the token of a lock, but needs another member to pass or grant it.
    fn is_blocked_for(&self, ring: &Ring, name: &LockName, member: usize) -> bool {
        let Some(Lock { token: Some(token), .. }) = self.locks.get(name) else { return false };

        token.is_wanted_by(member)
            || (self.circulates(name) && ring.order.first() == Some(&member))
            || token.taken.iter().any(|taken| usize::from(taken.at) == member)
    }
}

impl Ring {
    /// Returns the positions of the peers whose links are down, in ring order.
    fn unreachable(&self) -> impl Iterator<Item = usize> {
        self.order.iter().copied().filter(|peer| !self.links[*peer].up)
    }

    /// Returns whether an unreachable peer has been so for long enough to report it.
    fn is_down_for_long(&self, peer: usize, now: Time) -> bool {
        self.links[peer].down_since + UNREACHABLE_MIN <= now
    }
}
