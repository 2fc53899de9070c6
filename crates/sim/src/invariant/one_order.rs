//! Total order: all members deliver the same messages at the same positions.

use super::{Checked, Facts, Instance, Invariant, Seen};
use roundelay_core::{
    id::NodeId,
    multicast::{Delivery, Event},
    stack,
};
use std::collections::BTreeMap;

/// Every instance delivers a contiguous part of one total order, including instances that crashed,
/// left or were removed. Members of the first view begin with the first message, and others
/// anywhere. Gaps are allowed only if they are reported. Each message has one position, and times
/// increase within a view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct OneOrder {
    /// For each position, the message, and the view of its first delivery, if known.
    order: BTreeMap<u64, (Delivery, Option<u64>)>,
    /// The position of each message, by sender, incarnation and sequence.
    positions: BTreeMap<(NodeId, u64, u64), u64>,
    /// The last position of each instance.
    delivered: BTreeMap<Instance, u64>,
}

impl Invariant for OneOrder {
    const NAME: &str = "one_order";
    const SOURCE: &str =
        "docs/internals/multicast.md: uniform total order, integrity (T6, T8, T10)";
    const PAPER: &str = "Défago, Schiper and Urbán 2004, section 2: uniform total order";
    const ALLOWS_GAPS: bool = true;
    const SPANS_BRANCHES: bool = true;

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, facts: &Facts) -> Checked {
        // A node can catch up on another branch, and then continue on this one.
        if facts.is_elsewhere {
            self.delivered.extend(new_position(seen).map(|position| (who, position)));
            return Ok(());
        }

        match seen {
            Seen::Emitted(stack::Event::View { view, joins: false, position, .. })
                if view.number == 1 =>
            {
                self.delivered.insert(who, *position);
            }
            Seen::Emitted(stack::Event::Order(Event::Delivered(delivery))) => {
                self.on_delivered(who, delivery, facts.views.number(who))?;
            }
            Seen::Emitted(stack::Event::Order(Event::Missed { from, to })) => {
                let next = self.delivered.insert(who, *to).map(|last| last + 1);
                let follows = next.is_none_or(|next| next == *from) && from <= to;
                ensure!(follows, "has missed {from} to {to}, but the next is {next:?}");
            }
            Seen::Emitted(stack::Event::Order(Event::Restored { position, .. })) => {
                let last = self.delivered.insert(who, *position);
                ensure!(
                    last < Some(*position),
                    "is given the state at {position}, but has {last:?}"
                );
            }
            Seen::Emitted(stack::Event::Order(Event::Sent { position, ticket })) => {
                // `Sent` means that a majority has the message, so its position must be known.
                let known = self.delivered.get(&who).is_some_and(|last| position <= last);
                let there = self.order.get(position).filter(|_| known);
                let is_own = there.is_some_and(|(delivery, _)| delivery.sender == who.node);
                ensure!(is_own, "reports ticket {ticket} at {position}, which is not its position");
            }
            _ => {}
        }
        Ok(())
    }
}

impl OneOrder {
    fn on_delivered(&mut self, who: Instance, delivery: &Delivery, view: Option<u64>) -> Checked {
        let Delivery { position, sender, incarnation, sequence, .. } = *delivery;
        let last = self.delivered.insert(who, position);
        let follows = position > 0 && last.is_none_or(|last| position == last + 1);
        ensure!(follows, "position {position} follows {last:?}");
        if let Some((there, _)) = self.order.get(&position) {
            ensure!(there == delivery, "delivers {delivery:?}, but others delivered {there:?}");
            return Ok(());
        }
        let first = *self.positions.entry((sender, incarnation, sequence)).or_insert(position);
        ensure!(first == position, "delivers {delivery:?}, which already has position {first}");
        if let Some((before, its_view)) = self.order.get(&(position - 1))
            && view.is_some()
            && view == *its_view
        {
            // Times are equal only for different senders, whose order is not checked here.
            let is_later = before.time < delivery.time
                || before.time == delivery.time && before.sender != sender;
            ensure!(is_later, "delivers {delivery:?} after {before:?}, whose time is not smaller");
        }
        self.order.insert(position, (delivery.clone(), view));
        Ok(())
    }
}

pub(super) fn new_position(seen: Seen<'_>) -> Option<u64> {
    let Seen::Emitted(stack::Event::Order(event)) = seen else { return None };
    match event {
        Event::Delivered(Delivery { position, .. }) | Event::Restored { position, .. } => {
            Some(*position)
        }
        Event::Missed { to, .. } => Some(*to),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};

    /// Node 1 has delivered its own message "x" at position 1, with time 5.
    fn start() -> History<OneOrder> {
        History::of(OneOrder::default()).in_group(2).allows(&[(1, delivers(1, 5, 1, 1, "x"))])
    }

    #[test]
    fn each_position_has_one_message() {
        start().rejects(&[(2, delivers(1, 6, 2, 1, "y"))], "but others delivered");
        start().rejects(&[(2, delivers(1, 5, 1, 1, "z"))], "but others delivered");
        start().rejects(&[(1, delivers(2, 9, 1, 1, "x"))], "already has position 1");
    }

    #[test]
    fn positions_are_contiguous() {
        start().rejects(&[(1, delivers(3, 6, 1, 2, "y"))], "position 3 follows Some(1)");
        start().rejects(&[(1, delivers(1, 5, 1, 1, "x"))], "position 1 follows Some(1)");
        start().rejects(&[(2, delivers(2, 5, 1, 1, "x"))], "position 2 follows Some(0)");
    }

    #[test]
    fn position_counts_on_all_branches() {
        let elsewhere = start().on_other_branch(true).allows(&[(1, delivers(2, 6, 2, 1, "y"))]);
        let back = elsewhere.on_other_branch(false);

        back.allows(&[(1, order_event(Event::Missed { from: 3, to: 9 }))]);
        back.rejects(&[(1, order_event(Event::Missed { from: 4, to: 9 }))], "has missed");
    }

    #[test]
    fn times_increase_within_a_view() {
        let earlier = [(1, delivers(2, 4, 2, 1, "y"))];
        start().rejects(&earlier, "whose time is not smaller");
        start().allows(&[(1, installs_next(&[1, 2], &[], 1))]).allows(&earlier);
    }

    #[test]
    fn sender_learns_its_own_position() {
        let sent = |position| order_event(Event::Sent { ticket: 1, position });
        let y = delivers(2, 6, 2, 1, "y");
        start().allows(&[(1, y.clone()), (2, delivers(1, 5, 1, 1, "x")), (2, y), (2, sent(2))]);
        start().rejects(&[(2, delivers(1, 5, 1, 1, "x")), (2, sent(1))], "not its position");
        start().rejects(&[(1, sent(2))], "not its position");
    }

    #[test]
    fn reported_gaps_are_allowed() {
        let missed = |from, to| order_event(Event::Missed { from, to });
        let restored = |position| order_event(Event::Restored { position, state: "".into() });
        let (y, z) = (|| delivers(2, 6, 2, 1, "y"), || delivers(3, 7, 2, 2, "z"));
        let three = start().allows(&[(1, y()), (1, z())]);
        three.allows(&[(3, y())]);
        three.allows(&[(3, missed(1, 1)), (3, y()), (3, missed(3, 9))]);
        three.allows(&[(2, missed(1, 2)), (2, z())]);
        three.rejects(&[(3, missed(1, 2)), (3, y())], "position 2 follows Some(2)");
        three.rejects(&[(2, missed(2, 2))], "has missed");
        three.allows(&[(3, restored(2)), (3, z())]);
        three.rejects(&[(1, restored(3))], "has Some(3)");
    }
}
