//! Integrity: each ordered message was sent, appears once, and keeps its sender's order.

use super::{Checked, Facts, Instance, Invariant, Seen, views::Views};
use bytes::Bytes;
use roundelay_core::{
    multicast::{Command, Delivery, Event, Refusal, Ticket},
    protocol::Input,
    stack,
};
use std::collections::{BTreeMap, BTreeSet};

/// The total order contains only messages that were sent and not refused. Messages of one instance
/// appear once and in their original order, across all views. The sender learns the position of
/// each. If it learns that the outcome is unknown, both outcomes are valid.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Integrity {
    sent: BTreeMap<Instance, Vec<Sent>>,
    /// The positions that any member has delivered. A paused one may fill a gap that the others have skipped.
    delivered: BTreeSet<u64>,
}

/// A message that an application has sent.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Sent {
    ticket: Ticket,
    payload: Bytes,
    /// The position of the message, once it is known.
    position: Option<u64>,
    /// Whether the sender knows the position.
    reported: bool,
    refused: Option<Refusal>,
}

impl Invariant for Integrity {
    const NAME: &str = "integrity";
    const SOURCE: &str = "docs/internals/multicast.md: integrity, FIFO order (T8, T10)";
    const PAPER: &str = "Hadzilacos and Toueg 1994: integrity, FIFO order";

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, facts: &Facts) -> Checked {
        match seen {
            Seen::Input(Input::Command(stack::Command::Order(Command::Send {
                ticket,
                payload,
            }))) => {
                let (ticket, payload) = (*ticket, payload.clone());
                let sent = Sent { ticket, payload, position: None, reported: false, refused: None };
                self.sent.entry(who).or_default().push(sent);
            }
            Seen::Emitted(stack::Event::Order(event)) => match event {
                Event::Delivered(delivery) => self.on_delivered(delivery, &facts.views)?,
                Event::Refused { ticket, reason } => self.on_refused(who, *ticket, *reason)?,
                Event::Sent { ticket, position } => self.on_sent(who, *ticket, *position)?,
                _ => {}
            },
            _ => {}
        }
        Ok(())
    }
}

impl Integrity {
    fn on_delivered(&mut self, delivery: &Delivery, views: &Views) -> Checked {
        let Delivery { position, sender, incarnation, payload, .. } = delivery;
        // Another member has delivered it at the same position before.
        if !self.delivered.insert(*position) {
            return Ok(());
        }
        let Some(who) = views.admitted((*sender, *incarnation)) else {
            return Err(format!("{delivery:?} comes from an unknown member"));
        };
        let sent = self.sent.entry(who).or_default();
        let last = sent.iter().rposition(|sent| sent.position.is_some_and(|it| it < *position));
        for at in last.map_or(0, |last| last + 1)..sent.len() {
            let refused = sent[at].refused;
            match refused {
                None | Some(Refusal::Unknown) if sent[at].payload == *payload => {
                    sent[at].position = Some(*position);
                    return Ok(());
                }
                // A refused message may be missing from the order.
                Some(_) => {}
                // An equal message may have taken the position that belongs to this one.
                None if shift_positions(sent, at) => {}
                None => {
                    let Sent { payload, ticket, .. } = &sent[at];
                    return Err(format!("{delivery:?} comes before {payload:?}, ticket {ticket}"));
                }
            }
        }
        Err(format!("{delivery:?} was never sent, or was delivered before"))
    }

    fn on_refused(&mut self, who: Instance, ticket: Ticket, reason: Refusal) -> Checked {
        match self.find(who, ticket) {
            None => Err(format!("refuses ticket {ticket}, which was never requested")),
            Some(Sent { position: Some(position), .. }) if reason != Refusal::Unknown => {
                Err(format!("refuses ticket {ticket}, which was delivered at {position}"))
            }
            Some(sent) => {
                sent.refused = Some(reason);
                Ok(())
            }
        }
    }

    fn on_sent(&mut self, who: Instance, ticket: Ticket, position: u64) -> Checked {
        self.reassign_equal(who, ticket, position);
        match self.find(who, ticket) {
            Some(sent) if sent.position == Some(position) => {
                sent.reported = true;
                Ok(())
            }
            sent => Err(format!("reports ticket {ticket} at {position}, but it is {sent:?}")),
        }
    }

    /// Corrects the positions of equal messages. If the outcome of the first of them is unknown,
    /// only the sender can tell them apart. The later ones then move to the next known positions.
    fn reassign_equal(&mut self, who: Instance, ticket: Ticket, position: u64) {
        let Some(sent) = self.sent.get_mut(&who) else { return };
        let there = sent.iter().position(|sent| sent.position == Some(position));
        let asked = sent.iter().rposition(|sent| sent.ticket == ticket);
        let (Some(there), Some(asked)) = (there, asked) else { return };
        let payload = sent[asked].payload.clone();
        let unknown = sent[there].refused == Some(Refusal::Unknown);
        if there >= asked || !unknown || sent[there].payload != payload {
            return;
        }
        let may_be_ordered = |sent: &Sent| matches!(sent.refused, None | Some(Refusal::Unknown));
        let is_equal = |sent: &&mut Sent| sent.payload == payload && may_be_ordered(sent);
        let positions =
            sent[there..].iter_mut().filter(is_equal).filter_map(|it| it.position.take());
        let positions: Vec<u64> = positions.collect();
        for (sent, place) in sent[asked..].iter_mut().filter(is_equal).zip(positions) {
            sent.position = Some(place);
        }
    }

    fn find(&mut self, who: Instance, ticket: Ticket) -> Option<&mut Sent> {
        self.sent.get_mut(&who)?.iter_mut().rfind(|sent| sent.ticket == ticket)
    }
}

/// Tries to give message `at` a position after all. Equal messages cannot be told apart, so the
/// positions of those right before it may be off by one, back to a message with an unknown outcome.
fn shift_positions(sent: &mut [Sent], at: usize) -> bool {
    let placed = (0..at).rev().filter(|before| sent[*before].position.is_some());
    let may_move =
        |before: &usize| !sent[*before].reported && sent[*before].payload == sent[at].payload;
    let equal: Vec<usize> = placed.take_while(may_move).collect();
    let unknown = equal.iter().position(|one| sent[*one].refused == Some(Refusal::Unknown));
    let Some(unknown) = unknown else { return false };
    let mut to = at;
    for from in &equal[..=unknown] {
        sent[to].position = sent[*from].position.take();
        to = *from;
    }
    true
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};

    fn refused(ticket: u64, reason: Refusal) -> Line {
        order_event(Event::Refused { ticket, reason })
    }

    fn sent(ticket: u64, position: u64) -> Line {
        order_event(Event::Sent { ticket, position })
    }

    /// Node 1 has sent "x" with ticket 1.
    fn start() -> History<Integrity> {
        History::of(Integrity::default()).in_group(2).allows(&[(1, sends(1, "x"))])
    }

    /// Node 2 delivers a message of node 1.
    fn ordered(position: u64, text: &'static str) -> (u64, Line) {
        (2, delivers(position, position, 1, position, text))
    }

    #[test]
    fn refused_message_is_not_delivered() {
        let full = start().allows(&[(1, sends(2, "never")), (1, refused(2, Refusal::WindowFull))]);
        let both = full.allows(&[(1, sends(3, "y")), ordered(1, "x"), ordered(2, "y")]);
        both.allows(&[(1, delivers(1, 1, 1, 1, "x"))]);
        start().rejects(&[(1, refused(1, Refusal::TooLarge)), ordered(1, "x")], "never sent");
    }

    #[test]
    fn messages_are_delivered_as_sent() {
        start().rejects(&[(2, delivers(1, 1, 2, 1, "x"))], "never sent");
        start().rejects(&[(2, delivers(1, 1, 3, 1, "x"))], "unknown member");
        start().rejects(&[ordered(1, "X")], "comes before");
        start().rejects(&[ordered(1, "x"), (2, delivers(2, 2, 1, 1, "x"))], "delivered before");
        start().rejects(&[(1, sends(2, "y")), (2, delivers(1, 2, 1, 2, "y"))], "comes before");
    }

    #[test]
    fn unknown_outcome_allows_both() {
        let unknown = start().allows(&[(1, sends(2, "y")), (1, refused(1, Refusal::Unknown))]);
        let unknown = unknown.allows(&[(1, sends(3, "z"))]);
        unknown.allows(&[ordered(1, "x"), ordered(2, "y")]);
        unknown.rejects(&[ordered(1, "y"), ordered(2, "z"), ordered(3, "x")], "delivered before");
    }

    #[test]
    fn sender_tells_equal_messages_apart() {
        let unknown = start().allows(&[(1, refused(1, Refusal::Unknown))]);
        let two = unknown.allows(&[(1, sends(2, "x")), ordered(1, "x")]);
        two.allows(&[(1, sent(2, 1))]);
        // The next equal message may already have been delivered.
        let third = [(1, sends(3, "x")), ordered(2, "x")];
        let answers = [(1, sent(2, 1)), (1, sent(3, 2))];
        two.allows(&third).allows(&answers);
        // A message in between may have been refused.
        let full = [(1, sends(9, "x")), (1, refused(9, Refusal::WindowFull))];
        two.allows(&full).allows(&third).allows(&answers);
        // Others may deliver the next message before the sender reports this one.
        two.allows(&[(1, sends(3, "y")), ordered(2, "y")]);
        // There may be three equal messages.
        let next = [(1, sends(4, "y")), ordered(3, "y")];
        two.allows(&third).allows(&next);
        // This does not hold if the sender knows the position of the second, and the third is lost.
        two.allows(&third).allows(&[(1, sent(2, 2))]).rejects(&next, "comes before");
    }

    #[test]
    fn late_delivery_of_a_skipped_position_counts() {
        let unknown = start().allows(&[(1, refused(1, Refusal::Unknown))]);
        let skipped = unknown.allows(&[(1, sends(2, "y")), ordered(2, "y")]);
        skipped.allows(&[ordered(1, "x"), (1, sent(1, 1))]);
        skipped.rejects(&[ordered(1, "z")], "comes before");
    }

    #[test]
    fn answer_matches_the_delivery() {
        let delivered = start().allows(&[(1, sends(2, "y")), ordered(1, "x")]);
        delivered.allows(&[(1, sent(1, 1))]);
        delivered.rejects(&[(1, sent(2, 1))], "but it is");
        delivered.rejects(&[(1, sent(1, 2))], "but it is");
        delivered.rejects(&[(1, refused(1, Refusal::Leaving))], "was delivered at 1");
        delivered.rejects(&[(1, refused(9, Refusal::Leaving))], "never requested");
    }
}
