//! One token: each lock has at most one token in a view.

use super::{Checked, Facts, Instance, Invariant, Seen};
use roundelay_core::{
    id::NodeId,
    protocol::{Input, InputOf},
    stack,
    tokenring::{Body, LockName},
};
use std::collections::BTreeMap;

/// Follows each token from node to node. A pass is on its way from its first sending until the
/// receiver has the token. Repetitions and duplicates have the same number, and are the same pass
/// (H9). A token at any other place is a second one. In a new view, each token begins at one place.
/// Nodes pass and accept tokens only in their current view, and a node without a view has none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct OneToken {
    /// The place of each token, by view.
    places: BTreeMap<(u64, LockName), Place>,
    /// The lock and the sequence of the token in each pass.
    passes: BTreeMap<Pass, (LockName, u64)>,
    /// The pass that began this step.
    arrived: Option<Pass>,
    /// The tokens of each instance after its last step.
    held: BTreeMap<Instance, Vec<LockName>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Pass {
    view: u64,
    from: NodeId,
    to: NodeId,
    number: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Place {
    At(NodeId),
    Passed(Pass),
    /// Forgotten by its last holder, so that it may be created again.
    Retired,
}

impl Invariant for OneToken {
    const NAME: &str = "one_token";
    const SOURCE: &str =
        "docs/internals/token-ring.md: one token per lock and view; passing (H1, H9, H17)";
    const PAPER: &str = "Le Lann 1977; Suzuki and Kasami 1985";

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, facts: &Facts) -> Checked {
        match seen {
            Seen::Input(input) => self.arrived = arrival(who.node, input),
            Seen::Sent(to, stack::Message::Lock(message)) => {
                let Body::Pass { number, lock, token } = &message.body else { return Ok(()) };
                for to in to.peers() {
                    let pass =
                        Pass { view: message.view, from: who.node, to: *to, number: *number };
                    let is_current = facts.views.number(who) == Some(pass.view);
                    ensure!(is_current, "passes {lock} in a view that it does not use: {pass:?}");
                    self.on_pass(pass, lock, token.sequence)?;
                }
            }
            // A crashed node keeps its tokens: no other node may have them. A pass that it had
            // not sent yet never left it.
            Seen::End(end) if !end.crashed => {
                self.on_tokens(who, facts.views.number(who), end.tokens)?;
                self.arrived = None;
            }
            _ => {}
        }
        Ok(())
    }
}

impl OneToken {
    fn on_pass(&mut self, pass: Pass, lock: &LockName, sequence: u64) -> Checked {
        if let Some(first) = self.passes.get(&pass) {
            let is_same = *first == (lock.clone(), sequence);
            ensure!(is_same, "{pass:?} carried {first:?} and now {lock}, {sequence}");
            return Ok(());
        }
        self.move_token(pass.from, pass.view, lock, Place::Passed(pass))?;
        self.passes.insert(pass, (lock.clone(), sequence));
        Ok(())
    }

    fn on_tokens(&mut self, who: Instance, view: Option<u64>, held: &[&LockName]) -> Checked {
        let node = who.node;
        for lock in held {
            let without_view = || format!("{node} has a token of {lock} without using a view");
            self.move_token(node, view.ok_or_else(without_view)?, lock, Place::At(node))?;
        }
        let before = self.held.entry(who).or_default();
        if before.iter().eq(held.iter().copied()) {
            return Ok(());
        }
        let before = core::mem::replace(before, held.iter().copied().cloned().collect());
        let Some(view) = view else { return Ok(()) };
        for lock in before.into_iter().filter(|lock| !held.contains(&lock)) {
            if let Some(place) = self.places.get_mut(&(view, lock))
                && *place == Place::At(node)
            {
                *place = Place::Retired;
            }
        }
        Ok(())
    }

    /// Checks whether the token of `lock` can be at `node` now, and notes its next place.
    fn move_token(&mut self, node: NodeId, view: u64, lock: &LockName, next: Place) -> Checked {
        let verb = if next == Place::At(node) { "has" } else { "passes on" };
        match self.places.insert((view, lock.clone()), next) {
            None | Some(Place::Retired) => Ok(()),
            Some(Place::At(there)) if there == node => Ok(()),
            Some(Place::Passed(pass)) if self.arrived == Some(pass) => Ok(()),
            Some(elsewhere) => Err(format!(
                "{node} {verb} a token of {lock} in view {view}, but the token is {elsewhere:?}"
            )),
        }
    }
}

fn arrival(to: NodeId, input: &InputOf<stack::Stack>) -> Option<Pass> {
    let Input::Message { from, message: stack::Message::Lock(message) } = input else {
        return None;
    };
    let Body::Pass { number, .. } = &message.body else { return None };
    Some(Pass { view: message.view, from: *from, to, number: *number })
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};

    /// Node 1 has the token of lock "a".
    fn start() -> History<OneToken> {
        History::of(OneToken::default()).in_group(3).allows(&[(1, tokens(&["a"]))])
    }

    fn sends_pass(to: u64, name: &str) -> Line {
        sends_token(to, name, [0; 3], [0; 3])
    }

    fn receives_pass(from: u64) -> Line {
        arrives(from, sends_pass(0, "a"))
    }

    #[test]
    fn repeated_pass_moves_one_token() {
        start().allows(&[
            (1, sends_pass(2, "a")),
            (1, tokens(&[])),
            (1, sends_pass(2, "a")),
            (2, receives_pass(1)),
            (2, tokens(&["a"])),
            (2, receives_pass(1)),
            (2, tokens(&["a"])),
            (2, sends_pass(3, "a")),
            (2, tokens(&[])),
            (2, receives_pass(1)),
            (2, tokens(&[])),
            // The node passes the token on at once.
            (3, receives_pass(2)),
            (3, sends_pass(1, "a")),
            (3, tokens(&[])),
            (1, receives_pass(3)),
            (1, tokens(&["a"])),
        ]);
    }

    #[test]
    fn token_is_recreated_only_if_retired() {
        start().allows(&[(1, tokens(&[])), (2, tokens(&["a"]))]);
        start().rejects(&[(2, tokens(&["b"])), (2, tokens(&["a", "b"]))], "has a token of a");
    }

    #[test]
    fn passed_token_leaves_its_sender() {
        let passed = start().allows(&[(1, sends_pass(2, "a"))]);
        passed.rejects(&[(1, tokens(&["a"]))], "has a token of a");
        passed.rejects(&[(1, sends_pass(3, "a"))], "passes on");
        passed.rejects(&[(1, tokens(&[])), (1, sends_pass(3, "a"))], "passes on");
        passed.rejects(&[(1, sends_pass(2, "b"))], "carried");
        let on = passed.allows(&[(2, receives_pass(1)), (2, sends_pass(3, "a")), (2, tokens(&[]))]);
        on.rejects(&[(2, receives_pass(1)), (2, tokens(&["a"]))], "has a token of a");
    }

    #[test]
    fn each_view_has_its_own_token() {
        let next = start().allows(&[(2, installs_next(&[1, 2], &[], 0)), (2, tokens(&["a"]))]);
        // The node that has not heard of the new view still has the old token.
        let both = next.allows(&[(1, tokens(&["a"]))]);
        both.rejects(&[(1, installs_next(&[1, 2], &[], 0)), (1, tokens(&["a"]))], "in view 2");
    }

    #[test]
    fn tokens_need_the_current_view() {
        let passed = start().allows(&[(1, sends_pass(2, "a")), (1, tokens(&[]))]);
        let next = passed.allows(&[(2, installs_next(&[1, 2], &[], 0))]);
        next.allows(&[(2, receives_pass(1)), (2, tokens(&[]))]);
        next.rejects(&[(2, sends_pass(1, "a"))], "does not use");
        start().rejects(&[(1, is_removed()), (1, tokens(&["a"]))], "without using a view");
    }
}
