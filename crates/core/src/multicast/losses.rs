//! A member within a view: it requests and repeats the messages and clocks that may be lost.

use super::{
    resend::{PART_MESSAGES_MAX, PartLimit},
    state::{Cx, Membership},
    stream::{Stream, fragments},
    types::{Body, Timer},
};
use crate::{id::NodeId, mutation::Mutation};

impl Membership {
    // ---- Heartbeats ----

    pub(super) fn arm_heartbeat(&mut self, cx: &mut Cx<'_>) {
        if !self.timers.heartbeat && self.is_unsettled() {
            self.timers.heartbeat = true;
            cx.set_timer(Timer::Heartbeat, self.order.config.heartbeat);
        }
    }

    /// Whether this member is active, and a message is undelivered, unacknowledged, unanswered or missing.
    pub(super) fn is_unsettled(&self) -> bool {
        let has_open_messages = self.queue.undelivered() > 0
            || !self.order.window.is_empty()
            || self.order.withholds_answers()
            || self.queue.streams.iter().any(Stream::is_incomplete);
        has_open_messages && self.is_active()
    }

    pub(super) fn on_heartbeat(&mut self, cx: &mut Cx<'_>) {
        self.timers.heartbeat = false;
        if self.is_active() {
            self.transfers.check(&self.queue.streams, cx.now());
        }

        if self.is_unsettled() {
            if cx.now().since(self.clock_sent) >= self.order.config.heartbeat {
                self.update_acks();
                self.send_clock_to_all(cx);
            }

            for member in 0..self.members.len() {
                self.resend_overdue(member, cx);
            }
            self.request_clocks(cx);
        }

        self.queue.release();
    }

    // ---- Requesting ----

    pub(super) fn on_want_timer(&mut self, cx: &mut Cx<'_>) {
        self.timers.want = false;
        if self.is_active() {
            self.request_missing(cx);
        }
    }

    /// Requests the messages that later ones have overtaken, once per interval.
    pub(super) fn request_missing(&mut self, cx: &mut Cx<'_>) {
        for member in 0..self.members.len() {
            if !self.queue.streams[member].has_gap() {
                continue;
            }

            if !self.timers.want {
                self.timers.want = true;
                self.queue.streams.iter_mut().for_each(Stream::begin_interval);
                cx.set_timer(Timer::Want, self.order.config.repeat);
            }

            for (from, to) in self.queue.streams[member].missing_ranges() {
                cx.send(self.members[member], self.message(Body::Want { from, to }));
            }
        }
    }

    /// Requests the clocks and receipts that the head of the queue or an answer waits for. They may be
    /// lost, and their senders may have no reason to repeat them (T2).
    fn request_clocks(&self, cx: &mut Cx<'_>) {
        let others = (0..self.members.len()).filter(|member| *member != self.me);
        if self.order.withholds_answers() {
            return others.for_each(|member| self.request_clock(member, cx));
        }

        let Some(head) = self.queue.head() else { return };
        let since = self.queue.waits_for().map_or(cx.now(), |(_, since)| since);
        if self.order.is_paused() || cx.now().since(since) < self.order.config.heartbeat {
            return;
        }

        let has_majority = self.queue.has_majority(head);
        for member in others {
            let awaits_receipt = !has_majority && !self.queue.has_received(member, head);
            if awaits_receipt || self.queue.awaits_clock(member, head.time) {
                self.request_clock(member, cx);
            }
        }
    }

    /// Requests the clock of `member` with an empty range.
    pub(super) fn request_clock(&self, member: usize, cx: &mut Cx<'_>) {
        let after = self.queue.streams[member].received();
        let body = Body::Want { from: after + 1, to: after };
        cx.send(self.members[member], self.message(body));
    }

    // ---- Repeating ----

    /// Answers a request for own messages and the clock. Returns false if it is invalid.
    pub(super) fn on_want(&mut self, from: usize, first: u64, to: u64, cx: &mut Cx<'_>) -> bool {
        if to > self.sent() || first == 0 {
            return false;
        }

        let is_deferred = self.resends[from].defers(first, to, cx.now());
        if !is_deferred {
            let next = self.resend(from, first, to, PART_MESSAGES_MAX, cx);
            self.resends[from].continue_from(next, to);
        }

        self.owe_reply(from, cx);
        true
    }

    /// Sends all unacknowledged messages again, because the old link may have lost them.
    pub(super) fn on_link_up(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        let Some(member) = self.peer_position(peer) else { return };
        if !self.is_active() {
            return;
        }

        let acknowledged = self.acknowledged_by(member);
        self.resends[member].restart(acknowledged, &self.order.window, cx.now());
        self.resend_next(member, cx);
        cx.send(peer, self.clock());
    }

    pub(super) fn on_link_down(&mut self, peer: NodeId) {
        if let Some(member) = self.peer_position(peer) {
            self.transfers.on_link_down(member);
        }
    }

    /// Handles a new acknowledgement of own messages, which may continue a retransmission.
    pub(super) fn on_acknowledged(&mut self, member: usize, cx: &mut Cx<'_>) {
        let acknowledged = self.acknowledged_by(member);
        let resend = &mut self.resends[member];
        let is_next_part_due = resend.acknowledge(acknowledged, &self.order.window, cx.now());

        if resend.timeout.has_been_below(self.collector.round_trip_max) {
            self.collector.near |= 1 << member;
        }
        if is_next_part_due {
            self.resend_next(member, cx);
        }
    }

    fn resend_overdue(&mut self, member: usize, cx: &mut Cx<'_>) {
        let acknowledged = self.acknowledged_by(member);
        let sent = self.sent();
        let window = &self.order.window;
        let is_overdue = self.resends[member].expire(acknowledged, sent, window, cx.now());
        if !is_overdue {
            return;
        }

        // A repetition keeps its sequence and time, by which receivers recognize it. Suppose B has
        // A's message, and only the acknowledgement is lost. Under a new sequence, all members
        // would deliver the message twice.
        if cx.has(Mutation::ResendsAnew)
            && let Some(own) = window.get(acknowledged + 1)
        {
            self.send(0, own.payload.clone(), cx);
            return;
        }

        self.resend_next(member, cx);
    }

    /// Sends the next part of the messages that are to be sent again.
    fn resend_next(&mut self, member: usize, cx: &mut Cx<'_>) {
        let acknowledged = self.acknowledged_by(member);
        let (first, last, part) = self.resends[member].next_part(acknowledged);
        self.resends[member].next = self.resend(member, first, last, part, cx);
    }

    /// Sends own messages again, at most `part` of them. Returns the sequence after the last one.
    fn resend(&mut self, to: usize, first: u64, last: u64, part: usize, cx: &mut Cx<'_>) -> u64 {
        // Within a view, only the sender repairs a loss. If A's message to B is lost and never
        // repeated, B can use none of A's later messages or clocks (T1, T5), and stops delivering.
        let part = if cx.has(Mutation::NeverResends) { 0 } else { part };
        let fragment_bytes = self.order.config.fragment_bytes;

        let mut next = first;
        let mut limit = PartLimit::default();
        for (sequence, own) in self.order.window.range(first, last.min(self.sent())).take(part) {
            if !limit.admits(&own.payload) {
                break;
            }

            next = sequence + 1;
            self.order.resent.add();
            for fragment in fragments(sequence, own.time, &own.payload, fragment_bytes) {
                cx.send(self.members[to], self.message(fragment.data(false)));
            }
        }

        self.resends[to].note_sent(next);
        next
    }

    /// The last own message that `member` has acknowledged.
    fn acknowledged_by(&self, member: usize) -> u64 {
        self.queue.receipts.of(member, self.me)
    }
}
