//! Causal order: a reply never precedes the message that it replies to.

use super::{
    Checked, Facts, Instance, Invariant, Seen,
    views::{Stream, Views},
};
use roundelay_core::{
    multicast::{Body, Delivery, Event},
    stack,
};
use std::collections::BTreeMap;

/// If a member has sent or delivered *m* before it sends *m′*, then *m* precedes *m′* in the total
/// order. The check uses vector clocks (Birman, Schiper, Stephenson 1991), which the protocol does
/// not have. Within a view, it also covers messages that the member has only acknowledged. The cut
/// at the end of a view may contain *m′* without those.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct CausalOrder {
    /// The causal past of each instance.
    past: BTreeMap<Instance, Past>,
    /// The causal past of each message that was sent, but is not ordered yet.
    in_flight: BTreeMap<(Stream, u64), Past>,
    /// The number of ordered messages of each sender.
    ordered: Known,
    /// The position and the error of a delivery in this step that only a cut can justify.
    pending: Option<(u64, String)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Past {
    /// The messages that the instance has delivered, or has sent since it last joined.
    certain: Known,
    delivered: Known,
    /// The messages that the instance has acknowledged in its current view.
    acknowledged: Known,
}

/// The number of messages of each sender.
type Known = BTreeMap<Stream, u64>;

impl Invariant for CausalOrder {
    const NAME: &str = "causal_order";
    const SOURCE: &str = "docs/internals/multicast.md: FIFO and causal order";
    const PAPER: &str = "Lamport 1978: happened before; Birman, Schiper and Stephenson 1991";

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, facts: &Facts) -> Checked {
        match seen {
            Seen::Input(_) => self.pending = None,
            Seen::Sent(_, stack::Message::Order(message)) => {
                self.on_send(who, message.view, &message.body, &facts.views);
            }
            Seen::Emitted(stack::Event::Order(Event::Delivered(delivery))) => {
                self.on_delivered(who, delivery, &facts.views)?;
            }
            Seen::Emitted(stack::Event::View { position, joins, .. }) => {
                let past = self.past.entry(who).or_default();
                past.acknowledged.clear();
                // Messages that were lost before are sent again as new ones.
                if *joins {
                    past.certain.clone_from(&past.delivered);
                }
                self.pending.take_if(|(delivered, _)| *delivered <= *position);
            }
            Seen::End(end) if !end.crashed => {
                return self.pending.take().map_or(Ok(()), |(_, reason)| Err(reason));
            }
            _ => {}
        }
        Ok(())
    }
}

impl CausalOrder {
    fn on_send(&mut self, who: Instance, view: u64, body: &Body, views: &Views) {
        // A node without a view sends no ordered messages.
        let view = views.of(who).filter(|current| current.number == view);
        let Some((view, me)) = view.zip(views.position(who)) else { return };
        let own = (who.node, view.members[me].incarnation);
        let past = self.past.entry(who).or_default();
        match body {
            Body::Data { sequence, .. } => {
                let is_new = |known: &Known| known.get(&own).is_none_or(|last| sequence > last);
                if is_new(&past.certain) && is_new(&self.ordered) {
                    self.in_flight.entry((own, *sequence)).or_insert_with(|| past.clone());
                    past.certain.insert(own, *sequence);
                }
            }
            // An acknowledged message has been received.
            Body::Clock { received, .. } => {
                for (member, received) in view.members.iter().zip(received) {
                    let stream = (member.id, member.incarnation);
                    raise(&mut past.acknowledged, stream, *received);
                }
            }
            _ => {}
        }
    }

    fn on_delivered(&mut self, who: Instance, delivery: &Delivery, views: &Views) -> Checked {
        let Delivery { sender, incarnation, sequence, position, .. } = *delivery;
        let stream = (sender, incarnation);
        let past = self.past.entry(who).or_default();
        raise(&mut past.certain, stream, sequence);
        raise(&mut past.delivered, stream, sequence);
        // Another member has delivered it at the same position before.
        if self.ordered.get(&stream).is_some_and(|last| sequence <= *last) {
            return Ok(());
        }
        // A member that is alone sends nothing, so the past of its messages is unknown.
        let known = self.in_flight.remove(&(stream, sequence)).unwrap_or_default();
        let what = |missing| format!("{delivery:?} depends on {missing}");
        // A member that has just joined delivers messages of earlier views, which have ended with a
        // cut.
        let is_of_this_view = views.base(who).is_some_and(|base| position > base);
        if let Some(missing) = self.missing(&known.acknowledged).filter(|_| is_of_this_view) {
            self.pending = Some((position, what(missing)));
        }
        let certain = self.missing(&known.certain).map(what);
        self.ordered.insert(stream, sequence);
        certain.map_or(Ok(()), Err)
    }

    /// Returns the first known message that is not ordered yet.
    fn missing(&self, known: &Known) -> Option<String> {
        let had = |stream| self.ordered.get(stream).copied().unwrap_or(0);
        let missing = known.iter().find(|(stream, known)| **known > had(stream));
        missing.map(|(stream, known)| {
            format!("{known} messages of {stream:?}, but comes after {}", had(stream))
        })
    }
}

fn raise(known: &mut Known, stream: Stream, sequence: u64) {
    let known = known.entry(stream).or_default();
    *known = (*known).max(sequence);
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};

    fn start() -> History<CausalOrder> {
        History::of(CausalOrder::default()).in_group(2)
    }

    #[test]
    fn concurrent_messages_have_any_order() {
        start().allows(&[
            (1, sends_data(1, 5, "x")),
            (2, sends_data(1, 4, "y")),
            (1, delivers(1, 4, 2, 1, "y")),
            (1, delivers(2, 5, 1, 1, "x")),
            (1, sends_data(2, 6, "z")),
            (2, delivers(1, 4, 2, 1, "y")),
            (2, delivers(2, 5, 1, 1, "x")),
            (2, delivers(3, 6, 1, 2, "z")),
        ]);
    }

    #[test]
    fn acknowledged_message_comes_first() {
        let x = (1, sends_data(1, 5, "x"));
        let sent =
            start().allows(&[x, (2, sends_clock(1, 0, &[1, 0])), (2, sends_data(1, 4, "y"))]);
        let delivered = sent.allows(&[(1, delivers(1, 4, 2, 1, "y"))]);
        delivered.rejects(&[(1, end(1, 2))], "depends on 1 messages of");
        // The cut at the end of a view need not contain the acknowledged message.
        delivered.allows(&[(1, installs_next(&[1], &[], 1)), (1, end(1, 2))]);
        let joined = sent.allows(&[(3, joins_next(&[1], &[3], 1))]);
        joined.allows(&[(3, delivers(1, 4, 2, 1, "y")), (3, end(1, 2))]);
    }

    #[test]
    fn earlier_own_message_comes_first() {
        let sent = start().allows(&[(1, sends_data(1, 5, "x")), (1, sends_data(2, 6, "y"))]);
        let reply = sent.allows(&[(2, delivers(1, 5, 1, 1, "x")), (2, sends_data(1, 4, "z"))]);
        reply.allows(&[(2, delivers(2, 4, 2, 1, "z"))]);
        sent.rejects(&[(2, delivers(1, 6, 1, 2, "y"))], "depends on 1 messages of");
    }

    #[test]
    fn acknowledged_message_ends_with_view() {
        start().allows(&[
            (1, sends_data(1, 5, "x")),
            (2, sends_clock(5, 0, &[1, 0])),
            (2, installs_next(&[2], &[], 0)),
            (2, in_view(2, sends_data(1, 6, "y"))),
            (2, delivers(1, 6, 2, 1, "y")),
        ]);
    }
}
