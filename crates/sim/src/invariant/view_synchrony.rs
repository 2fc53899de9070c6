//! View synchrony: all members that continue in the next view have delivered the same messages.

use super::{Checked, Facts, Instance, Invariant, Seen};
use roundelay_core::{
    multicast::{Delivery, Event},
    stack,
};
use std::collections::BTreeMap;

/// Members that continue in a view have delivered exactly the messages up to its base. No node
/// delivers more in the previous view, even if it was removed, crashed, or never heard of the new
/// view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct ViewSynchrony {
    /// The base of each view.
    bases: BTreeMap<u64, u64>,
    /// The last position that each instance has delivered, or reported as missed.
    last: BTreeMap<Instance, u64>,
    /// The last position that any instance has delivered in each view.
    ends: BTreeMap<u64, u64>,
    /// Whether the group uses the total order. Otherwise, a loss still skips positions.
    has_order: bool,
}

impl Invariant for ViewSynchrony {
    const NAME: &str = "view_synchrony";
    const SOURCE: &str = "docs/internals/multicast.md: the cut (V2, T6)";
    const PAPER: &str =
        "Birman and Joseph 1987; Chockler, Keidar and Vitenberg 2001: virtual synchrony";

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, facts: &Facts) -> Checked {
        match seen {
            Seen::Emitted(&stack::Event::View { ref view, joins, loss, position }) => {
                self.on_view(who, view.number, position, joins, loss)?;
            }
            Seen::Emitted(stack::Event::Order(event)) => {
                self.has_order = true;
                match *event {
                    Event::Delivered(Delivery { position, .. }) => {
                        self.on_delivered(who, facts.views.number(who), position)?;
                    }
                    Event::Missed { to, .. } | Event::Restored { position: to, .. } => {
                        self.last.insert(who, to);
                    }
                    _ => {}
                }
            }
            _ => {}
        }
        Ok(())
    }
}

impl ViewSynchrony {
    fn on_view(&mut self, who: Instance, view: u64, base: u64, joins: bool, loss: bool) -> Checked {
        self.bases.insert(view, base);
        if let Some(end) = view.checked_sub(1).and_then(|before| self.ends.get(&before)) {
            ensure!(*end <= base, "view {view} begins at {base}, but {end} was delivered before");
        }
        let last = self.last.get(&who).copied().unwrap_or(0);
        if view == 1 || loss {
            // Lost positions are skipped.
            self.last.insert(who, last.max(base));
        } else if !joins && self.has_order {
            ensure!(last == base, "view {view} begins at {base}, but it has delivered {last}");
        }
        Ok(())
    }

    fn on_delivered(&mut self, who: Instance, view: Option<u64>, position: u64) -> Checked {
        self.last.insert(who, position);
        // A node without a view catches up with delivered messages.
        let Some(view) = view else { return Ok(()) };
        if let Some(base) = self.bases.get(&(view + 1)) {
            ensure!(
                position <= *base,
                "delivers {position} in view {view}, which ends with {base}"
            );
        }
        let end = self.ends.entry(view).or_default();
        *end = (*end).max(position);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};

    /// Nodes 1 to 3 use view 1, and node 1 has delivered a message.
    fn start() -> History<ViewSynchrony> {
        History::of(ViewSynchrony::default()).in_group(3).allows(&[(1, delivers(1, 5, 1, 1, "x"))])
    }

    #[test]
    fn survivors_deliver_exactly_the_cut() {
        let (x, y) = (|| delivers(1, 5, 1, 1, "x"), || delivers(2, 6, 2, 1, "y"));
        let next = |n, base| (n, installs_next(&[1, 2], &[], base));
        start().rejects(&[next(2, 0)], "1 was delivered before");
        let decided = start().allows(&[next(1, 1)]);
        decided.allows(&[(2, x()), next(2, 1), (2, y())]);
        decided.rejects(&[next(2, 1)], "has delivered 0");
        decided.rejects(&[(3, x()), (3, y())], "delivers 2 in view 1");
        // A removed member may have less, and catch up later.
        decided.allows(&[(3, is_removed()), (3, x()), (3, y())]);
    }

    #[test]
    fn joiner_may_catch_up_later() {
        start().allows(&[(1, installs_next(&[1, 2], &[4], 1)), (4, joins_next(&[1, 2], &[4], 1))]);
    }
}
