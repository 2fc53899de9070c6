//! A member within a view: it receives and sends clocks, which also carry the acknowledgements.

use super::{
    acks::Audience,
    state::{Cx, Membership},
    stream::Stream,
    types::{Body, Message, Timer, UNSTABLE_MESSAGES_MAX},
};
use crate::{mutation::Mutation, view::positions::each};
use alloc::vec::Vec;
use core::time::Duration;

/// The most that a valid clock can be ahead of the own one (T6).
const CLOCK_LEAP_MAX: u64 = 1 << 40;

impl Membership {
    // ---- Receiving ----

    /// Takes the clock and the receipts of `from`. Returns false if they are invalid.
    pub(super) fn on_clock(
        &mut self,
        from: usize,
        time: u64,
        after: u64,
        received: &[u64],
        accepts_collector: bool,
        cx: &mut Cx<'_>,
    ) -> bool {
        self.collector.supporting |= u64::from(accepts_collector) << from;
        if self.is_leap(time) || !self.can_be_received(received) {
            return false;
        }

        // The clock counts only once the messages up to `after` are here (T1). Lamport assumes FIFO
        // links, but here a clock can overtake a message. Suppose A and B each send at time 1, and
        // A's message to C is lost. If C trusted A's next clock, it would deliver B's message
        // first, while the others deliver A's first.
        let stream = &mut self.queue.streams[from];
        let is_early = cx.has(Mutation::ClockBeforeSequence);
        let after = if is_early { after.min(stream.received()) } else { after };
        if !stream.take_clock(time, after) {
            return false;
        }

        self.raise_clock(time, cx);

        // Only a member that has all messages from before the view sends a clock (V4).
        if self.order.unanswered.is_some() {
            self.order.release_answers(cx);
        }

        // A clock gets no answer (T2). Otherwise B would answer A's clock, A would answer B's, and
        // an idle group would never fall silent.
        if cx.has(Mutation::AnswersIdleFrames) {
            self.owe_reply(from, cx);
        }

        self.queue.receipts.raise(from, from, after);
        for (sender, sequence) in received.iter().enumerate() {
            let is_new = self.queue.receipts.raise(from, sender, *sequence);
            if is_new && sender == self.me {
                self.on_acknowledged(from, cx);
            }
        }

        true
    }

    /// Takes the clocks and receipts that `from` has collected (T11). Returns false if they are
    /// invalid.
    pub(super) fn on_clocks(
        &mut self,
        from: usize,
        time: u64,
        after: &[u64],
        received: &[u64],
        cx: &mut Cx<'_>,
    ) -> bool {
        let n = self.members.len();
        if self.is_leap(time) || !self.can_be_received(after) || received.len() != n {
            return false;
        }
        // No member can have received more than the collector has sent.
        if received.iter().any(|sequence| *sequence > after[from]) {
            return false;
        }

        for member in 0..n {
            if member == self.me || member == from {
                continue;
            }

            self.queue.streams[member].take_clock(time, after[member]);
            self.queue.receipts.raise(member, member, after[member]);
            self.queue.receipts.raise(member, from, received[member]);
        }

        self.raise_clock(time, cx);
        true
    }

    /// T2: received times raise the clock to their maximum.
    pub(super) fn raise_clock(&mut self, time: u64, cx: &Cx<'_>) {
        // Suppose B's clock is 0 when it receives A's message of time 5. If the clock stayed there,
        // B's next message would get time 1 and precede one that B had already received. If B sent
        // nothing, A's message would wait for B's clock forever.
        if !cx.has(Mutation::ClockStaysBehind) {
            self.order.clock = self.order.clock.max(time);
        }
    }

    /// Whether a time is too far ahead to be valid (T6).
    pub(super) fn is_leap(&self, time: u64) -> bool {
        time > self.order.clock.saturating_add(CLOCK_LEAP_MAX)
    }

    /// Whether a member can have received this much from each sender.
    fn can_be_received(&self, received: &[u64]) -> bool {
        let is_possible = |(sender, sequence): (usize, &u64)| {
            // Another sender can be one window ahead of what has arrived here.
            let ahead = if sender == self.me { 0 } else { UNSTABLE_MESSAGES_MAX as u64 };
            *sequence <= self.queue.streams[sender].received() + ahead
        };

        received.len() == self.members.len() && received.iter().enumerate().all(is_possible)
    }

    // ---- Scheduling ----

    /// Schedules [`Self::on_flush`] for the end of the input batch.
    pub(super) fn arm_flush(&mut self, cx: &mut Cx<'_>) {
        if self.is_active() && !self.timers.flush {
            self.timers.flush = true;
            cx.set_timer(Timer::Flush, Duration::ZERO);
        }
    }

    /// Schedules a clock for a member that seems to have missed the last one.
    pub(super) fn owe_reply(&mut self, member: usize, cx: &mut Cx<'_>) {
        self.acks.replies |= 1 << member;
        self.arm_flush(cx);
    }

    /// Schedules the acknowledgements that had to wait until the application read.
    pub(super) fn on_read(&mut self, cx: &mut Cx<'_>) {
        if self.acks.withheld && !self.order.is_paused() {
            self.arm_flush(cx);
        }
    }

    // ---- Sending ----

    /// Sends one clock for everything that was received in an input batch (T2).
    pub(super) fn on_flush(&mut self, cx: &mut Cx<'_>) {
        self.timers.flush = false;
        if !self.is_active() {
            return;
        }

        // A clock is owed for messages that the last frame neither acknowledged nor passed in time.
        // Clocks need no answer, so an idle group is silent.
        let was_withheld = self.acks.withheld;
        let has_new_receipts = self.update_acks();
        if has_new_receipts || self.acks.owes_clock() {
            self.send_clock(was_withheld || self.acks.withheld, cx);
        }

        self.renew_lead(cx);
        self.send_collected_clocks(cx);
        for member in each(core::mem::take(&mut self.acks.replies)) {
            cx.send(self.members[member], self.clock());
        }

        self.request_missing(cx);
        self.queue.release();
    }

    /// Updates the receipts for the next clock. Returns whether it acknowledges new messages.
    pub(super) fn update_acks(&mut self) -> bool {
        self.acks.update(&self.queue, self.me, self.order.is_paused())
    }

    /// Sends the clock to the member that collects it, or to all.
    fn send_clock(&mut self, is_withheld: bool, cx: &mut Cx<'_>) {
        match self.acks.audience {
            // Acknowledgements that were withheld may concern others too.
            Audience::Collector(member) if !is_withheld && self.queue.has_only(member) => {
                self.send_clock_to_collector(member, cx);
            }
            _ => self.send_clock_to_all(cx),
        }
    }

    fn send_clock_to_collector(&mut self, collector: usize, cx: &mut Cx<'_>) {
        self.acks.announced = self.time_to_announce();
        self.acks.replies &= !(1 << collector);
        self.acks.audience = Audience::Nobody;

        cx.send(self.members[collector], self.clock());
    }

    pub(super) fn send_clock_to_all(&mut self, cx: &mut Cx<'_>) {
        self.acks.announced = self.time_to_announce();
        self.acks.replies = 0;
        self.acks.audience = Audience::Nobody;
        self.clock_sent = cx.now();

        cx.send_many(&self.others, self.clock());
    }

    /// Sends the lowest clock and the collected receipts to all, if they are due (T11).
    fn send_collected_clocks(&mut self, cx: &mut Cx<'_>) {
        let progress = self.own_progress();
        if !self.collector.is_due(progress) {
            return;
        }
        self.collector.announced = progress;

        let mut after: Vec<u64> = self.queue.streams.iter().map(Stream::received).collect();
        after[self.me] = self.sent();
        let received = self.queue.receipts.column(self.me).to_vec();

        // The receivers raise their clocks to this time, so it must not be a lead (T13).
        let time = self.queue.lowest_clock().min(self.order.clock);
        let body = Body::Clocks { time, after, received };
        cx.send_many(&self.others, self.message(body));
    }

    /// The message with the clock and the receipts of this member.
    pub(super) fn clock(&self) -> Message {
        let time = self.time_to_announce();
        let after = self.sent();
        let mut received = self.acks.received.clone();
        received[self.me] = after;

        // With a durable log, acknowledgements come later than the messages, so T11 would not work.
        let accepts_collector = !self.order.config.durable;
        self.message(Body::Clock { time, after, received, heeds: accepts_collector })
    }

    /// The time of the next clock (T1). It stays below own messages that wait for the disk.
    fn time_to_announce(&self) -> u64 {
        // Suppose A's message of time 5 waits for the disk. Clock 5 would promise that no such
        // message follows, and others could deliver messages that belong after it.
        match self.order.window.get(self.sent() + 1) {
            Some(unsent) => unsent.time - 1,
            None => self.order.clock,
        }
    }
}
