//! Explores all runs of a script that have a limited number of faults, breadth first.
//!
//! The tasks run in their order, and the next step of the script may happen between any two. Each fault is one of these:
//!
//! - A message, a save or the installation of a view is late by any amount, or never happens.
//! - A message arrives once more, at any time.
//! - Gossip brings the values of any node to any other.
//! - A timer fires while nothing else is due.
//!
//! A node reads the table of another one within one step. The random schedules also interrupt that.

extern crate std;

use super::{
    history::Violation,
    world::{Action, NODES, Task, World},
};
use crate::values::{Message, Timer};
use alloc::{collections::VecDeque, format, string::String, vec, vec::Vec};
use core::hash::{BuildHasher as _, BuildHasherDefault};
use std::{collections::HashSet, hash::DefaultHasher, println};

/// The steps of a script, in groups that happen at once.
pub(super) type Script = [Vec<Action>];

#[derive(Clone, Hash)]
struct State {
    world: World,
    /// The number of steps of the script that have happened.
    done: usize,
    faults_left: u8,
    late: Vec<Task>,
}

#[derive(Clone, Copy, Debug)]
enum Choice {
    Script,
    Next,
    Release(usize),
    Delay,
    Duplicate,
    Gossip(usize, usize),
    Fire(usize, Timer),
}

/// A violation, with a line for each step of a shortest run that has it.
pub(super) struct Counterexample {
    pub(super) violation: Violation,
    pub(super) text: String,
}

/// Explores all states, and prints their number. Unless it finds a violation, some run has to answer all requests.
pub(super) fn explore(world: World, script: &Script, faults: u8) -> Option<Counterexample> {
    let first = State { world, done: 0, faults_left: faults, late: Vec::new() };
    let mut seen = HashSet::new();
    // The origin of each state: the number of the one before, and the choice there.
    let mut origins = vec![None];
    let mut queue = VecDeque::from([(0, first.clone())]);
    let mut has_ended = false;

    while let Some((number, state)) = queue.pop_front() {
        if let Some(violation) = state.world.history.violation {
            let text = describe(first, script, &origins, number);
            return Some(Counterexample { violation, text });
        }
        has_ended |= state.done == script.len() && state.world.is_answered();

        for choice in state.choices(script) {
            let mut next = state.clone();
            next.take(choice, script);

            if seen.insert(BuildHasherDefault::<DefaultHasher>::new().hash_one(&next)) {
                queue.push_back((origins.len(), next));
                origins.push(Some((number, choice)));
            }
        }
    }

    println!("{} states, with up to {faults} faults", origins.len());
    assert!(has_ended, "no run answers all requests");
    None
}

fn describe(
    mut state: State,
    script: &Script,
    origins: &[Option<(usize, Choice)>],
    last: usize,
) -> String {
    let path: Vec<_> =
        core::iter::successors(origins[last], |(before, _)| origins[*before]).collect();
    let mut lines = Vec::new();

    for (_, choice) in path.into_iter().rev() {
        lines.push(match choice {
            Choice::Script => format!("{:?}", script[state.done]),
            Choice::Release(at) => format!("Late: {:?}", state.late[at]),
            Choice::Gossip(..) | Choice::Fire(..) => format!("{choice:?}"),
            _ => format!("{choice:?}: {:?}", state.world.tasks[0]),
        });
        state.take(choice, script);
    }
    lines.join("\n")
}

impl State {
    fn choices(&self, script: &Script) -> Vec<Choice> {
        let World { nodes, tasks, .. } = &self.world;
        let mut choices: Vec<_> = (0..self.late.len()).map(Choice::Release).collect();
        choices.extend(script.get(self.done).map(|_| Choice::Script));
        choices.extend(tasks.front().map(|_| Choice::Next));
        if self.faults_left == 0 {
            return choices;
        }

        match tasks.front() {
            Some(Task::Deliver { .. }) => choices.extend([Choice::Delay, Choice::Duplicate]),
            Some(_) => choices.push(Choice::Delay),
            None => {}
        }

        for (node, it) in nodes.iter().enumerate() {
            let timers = it.timers.iter().filter(|it| tasks.is_empty() && **it != Timer::Announce);
            choices.extend(timers.map(|timer| Choice::Fire(node, *timer)));

            let has_news = |from: &usize| {
                let mut values = nodes[*from].values.table().after(None);
                values.any(|value| it.values.table().lacks(&value.topic, value.version))
            };
            choices.extend((0..NODES).find(has_news).map(|from| Choice::Gossip(from, node)));
        }
        choices
    }

    fn take(&mut self, choice: Choice, script: &Script) {
        let Self { world, late, .. } = self;
        let is_fault = !matches!(choice, Choice::Script | Choice::Next | Choice::Release(_));
        self.faults_left -= u8::from(is_fault);

        match choice {
            Choice::Script => {
                script[self.done].iter().for_each(|action| world.apply(action.clone()));
                self.done += 1;
            }
            Choice::Next => {
                let task = world.tasks.pop_front().unwrap();
                world.apply(Action::Run(task));
            }
            Choice::Release(at) => world.apply(Action::Run(late.remove(at))),
            Choice::Delay => late.extend(world.tasks.pop_front()),
            Choice::Duplicate => {
                let task = world.tasks.pop_front().unwrap();
                late.push(task.clone());
                world.apply(Action::Run(task));
            }
            Choice::Gossip(from, to) => world.apply(Action::Gossip(from, to)),
            Choice::Fire(node, timer) => world.apply(Action::Fire(node, timer)),
        }

        while let Some(at) = world.tasks.iter().position(reads_table) {
            let task = world.tasks.remove(at).unwrap();
            world.apply(Action::Run(task));
        }
    }
}

fn reads_table(task: &Task) -> bool {
    let Task::Deliver { message, .. } = task else { return false };
    !matches!(
        message,
        Message::Sequence { .. } | Message::Exchange { .. } | Message::Exchanged { .. }
    )
}
