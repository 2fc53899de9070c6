//! Keeps the [labels](crate::label) of ordered messages, and finds those that have to go wherever
//! the core sends or writes a message.

mod table;

use crate::label::{Facts, Label, MessageKey};
use foldhash::fast::RandomState;
use roundelay_core::{
    Effect, EffectOf, NodeId,
    multicast::{self, Body, Delivery, Line, Multicast, Ticket},
    stack::{Event, Message, Stack},
};
use std::collections::HashMap;
use table::Table;

/// This many labels stay even if the history has dropped their messages. A member may lack a whole
/// window of another one, and fetches it when the view ends (T7).
const LABELS_MIN: usize = 1 << 16;
/// The most labels. The history and the full windows of seven members need fewer.
const LABELS_MAX: usize = 1 << 19;

pub(super) struct Labels {
    me: NodeId,
    table: Table,
    /// The facts of own sends without a position. The core may number a send several times (T8, T10).
    sends: HashMap<Ticket, Facts, RandomState>,
    has_delivered: bool,
}

impl Labels {
    pub(super) fn new(me: NodeId) -> Self {
        Self { me, table: Table::default(), sends: HashMap::default(), has_delivered: false }
    }

    /// Adds labels from a peer or from the durable log.
    pub(super) fn extend(&mut self, labels: Vec<Label>) {
        for label in labels {
            self.table.insert(label);
        }
    }

    /// Notes the facts of an own send, before the core gets it.
    pub(super) fn add_send(&mut self, ticket: Ticket, facts: Facts) {
        if facts != Facts::default() {
            self.sends.insert(ticket, facts);
        }
    }

    /// Labels the own messages in these effects. Call this before any of them is performed.
    pub(super) fn label_sends(&mut self, effects: &[EffectOf<Stack>], stack: &Stack) {
        if self.sends.is_empty() {
            return;
        }

        let mut delivered = None;
        for effect in effects {
            match effect {
                Effect::Send { message: Message::Order(message), .. } => {
                    if let Body::Data { sequence, index: 0, .. } = message.body {
                        self.label_pending(sequence, stack);
                    }
                }
                Effect::Send { message: Message::OrderBlock(block), .. } => {
                    block.keys().for_each(|(_, sequence)| self.label_pending(sequence, stack));
                }
                Effect::Append(entry) => {
                    if let Line::Message { sequence, .. } = entry.line {
                        self.label_pending(sequence, stack);
                    }
                }
                Effect::Emit(Event::Order(multicast::Event::Delivered(delivery))) => {
                    delivered = Some(delivery);
                }
                Effect::Emit(Event::Order(multicast::Event::Sent { ticket, position })) => {
                    let delivery = delivered.filter(|delivery| delivery.position == *position);
                    self.end_send(*ticket, delivery);
                }
                Effect::Emit(Event::Order(multicast::Event::Refused { ticket, .. })) => {
                    self.end_send(*ticket, None);
                }
                _ => {}
            }
        }
    }

    /// Returns the facts of a message that is being delivered.
    pub(super) fn on_delivered(&mut self, delivery: &Delivery) -> Facts {
        self.has_delivered = true;
        self.facts_of(delivery).cloned().unwrap_or_default()
    }

    /// Drops the labels of an earlier group when a new one begins, because its keys repeat.
    pub(super) fn on_view(&mut self, number: u64) {
        if number == 1 && self.has_delivered {
            self.table = Table::default();
        }
    }

    pub(super) fn facts_of(&self, delivery: &Delivery) -> Option<&Facts> {
        self.table.get(MessageKey::of(delivery))
    }

    /// Returns the labels to send with a message. Only the first fragment has them.
    pub(super) fn for_message(&self, message: &Message) -> Vec<Label> {
        match message {
            Message::Order(message) => self.for_body(&message.body),
            Message::OrderBlock(block) => {
                block.keys().flat_map(|(time, sequence)| self.table.at(time, sequence)).collect()
            }
            _ => Vec::new(),
        }
    }

    fn for_body(&self, body: &Body) -> Vec<Label> {
        match body {
            Body::Data { time, sequence, index: 0, .. }
            | Body::Fetched { time, sequence, index: 0, .. } => self.table.at(*time, *sequence),
            Body::Lesson { deliveries, .. } => {
                deliveries.iter().filter_map(|delivery| self.label_of(delivery)).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Returns the labels to write with a line of the durable log.
    pub(super) fn for_line(&self, line: &Line) -> Vec<Label> {
        match line {
            Line::Message { time, sequence, .. } => self.table.at(*time, *sequence),
            Line::Learned(delivery) => self.label_of(delivery).into_iter().collect(),
            _ => Vec::new(),
        }
    }

    /// Drops the oldest labels, if no reader and no peer can ask for their messages any more.
    pub(super) fn trim(&mut self, order: Option<&Multicast>) {
        if self.table.len() > LABELS_MIN {
            let oldest = order.and_then(|order| order.history(1).next());
            self.trim_before(oldest.map_or(0, |delivery| delivery.time));
        }
    }

    fn trim_before(&mut self, time: u64) {
        while let Some(oldest) = self.table.oldest() {
            let limit = if oldest.time < time { LABELS_MIN } else { LABELS_MAX };
            if self.table.len() <= limit {
                return;
            }
            self.table.remove_first(oldest);
        }
    }

    /// Labels the own message with this sequence, if there is one that has facts and no position.
    fn label_pending(&mut self, sequence: u64, stack: &Stack) {
        let Some(send) = stack.order().and_then(|order| order.pending_send(sequence)) else {
            return;
        };
        let Some(facts) = self.sends.get(&send.ticket).cloned() else { return };

        let multicast::PendingSend { time, incarnation, .. } = send;
        let message = MessageKey { time, sequence, sender: self.me, incarnation };
        self.table.insert(Label { message, facts });
    }

    /// Forgets a send. A sole member delivers its message at once, which gets its label only here.
    fn end_send(&mut self, ticket: Ticket, delivery: Option<&Delivery>) {
        if let Some(facts) = self.sends.remove(&ticket)
            && let Some(delivery) = delivery
        {
            self.table.insert(Label { message: MessageKey::of(delivery), facts });
        }
    }

    fn label_of(&self, delivery: &Delivery) -> Option<Label> {
        let facts = self.facts_of(delivery)?.clone();
        Some(Label { message: MessageKey::of(delivery), facts })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::name;
    use bytes::Bytes;

    fn delivery(time: u64) -> Delivery {
        let sender = name("p2").id();
        Delivery {
            position: time,
            time,
            sender,
            incarnation: 1,
            sequence: time,
            payload: Bytes::new(),
        }
    }

    fn facts() -> Facts {
        Facts { origin: Some(name("edge")), id: None }
    }

    fn label(time: u64) -> Label {
        Label { message: MessageKey::of(&delivery(time)), facts: facts() }
    }

    fn labels(times: impl IntoIterator<Item = u64>) -> Labels {
        let mut labels = Labels::new(name("p1").id());
        labels.extend(times.into_iter().map(label).collect());
        labels
    }

    #[test]
    fn label_applies_to_exactly_its_message() {
        let labels = labels([5, 9]);
        assert_eq!(labels.facts_of(&delivery(5)), Some(&facts()));

        for other in [
            Delivery { time: 6, ..delivery(5) },
            Delivery { sequence: 6, ..delivery(5) },
            Delivery { incarnation: 2, ..delivery(5) },
            Delivery { sender: name("p3").id(), ..delivery(5) },
        ] {
            assert_eq!(labels.facts_of(&other), None, "{other:?}");
        }
    }

    #[test]
    fn label_goes_wherever_its_message_goes() {
        let labels = labels([4, 5, 7]);
        let sent = |body| labels.for_message(&Message::Order(multicast::Message { view: 1, body }));
        let fetched = |index| Body::Fetched {
            sender: 1,
            sequence: 5,
            time: 5,
            index,
            count: 2,
            payload: Bytes::new(),
        };

        assert_eq!(sent(fetched(0)), [label(5)]);
        assert_eq!(sent(fetched(1)), []);
        let chunk =
            Body::Lesson { from: 5, deliveries: [5, 6, 7].map(delivery).into(), position: 7 };
        assert_eq!(sent(chunk), [label(5), label(7)]);

        let block = multicast::Block::new(1, 5, 5, false, vec![Bytes::new(); 3]).unwrap();
        assert_eq!(labels.for_message(&Message::OrderBlock(block)), [label(5), label(7)]);

        let received = Line::Message { sender: 1, sequence: 4, time: 4, payload: Bytes::new() };
        assert_eq!(labels.for_line(&received), [label(4)]);
        assert_eq!(labels.for_line(&Line::Learned(delivery(7))), [label(7)]);
    }

    #[test]
    fn new_group_drops_the_labels_of_the_old_one() {
        let mut labels = labels([1]);
        labels.on_view(1);
        assert_eq!(labels.on_delivered(&delivery(1)), facts(), "it has overtaken the first view");

        labels.on_view(2);
        assert!(labels.facts_of(&delivery(1)).is_some());
        labels.on_view(1);
        assert!(labels.facts_of(&delivery(1)).is_none());
    }

    #[test]
    fn labels_outlive_the_history_by_a_window() {
        let mut labels = labels(1..=LABELS_MIN as u64 + 10);
        let oldest = |labels: &Labels| labels.table.oldest().unwrap().time;

        labels.trim_before(4);
        assert_eq!(oldest(&labels), 4);
        labels.trim_before(1000);
        assert_eq!(oldest(&labels), 11);
    }
}
