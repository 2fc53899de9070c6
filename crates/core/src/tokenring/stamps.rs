//! Exchanges *stamps*: the clock readings that the lease is based on (§4).

use super::{
    state::{Cx, Ring, TokenRing},
    types::{Body, Timer},
};
use crate::time::Time;

impl TokenRing {
    /// Returns until when guards of this node are valid. A guard is valid if it is among [`TokenRing::guards`], and
    /// `now` is before this instant. Ask again after every wait, and before you pass a guard on.
    pub fn lease_until(&self, now: Time) -> Time {
        self.ring.as_ref().map_or(Time::ZERO, |ring| ring.lease.deadline(now))
    }

    pub(super) fn has_lease(&self, now: Time) -> bool {
        now < self.lease_until(now)
    }

    /// Sends a stamp to every member, with each heartbeat.
    pub(super) fn on_beat(&mut self, cx: &mut Cx<'_>) {
        if let Some(ring) = self.open_ring() {
            ring.send_stamps(ring.lease.is_short(cx.now()), cx);
        }
    }

    /// Handles a reading of the clock of a peer (`stamp`), and one of this member that it returns (`echo`).
    pub(super) fn on_stamp(
        &mut self,
        from: usize,
        stamp: u64,
        echo: u64,
        answer: bool,
        cx: &mut Cx<'_>,
    ) {
        let now = cx.now();
        if Time::from_nanos(echo) > now {
            // This instance cannot have sent a reading from the future.
            return self.ignored.add();
        }

        // Expired guards are dropped first, so that the new lease does not make them valid again (H7).
        self.expire_guards(cx);
        let had_lease = self.has_lease(now);

        let ring = self.ring.as_mut().expect("messages are handled only in a view");
        if echo > 0 {
            ring.lease.on_returned(from, Time::from_nanos(echo), &ring.view, ring.me);
        }

        // After its promise, a member returns no reading (H6). Suppose A and B decide a view
        // without C. A installs it and starts the embargo, but B learns of the decision late. If B
        // still returned readings, B and C would be a quorum that extends C's lease beyond A's
        // embargo.
        if !ring.is_wedged() {
            let received = &mut ring.lease.received[from];
            let is_first = *received == 0;
            *received = stamp.max(*received);

            if answer {
                // A member that installs the view late has missed the first stamp.
                ring.send_stamp(from, ring.lease.awaits_echo_from(from), cx);
            }
            if is_first {
                self.repeat_to(from, cx);
            }
        }

        if !had_lease && self.has_lease(now) {
            self.serve_blocked(cx);
        }
    }

    /// Drops the guards if the lease was not renewed.
    pub(super) fn on_lease(&mut self, cx: &mut Cx<'_>) {
        self.lease_timer = None;
        self.expire_guards(cx);
        self.watch_guards(cx);
    }

    /// Sets the timer that notices the end of the lease. One timer serves all guards.
    pub(super) fn set_lease_timer(&mut self, cx: &mut Cx<'_>) {
        let Some(ring) = &self.ring else { return };
        if self.lease_timer.is_some() {
            return;
        }

        if let Some(end) = ring.lease.end()
            && end > cx.now()
        {
            self.lease_timer = Some(end);
            cx.set_timer(Timer::Lease, end.since(cx.now()));
        }
    }

    /// Sets the lease timer if there are guards.
    pub(super) fn watch_guards(&mut self, cx: &mut Cx<'_>) {
        if self.guards().next().is_some() {
            self.set_lease_timer(cx);
        }
    }
}

impl Ring {
    /// Sends a stamp to a peer whose link is up again, if the lease needs its answer.
    pub(super) fn renew_lease_with(&self, peer: usize, cx: &mut Cx<'_>) {
        if self.lease.is_short(cx.now()) || self.lease.awaits_echo_from(peer) {
            self.send_stamp(peer, true, cx);
        }
    }

    /// Sends a stamp to every other member.
    pub(super) fn send_stamps(&self, answer: bool, cx: &mut Cx<'_>) {
        for peer in &self.order {
            self.send_stamp(*peer, answer, cx);
        }
    }

    fn send_stamp(&self, to: usize, answer: bool, cx: &mut Cx<'_>) {
        let stamp = cx.now().as_nanos();
        let echo = self.lease.received[to];
        self.send(to, Body::Stamp { stamp, echo, answer, shares: true }, cx);
    }
}
