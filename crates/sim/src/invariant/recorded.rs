//! Recorded requests: a token never forgets a request that it has recorded.

use super::{Checked, End, Facts, Instance, Invariant, Seen, reach::Passes};
use roundelay_core::{
    protocol::To,
    stack,
    tokenring::{Body, LockName, Token},
    view::View,
};
use std::collections::BTreeMap;

/// A member that forwards or acknowledges another member's request has recorded it. The next token
/// that it passes on in that view contains the request, unless the member has forgotten the lock
/// since. The vectors and the sequence of a token never decrease between passes, and a request is
/// marked as served only during its owner's turn. Only its sequence remains of a forgotten token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Recorded {
    passes: Passes,
    /// For each view, instance and lock, the newest recorded request of each position.
    records: BTreeMap<(u64, Instance, LockName), Vec<u64>>,
    /// The last passed state of each token, by view.
    tokens: BTreeMap<(u64, LockName), Token>,
    /// For each instance after its last step, its view, the locks that it remembered, and whether
    /// it had their tokens.
    known: BTreeMap<Instance, (u64, Vec<(LockName, bool)>)>,
}

impl Invariant for Recorded {
    const NAME: &str = "recorded";
    const SOURCE: &str = "docs/internals/token-ring.md, on demand (§5, rules 2 and 3; H12, H13)";
    const PAPER: &str =
        "Suzuki and Kasami 1985; Naimi, Trehel and Arnold 1996: requests along the last passes";

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, facts: &Facts) -> Checked {
        match seen {
            Seen::Sent(to, stack::Message::Lock(message))
                if let Some(view) = facts.views.of(who) =>
            {
                self.on_send(who, view, to, &message.body)?;
            }
            Seen::End(end)
                if !end.crashed
                    && let Some(view) = facts.views.number(who) =>
            {
                self.on_end(who, view, end);
            }
            _ => {}
        }
        Ok(())
    }
}

impl Recorded {
    fn on_send(&mut self, who: Instance, view: &View, to: &To, body: &Body) -> Checked {
        match body {
            Body::Request { lock, requester, number, .. } => {
                let position = usize::from(*requester);
                // An own request may be over, because a home without room for the lock refused it.
                if view.position(who.node) != Some(position) {
                    self.record(who, view, lock, position, *number);
                }
            }
            Body::Recorded { lock, number } => {
                for position in to.peers().iter().filter_map(|peer| view.position(*peer)) {
                    self.record(who, view, lock, position, *number);
                }
            }
            Body::Pass { number, lock, token } => {
                for to in to.peers() {
                    if self.passes.insert(view.number, who, *to, *number) {
                        self.on_pass(who, view, lock, token)?;
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn record(&mut self, who: Instance, view: &View, lock: &LockName, at: usize, number: u64) {
        let newest = self.records.entry((view.number, who, lock.clone()));
        let newest = &mut newest.or_insert_with(|| vec![0; view.len()])[at];
        *newest = number.max(*newest);
    }

    /// Drops the records that the node has dropped.
    fn on_end(&mut self, who: Instance, number: u64, end: &End<'_>) {
        let now = end.known.iter().map(|lock| (*lock, end.tokens.contains(lock)));
        let last = self.known.entry(who).or_default();
        if last.0 == number && last.1.iter().map(|(lock, has)| (lock, *has)).eq(now.clone()) {
            return;
        }
        let now = now.map(|(lock, has_token)| (lock.clone(), has_token)).collect();
        let (before, known) = core::mem::replace(last, (number, now));
        let forgotten = known.into_iter().filter(|(lock, _)| !end.known.contains(&lock));
        for (lock, had_token) in forgotten.filter(|_| before == number) {
            self.records.remove(&(number, who, lock.clone()));
            if let Some(token) = self.tokens.get_mut(&(number, lock)).filter(|_| had_token) {
                token.wanted.fill(0);
                token.served.fill(0);
            }
        }
    }

    fn on_pass(&mut self, who: Instance, view: &View, lock: &LockName, token: &Token) -> Checked {
        let Some(me) = view.position(who.node) else { return Ok(()) };
        let view = view.number;
        if let Some(records) = self.records.get(&(view, who, lock.clone()))
            && let Some(position) = behind(&token.wanted, records)
        {
            let number = records[position];
            return Err(format!("passes {lock} without request {number} of {position}: {token:?}"));
        }
        let Some(before) = self.tokens.insert((view, lock.clone()), token.clone()) else {
            return Ok(());
        };
        let back = behind(&token.wanted, &before.wanted).is_some()
            || behind(&token.served, &before.served).is_some()
            || token.sequence < before.sequence;
        ensure!(!back, "passes {lock} with {token:?}, but it was {before:?}");
        for other in (0..token.served.len()).filter(|position| *position != me) {
            let is_same = token.served[other] <= before.served[other];
            ensure!(is_same, "passes {lock} as if {other} had been served: {token:?}, {before:?}");
        }
        Ok(())
    }
}

/// Returns the first position with a smaller value in `now` than in `before`.
fn behind(now: &[u64], before: &[u64]) -> Option<usize> {
    now.iter().zip(before).position(|(now, before)| now < before)
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};

    fn start() -> History<Recorded> {
        History::of(Recorded::default()).in_group(3)
    }

    fn forwards(requester: u16, number: u64) -> Line {
        sends_lock(2, Body::Request { lock: lock("a"), requester, number, hops: 1 })
    }

    /// Node 1 or 2 passes the token to the other.
    fn passes(n: u64, wanted: [u64; 3], served: [u64; 3]) -> (u64, Line) {
        (n, sends_token(3 - n, "a", wanted, served))
    }

    #[test]
    fn token_carries_recorded_requests() {
        let acknowledges = sends_lock(2, Body::Recorded { lock: lock("a"), number: 7 });
        let both = start().allows(&[(1, forwards(2, 4)), (1, acknowledges)]);
        both.allows(&[passes(1, [1, 7, 4], [1, 0, 0]), passes(2, [2, 7, 5], [1, 7, 0])]);
        both.rejects(&[passes(1, [1, 7, 3], [1, 0, 0])], "without request 4");
        both.rejects(&[passes(1, [1, 6, 4], [1, 0, 0])], "without request 7");
        // An own request may be over.
        start().allows(&[(1, forwards(0, 4)), passes(1, [1, 7, 3], [1, 0, 0])]);
    }

    #[test]
    fn only_the_holder_is_served() {
        let first = start().allows(&[passes(1, [1, 7, 4], [1, 0, 0])]);
        first.rejects(&[passes(2, [1, 7, 4], [1, 7, 4])], "as if 2");
    }

    #[test]
    fn vectors_decrease_only_if_forgotten() {
        let first = start().allows(&[passes(1, [1, 7, 4], [1, 0, 0])]);
        first.rejects(&[passes(2, [1, 7, 3], [1, 7, 0])], "but it was");
        first.rejects(&[passes(2, [1, 7, 4], [0, 7, 0])], "but it was");
        let held = start().allows(&[passes(2, [2, 7, 5], [1, 7, 0]), (1, tokens(&["a"]))]);
        let reset = [passes(1, [0, 8, 0], [0, 0, 0])];
        held.rejects(&reset, "but it was");
        held.allows(&[(1, forwards(2, 4)), (1, tokens(&[]))]).allows(&reset);
    }
}
