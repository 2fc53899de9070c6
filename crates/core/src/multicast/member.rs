//! A member within a view: it sends, receives, acknowledges and delivers messages.

use super::{
    acks::Audience,
    journal::Journal,
    queue::Head,
    resend::{PART_MESSAGES_MAX, part_limit},
    state::{Cx, Membership},
    stream::{Fragment, Outcome, Received, Stream, fragments},
    types::{Body, Delivery, Event, Message, Pace, Ticket, Timer, UNSTABLE_MESSAGES_MAX},
    window::Outgoing,
};
use crate::{
    id::NodeId,
    mutation::Mutation,
    view::{POSITIONS_AHEAD, positions::each},
};
use alloc::vec::Vec;
use bytes::Bytes;
use core::{mem::replace, time::Duration};

/// The most that a valid clock can be ahead of the own one (T6).
const CLOCK_LEAP_MAX: u64 = 1 << 40;

impl Membership {
    /// Runs after each input: delivers messages, frees the window, and sends the parked message.
    pub(super) fn settle(&mut self, cx: &mut Cx<'_>) {
        let stays_blocked = core::mem::take(&mut self.stays_blocked);
        while self.is_active() && !stays_blocked {
            self.deliver(cx);
            let progress @ [delivered, stable] = self.own_progress();
            if self.collector.is_due(progress) {
                self.arm_flush(cx);
            }
            self.order.window.release(stable.min(delivered));
            self.queue.streams[self.me].release(stable, &self.queue.limits);
            let Some((ticket, payload)) = self.order.window.unpark() else { break };
            self.send(ticket, payload, cx);
        }
        let position = self.order.position;
        if position >= self.raise_at {
            self.raise_at = position + POSITIONS_AHEAD / 2;
            cx.emit(Event::Advanced { position });
        }
        self.order.report_drained(cx);
        self.arm_heartbeat(cx);
    }

    /// The last own messages that are delivered here, and that all members have received.
    fn own_progress(&self) -> [u64; 2] {
        [self.queue.streams[self.me].delivered(), self.queue.receipts.stable(self.me)]
    }

    // ---- Delivering ----

    /// Delivers the first message of the queue (a) while no smaller one can follow (b, T1) and a
    /// majority has received it (c, T3).
    fn deliver(&mut self, cx: &mut Cx<'_>) {
        if self.role.is_behind {
            return; // The messages from before the view come first.
        }
        let clock = if cx.has(Mutation::NoClocks) { u64::MAX } else { self.queue.lowest_clock() };
        while let Some(head) = self.queue.head() {
            let is_received = self.queue.has_majority(head) || cx.has(Mutation::NoMajority);
            let is_paused = self.order.is_paused();
            if is_paused || head.time > clock || !is_received {
                return self.queue.note_blocked(head, is_paused, cx.now());
            }
            self.deliver_head(head, cx);
        }
        self.queue.note_empty();
    }

    pub(super) fn deliver_head(&mut self, Head { sequence, sender, .. }: Head, cx: &mut Cx<'_>) {
        let Received { time, payload } = self.queue.deliver(sender);
        if self.acks.withheld {
            self.arm_flush(cx);
        }
        if self.delivered_early > 0 {
            self.delivered_early -= 1;
            return;
        }
        let position = self.order.position + 1;
        let (node, incarnation) = (self.members[sender], self.incarnations[sender]);
        let delivery = Delivery { position, time, sender: node, incarnation, sequence, payload };
        self.order.deliver(delivery, cx);
        if sender == self.me && !self.role.is_restored() {
            let ticket = self.order.tickets.pop_front().expect("every own message has a ticket");
            cx.emit(Event::Sent { ticket, position });
        }
    }

    // ---- Sending ----

    pub(super) fn on_send(&mut self, ticket: Ticket, payload: Bytes, cx: &mut Cx<'_>) {
        let has_room = self.order.window.has_room(payload.len());
        if let Some(reason) = self.order.refusal(payload.len()) {
            cx.emit(Event::Refused { ticket, reason });
        } else if self.is_active() && (has_room || cx.has(Mutation::ExceedsShare)) {
            self.stays_blocked = self.queue.waits_for().is_some();
            self.send(ticket, payload, cx);
        } else {
            self.order.window.park(ticket, payload);
        }
    }

    /// Sends a message that the window has room for.
    pub(super) fn send(&mut self, ticket: Ticket, payload: Bytes, cx: &mut Cx<'_>) {
        self.order.tickets.push_back(ticket);
        self.send_again(payload, cx);
    }

    /// Sends a message whose ticket is already in the list.
    pub(super) fn send_again(&mut self, payload: Bytes, cx: &mut Cx<'_>) {
        // T2: only sending advances the clock by one.
        self.order.clock += u64::from(!cx.has(Mutation::SendsWithoutTick));
        let time = self.order.clock;
        self.queue.push(self.me, time, payload.clone());
        let own = Outgoing { time, payload: payload.clone(), sent: cx.now() };
        let sequence = self.order.window.push(own);
        if self.write_received(self.me, sequence, sequence, cx) {
            self.transmit(sequence, time, &payload, cx);
        }
    }

    /// Writes received messages to the durable log, if there is one. They are acknowledged, and own
    /// messages transmitted, when they are on disk (T9). Returns whether this may happen at once.
    fn write_received(&mut self, sender: usize, from: u64, to: u64, cx: &mut Cx<'_>) -> bool {
        let Some(journal) = &mut self.order.journal else { return true };
        let is_early = cx.has(Mutation::AcksBeforeDurable);
        for (sequence, message) in self.queue.streams[sender].range(from, to) {
            cx.append(if is_early {
                journal.fetch(sender, sequence, message)
            } else {
                journal.receive(sender, sequence, message)
            });
        }
        is_early
    }

    /// Sends an own message to all members. From now on it counts as received here.
    fn transmit(&mut self, sequence: u64, time: u64, payload: &Bytes, cx: &mut Cx<'_>) {
        self.acks.announced = time;
        self.queue.receipts.raise(self.me, self.me, sequence);
        // T11: the others answer only to this member if nothing else is on its way.
        let collects = self.collector.is_possible(self.others.len())
            && self.queue.has_only(self.me)
            && !self.order.is_paused();
        if collects {
            self.collector.begin(sequence);
        }
        for fragment in fragments(sequence, time, payload, self.order.config.fragment_bytes) {
            cx.send_many(&self.others, self.message(fragment.data(collects)));
        }
    }

    /// Acknowledges the received messages that are now on disk, and transmits the own ones (T9).
    pub(super) fn on_durable(&mut self, cx: &mut Cx<'_>) {
        let (mut has_received, mut has_sent) = (false, false);
        while let Some((sender, sequence)) =
            self.order.journal.as_mut().and_then(Journal::next_durable)
        {
            if self.report.is_some() {
                continue; // V2
            }
            self.queue.receipts.raise(self.me, sender, sequence);
            if sender == self.me {
                has_sent = true;
                let own = self.order.window.get(sequence).cloned();
                let own = own.expect("an unsent message is in the window");
                self.transmit(sequence, own.time, &own.payload, cx);
            } else {
                has_received = true;
            }
        }
        // Earlier clocks stayed below the messages that were only transmitted now.
        if has_received || (has_sent && self.acks.heard > self.acks.announced) {
            self.arm_flush(cx);
        }
        let is_marking = !self.role.is_behind && self.delivered_early == 0 && self.report.is_none();
        let interval = self.order.anchor_interval();
        if let Some(journal) = self.order.journal.as_mut().filter(|_| is_marking)
            && let Some(mark) = journal.mark(&self.queue, self.order.position, interval)
        {
            cx.append(mark);
        }
    }

    // ---- Receiving ----

    pub(super) fn on_data(
        &mut self,
        from: usize,
        fragment: Fragment,
        collects: bool,
        cx: &mut Cx<'_>,
    ) -> bool {
        let (sequence, time) = (fragment.sequence, fragment.time);
        if self.is_leap(time) {
            return false;
        }
        let before = self.queue.streams[from].received();
        match self.queue.receive(from, fragment) {
            Outcome::Invalid => return false,
            // The sender does not know that this member has it.
            Outcome::Duplicate => self.owe_reply(from, cx),
            Outcome::Received => self.on_received(from, before + 1, collects, cx),
            Outcome::Buffered => {
                if cx.has(Mutation::HeaderIsReceipt) {
                    self.acks.received[from] = sequence;
                }
                if self.queue.streams[from].has_gap() {
                    self.arm_flush(cx);
                }
            }
        }
        self.raise_clock(time, cx);
        true
    }

    /// Handles the messages from `first` on, which are now complete and contiguous (T5).
    fn on_received(&mut self, from: usize, first: u64, collects: bool, cx: &mut Cx<'_>) {
        let stream = &self.queue.streams[from];
        let last = stream.received();
        self.acks.heard = self.acks.heard.max(stream.time());
        self.acks.audience.add(from, collects && last == first);
        self.queue.receipts.raise(from, from, last);
        self.stays_blocked = self.queue.stays_blocked(from);
        let is_acknowledged = self.write_received(from, first, last, cx);
        if is_acknowledged {
            self.queue.receipts.raise(self.me, from, last);
        }
        if is_acknowledged || self.queue.streams[from].has_gap() {
            self.arm_flush(cx);
        }
    }

    pub(super) fn on_clock(
        &mut self,
        from: usize,
        (time, after): (u64, u64),
        received: &[u64],
        heeds: bool,
        cx: &mut Cx<'_>,
    ) -> bool {
        self.collector.supporting |= u64::from(heeds) << from;
        if self.is_leap(time) || !self.can_be_received(received) {
            return false;
        }
        let stream = &mut self.queue.streams[from];
        let is_early = cx.has(Mutation::ClockBeforeSequence);
        let after = if is_early { after.min(stream.received()) } else { after };
        if !stream.take_clock(time, after) {
            return false;
        }
        self.raise_clock(time, cx);
        if cx.has(Mutation::AnswersIdleFrames) {
            self.owe_reply(from, cx);
        }
        self.queue.receipts.raise(from, from, after);
        for (sender, received) in received.iter().enumerate() {
            if self.queue.receipts.raise(from, sender, *received) && sender == self.me {
                self.on_acknowledged(from, cx);
            }
        }
        true
    }

    /// Takes the clocks and receipts that `from` has collected (T11).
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
        if received.iter().any(|received| *received > after[from]) {
            return false;
        }
        for member in (0..n).filter(|member| ![self.me, from].contains(member)) {
            self.queue.streams[member].take_clock(time, after[member]);
            self.queue.receipts.raise(member, member, after[member]);
            self.queue.receipts.raise(member, from, received[member]);
        }
        self.raise_clock(time, cx);
        true
    }

    /// T2: received times raise the clock to their maximum.
    fn raise_clock(&mut self, time: u64, cx: &Cx<'_>) {
        if !cx.has(Mutation::ClockStaysBehind) {
            self.order.clock = self.order.clock.max(time);
        }
    }

    /// Whether a time is too far ahead to be valid (T6).
    fn is_leap(&self, time: u64) -> bool {
        time > self.order.clock.saturating_add(CLOCK_LEAP_MAX)
    }

    /// Whether a member can have received this much from each sender.
    fn can_be_received(&self, received: &[u64]) -> bool {
        let is_beyond = |(sender, received): (usize, &u64)| {
            let window = if sender == self.me { 0 } else { UNSTABLE_MESSAGES_MAX as u64 };
            *received > self.queue.streams[sender].received() + window
        };
        received.len() == self.members.len() && !received.iter().enumerate().any(is_beyond)
    }

    // ---- Clocks and receipts ----

    /// Sends one clock for everything that was received in an input batch (T2).
    pub(super) fn on_flush(&mut self, cx: &mut Cx<'_>) {
        self.timers.flush = false;
        if !self.is_active() {
            return;
        }
        // A clock is owed for messages that the last frame neither acknowledged nor passed in time.
        // Clocks need no answer, so an idle group is silent.
        let was_withheld = self.acks.withheld;
        let is_new = self.update_acks();
        if is_new || self.acks.heard > self.acks.announced {
            self.send_clock(was_withheld || self.acks.withheld, cx);
        }
        self.send_collected_clocks(cx);
        for member in each(core::mem::take(&mut self.acks.replies)) {
            cx.send(self.members[member], self.clock());
        }
        self.request_missing(cx);
        self.queue.release();
    }

    fn update_acks(&mut self) -> bool {
        self.acks.update(&self.queue, self.me, self.order.is_paused())
    }

    /// Sends the clock to the member that collects it, or to all.
    fn send_clock(&mut self, is_withheld: bool, cx: &mut Cx<'_>) {
        match self.acks.audience {
            // Acknowledgements that were withheld may concern others too.
            Audience::Collector(member) if !is_withheld && self.queue.has_only(member) => {
                (self.acks.announced, _) = self.own_clock();
                self.acks.replies &= !(1 << member);
                self.acks.audience = Audience::Nobody;
                cx.send(self.members[member], self.clock());
            }
            _ => self.send_clock_to_all(cx),
        }
    }

    fn send_clock_to_all(&mut self, cx: &mut Cx<'_>) {
        (self.acks.announced, _) = self.own_clock();
        self.clock_sent = cx.now();
        self.acks.replies = 0;
        self.acks.audience = Audience::Nobody;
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
        let body = Body::Clocks { time: self.queue.lowest_clock(), after, received };
        cx.send_many(&self.others, self.message(body));
    }

    /// The clock `(time, after)` to announce (T1). It stays below messages that wait for the disk.
    fn own_clock(&self) -> (u64, u64) {
        let sent = self.sent();
        (self.order.window.get(sent + 1).map_or(self.order.clock, |own| own.time - 1), sent)
    }

    fn clock(&self) -> Message {
        let (time, after) = self.own_clock();
        let mut received = self.acks.received.clone();
        received[self.me] = after;
        // With a durable log, acknowledgements come later than the messages, so T11 would not work.
        self.message(Body::Clock { time, after, received, heeds: !self.order.config.durable })
    }

    pub(super) fn message(&self, body: Body) -> Message {
        Message { view: self.view, body }
    }

    pub(super) fn arm_flush(&mut self, cx: &mut Cx<'_>) {
        if self.is_active() && !replace(&mut self.timers.flush, true) {
            cx.set_timer(Timer::Flush, Duration::ZERO);
        }
    }

    /// Schedules a clock for a member that seems to have missed the last one.
    fn owe_reply(&mut self, member: usize, cx: &mut Cx<'_>) {
        self.acks.replies |= 1 << member;
        self.arm_flush(cx);
    }

    pub(super) fn on_read(&mut self, cx: &mut Cx<'_>) {
        if self.acks.withheld && !self.order.is_paused() {
            self.arm_flush(cx);
        }
    }

    // ---- Losses ----

    fn arm_heartbeat(&mut self, cx: &mut Cx<'_>) {
        if !self.timers.heartbeat && self.is_unsettled() {
            self.timers.heartbeat = true;
            cx.set_timer(Timer::Heartbeat, self.order.config.heartbeat);
        }
    }

    /// Whether a message is undelivered, unacknowledged or missing.
    fn is_unsettled(&self) -> bool {
        let is_open = self.queue.undelivered() > 0
            || !self.order.window.is_empty()
            || self.queue.streams.iter().any(Stream::is_incomplete);
        is_open && self.is_active()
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

    pub(super) fn on_want_timer(&mut self, cx: &mut Cx<'_>) {
        self.timers.want = false;
        if self.is_active() {
            self.request_missing(cx);
        }
    }

    /// Requests the messages that later ones have overtaken, once per interval.
    fn request_missing(&mut self, cx: &mut Cx<'_>) {
        for member in 0..self.members.len() {
            if !self.queue.streams[member].has_gap() {
                continue;
            }
            if !replace(&mut self.timers.want, true) {
                self.queue.streams.iter_mut().for_each(Stream::begin_interval);
                cx.set_timer(Timer::Want, self.order.config.repeat);
            }
            for (from, to) in self.queue.streams[member].missing_ranges() {
                cx.send(self.members[member], self.message(Body::Want { from, to }));
            }
        }
    }

    /// Requests the clocks and receipts that the head of the queue waits for. They may be lost, and
    /// their senders may have no reason to repeat them (T2).
    fn request_clocks(&self, cx: &mut Cx<'_>) {
        let Some(head) = self.queue.head() else { return };
        let since = self.queue.waits_for().map_or(cx.now(), |(_, since)| since);
        if self.order.is_paused() || cx.now().since(since) < self.order.config.heartbeat {
            return;
        }
        let is_received = self.queue.has_majority(head);
        for member in (0..self.members.len()).filter(|member| *member != self.me) {
            let has_received = self.queue.has_received(member, head);
            if self.queue.awaits_clock(member, head.time) || !(is_received || has_received) {
                self.request_clock(member, cx);
            }
        }
    }

    /// Requests the clock of `member` with an empty range.
    fn request_clock(&self, member: usize, cx: &mut Cx<'_>) {
        let after = self.queue.streams[member].received();
        let body = Body::Want { from: after + 1, to: after };
        cx.send(self.members[member], self.message(body));
    }

    pub(super) fn on_want(&mut self, from: usize, first: u64, to: u64, cx: &mut Cx<'_>) -> bool {
        if to > self.sent() || first == 0 {
            return false;
        }
        if !self.resends[from].defers(first, to, cx.now()) {
            let next = self.resend(from, first, to, PART_MESSAGES_MAX, cx);
            self.resends[from].continue_from(next, to);
        }
        self.owe_reply(from, cx);
        true
    }

    /// Sends all unacknowledged messages again, because the old link may have lost them.
    pub(super) fn on_link_up(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        let Some(member) = self.peer_position(peer).filter(|_| self.is_active()) else { return };
        let acknowledged = self.queue.receipts.of(member, self.me);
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
    fn on_acknowledged(&mut self, member: usize, cx: &mut Cx<'_>) {
        let acknowledged = self.queue.receipts.of(member, self.me);
        let resend = &mut self.resends[member];
        let is_next = resend.acknowledge(acknowledged, &self.order.window, cx.now());
        if resend.timeout.has_been_below(self.order.config.near) {
            self.collector.near |= 1 << member;
        }
        if is_next {
            self.resend_next(member, cx);
        }
    }

    fn resend_overdue(&mut self, member: usize, cx: &mut Cx<'_>) {
        let (acknowledged, sent) = (self.queue.receipts.of(member, self.me), self.sent());
        let window = &self.order.window;
        if !self.resends[member].expire(acknowledged, sent, window, cx.now()) {
            return;
        }
        if cx.has(Mutation::ResendsAnew)
            && let Some(own) = window.get(acknowledged + 1)
        {
            return self.send(0, own.payload.clone(), cx);
        }
        self.resend_next(member, cx);
    }

    /// Sends the next part of the messages that are to be sent again.
    fn resend_next(&mut self, member: usize, cx: &mut Cx<'_>) {
        let acknowledged = self.queue.receipts.of(member, self.me);
        let (first, last, part) = self.resends[member].next_part(acknowledged);
        self.resends[member].next = self.resend(member, first, last, part, cx);
    }

    /// Sends own messages again, at most `part` of them. Returns the sequence after the last one.
    fn resend(&mut self, to: usize, first: u64, last: u64, part: usize, cx: &mut Cx<'_>) -> u64 {
        let (mut next, mut fits) = (first, part_limit());
        let part = if cx.has(Mutation::NeverResends) { 0 } else { part };
        let messages = self.order.window.range(first, last.min(self.sent())).take(part);
        for (sequence, own) in messages.take_while(|(_, own)| fits(&own.payload)) {
            next = sequence + 1;
            self.order.resent.add();
            let fragment_bytes = self.order.config.fragment_bytes;
            for fragment in fragments(sequence, own.time, &own.payload, fragment_bytes) {
                cx.send(self.members[to], self.message(fragment.data(false)));
            }
        }
        self.resends[to].note_sent(next);
        next
    }

    // ---- Slow members ----

    pub(super) fn pace(&self) -> Pace {
        let buffered: usize = self.queue.streams.iter().map(Stream::buffered_bytes).sum();
        // Until it has caught up, a member shows no other progress (V4).
        let behind = self.role.is_behind;
        let caught_up = if behind { self.order.position } else { 0 };
        let loading = if self.transfers.are_slow { Pace::LOADING } else { 0 };
        let underway = (caught_up + buffered as u64) | loading;
        Pace { accused: self.slow.accused, underway, behind }
    }

    /// Accuses the members that have delayed the order for longer than `allowed` (V11).
    pub(super) fn on_watch(&mut self, allowed: Duration, underway: &[u64], cx: &mut Cx<'_>) {
        let span = self.slow.begin_check(cx.now());
        // A member that causes the delay itself accuses nobody: if its application does not read,
        // or the head of the queue waits for its disk (T9).
        let has_head = self.queue.head().is_none_or(|head| self.queue.has_received(self.me, head));
        if !self.is_active() || self.order.is_paused() || !has_head {
            return;
        }
        for (member, underway) in underway.iter().enumerate().take(self.members.len()) {
            if member != self.me && self.slow.check(member, &self.queue, *underway, (span, allowed))
            {
                // Perhaps only its clock was lost, which is not repeated (T2).
                self.request_clock(member, cx);
            }
        }
    }
}
