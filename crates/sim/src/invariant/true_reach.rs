//! True coverage: a publisher never learns of more receivers than there are.

use super::{Checked, Facts, Instance, Invariant, Seen, numbers::rumors_in};
use roundelay_core::{
    gossip::{Event, Heard, Origin},
    id::NodeId,
    protocol::Input,
    stack,
};
use std::collections::{BTreeMap, BTreeSet};

/// A publisher that tracks the delivery of a rumor counts only nodes that have received it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct TrueReach {
    /// The nodes that have received each rumor.
    heard: BTreeMap<(Origin, u64), BTreeSet<NodeId>>,
}

impl Invariant for TrueReach {
    const NAME: &str = "true_reach";
    const SOURCE: &str = "docs/internals/gossip.md: followed rumors";
    const PAPER: &str = "Segall 1983: propagation of information with feedback";
    const SPANS_BRANCHES: bool = true;

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, _: &Facts) -> Checked {
        // A node can confirm a rumor, and crash before its application hears it.
        if let Seen::Input(Input::Message { message: stack::Message::Gossip(message), .. }) = seen
            && let Some(rumors) = rumors_in(message)
        {
            for sequence in rumors.first..=rumors.last {
                self.heard.entry((rumors.origin, sequence)).or_default().insert(who.node);
            }
        }

        let Seen::Emitted(stack::Event::Gossip(event)) = seen else { return Ok(()) };
        match event {
            Event::Heard(Heard { origin, sequence, topic, .. }) => {
                for sequence in *sequence..sequence + topic.messages() {
                    self.heard.entry((*origin, sequence)).or_default().insert(who.node);
                }
            }
            Event::HeardBy { sequence, heard: count, .. } => {
                let heard = self.heard.get(&(who.origin(), *sequence)).map_or(0, BTreeSet::len);
                let is_true = *count <= heard;
                ensure!(
                    is_true,
                    "reports number {sequence} at {count} nodes, but only {heard} have it"
                );
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};

    #[test]
    fn each_receiver_counts_once() {
        let hears = |hops| gossip_event(Event::Heard(heard(1, 1, hops, "".into())));
        let reports = |heard| {
            gossip_event(Event::HeardBy { sequence: 1, heard, lacking: 0, missing: vec![] })
        };
        let own = History::of(TrueReach::default()).allows(&[(1, hears(0)), (1, reports(1))]);
        let two = own.allows(&[(2, hears(1)), (1, reports(2))]);
        two.rejects(&[(2, hears(1)), (1, reports(3))], "only 2 have it");

        let arrival = receives(1, stack::Message::Gossip(rumor(1, 1, 1)));
        two.allows(&[(3, arrival), (1, reports(3))]);
    }
}
