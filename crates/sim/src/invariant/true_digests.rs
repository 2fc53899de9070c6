//! True digests: nodes claim to know only rumors that they know.

use super::{
    Checked, Facts, Instance, Invariant, Seen,
    numbers::{Numbers, chunks_max, rumors_in},
};
use roundelay_core::{
    gossip::{Event, Have, Message, Origin, Range},
    protocol::Input,
    stack,
};
use std::collections::BTreeMap;

/// An instance claims to know a rumor only if it has received or published it, or learned that it
/// was dropped. Others do not send a rumor to a node that claims to know it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct TrueDigests {
    known: BTreeMap<(Instance, Origin), Numbers>,
    /// The largest number that each instance's own rumors can have, counting all requests that were
    /// not refused. The answers follow the messages.
    own: BTreeMap<Instance, u64>,
    /// The numbers that each unanswered request may take, by ticket.
    asked: BTreeMap<(Instance, u64), u64>,
}

impl Invariant for TrueDigests {
    const NAME: &str = "true_digests";
    const SOURCE: &str = "docs/internals/gossip.md, Streams and Repair: the rumors that a node has";
    const PAPER: &str = "Demers et al. 1987, 1.3: anti-entropy";
    const ALLOWS_GAPS: bool = true;
    const SPANS_BRANCHES: bool = true;

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, _: &Facts) -> Checked {
        match seen {
            Seen::Input(_) if let Some((ticket, topic, payload)) = seen.publication() => {
                let chunks = chunks_max(payload.len()).max(topic.messages());
                self.asked.insert((who, ticket), chunks);
                *self.own.entry(who).or_default() += chunks;
            }
            Seen::Emitted(stack::Event::Gossip(Event::Refused { ticket, .. })) => {
                let refused = self.asked.remove(&(who, *ticket)).unwrap_or_default();
                *self.own.entry(who).or_default() -= refused;
            }
            Seen::Emitted(stack::Event::Gossip(Event::Published { ticket, .. })) => {
                self.asked.remove(&(who, *ticket));
            }
            Seen::Input(Input::Message { message: stack::Message::Gossip(message), .. }) => {
                self.on_receive(who, message);
            }
            Seen::Sent(_, stack::Message::Gossip(message)) => self.on_send(who, message)?,
            _ => {}
        }
        Ok(())
    }
}

impl TrueDigests {
    fn on_receive(&mut self, who: Instance, message: &Message) {
        let mut learn = |Range { origin, first, last }| {
            self.known.entry((who, origin)).or_default().insert(first, last);
        };
        match message {
            // A member's record is number 0 of its rumors.
            Message::Members { members, .. } => {
                for member in members {
                    let origin = Origin { node: member.name.id(), life: member.life };
                    learn(Range { origin, first: 0, last: 0 });
                }
            }
            Message::Forgotten(ranges) => ranges.iter().copied().for_each(learn),
            _ => rumors_in(message).into_iter().for_each(learn),
        }
    }

    fn on_send(&self, who: Instance, message: &Message) -> Checked {
        match message {
            Message::Digest { have, .. } | Message::Difference(have) => {
                for Have { origin, up_to, beyond } in have {
                    if let Some(last) = up_to.checked_sub(1) {
                        self.expect_known(who, *origin, 0, last)?;
                    }
                    for (first, last) in beyond {
                        self.expect_known(who, *origin, *first, *last)?;
                    }
                }
                Ok(())
            }
            Message::Known { origin, sequence } => {
                self.expect_known(who, *origin, *sequence, *sequence)
            }
            _ => rumors_in(message)
                .map_or(Ok(()), |it| self.expect_known(who, it.origin, it.first, it.last)),
        }
    }

    fn expect_known(&self, who: Instance, origin: Origin, first: u64, last: u64) -> Checked {
        let known = if origin == who.origin() {
            last <= self.own.get(&who).copied().unwrap_or(0)
        } else {
            self.known.get(&(who, origin)).is_some_and(|known| known.contains(first, last))
        };
        ensure!(known, "claims to have {first} to {last} of {origin:?}, but does not");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};
    use roundelay_core::gossip::Refusal;

    fn digest(of: u64, up_to: u64, beyond: &[(u64, u64)]) -> Line {
        let have = vec![Have { origin: origin(of), up_to, beyond: beyond.to_vec() }];
        sends_gossip(2, Message::Digest { have, answer: false })
    }

    #[test]
    fn own_received_and_dropped_are_known() {
        let gone = Message::Forgotten(vec![Range { origin: origin(2), first: 3, last: 5 }]);
        History::of(TrueDigests::default()).allows(&[
            (1, digest(1, 1, &[])),
            (1, publishes(1, "")),
            (1, digest(1, 2, &[])),
            (1, receives_gossip(2, rumor(2, 0, 1))),
            (1, receives_gossip(3, rumor(2, 2, 2))),
            (1, digest(2, 1, &[(2, 2)])),
            (1, receives_gossip(2, gone)),
            (1, digest(2, 1, &[(2, 5)])),
            (1, sends_gossip(3, rumor(2, 2, 3))),
            (1, sends_gossip(3, Message::Known { origin: origin(2), sequence: 2 })),
        ]);
    }

    #[test]
    fn unknown_rumors_are_not_claimed() {
        let start = History::of(TrueDigests::default()).allows(&[
            (1, publishes(1, "")),
            (1, gossip_event(Event::Refused { ticket: 1, reason: Refusal::Full })),
            (1, receives_gossip(2, rumor(2, 1, 1))),
        ]);
        start.rejects(&[(1, digest(2, 2, &[]))], "0 to 1");
        start.rejects(&[(1, digest(2, 0, &[(1, 2)]))], "1 to 2");
        start.rejects(&[(1, digest(1, 2, &[]))], "0 to 1");
        start.rejects(&[(1, digest(3, 1, &[]))], "0 to 0");
        let known = Message::Known { origin: origin(2), sequence: 1 };
        start.rejects(&[(3, sends_gossip(1, known))], "1 to 1");
    }
}
