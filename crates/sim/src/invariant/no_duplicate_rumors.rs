//! No duplicate rumors: a node receives each published rumor at most once, and unchanged.

use super::{Checked, Facts, Instance, Invariant, Seen, numbers::chunks_max};
use bytes::Bytes;
use roundelay_core::{
    gossip::{Block, Event, Heard, Origin, Topic},
    stack,
};
use std::collections::{BTreeMap, BTreeSet};

/// Each instance receives a rumor at most once, as it was published. It receives its own rumors
/// without a hop.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct NoDuplicateRumors {
    /// Requests to publish a rumor that have no answer yet, by ticket.
    asked: BTreeMap<(Origin, u64), Vec<Bytes>>,
    published: BTreeMap<Origin, BTreeMap<u64, Bytes>>,
    heard: BTreeSet<(Instance, Origin, u64)>,
}

impl Invariant for NoDuplicateRumors {
    const NAME: &str = "no_duplicate_rumors";
    const SOURCE: &str = "docs/internals/gossip.md: once";
    const PAPER: &str = "Demers et al. 1987; Leitão, Pereira and Rodrigues 2007 (Plumtree)";
    const SPANS_BRANCHES: bool = true;

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, _: &Facts) -> Checked {
        let own = who.origin();
        match seen {
            Seen::Input(_) if let Some((ticket, topic, payload)) = seen.publication() => {
                self.asked.insert((own, ticket), contents(topic, &payload).collect());
            }
            Seen::Emitted(stack::Event::Gossip(event)) => match event {
                Event::Heard(heard) => self.on_heard(who, heard)?,
                Event::Refused { ticket, .. } => {
                    let asked = self.asked.remove(&(own, *ticket));
                    ensure!(asked.is_some(), "refuses ticket {ticket}, which was never requested");
                }
                Event::Published { ticket, sequence } => {
                    self.on_published(own, *ticket, *sequence)?;
                }
                _ => {}
            },
            _ => {}
        }
        Ok(())
    }
}

impl NoDuplicateRumors {
    /// Notes the number of a rumor. A large rumor takes several numbers, and is known by the last
    /// one.
    fn on_published(&mut self, own: Origin, ticket: u64, sequence: u64) -> Checked {
        let published = self.published.entry(own).or_default();
        let before = published.last_key_value().map_or(0, |(sequence, _)| *sequence);
        let fits = |it: &Vec<Bytes>| {
            (1..=chunks_max(it[0].len())).contains(&sequence.saturating_sub(before))
        };
        let Some(contents) = self.asked.remove(&(own, ticket)).filter(fits) else {
            return Err(format!("reports ticket {ticket} as number {sequence}, after {before}"));
        };
        published.extend((sequence..).zip(contents));
        Ok(())
    }

    fn on_heard(&mut self, who: Instance, heard: &Heard) -> Checked {
        let Heard { origin, name, sequence, hops, topic, payload } = heard;
        // The id stands in for the name until the record of the origin arrives.
        let is_named = name.id() == origin.node || name.as_str() == origin.node.to_string();
        ensure!(is_named, "{origin:?} is not called {name}");
        let hops_fit = (*hops == 0) == (*origin == who.origin());
        ensure!(hops_fit, "receives number {sequence} of {origin:?} after {hops} hops");

        let all =
            self.published.get(origin).ok_or_else(|| format!("{origin:?} never sent anything"))?;
        for (sequence, received) in (*sequence..).zip(contents(topic, payload)) {
            let is_new = self.heard.insert((who, *origin, sequence));
            ensure!(is_new, "receives number {sequence} of {origin:?} again");

            let sent =
                all.get(&sequence).ok_or_else(|| format!("number {sequence} was never sent"))?;
            ensure!(
                *sent == received,
                "number {sequence} says {received:?} but was sent as {sent:?}"
            );
        }
        Ok(())
    }
}

fn contents<'a>(topic: &'a Topic, payload: &'a Bytes) -> impl Iterator<Item = Bytes> {
    let block = Block::of(topic, payload);
    (0..block.count()).map(move |index| content(topic, block.payload(index)))
}

/// Combines the topic and the payload of a rumor. Neither may change.
fn content(topic: &Topic, payload: &[u8]) -> Bytes {
    if topic.is_default() {
        return Bytes::copy_from_slice(payload);
    }
    [topic.as_str().as_bytes(), b": ", payload].concat().into()
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};

    fn published(ticket: u64, sequence: u64) -> Line {
        gossip_event(Event::Published { ticket, sequence })
    }

    fn hears(sequence: u64, hops: u32, text: &'static str) -> Line {
        gossip_event(Event::Heard(heard(1, sequence, hops, text.into())))
    }

    /// Node 1 has published "x" as number 1.
    fn start() -> History<NoDuplicateRumors> {
        let start = History::of(NoDuplicateRumors::default());
        start.allows(&[(1, publishes(7, "x")), (1, published(7, 1))])
    }

    #[test]
    fn rumors_arrive_once_in_any_order() {
        let two =
            start().allows(&[(1, hears(1, 0, "x")), (1, publishes(8, "y")), (1, published(8, 2))]);
        let both = two.allows(&[(2, hears(2, 1, "y")), (2, hears(1, 3, "x"))]);
        both.rejects(&[(2, hears(1, 2, "x"))], "again");
    }

    #[test]
    fn rumors_arrive_as_published() {
        let nothing = History::of(NoDuplicateRumors::default());
        nothing.rejects(&[(2, hears(1, 1, "x"))], "never sent anything");
        start().rejects(&[(2, hears(2, 1, "x"))], "never sent");
        start().rejects(&[(2, hears(1, 1, "z"))], "was sent as");
        let other_topic = Heard { topic: Topic::new("y").unwrap(), ..heard(1, 1, 1, "x".into()) };
        start().rejects(&[(2, gossip_event(Event::Heard(other_topic)))], "was sent as");
    }

    #[test]
    fn only_own_rumors_have_no_hops() {
        start().rejects(&[(1, hears(1, 2, "x"))], "after 2 hops");
        start().rejects(&[(2, hears(1, 0, "x"))], "after 0 hops");
    }

    #[test]
    fn ticket_gets_the_next_number() {
        start().rejects(&[(2, publishes(7, "x")), (2, published(7, 2))], "as number 2");
        start().rejects(&[(1, published(8, 2))], "as number 2");
    }
}
