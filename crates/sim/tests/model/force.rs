//! `force` in every state of the total order (T12). The recovery itself is one step, without further faults.

use super::{
    adapter::{Action, Goal, Setup, SmallGroup, State},
    check::{exhaust, find_violation},
    order::{ordering, send},
};
use roundelay_core::{
    change, detector, multicast,
    mutation::RestartMutation,
    protocol::{Input, InputOf},
    stack::{Command, Stack, Timer},
};

/// The survivors repeat their requests this often.
const ROUNDS: usize = 3;

const KEEPS_NOTHING: Goal = ("no message is kept", |_, state| kept(state) == Some(0));
const KEEPS_ALL: Goal = ("all messages are kept", |group, state| {
    kept(state) == Some(group.setup.scripts.iter().flatten().count() as u64)
});

fn kept(state: &State) -> Option<u64> {
    state.counts().last()?.kept
}

impl SmallGroup {
    /// Returns the state after `first` has recovered the group without the nodes before it. Logs lose power first.
    pub(crate) fn forced(&self, mut state: State, first: usize, beats: bool) -> State {
        let survivors: &[usize] = &(first..self.ids.len()).collect::<Vec<_>>();
        if beats {
            state = self.at_survivors(state, &Input::Timer(Timer::Detector(detector::Timer::Tick)));
            state = self.sync(state, survivors);
        }

        state.drop_packets(|_| true);
        for lost in &self.ids[..first] {
            state = self.at_survivors(state, &Input::LinkDown(*lost));
        }
        for node in survivors.iter().copied().filter(|_| self.setup.durable) {
            state = self.restarted(state, node, first);
        }
        state = self.exchange(state, survivors);
        state = self.at_survivors(state, &Input::Timer(Timer::Change(change::Timer::Grace)));

        let force = Input::Command(Command::Force(self.names[..first].to_vec()));
        state = self.apply(self.exchange(state, survivors), [Action::Prepare(first, force)]);
        for _ in 0..ROUNDS {
            let repeat = Input::Timer(Timer::Order(multicast::Timer::Learn));
            state = self.exchange(self.at_survivors(state, &repeat), survivors);
        }

        let has_recovered = survivors.iter().all(|it| state.members[*it].counts.losses == 1);
        assert!(has_recovered || state.violation.is_some(), "`force` has failed");
        state
    }

    fn at_survivors(&self, state: State, input: &InputOf<Stack>) -> State {
        let survivors = self.setup.lost..self.ids.len();
        self.apply(state, survivors.map(|node| Action::Prepare(node, input.clone())))
    }
}

/// Two members with logs send at the same time, and the first one is lost.
fn one_survivor() -> Setup {
    let sending = ordering(&[&[send(1, "a")], &[send(1, "b")]]);
    Setup { durable: true, lost: 1, goals: vec![KEEPS_NOTHING, KEEPS_ALL], ..sending }
}

/// The first two of four members are lost, among them the sender.
fn two_survivors() -> Setup {
    let sending = ordering(&[&[send(1, "a")], &[], &[], &[]]);
    Setup { lost: 2, goals: vec![KEEPS_NOTHING, KEEPS_ALL], ..sending }
}

fn violated(mutation: RestartMutation, setup: Setup) -> &'static str {
    find_violation(&format!("{mutation:?}"), &Setup { restart_mutation: Some(mutation), ..setup })
}

#[test]
fn log_keeps_what_it_proves() {
    exhaust("force, 2 nodes with logs, 2 messages", &one_survivor());

    for mutation in [RestartMutation::GuessesOrder, RestartMutation::ForgetsPosition] {
        assert_eq!(violated(mutation, one_survivor()), "kept_order");
    }
}

#[test]
#[ignore = "a long model (make model)"]
fn survivors_share_their_messages() {
    exhaust("force, 4 nodes, 1 message", &two_survivors());
    assert_eq!(violated(RestartMutation::KeepsOwnOrder, two_survivors()), "kept_order");
}
