//! Consent: a bootstrap needs the agreement of all listed members.

use super::{Checked, Facts, Instance, Invariant, Seen};
use roundelay_core::{
    bootstrap::{Message, Start, Step},
    id::NodeId,
    protocol::{Input, InputOf},
    stack,
    view::Record,
};
use std::collections::{BTreeMap, BTreeSet};

/// An instance becomes active in the view of a bootstrap only after every member agreed to it, as
/// the instance in the view. A node agrees by passing on the ring discovery with its own step. It
/// may change its agreement only to a bootstrap with the same or a smaller index. It never repeats
/// a withdrawn agreement, and an active node agrees to no other bootstrap.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Consent {
    /// The instances that have ever agreed to each bootstrap.
    consents: BTreeMap<u64, BTreeSet<Instance>>,
    voters: BTreeMap<Instance, Voter>,
    /// The node at each position of the list, according to its own step.
    positions: BTreeMap<u16, NodeId>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Voter {
    /// The bootstrap to which the instance currently agrees.
    start: Option<Start>,
    given_up: BTreeSet<u64>,
    links: BTreeSet<NodeId>,
    active: bool,
}

impl Invariant for Consent {
    const NAME: &str = "consent";
    const SOURCE: &str = "docs/internals/token-ring.md, bootstrap: all members consent (V8, S3)";
    const PAPER: &str = "Chang and Roberts 1979: an election on a ring; Gray 1978: unanimous votes";

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, _: &Facts) -> Checked {
        match seen {
            Seen::Input(input) => self.on_input(who, input),
            Seen::Sent(_, stack::Message::Bootstrap(message)) => match message {
                Message::Walk { start, path, .. } => self.on_consent(who, *start, path)?,
                Message::Withdraw { run } => self.voter(who).give_up(*run),
                _ => {}
            },
            Seen::Saved(record) => self.on_active(who, record)?,
            _ => {}
        }
        Ok(())
    }
}

impl Consent {
    fn voter(&mut self, who: Instance) -> &mut Voter {
        self.voters.entry(who).or_default()
    }

    fn on_input(&mut self, who: Instance, input: &InputOf<stack::Stack>) {
        match input {
            Input::LinkUp(peer) => _ = self.voter(who).links.insert(*peer),
            Input::LinkDown(peer) => {
                let starter = self.starter(who);
                let voter = self.voter(who);
                if voter.links.remove(peer) && starter == Some(*peer) {
                    voter.give_up_current();
                }
            }
            Input::Message {
                from,
                message: stack::Message::Bootstrap(Message::Withdraw { run }),
            } => {
                let withdraws = self.starter(who) == Some(*from);
                let voter = self.voter(who);
                if withdraws && voter.start.is_some_and(|start| start.run == *run) {
                    voter.give_up_current();
                }
            }
            Input::Command(stack::Command::Leave) => self.voter(who).give_up_current(),
            _ => {}
        }
    }

    /// Returns the node that started the bootstrap that this instance agrees to.
    fn starter(&self, who: Instance) -> Option<NodeId> {
        let start = self.voters.get(&who)?.start?;
        self.positions.get(&start.index).copied()
    }

    fn on_consent(&mut self, who: Instance, start: Start, path: &[Step]) -> Checked {
        let Some(own) = path.last().filter(|step| step.life == who.id) else {
            return Err(format!("passes on a ring discovery without a step of its own: {path:?}"));
        };
        self.positions.insert(own.position, who.node);
        let voter = self.voter(who);
        ensure!(!voter.active, "consents to {start:?}, but is active in a view");
        let is_new = !voter.given_up.contains(&start.run);
        ensure!(is_new, "consents again to {start:?}, which it has given up");
        if let Some(held) = voter.start.filter(|held| *held != start) {
            let may_change = start.index <= held.index;
            ensure!(may_change, "consents to {start:?}, but has already consented to {held:?}");
            voter.give_up_current();
        }
        voter.start = Some(start);
        self.consents.entry(start.run).or_default().insert(who);
        Ok(())
    }

    fn on_active(&mut self, who: Instance, record: &Record) -> Checked {
        let voter = self.voter(who);
        (voter.start, voter.active) = (None, true);
        let view = &record.installed.view;
        // Later views are decided differently.
        if view.number != 1 {
            return Ok(());
        }
        let consents = self.consents.get(&record.cluster);
        for member @ Instance { node, id } in view.members.iter().map(Instance::of) {
            // A single node needs no agreement.
            let is_alone = view.len() == 1 && node == who.node;
            let consented = consents.is_some_and(|all| all.contains(&member));
            ensure!(consented || is_alone, "is active, but {node} never consented in {id:?}");
        }
        Ok(())
    }
}

impl Voter {
    fn give_up(&mut self, run: u64) {
        self.given_up.insert(run);
        self.start.take_if(|start| start.run == run);
    }

    fn give_up_current(&mut self) {
        let run = self.start.take().map(|start| start.run);
        self.given_up.extend(run);
    }
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};

    const FIRST: Start = Start { index: 0, run: 1 };
    const SECOND: Start = Start { index: 1, run: 2 };

    /// Agrees to a bootstrap and passes it on. Node `n` is at position `n − 1` of three.
    fn yes(n: u64, start: Start) -> (u64, Line) {
        let position = n as u16 - 1;
        let step = Step { position, life: who(n).id, next: (position + 1) % 3 };
        (n, sends_bootstrap(n % 3 + 1, Message::Walk { start, digest: 0, path: vec![step] }))
    }

    fn start() -> History<Consent> {
        History::of(Consent::default())
    }

    #[test]
    fn first_view_needs_consent_of_all() {
        let two = start().allows(&[yes(1, FIRST), yes(2, FIRST)]);
        two.allows(&[yes(2, FIRST), yes(3, FIRST), (1, active()), (3, active())]);
        two.rejects(&[(1, active())], "never consented");
        two.rejects(&[yes(3, SECOND), (1, active())], "never consented");
        two.rejects(&[yes(3, FIRST), (3, active()), yes(3, FIRST)], "is active");
    }

    #[test]
    fn consent_moves_only_to_smaller_index() {
        start().rejects(&[yes(3, FIRST), yes(3, SECOND)], "but has already consented");
        start().rejects(&[yes(3, SECOND), yes(3, FIRST), yes(3, SECOND)], "again");
    }

    #[test]
    fn consent_is_given_up_for_good() {
        let withdraws =
            |from| receives(from, stack::Message::Bootstrap(Message::Withdraw { run: 1 }));
        let agreed = start().allows(&[yes(1, FIRST), (3, link_up(1)), yes(3, FIRST)]);
        for end in [link_down(1), withdraws(1)] {
            let given_up = agreed.allows(&[(3, end)]);
            given_up.allows(&[yes(3, SECOND)]);
            given_up.rejects(&[(3, link_up(1)), yes(3, FIRST)], "again");
        }
        // Only the node that started a bootstrap can withdraw it.
        agreed.allows(&[(3, withdraws(2)), yes(3, FIRST)]);
        let own = (1, sends_bootstrap(2, Message::Withdraw { run: 1 }));
        start().rejects(&[yes(1, FIRST), own, yes(1, FIRST)], "again");
    }

    #[test]
    fn consent_needs_an_own_step() {
        let empty = Message::Walk { start: FIRST, digest: 0, path: Vec::new() };
        start().rejects(&[yes(2, FIRST), (2, sends_bootstrap(1, empty))], "of its own");
    }
}
