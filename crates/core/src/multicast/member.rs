//! A member within a view: it sends, receives and delivers messages.

use super::{
    acks::OwnProgress,
    journal::Journal,
    queue::Head,
    state::{Cx, Membership},
    stream::{Fragment, Outcome, Received, fragments},
    types::{Body, Delivery, Event, Message, Ticket},
    window::Outgoing,
};
use crate::{
    mutation::{Mutation, RestartMutation},
    view::POSITIONS_AHEAD,
};
use bytes::Bytes;

impl Membership {
    /// Runs after each input: delivers messages, frees the window, and sends the parked message.
    pub(super) fn settle(&mut self, cx: &mut Cx<'_>) {
        let stays_blocked = core::mem::take(&mut self.stays_blocked);
        while self.is_active() && !stays_blocked {
            self.deliver(cx);

            let progress = self.own_progress();
            if self.collector.is_due(progress) {
                self.arm_flush(cx);
            }
            self.order.window.release(progress.stable.min(progress.delivered));
            self.queue.streams[self.me].release(progress.stable, &self.queue.limits);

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

    pub(super) fn own_progress(&self) -> OwnProgress {
        OwnProgress {
            delivered: self.queue.streams[self.me].delivered(),
            stable: self.queue.receipts.stable(self.me),
        }
    }

    /// A message of this view.
    pub(super) fn message(&self, body: Body) -> Message {
        Message { view: self.view, body }
    }

    // ---- Delivering ----

    /// Delivers the first message of the queue (a) while no smaller one can follow (b, T1) and a
    /// majority has received it (c, T3).
    fn deliver(&mut self, cx: &mut Cx<'_>) {
        if self.role.is_behind {
            return; // The messages from before the view come first.
        }

        // Condition (b). Suppose A and B each send a message at time 1, and each receives the
        // other's late. Without waiting for clocks, B could deliver its own first, while A does the
        // same. A clock of at least 1 from A proves that B has all of A's messages up to that time.
        let clock = if cx.has(Mutation::NoClocks) { u64::MAX } else { self.queue.lowest_clock() };
        while let Some(head) = self.queue.head() {
            // Condition (c). A clock is no receipt. Suppose A and B each send at time 1, and only
            // B's message arrives anywhere. It raises C's clock, so A soon has both clocks, and its
            // own message is first. If A delivered it and crashed, B and C would give that position
            // to B's message. A majority always includes a member whose report shapes the cut (V5).
            let has_majority = self.queue.has_majority(head) || cx.has(Mutation::NoMajority);
            let is_paused = self.order.is_paused();
            if is_paused || head.time > clock || !has_majority {
                self.queue.note_blocked(head, is_paused, cx.now());
                return;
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
        let delivery = Delivery {
            position,
            time,
            sender: self.members[sender],
            incarnation: self.incarnations[sender],
            sequence,
            payload,
        };
        self.order.deliver(delivery, cx);

        if sender == self.me && !self.role.is_restored() {
            let ticket = self.order.tickets.pop_front().expect("every own message has a ticket");
            self.order.answer(ticket, position, cx);
        }
    }

    // ---- Sending ----

    pub(super) fn on_send(&mut self, ticket: Ticket, payload: Bytes, cx: &mut Cx<'_>) {
        if let Some(reason) = self.order.refusal(payload.len()) {
            cx.emit(Event::Refused { ticket, reason });
            return;
        }

        // The window bounds the memory of all members, and receivers rely on it: they keep only a
        // limited number of delivered messages for others (`Stream::release`). If A ran further
        // ahead of C and crashed, B could have dropped messages that C needs for the cut (T7).
        let has_room = self.order.window.has_room(payload.len()) || cx.has(Mutation::ExceedsShare);
        if self.is_active() && has_room {
            // The new message is the last of the queue, so it cannot unblock the first one.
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
        debug_assert!(self.report.is_none(), "a wedged member sends nothing (V2)");

        // A lead is a promise like any clock (T13). The others may have delivered messages up to that time.
        if !cx.omits(RestartMutation::SendsBelowLead) {
            self.order.clock = self.order.clock.max(self.lead);
        }

        // Sending advances the clock by one (T2). Suppose A has announced clock 5, and C has
        // therefore delivered B's message of time 5. Another message of A at time 5 would belong
        // before the one that C has already delivered.
        if !cx.has(Mutation::SendsWithoutTick) {
            self.order.clock += 1;
        }

        let time = self.order.clock;
        self.queue.push(self.me, time, payload.clone());
        let own = Outgoing { time, payload: payload.clone(), sent: cx.now() };
        let sequence = self.order.window.push(own);

        let may_transmit = self.write_received(self.me, sequence, sequence, cx);
        if may_transmit {
            self.transmit(sequence, time, &payload, cx);
        }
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

        // The message has used up the lead. One new lead serves all messages of this batch.
        if self.order.is_late {
            self.arm_flush(cx);
        }
    }

    // ---- Receiving ----

    /// Takes a fragment of a message. Returns false if it is invalid.
    pub(super) fn on_data(
        &mut self,
        from: usize,
        fragment: Fragment,
        collects: bool,
        cx: &mut Cx<'_>,
    ) -> bool {
        let Fragment { sequence, time, .. } = fragment;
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
                // A buffered fragment is not acknowledged, because a receipt covers the whole
                // message and all before it (T5). Suppose B misses A's message 1 and acknowledges
                // message 2. A would count a majority for both, and could deliver them and crash.
                // No survivor could supply message 1.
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

        let may_acknowledge = self.write_received(from, first, last, cx);
        if may_acknowledge {
            self.queue.receipts.raise(self.me, from, last);
        }

        if may_acknowledge || self.queue.streams[from].has_gap() {
            self.arm_flush(cx);
        }
    }

    // ---- The durable log ----

    /// Writes received messages to the durable log, if there is one. They are acknowledged, and own
    /// messages transmitted, when they are on disk (T9). Returns whether this may happen at once.
    fn write_received(&mut self, sender: usize, from: u64, to: u64, cx: &mut Cx<'_>) -> bool {
        let Some(journal) = &mut self.order.journal else { return true };

        // A member that restarts with its log reports as if it had forgotten nothing. Suppose B
        // acknowledges A's message before writing it, and A delivers it. Then A fails for good, and
        // B loses power. The reports of B and C would suffice for a cut, which would lack the
        // delivered message without announcing a loss.
        let is_early = cx.has(Mutation::AcksBeforeDurable);
        for (sequence, message) in self.queue.streams[sender].range(from, to) {
            let entry = if is_early {
                journal.fetch(sender, sequence, message)
            } else {
                journal.receive(sender, sequence, message)
            };
            cx.append(entry);
        }

        is_early
    }

    /// Acknowledges the received messages that are now on disk, and transmits the own ones (T9).
    pub(super) fn on_durable(&mut self, cx: &mut Cx<'_>) {
        let mut has_received = false;
        let mut has_sent = false;
        while let Some((sender, sequence)) =
            self.order.journal.as_mut().and_then(Journal::next_durable)
        {
            if self.report.is_some() {
                continue; // V2: the receipts of a wedged member do not change.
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
        if has_received || (has_sent && self.acks.owes_clock()) {
            self.arm_flush(cx);
        }

        self.write_mark(cx);
    }

    /// Writes the delivered position to the durable log, so that it outlasts the loss of all other members (T12).
    pub(super) fn save_position(&mut self, cx: &mut Cx<'_>) {
        if self.can_mark()
            && let Some(journal) = &mut self.order.journal
            && let Some(mark) = journal.mark_position(&self.queue, self.order.position)
        {
            cx.append(mark);
        }
    }

    /// A mark pairs a position with the delivered sequences, so both must match.
    fn can_mark(&self) -> bool {
        !self.role.is_mute && self.delivered_early == 0
    }

    /// Writes the progress in this view to the durable log, if a mark is due.
    fn write_mark(&mut self, cx: &mut Cx<'_>) {
        if !self.can_mark() || self.report.is_some() {
            return;
        }

        let interval = self.order.anchor_interval();
        if let Some(journal) = &mut self.order.journal
            && let Some(mark) = journal.mark(&self.queue, self.order.position, interval)
        {
            cx.append(mark);
        }
    }
}
