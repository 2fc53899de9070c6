//! Ring order: a token goes to the next member that requests it.

use super::{
    Checked, Facts, Instance, Invariant, Seen,
    reach::{Passes, circulates, ring_from},
};
use roundelay_core::{
    id::NodeId,
    protocol::{Input, InputOf},
    stack,
    tokenring::{Body, LockName, Timer, Token, home},
};

/// A token on demand goes to the first member in ring order that requests it according to the
/// token's own vectors. Only unreachable members are skipped. Without a request, the token goes
/// only to a member that asks with `try`, or after a while to its home. A circulating token goes to
/// the successor, and waits for it. No token goes to an unreachable member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct RingOrder {
    passes: Passes,
    /// The lock and the requester of the `try` that began this step.
    tried: Option<(LockName, usize)>,
    /// Whether the timer for idle locks began this step.
    is_idle_check: bool,
}

impl Invariant for RingOrder {
    const NAME: &str = "ring_order";
    const SOURCE: &str = "docs/internals/token-ring.md, on demand (§5, rule 3; H16)";
    const PAPER: &str = "Le Lann 1977; Suzuki and Kasami 1985: the token's two vectors";

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, facts: &Facts) -> Checked {
        match seen {
            Seen::Input(input) => {
                self.tried = try_request(input);
                self.is_idle_check = matches!(input, Input::Timer(stack::Timer::Lock(Timer::Idle)));
            }
            Seen::Sent(to, stack::Message::Lock(message)) => {
                let Body::Pass { number, lock, token } = &message.body else { return Ok(()) };
                for to in to.peers() {
                    if self.passes.insert(message.view, who, *to, *number) {
                        self.on_pass(who, *to, lock, token, facts)?;
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }
}

impl RingOrder {
    fn on_pass(
        &self,
        who: Instance,
        to: NodeId,
        lock: &LockName,
        token: &Token,
        facts: &Facts,
    ) -> Checked {
        let Some(view) = facts.views.of(who) else {
            return Err(format!("passes {lock} before it uses a view"));
        };
        let (Some(me), Some(at)) = (view.position(who.node), view.position(to)) else {
            return Err(format!("passes {lock} to {to}, which is not a member"));
        };
        let reaches = |at: usize| facts.reach.reaches(who, view.members[at].id);
        ensure!(reaches(at), "passes {lock} to {to}, which it cannot reach");
        let next = if circulates(view, lock) {
            ring_from(view, me).next()
        } else {
            let wants = |at: &usize| reaches(*at) && token.wanted[*at] > token.served[*at];
            let has_tried = self.tried == Some((lock.clone(), at));
            let goes_home = self.is_idle_check && home(view, lock) == at;
            ring_from(view, me).find(wants).or((has_tried || goes_home).then_some(at))
        };
        if next == Some(at) {
            return Ok(());
        }
        let next = next.map(|p| view.members[p].id);
        Err(format!("passes {lock} to {to}, not to {next:?}: {token:?}, positions from {me}"))
    }
}

fn try_request(input: &InputOf<stack::Stack>) -> Option<(LockName, usize)> {
    let Input::Message { message: stack::Message::Lock(message), .. } = input else { return None };
    let Body::Try { lock, requester, .. } = &message.body else { return None };
    Some((lock.clone(), usize::from(*requester)))
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};
    use roundelay_core::{detector::State, tokenring::Mode};

    fn start(mode: Mode) -> History<RingOrder> {
        History::of(RingOrder::default()).connected(mode)
    }

    fn passes(to: u64, wanted: [u64; 3], served: [u64; 3]) -> [(u64, Line); 1] {
        [(1, sends_token(to, "default", wanted, served))]
    }

    #[test]
    fn idle_token_goes_home() {
        let timer = Line::Input(Input::Timer(stack::Timer::Lock(Timer::Idle)));
        let idle = start(Mode::Rest).allows(&[(1, timer)]);
        let to_node_2 = |at: usize, wanted| {
            let mut names = (0..99).map(|k| format!("l{k}"));
            let name = names.find(|name| home(&first_view(3), &lock(name)) == at).unwrap();
            [(1, sends_token(2, &name, wanted, [0; 3]))]
        };
        idle.allows(&to_node_2(1, [0; 3]));
        idle.rejects(&to_node_2(1, [0, 0, 1]), "not to");
        idle.rejects(&to_node_2(0, [0; 3]), "not to");
    }

    #[test]
    fn token_goes_to_next_requester() {
        start(Mode::Rest).allows(&passes(2, [0, 1, 1], [0; 3]));
        start(Mode::Rest).rejects(&passes(3, [0, 1, 1], [0; 3]), "not to");
        let passed = start(Mode::Rest).allows(&passes(3, [1, 1, 2], [1; 3]));
        // A repetition is valid even if other members request the token by then.
        passed.allows(&passes(3, [1, 9, 2], [1; 3]));
    }

    #[test]
    fn unreachable_member_is_skipped() {
        for line in [link_down(2), peer(2, State::Suspect), link_up(2)] {
            let unreachable = start(Mode::Rest).allows(&[(1, line)]);
            unreachable.allows(&passes(3, [0, 1, 1], [0; 3]));
            unreachable.rejects(&passes(2, [0, 1, 1], [0; 3]), "cannot reach");
        }
    }

    #[test]
    fn pass_needs_a_request_or_a_try() {
        let unwanted = passes(2, [0, 1, 0], [0, 1, 0]);
        start(Mode::Rest).rejects(&unwanted, "not to None");
        let body = Body::Try { lock: lock("default"), requester: 1, number: 1, hops: 0 };
        start(Mode::Rest).allows(&[(1, arrives(3, sends_lock(1, body)))]).allows(&unwanted);
    }

    #[test]
    fn circulating_token_skips_nobody() {
        let (start, skips) = (start(Mode::Circulate), passes(3, [0; 3], [0; 3]));
        start.allows(&passes(2, [0; 3], [0; 3]));
        start.rejects(&skips, "not to");
        start.allows(&[(1, link_down(2))]).rejects(&skips, "not to");
    }

    #[test]
    fn pass_needs_a_view() {
        History::of(RingOrder::default()).rejects(&passes(2, [0, 1, 0], [0; 3]), "before");
    }
}
