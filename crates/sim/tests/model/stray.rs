//! Three nodes that each have a group of their own, with every choice of join addresses (V13).
//! They start, crash and ask each other in any order, and answers may be late or lost.

use roundelay_core::{
    Name,
    stray::{Answer, JoinCheck, Memory, Standing},
};
use stateright::{Checker as _, Model, Property};

const NAMES: [&str; 3] = ["p1", "p2", "p3"];

/// The node that each node is told to join. Its name serves as its address.
struct Strays([Option<usize>; 3]);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts about the past")]
struct Machine {
    /// `None` while the node is down.
    check: Option<JoinCheck>,
    disk: Memory,
    /// The answer that is on its way to this node, and whether its sender had finished checking.
    answer: Option<(Answer, bool)>,
    /// Whether this node has reached the other one, either before it granted anything, or after
    /// the other one had finished checking.
    has_reached: bool,
    /// Whether the node has been clear in any instance.
    was_clear: bool,
    /// Whether this instance was clear before the other node had ever started.
    is_first: bool,
    has_started: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    Start,
    Crash,
    Ask,
    /// Ends the round with the answer, or without one if the node has not asked.
    EndRound,
}

impl Machine {
    fn standing(&self) -> Option<Standing> {
        self.check.as_ref().map(JoinCheck::standing)
    }

    fn grants(&self) -> bool {
        self.standing() == Some(Standing::Clear)
    }
}

impl Model for Strays {
    type State = [Machine; 3];
    type Action = (usize, Step);

    fn init_states(&self) -> Vec<Self::State> {
        vec![Self::State::default()]
    }

    fn actions(&self, _: &Self::State, actions: &mut Vec<Self::Action>) {
        let steps = [Step::Start, Step::Crash, Step::Ask, Step::EndRound];
        actions.extend((0..NAMES.len()).flat_map(|node| steps.map(|step| (node, step))));
    }

    fn next_state(&self, before: &Self::State, (node, step): Self::Action) -> Option<Self::State> {
        let mut after = before.clone();
        let (me, target) = (&mut after[node], self.0[node]);

        match (step, &mut me.check) {
            (Step::Start, None) => {
                let joins = target.iter().map(|target| NAMES[*target].to_owned()).collect();
                me.check = Some(JoinCheck::new(name(node), joins, Some(me.disk.clone())));
                me.has_started = true;
            }
            (Step::Crash, Some(_)) => {
                (me.check, me.answer, me.has_reached, me.is_first) = (None, None, false, false);
            }
            (Step::Ask, Some(_)) => {
                let other = before[target?].check.as_ref()?;
                let answer = Answer::OtherGroup(Some(name(target?)), other.stance());
                me.answer = Some((answer, other.standing() != Standing::Checking));
            }
            (Step::EndRound, Some(check)) => {
                if let Some((answer, is_final)) = me.answer.take() {
                    me.has_reached |= is_final || check.standing() == Standing::Checking;
                    check.on_answer(NAMES[target?], answer);
                }
                check.end_round();
                me.disk = check.memory().clone();
                me.is_first |= check.standing() == Standing::Clear && !before[target?].has_started;
            }
            _ => return None,
        }

        me.was_clear |= me.grants();
        Some(after)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("a node never grants beside the group that it has reached", exclusion),
            Property::always("a stray does not stop the node that was granting first", first_stays),
        ]
    }
}

fn name(node: usize) -> Name {
    Name::new(NAMES[node]).unwrap()
}

/// The pairs of a node and the node at its join address.
fn pairs(model: &Strays) -> impl Iterator<Item = (usize, usize)> {
    model.0.into_iter().enumerate().filter_map(|(node, target)| Some((node, target?)))
}

/// Only a node that is listed in return may continue, and then the other one must not.
fn exclusion(model: &Strays, state: &[Machine; 3]) -> bool {
    pairs(model)
        .filter(|(node, _)| state[*node].has_reached && state[*node].grants())
        .all(|(node, target)| model.0[target] == Some(node) && !state[target].grants())
}

/// This holds unless the other node has granted locks, too, because it could not reach this one.
fn first_stays(model: &Strays, state: &[Machine; 3]) -> bool {
    let is_mutual = |(node, target): &(usize, usize)| model.0[*target] == Some(*node);
    pairs(model).filter(is_mutual).all(|(node, target)| {
        !state[node].is_first || state[target].was_clear || state[node].grants()
    })
}

#[test]
fn strays_yield_and_stop_nobody() {
    let choices = |node: usize| [None, Some((node + 1) % 3), Some((node + 2) % 3)];
    // The other choices of the first node differ only in the names.
    for second in choices(1) {
        for third in choices(2) {
            let checker = Strays([Some(1), second, third]).checker().spawn_bfs().join();
            checker.assert_properties();
            assert!(checker.unique_state_count() > 50);
        }
    }
}
