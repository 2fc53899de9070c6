//! Bounded turns: a member cannot keep a token while another member waits for it.

use super::{
    Checked, Facts, Instance, Invariant, Seen,
    reach::{Passes, circulates, ring_from},
};
use roundelay_core::{
    protocol::To,
    stack,
    tokenring::{Access, Body, Event, LockName, Message},
    view::View,
};
use std::collections::BTreeMap;

/// If a reachable member waits, and the token knows that, the holder grants the lock at most `turn`
/// times, or once if the token circulates. Together with `ring_order`, this limits the wait to one
/// turn of each other member. Readers do not keep the token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct BoundedTurns {
    /// The number of grants in one turn.
    turn: u32,
    passes: Passes,
    /// The visits of each token, by view.
    visits: BTreeMap<(u64, LockName), Visit>,
}

/// The visit of a token to one member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Visit {
    holder: Option<Instance>,
    /// For each position, the newest request that the token has recorded.
    wanted: Vec<u64>,
    /// For each position, the newest request that was served.
    served: Vec<u64>,
    /// For each position, the number of grants to the holder since its owner began to wait.
    grants: Vec<u32>,
}

impl BoundedTurns {
    /// Creates the invariant for groups with `turn` grants in one turn.
    pub(super) fn new(turn: usize) -> Self {
        Self { turn: turn as u32, ..Self::default() }
    }
}

impl Invariant for BoundedTurns {
    const NAME: &str = "bounded_turns";
    const SOURCE: &str = "docs/internals/token-ring.md: bounded waiting; on demand (§5, rule 3)";
    const PAPER: &str = "Lamport 1974: bounded bypass";

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, facts: &Facts) -> Checked {
        match seen {
            Seen::Sent(to, stack::Message::Lock(message)) => self.on_send(who, to, message, facts),
            Seen::Emitted(stack::Event::Lock(Event::Granted { lock, access, .. }))
                if *access != Access::Shared =>
            {
                self.on_grant(who, lock, facts)?;
            }
            _ => {}
        }
        Ok(())
    }
}

impl BoundedTurns {
    fn on_send(&mut self, who: Instance, to: &To, message: &Message, facts: &Facts) {
        match &message.body {
            Body::Pass { number, lock, token } => {
                for to in to.peers() {
                    if self.passes.insert(message.view, who, *to, *number) {
                        let visit = Visit::new(token.wanted.clone(), token.served.clone());
                        self.visits.insert((message.view, lock.clone()), visit);
                    }
                }
            }
            // From now on, the owner of the request waits for this holder.
            Body::Recorded { lock, number } => {
                let Some(view) = facts.views.of(who) else { return };
                let visit = self.visit(view, lock);
                for position in to.peers().iter().filter_map(|peer| view.position(*peer)) {
                    visit.wanted[position] = visit.wanted[position].max(*number);
                }
            }
            _ => {}
        }
    }

    fn on_grant(&mut self, who: Instance, lock: &LockName, facts: &Facts) -> Checked {
        let Some(view) = facts.views.of(who) else {
            return Err(format!("grants {lock} before it uses a view"));
        };
        let Some(me) = view.position(who.node) else {
            return Err(format!("grants {lock} in a view that does not include it"));
        };
        let circulates = circulates(view, lock);
        let turn = if circulates { 1 } else { self.turn };
        let visit = self.visit(view, lock);
        if visit.holder.replace(who) != Some(who) {
            visit.grants.fill(0);
        }
        let next = ring_from(view, me).next().filter(|_| circulates);
        for position in (0..view.len()).filter(|p| *p != me) {
            let recorded = visit.wanted[position] > visit.served[position];
            let waits = if circulates { next == Some(position) } else { recorded };
            let (waiter, grants) = (view.members[position].id, &mut visit.grants[position]);
            *grants = if waits && facts.reach.reaches(who, waiter) { *grants + 1 } else { 0 };
            ensure!(*grants <= turn, "grants {lock} {grants} times while {waiter} waits");
        }
        Ok(())
    }

    fn visit(&mut self, view: &View, lock: &LockName) -> &mut Visit {
        let first = || Visit::new(vec![0; view.len()], vec![0; view.len()]);
        self.visits.entry((view.number, lock.clone())).or_insert_with(first)
    }
}

impl Visit {
    fn new(wanted: Vec<u64>, served: Vec<u64>) -> Self {
        Self { holder: None, grants: vec![0; wanted.len()], wanted, served }
    }
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};
    use roundelay_core::tokenring::Mode;

    /// Node 1 is in a view of three, reaches both others, and gets a token that node 3 requests.
    fn start(turn: usize, mode: Mode) -> History<BoundedTurns> {
        let pass = sends_token(1, "default", [1, 1, 1], [0, 1, 0]);
        History::of(BoundedTurns::new(turn)).connected(mode).allows(&[(2, pass)])
    }

    fn grants(count: u64) -> Vec<(u64, Line)> {
        (1..=count).map(|fence| (1, granted("default", fence, fence))).collect()
    }

    #[test]
    fn each_visit_has_one_turn() {
        let after_turn = start(3, Mode::Rest).allows(&grants(3));
        after_turn.rejects(&grants(1), "4 times");
        let away = sends_token(3, "default", [2, 1, 1], [1, 1, 0]);
        let back = sends_token(1, "default", [2, 2, 1], [1, 1, 1]);
        after_turn.allows(&[(1, away), (3, back)]).allows(&grants(3));
    }

    #[test]
    fn turn_begins_with_recorded_request() {
        let alone = start(2, Mode::Rest).allows(&[(1, link_down(3))]).allows(&grants(9));
        let recorded = sends_lock(2, Body::Recorded { lock: lock("default"), number: 5 });
        alone.allows(&[(1, recorded)]).rejects(&grants(3), "3 times");
    }

    #[test]
    fn circulating_token_grants_once() {
        start(3, Mode::Circulate).rejects(&grants(2), "2 times");
    }
}
