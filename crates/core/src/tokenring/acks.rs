//! Acknowledgements: delayed and cumulative, like those of TCP (RFC 1122, section 4.2.3.2).
//!
//! A message for each hand-over would wake two processes that have nothing to do. One message therefore
//! acknowledges many passes. It leaves a short time after the first of them, at once if a pass is repeated, and
//! with every 256th pass.

use super::{
    links::ACK_EVERY,
    lock::Lock,
    state::{Cx, TokenRing},
    types::{Body, LockName, Received, Timer},
};
use crate::view::positions::each;
use core::time::Duration;

impl TokenRing {
    /// Sets the timer for acknowledgements, which fires well before the sender repeats.
    fn acknowledge_later(&mut self, cx: &mut Cx<'_>) {
        if !self.ack_timer_is_set {
            self.ack_timer_is_set = true;
            cx.set_timer(Timer::Acknowledge, self.config.repeat / 4);
        }
    }

    /// Schedules the acknowledgement of a new or repeated pass.
    pub(super) fn acknowledge_pass(&mut self, number: u64, is_repeat: bool, cx: &mut Cx<'_>) {
        if is_repeat || number.is_multiple_of(ACK_EVERY) {
            self.ack_timer_is_set = true;
            cx.set_timer(Timer::Acknowledge, Duration::ZERO);
        } else {
            self.acknowledge_later(cx);
        }
    }

    /// Confirms a request if this member has the token, and does not pass it to the requester at once.
    pub(super) fn confirm_request(
        &mut self,
        name: &LockName,
        requester: usize,
        is_repeat: bool,
        cx: &mut Cx<'_>,
    ) {
        let Some(lock) = self.locks.get_mut(name) else { return };
        let Some(number) = lock.waiting_request(requester) else { return };
        if is_repeat {
            // The first confirmation may be lost, so this one is not delayed.
            return self.ring().send(requester, Body::Recorded { lock: name.clone(), number }, cx);
        }

        if lock.unconfirmed == 0 {
            self.unconfirmed.push(name.clone());
        }
        lock.unconfirmed |= 1 << requester;
        self.acknowledge_later(cx);
    }

    /// Sends all acknowledgements and confirmations that are due.
    pub(super) fn on_acknowledge(&mut self, cx: &mut Cx<'_>) {
        self.ack_timer_is_set = false;
        let Some(ring) = self.ring.as_mut().filter(|ring| !ring.is_wedged()) else { return };

        for position in 0..ring.links.len() {
            if let Some(received) = ring.links[position].take_ack() {
                ring.send(position, Body::PassAck(received), cx);
            }
        }

        for name in self.unconfirmed.drain(..) {
            let Some(lock) = self.locks.get_mut(&name) else { continue };
            for position in each(core::mem::take(&mut lock.unconfirmed)) {
                // If the token has left, the requester repeats its request to the next holder.
                if let Some(number) = lock.waiting_request(position) {
                    ring.send(position, Body::Recorded { lock: name.clone(), number }, cx);
                }
            }
        }
    }

    pub(super) fn on_pass_ack(&mut self, from: usize, received: &Received, cx: &mut Cx<'_>) {
        let ring = self.ring.as_mut().expect("messages are handled only in a view");
        ring.links[from].acknowledge(received);

        // There may be room for more passes now.
        self.serve_blocked(cx);
    }

    /// A token that returns acknowledges the pass that sent it away. At most one pass of a busy lock is therefore
    /// unacknowledged.
    pub(super) fn confirm_returned_pass(&mut self, name: &LockName) {
        let Some(ring) = &mut self.ring else { return };
        let Some(lock) = self.locks.get(name) else { return };

        if let Some(receiver) = lock.passed_to {
            ring.links[receiver].acknowledge_one(lock.pass_number);
        }
    }
}

impl Lock {
    /// Returns the newest request of a waiting member, if this member has the token.
    fn waiting_request(&self, member: usize) -> Option<u64> {
        let token = self.token.as_ref().filter(|token| token.is_wanted_by(member))?;
        Some(token.wanted[member])
    }
}
