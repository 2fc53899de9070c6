//! Circulation: a circulating token counts its hops, and reports each once.

use super::{Checked, Facts, Instance, Invariant, Seen};
use roundelay_core::{
    id::NodeId,
    stack,
    tokenring::{Event, Mode},
};
use std::collections::BTreeMap;

/// Each hop of a view is reported once, and hops increase by one within a view. Each hop begins
/// where the previous one ended. View 1 begins with hop 1; later views continue from a hop that
/// their members know. A token on demand reports no hops.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Circulation {
    /// For each view, the last hop and its destination.
    hops: BTreeMap<u64, (u64, NodeId)>,
}

impl Invariant for Circulation {
    const NAME: &str = "circulation";
    const SOURCE: &str =
        "docs/internals/token-ring.md, circulating mode: each hop once, and counted";
    const PAPER: &str = "Le Lann 1977: the circulating token";

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, facts: &Facts) -> Checked {
        let Seen::Emitted(&stack::Event::Lock(Event::Token { view, hop, from })) = seen else {
            return Ok(());
        };
        let current = facts.views.of(who).map(|view| (view.number, view.mode));
        let circulates = current == Some((view, Mode::Circulate));
        ensure!(circulates, "hop {hop} of view {view}, but the view is {current:?}");
        let (before, at) = match self.hops.insert(view, (hop, who.node)) {
            Some((before, at)) => (before, Some(at)),
            None if view == 1 => (0, None),
            None => (hop.saturating_sub(1), None),
        };
        ensure!(hop == before + 1, "hop {hop} after hop {before}");
        let continues = at.is_none_or(|at| at == from) && from != who.node;
        ensure!(continues, "hop {hop} comes from {from}, but the token was at {at:?}");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};

    fn token(hop: u64, from: u64) -> Line {
        lock_event(Event::Token { view: 1, hop, from: id(from) })
    }

    fn start(mode: Mode) -> History<Circulation> {
        let first = installs_view(View { mode, ..first_view(3) }, false, 0);
        History::of(Circulation::default()).allows(&[1, 2, 3].map(|n| (n, first.clone())))
    }

    #[test]
    fn hops_count_up_and_connect() {
        start(Mode::Circulate).rejects(&[(2, token(0, 1))], "hop 0");
        start(Mode::Circulate).rejects(&[(2, token(1, 2))], "from");
        let first = start(Mode::Circulate).allows(&[(2, token(1, 1))]);
        first.allows(&[(3, token(2, 2)), (1, token(3, 3)), (2, token(4, 1))]);
        first.rejects(&[(3, token(1, 2))], "after hop 1");
        first.rejects(&[(3, token(3, 2))], "after hop 1");
        first.rejects(&[(3, token(2, 1))], "comes from");
    }

    #[test]
    fn hops_continue_in_next_view() {
        let next = |n, hop, from| {
            let view = View { mode: Mode::Circulate, ..view_of(2, &[1, 2], &[]) };
            let token = lock_event(Event::Token { view: 2, hop, from: id(from) });
            [(n, installs_view(view, false, 0)), (n, token)]
        };
        let before = start(Mode::Circulate).allows(&[(2, token(1, 1)), (3, token(2, 2))]);
        let after = before.allows(&next(2, 2, 1));
        after.allows(&next(1, 3, 2));
        after.rejects(&next(1, 2, 2), "hop 2 after hop 2");
    }

    #[test]
    fn only_circulating_token_has_hops() {
        start(Mode::Rest).rejects(&[(2, token(1, 1))], "the view is");
        History::of(Circulation::default()).rejects(&[(2, token(1, 1))], "the view is None");
    }
}
