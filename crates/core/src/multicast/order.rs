//! Delivers the order to the application, and resolves the sends of this node across views.

use super::{
    journal::Journal,
    state::{Cx, FormerSend, FormerSends, Order},
    types::{DELIVERY_OVERHEAD, Delivery, Event, Refusal, Ticket},
};
use alloc::collections::VecDeque;
use bytes::Bytes;

impl Order {
    pub(super) fn deliver(&mut self, delivery: Delivery, cx: &mut Cx<'_>) {
        debug_assert_eq!(delivery.position, self.position + 1, "positions have no gaps");

        self.position = delivery.position;
        self.unread += delivery.payload.len() + DELIVERY_OVERHEAD;
        self.history.push(delivery.clone());
        cx.emit(Event::Delivered(delivery));
    }

    /// Answers a send whose message has been delivered, now or with [`Self::release_answers`].
    pub(super) fn answer(&mut self, ticket: Ticket, position: u64, cx: &mut Cx<'_>) {
        match &mut self.unanswered {
            Some(unanswered) => unanswered.push((ticket, position)),
            None => cx.emit(Event::Sent { ticket, position }),
        }
    }

    /// Answers the sends that have waited for a second member (W5).
    pub(super) fn release_answers(&mut self, cx: &mut Cx<'_>) {
        for (ticket, position) in self.unanswered.take().into_iter().flatten() {
            cx.emit(Event::Sent { ticket, position });
        }
    }

    /// Ends those sends without a result. The group may have continued without their messages, as after `force`.
    pub(super) fn give_up_answers(&mut self, cx: &mut Cx<'_>) {
        for (ticket, _) in self.unanswered.take().into_iter().flatten() {
            cx.emit(Event::Refused { ticket, reason: Refusal::Unknown });
        }
    }

    pub(super) fn withholds_answers(&self) -> bool {
        self.unanswered.as_ref().is_some_and(|unanswered| !unanswered.is_empty())
    }

    /// Delivers the next message from a catch-up chunk. If a removed incarnation of this node
    /// had sent it, its send is complete (T8).
    pub(super) fn deliver_from_chunk(&mut self, delivery: Delivery, cx: &mut Cx<'_>) {
        let Delivery { position, sender, incarnation, sequence, .. } = delivery;

        let interval = self.anchor_interval();
        if let Some(journal) = &mut self.journal {
            cx.append(journal.catch_up(&delivery, interval));
        }
        self.deliver(delivery, cx);

        if sender == self.config.me && incarnation == self.former.incarnation {
            self.resolve_former_sends(sequence, position, cx);
        }
    }

    /// Ends the sends of the removed incarnation up to `sequence`, which is at `position`.
    fn resolve_former_sends(&mut self, sequence: u64, position: u64, cx: &mut Cx<'_>) {
        while let Some(send) = self.former.sends.pop_front_if(|send| send.sequence <= sequence) {
            let ticket = send.ticket;
            if send.sequence == sequence {
                cx.emit(Event::Sent { ticket, position });
            } else {
                // Its position was in a part of the order that this node has missed.
                cx.emit(Event::Refused { ticket, reason: Refusal::Unknown });
            }
        }
    }

    /// Continues at position `next`, because no node keeps the messages before it.
    pub(super) fn miss(&mut self, next: u64, cx: &mut Cx<'_>) {
        let from = self.position + 1;
        let to = next - 1;

        self.skip_to(to, cx);
        cx.emit(Event::Missed { from, to });
    }

    /// Continues after `position` with the state of another application.
    pub(super) fn restore_state(&mut self, position: u64, state: Bytes, cx: &mut Cx<'_>) {
        self.skip_to(position, cx);
        self.unread += state.len() + DELIVERY_OVERHEAD;
        cx.emit(Event::Restored { position, state });
    }

    fn skip_to(&mut self, position: u64, cx: &mut Cx<'_>) {
        debug_assert!(position >= self.position, "the position never decreases");

        // The log records the gap, so that a restart continues at the same position.
        if let Some(journal) = &mut self.journal {
            cx.append(journal.miss(self.position + 1, position));
        }

        self.position = position;
        self.former.has_missed = true;
    }

    /// Begins the order of another group.
    pub(super) fn begin_new_group(mut self, cx: &mut Cx<'_>) -> Self {
        self.former.has_missed = true;
        self.take_former_sends(cx);

        Self {
            unread: self.unread,
            journal: self.journal.map(Journal::begin_new_group),
            is_leaving: self.is_leaving,
            ..Self::new(self.config)
        }
    }

    /// Takes a send while there is no view. It waits for the next one.
    pub(super) fn on_send(&mut self, ticket: Ticket, payload: Bytes, cx: &mut Cx<'_>) {
        match self.refusal(payload.len()) {
            Some(reason) => cx.emit(Event::Refused { ticket, reason }),
            None => self.window.park(ticket, payload),
        }
    }

    /// Reports once that all accepted sends have a position, if this node is leaving.
    pub(super) fn report_drained(&mut self, cx: &mut Cx<'_>) {
        if self.is_leaving && !self.is_drained && !self.has_pending_sends() {
            self.is_drained = true;
            cx.emit(Event::Drained);
        }
    }

    /// Whether an accepted send has no answer yet.
    pub(super) fn has_pending_sends(&self) -> bool {
        !self.tickets.is_empty()
            || !self.former.sends.is_empty()
            || self.window.parked.is_some()
            || self.withholds_answers()
    }

    /// Refuses the remaining sends, because this node leaves and is in no view.
    pub(super) fn refuse_remaining(&mut self, cx: &mut Cx<'_>) {
        for FormerSend { ticket, .. } in core::mem::take(&mut self.former.sends) {
            cx.emit(Event::Refused { ticket, reason: Refusal::Unknown });
        }
        if let Some((ticket, _)) = self.window.parked.take() {
            cx.emit(Event::Refused { ticket, reason: Refusal::Leaving });
        }

        self.report_drained(cx);
    }

    /// Keeps the undelivered sends until catch-up shows whether they are in the order (T8).
    pub(super) fn leave_view(&mut self) {
        if !self.tickets.is_empty() {
            let sends = self.undelivered_sends();
            self.former = FormerSends { incarnation: self.incarnation, sends, has_missed: false };
            self.tickets.clear();
        }

        self.window.clear();
        if let Some(journal) = &mut self.journal {
            journal.leave_view();
        }
    }

    /// Pairs the tickets with their messages, which are the last ones of the window.
    fn undelivered_sends(&self) -> VecDeque<FormerSend> {
        let first = self.window.last() + 1 - self.tickets.len() as u64;
        let messages = self.window.range(first, self.window.last());

        let sends = messages.zip(&self.tickets).map(|((sequence, own), &ticket)| FormerSend {
            sequence,
            ticket,
            payload: own.payload.clone(),
        });
        sends.collect()
    }

    /// Takes the sends of the removed incarnation that are not in the order, once this node has all
    /// of it. They can be sent again, unless a part of the order was missed (T8).
    pub(super) fn take_former_sends(&mut self, cx: &mut Cx<'_>) -> VecDeque<FormerSend> {
        let former = core::mem::take(&mut self.former);
        if !former.has_missed {
            return former.sends;
        }

        for FormerSend { ticket, .. } in former.sends {
            cx.emit(Event::Refused { ticket, reason: Refusal::Unknown });
        }
        VecDeque::new()
    }

    /// Notes that log entries up to `number` are on disk, and trims the log to the history.
    pub(super) fn on_appended(&mut self, number: u64, cx: &mut Cx<'_>) {
        let Some(journal) = &mut self.journal else { return };

        let first = self.history.first().unwrap_or(self.position + 1);
        if let Some(since) = journal.sync(number, first) {
            cx.trim(since);
        }
    }
}
