//! Ordered rumors: a node that asks for order receives the rumors of an origin in sequence, with
//! all gaps reported.

use super::{Checked, Facts, Instance, Invariant, Seen, numbers::chunks_max};
use roundelay_core::{
    gossip::{Event, Heard, Origin},
    stack,
};
use std::collections::BTreeMap;

/// No rumor is delivered after a later one of the same origin, and every skipped rumor is reported.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct RumorsInOrder {
    /// The last rumor of each origin that an instance has delivered.
    delivered: BTreeMap<(Instance, Origin), u64>,
}

impl Invariant for RumorsInOrder {
    const NAME: &str = "rumors_in_order";
    const SOURCE: &str = "docs/internals/gossip.md: in order";
    const PAPER: &str = "Hadzilacos and Toueg 1994: FIFO order";
    const ALLOWS_GAPS: bool = true;
    const SPANS_BRANCHES: bool = true;

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, _: &Facts) -> Checked {
        let Seen::Emitted(stack::Event::Gossip(Event::InOrder { missed, heard })) = seen else {
            return Ok(());
        };
        let Heard { origin, sequence, topic, payload, .. } = heard;
        let last = sequence + topic.messages() - 1;
        // Earlier rumors may have been delivered before the application asked for order.
        let Some(before) = self.delivered.insert((who, *origin), last) else { return Ok(()) };
        ensure!(*sequence > before, "receives number {sequence} of {origin:?} after {before}");
        let chunks = (sequence - before).checked_sub(*missed);
        if chunks.is_some_and(|chunks| (1..=chunks_max(payload.len())).contains(&chunks)) {
            return Ok(());
        }
        Err(format!(
            "receives number {sequence} of {origin:?} after {before}, with {missed} reported as missing"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};
    use roundelay_core::gossip::PIECE_BYTES_MIN;

    fn in_order(of: u64, missed: u64, sequence: u64, bytes: usize) -> Line {
        gossip_event(Event::InOrder {
            missed,
            heard: heard(of, sequence, 1, vec![0; bytes].into()),
        })
    }

    /// Node 1 has delivered rumor 7 of node 2.
    fn start() -> History<RumorsInOrder> {
        History::of(RumorsInOrder::default()).allows(&[(1, in_order(2, 0, 7, 1))])
    }

    #[test]
    fn sequences_of_each_origin_increase() {
        start().allows(&[
            (1, in_order(2, 0, 8, 1)),
            (2, in_order(2, 0, 1, 1)),
            (1, in_order(3, 0, 1, 1)),
            (1, in_order(2, 0, 11, 3 * PIECE_BYTES_MIN)),
            (1, in_order(2, 5, 17, 1)),
        ]);
        for sequence in [6, 7] {
            start().rejects(&[(1, in_order(2, 0, sequence, 1))], "after 7");
        }
    }

    #[test]
    fn gaps_are_reported_exactly() {
        for missed in [0, 2, 9] {
            start().rejects(&[(1, in_order(2, missed, 9, 1))], "as missing");
        }
    }
}
