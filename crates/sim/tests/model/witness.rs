//! A view of two with its witness (W1, W3 to W5). The simulator leaves out W2, whose absence only prevents progress.
//!
//! The third node has been removed before the exploration, and its requests to join never arrive.

use super::{
    adapter::{Action, Goal, NOW, Setup, SmallGroup, State},
    check::{explore, find_violation},
    member::Member,
    order::send,
    views::changing,
};
use roundelay_core::{
    change::{self, Body},
    multicast,
    mutation::RestartMutation,
    protocol::Input,
    roles::Absent,
    stack::{Command, Message, Timer},
    tokenring::Mode,
};
use roundelay_sim::invariant::Violation;
use std::time::Duration;

const WITNESS: usize = 2;

const FIRST_CONTINUES: Goal = ("the first member continues", |_, state| continues(state, 0));
const SECOND_CONTINUES: Goal = ("the second member continues", |_, state| continues(state, 1));
const RESTARTED_VOTES: Goal = ("the restarted witness has voted", |_, state| {
    let Member { restarts, saved, machine, .. } = &*state.members[WITNESS];
    *restarts > 0 && saved.as_ref().is_some_and(|it| it.lives.contains(&machine.instance()))
});

/// How a node returns after a restart.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Return {
    WithDisk,
    WithoutDisk,
}

fn continues(state: &State, member: usize) -> bool {
    state.members[member].machine.view().is_some_and(|view| view.number == 3 && view.len() == 2)
}

/// Checks that no member renews its lease alone in a view that has ended. Time does not pass, so no grant could show that.
pub(crate) fn violation(state: &State) -> Option<Violation> {
    let newest = state.counts().map(|counts| u64::from(counts.views)).max()?;
    let later = NOW + Duration::from_hours(1);

    let member = state.members.iter().find(|member| {
        member.machine.view().is_some_and(|view| view.number < newest)
            && member.machine.lock().is_some_and(|lock| lock.lease_until(later) > later)
    })?;
    let (invariant, source) = ("lease_ends", "docs/internals/views.md: the witness (W1)");
    let what = "renews its lease in a view that has ended".into();
    Some(Violation { invariant, source, time: NOW, node: member.machine.id(), what })
}

impl SmallGroup {
    /// Lets a node suspect another one, until the grace period has ended.
    fn suspected(&self, state: State, node: usize, peer: usize) -> State {
        let down = Action::Prepare(node, Input::LinkDown(self.ids[peer]));
        self.apply(state, [down, Action::Fire(node, Timer::Change(change::Timer::Grace))])
    }

    /// Lets the members remove the third node, and restores its links.
    fn witnessed(&self, mut state: State) -> State {
        for member in 0..WITNESS {
            state = self.suspected(state, member, WITNESS);
        }
        state = self.exchange(state, &[0, 1, WITNESS]);

        let links = (0..WITNESS).map(|it| Action::Prepare(it, Input::LinkUp(self.ids[WITNESS])));
        state = self.settle(self.exchange(self.apply(state, links), &[0, 1, WITNESS]));

        let installed = &state.members[0].saved.as_ref().expect("a member has a record").installed;
        assert!(Absent::of(installed).has_witness, "{installed:?}");
        state
    }

    /// Lets the members lose each other. The second one begins a ballot, and the first one decides with the witness.
    fn decided_by_first(&self, state: State) -> State {
        let mut state = self.suspected(self.witnessed(state), 1, 0);
        state.drop_packets(|_| true);
        state = self.suspected(state, 0, 1);

        // The witness does not learn the decision.
        while !continues(&state, 0) {
            let packets = std::mem::take(&mut state.network);
            assert!(!packets.is_empty(), "the first member waits");

            let arriving = packets.iter().filter(|packet| packet.to != 1);
            state = self.apply(state, arriving.cloned().map(Action::Arrive));
        }
        state.drop_packets(|_| true);
        state
    }
}

/// The members of the view may suspect each other.
fn with_witness(scripts: &[&[Command]]) -> Setup {
    let carries = |message: &Message| match message {
        Message::Detector(_) => false,
        Message::Change(message) => !matches!(message.body, Body::Join { .. }),
        Message::Order(message) => !matches!(message.body, multicast::Body::Learn { .. }),
        _ => true,
    };

    Setup {
        is_automatic: true,
        prepare: SmallGroup::witnessed,
        carries,
        goals: vec![FIRST_CONTINUES, SECOND_CONTINUES],
        ..changing(scripts, &[&[1], &[0], &[]])
    }
}

/// A group with a lock instead of a total order.
fn locking() -> Setup {
    Setup { order: None, lock: Some(Mode::Rest), ..with_witness(&[&[], &[], &[]]) }
}

/// One member has a message that the other may lack.
fn sending() -> Setup {
    let mut setup = with_witness(&[&[send(1, "a")], &[], &[]]);
    setup.suspects[1].clear();
    Setup { goals: vec![FIRST_CONTINUES], ..setup }
}

/// The witness restarts after it has decided with the first member, while the second one repeats its ballot.
fn restarting(how: Return) -> Setup {
    Setup {
        prepare: SmallGroup::decided_by_first,
        suspects: vec![Vec::new(); 3],
        restarts: vec![0, 0, 1],
        returns: how,
        goals: vec![FIRST_CONTINUES],
        ..locking()
    }
}

fn violated(mutation: RestartMutation, setup: Setup) -> &'static str {
    find_violation(&format!("{mutation:?}"), &Setup { restart_mutation: Some(mutation), ..setup })
}

#[test]
fn either_member_continues_with_the_witness() {
    explore("witness, 2 members suspect each other", &locking(), 9);

    assert_eq!(violated(RestartMutation::DecidesWithoutWitness, locking()), "two_of_three");
    assert_eq!(violated(RestartMutation::LeaseWithoutPeer, locking()), "lease_ends");
    assert_eq!(violated(RestartMutation::SecondVoterJoinsLater, locking()), "two_of_three");
}

#[test]
fn send_in_a_cut_waits_for_the_second_member() {
    explore("witness, 1 message", &sending(), 10);

    assert_eq!(violated(RestartMutation::AnswersCutAtOnce, sending()), "two_of_three");
}

#[test]
fn witness_keeps_its_vote() {
    let mut setup = restarting(Return::WithDisk);
    setup.goals.push(RESTARTED_VOTES);
    explore("witness, restarted after its vote", &setup, 9);

    assert_eq!(violated(RestartMutation::WitnessSavesNothing, setup), "one_chain");
}

#[test]
fn new_disk_is_no_witness() {
    let setup = restarting(Return::WithoutDisk);
    explore("witness, replaced after its vote", &setup, 9);

    assert_eq!(violated(RestartMutation::NewDiskWitnesses, setup), "one_chain");
}

#[test]
#[ignore = "a long model (make model)"]
fn all_three_restart() {
    let setup = Setup { restarts: vec![1, 1, 1], ..with_witness(&[&[send(1, "a")], &[], &[]]) };
    explore("witness, 1 message, 3 restarts", &setup, 9);
}
