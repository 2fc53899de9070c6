//! Uniformity: members deliver only messages that cannot be lost.

use super::{Checked, Facts, Instance, Invariant, Seen};
use roundelay_core::{
    multicast::{Delivery, Event},
    stack,
};
use std::collections::BTreeMap;

/// Before a member delivers a message, a strict majority of its view has received it completely and
/// without gaps, before promising to end the view. Otherwise, the message must be in the cut of the
/// next view, which the member installs in the same step. Members that have left or crashed still
/// count.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Uniformity {
    /// For each view and position, the last message of this sender that a majority is known to
    /// have.
    safe: BTreeMap<(u64, usize), u64>,
    /// The position and the error of a delivery in this step that only a cut can justify.
    pending: Option<(u64, String)>,
}

impl Invariant for Uniformity {
    const NAME: &str = "uniformity";
    const SOURCE: &str = "docs/internals/multicast.md: uniform agreement (T3)";
    const PAPER: &str = "Hadzilacos and Toueg 1994: uniform agreement";

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, facts: &Facts) -> Checked {
        match seen {
            Seen::Input(_) => self.pending = None,
            Seen::Emitted(stack::Event::Order(Event::Delivered(delivery))) => {
                self.on_delivered(who, delivery, facts);
            }
            Seen::Emitted(stack::Event::View { position, .. }) => {
                self.pending.take_if(|(delivered, _)| *delivered <= *position);
            }
            // The cut is unknown if the instance ends before it installs the next view.
            Seen::End(end) if !end.crashed => {
                return self.pending.take().map_or(Ok(()), |(_, reason)| Err(reason));
            }
            _ => {}
        }
        Ok(())
    }
}

impl Uniformity {
    fn on_delivered(&mut self, who: Instance, delivery: &Delivery, facts: &Facts) {
        let Delivery { sender, incarnation, sequence, position, .. } = *delivery;
        // A node without a view, or a recent joiner, catches up with messages that members have
        // delivered.
        let Some(view) = facts.views.of(who) else { return };
        if facts.views.base(who).is_some_and(|base| position <= base) {
            return;
        }
        let (number, members) = (view.number, view.len());
        let at = view.position(sender);
        let Some(sender) = at.filter(|at| view.members[*at].incarnation == incarnation) else {
            let what = format!("delivers {delivery:?} in view {number} without its sender");
            self.pending = Some((position, what));
            return;
        };
        let safe = self.safe.entry((number, sender)).or_default();
        if sequence <= *safe {
            return;
        }
        // T3: more than half of all members are needed; there is no tie-break.
        let holders = facts.arrivals.holders(number, sender, sequence);
        if 2 * holders > members {
            *safe = sequence;
        } else {
            let what = format!("only {holders} of {members} members have {delivery:?}");
            self.pending = Some((position, what));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};

    fn group(size: u64) -> History<Uniformity> {
        History::of(Uniformity::default()).in_group(size)
    }

    /// Node `n` receives the first message of node 1.
    fn gets_x(n: u64) -> (u64, Line) {
        (n, arrives(1, sends_data(1, 5, "x")))
    }

    /// Node `n` delivers that message, and ends its step.
    fn delivers_x(n: u64) -> [(u64, Line); 2] {
        [(n, delivers(1, 5, 1, 1, "x")), (n, end(1, 2))]
    }

    #[test]
    fn delivery_needs_a_strict_majority() {
        let half = group(4).allows(&[(1, sends_data(1, 5, "x")), gets_x(2)]);
        half.rejects(&delivers_x(1), "only 2 of 4");
        half.allows(&[gets_x(2), gets_x(2)]).rejects(&delivers_x(1), "only 2 of 4");
        half.allows(&[gets_x(3)]).allows(&delivers_x(1)).allows(&delivers_x(4));
    }

    #[test]
    fn message_counts_only_during_its_view() {
        let late = group(4).allows(&[gets_x(3), (2, promises()), gets_x(2)]);
        late.rejects(&delivers_x(1), "only 2 of 4");
        let early = [(1, installs(2)), gets_x(2), (2, installs(2))];
        History::of(Uniformity::default()).allows(&early).rejects(&delivers_x(1), "only 1 of 2");
    }

    #[test]
    fn cut_needs_no_majority() {
        let delivered = group(4).allows(&[gets_x(2), (1, delivers(1, 5, 1, 1, "x"))]);
        let next = |position| [(1, installs_next(&[1, 2, 3], &[], position)), (1, end(1, 2))];
        delivered.allows(&next(1));
        delivered.rejects(&next(0), "only 2 of 4");
    }

    #[test]
    fn message_needs_all_its_chunks() {
        let chunk = |index| (2, arrives(1, sends_chunk(1, 5, index)));
        group(2).allows(&[chunk(1), chunk(0)]).allows(&delivers_x(1));
        group(2).allows(&[chunk(1), chunk(1)]).rejects(&delivers_x(1), "only 1 of 2");
    }

    #[test]
    fn message_after_a_gap_does_not_count() {
        let gap = group(2).allows(&[(2, arrives(1, sends_data(2, 6, "y")))]);
        let delivers_y = [(1, delivers(1, 6, 1, 2, "y")), (1, end(1, 2))];
        gap.allows(&[gets_x(2)]).allows(&delivers_y);
        gap.rejects(&delivers_y, "only 1 of 2");
    }
}
