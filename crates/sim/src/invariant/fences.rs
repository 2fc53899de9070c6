//! Fencing tokens: each grant of a lock has a larger one than the previous grant.

use super::{Checked, Facts, Instance, Invariant, Seen};
use roundelay_core::{
    stack,
    tokenring::{Event, LockName},
};
use std::collections::BTreeMap;

/// The number of bits that count the grants of a view.
const SEQUENCE_BITS: u32 = 40;

/// The fences of a lock increase strictly in the order of its grants, across all views, and contain
/// the view of the grant. This requires that clocks differ by no more than the lease permits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Fences {
    last: BTreeMap<LockName, u64>,
}

impl Invariant for Fences {
    const NAME: &str = "fences";
    const SOURCE: &str = "docs/internals/token-ring.md: fences (H10)";
    const PAPER: &str = "Burrows 2006 (Chubby), 2.4: sequencers";

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, facts: &Facts) -> Checked {
        let Seen::Emitted(stack::Event::Lock(Event::Granted { lock, fence, .. })) = seen else {
            return Ok(());
        };
        let view = facts.views.number(who);
        let (before, sequence) = (*fence >> SEQUENCE_BITS, *fence & ((1 << SEQUENCE_BITS) - 1));
        let fits = view == Some(before + 1) && sequence > 0;
        ensure!(fits, "grants {lock} with fence {fence}, which does not belong to view {view:?}");
        if let Some(last) = self.last.insert(lock.clone(), *fence) {
            ensure!(last < *fence, "grants {lock} with fence {fence} after fence {last}");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};

    #[test]
    fn fences_of_each_lock_increase() {
        let start = History::of(Fences::default()).in_group(3).allows(&[(1, granted("a", 1, 4))]);
        start.allows(&[(1, granted("b", 2, 1)), (2, granted("a", 1, 5))]);
        start.rejects(&[(2, granted("a", 1, 4))], "fence 4 after fence 4");
        start.rejects(&[(1, granted("a", 2, 3))], "fence 3 after fence 4");
    }

    #[test]
    fn fence_contains_its_view() {
        let fence = (1 << SEQUENCE_BITS) + 1;
        let start = History::of(Fences::default());
        start.rejects(&[(1, granted("a", 1, 1))], "does not belong to view None");
        let first = start.in_group(3);
        for wrong in [0, 1 << SEQUENCE_BITS, fence] {
            first.rejects(&[(1, granted("a", 1, wrong))], "does not belong to view Some(1)");
        }
        let next = first.allows(&[(1, granted("a", 1, 7)), (2, installs_next(&[1, 2], &[], 0))]);
        next.rejects(&[(2, granted("a", 1, fence)), (1, granted("a", 2, 8))], "fence 8 after");
        next.rejects(&[(2, granted("a", 1, 8))], "does not belong to view Some(2)");
    }
}
