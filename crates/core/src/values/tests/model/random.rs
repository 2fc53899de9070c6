//! Long random schedules with any number of faults. Once those stop, all requests and all timers have to end.

use super::{
    history::Violation,
    world::{Action, NODES, Task, World},
};
use crate::{
    protocol::Rng,
    values::{Message, Step},
};
use alloc::vec::Vec;
use rand_core::{Rng as _, SeedableRng as _};

const ALL: [usize; NODES] = [0, 1, 2, 3];
const STEPS: u64 = 1000;
/// Without faults, all timers end after they have fired this often.
const REPETITIONS_MAX: usize = 20;

struct Schedule {
    world: World,
    rng: Rng,
    /// Of 1,000 steps, this many are accidents, and this many lose a message.
    accidents: usize,
    losses: usize,
    /// The number of tasks in a step.
    pace: usize,
    trouble: Trouble,
}

/// A lasting fault. Independent chances would rarely delay one thing for several rounds.
#[derive(Clone, Copy)]
enum Trouble {
    None,
    SlowNode(usize),
    SlowDisk(usize),
    OneFastDisk(usize),
    LateSubmissions(usize),
    LateCommits,
}

/// Runs the schedule of a seed, and returns its violation.
pub(super) fn run(seed: u64) -> Option<Violation> {
    let rng = Rng::seed_from_u64(seed);
    let mut schedule = Schedule {
        world: World::new(),
        rng,
        accidents: 0,
        losses: 0,
        pace: 0,
        trouble: Trouble::None,
    };
    schedule.accidents = 5 << schedule.below(4);
    schedule.losses = 30 * schedule.below(3);
    schedule.pace = 1 << schedule.below(3);

    for step in 0..=schedule.rng.next_u64() % STEPS {
        schedule.step(step);
    }

    // Some nodes may stay away for good, and the others must not wait for them.
    let rest = schedule.next_view();
    schedule.recover(&rest);
    schedule.recover(&ALL);
    schedule.world.history.violation
}

impl Schedule {
    fn below(&mut self, bound: usize) -> usize {
        self.rng.next_u32() as usize % bound
    }

    fn step(&mut self, step: u64) {
        let node = self.below(NODES);

        match self.below(1000) {
            chance if chance < self.accidents => self.accident(),
            chance if chance < self.accidents + self.losses => {
                let kept = self.take_task().filter(|it| !matches!(it, Task::Deliver { .. }));
                self.world.tasks.extend(kept);
            }
            100..160 => self.request(node, step),
            160..175 => self.change_trouble(node),
            175..195 => {
                let from = self.below(NODES);
                self.world.apply(Action::Gossip(from, node));
            }
            195..215 => self.fire(node),
            215..235 => {
                let copies = self.take_task().into_iter().flat_map(|it| [it.clone(), it]);
                self.world.tasks.extend(copies);
            }
            _ if self.world.tasks.iter().all(|it| self.trouble.delays(it)) => self.fire(node),
            _ => (0..self.pace).for_each(|_| self.run_task()),
        }
    }

    fn run_task(&mut self) {
        let Some(task) = self.take_task() else { return };
        let effects = self.world.history.effects();
        self.world.apply(Action::Run(task));

        // A change is most at risk while only the sequencer knows that it has taken effect.
        if self.world.history.effects() > effects && self.below(4) == 0 {
            self.accident();
        }
    }

    /// Takes one of the oldest tasks, or now and then any.
    fn take_task(&mut self) -> Option<Task> {
        let tasks = self.world.tasks.iter().enumerate();
        let due: Vec<_> = tasks.filter(|(_, it)| !self.trouble.delays(it)).map(|it| it.0).collect();

        let window = if self.below(8) == 0 { due.len() } else { due.len().min(4) };
        let at = *due.get(self.below(window.max(1)))?;
        self.world.tasks.remove(at)
    }

    fn fire(&mut self, node: usize) {
        for timer in self.world.nodes[node].timers.clone() {
            self.world.apply(Action::Fire(node, timer));
        }
    }

    fn request(&mut self, node: usize, step: u64) {
        let open: Vec<_> = self.world.history.open.keys().copied().collect();
        let ticket = open.get(self.below(open.len().max(1))).copied();
        let clock = step / 10 + self.below(30) as u64;

        let action = match (self.below(10), ticket) {
            (0 | 1, Some(ticket)) => Action::Repeat { node, ticket },
            (2, Some(ticket)) => Action::Withdraw(ticket),
            (..6, _) => Action::Read(node),
            (kind, _) => Action::Write { node, topic: self.below(3) / 2, clock, is_swap: kind < 8 },
        };
        self.world.apply(action);
    }

    fn change_trouble(&mut self, node: usize) {
        self.trouble = match self.below(7) {
            0 => Trouble::SlowNode(node),
            1 => Trouble::SlowDisk(node),
            2 => Trouble::OneFastDisk(node),
            3 => Trouble::LateSubmissions(node),
            4 => Trouble::LateCommits,
            _ => Trouble::None,
        };
    }

    fn accident(&mut self) {
        let node = self.below(NODES);
        let restarted = match self.below(8) {
            0 => return self.world.apply(Action::Expel(node)),
            1 => {
                let to = self.below(NODES);
                self.world.apply(Action::Link { from: node, to, is_up: false });
                return self.world.apply(Action::Link { from: node, to, is_up: true });
            }
            2 | 3 => node..node + 1,
            4 => 0..NODES,
            _ => 0..0,
        };
        for node in restarted {
            self.world.apply(Action::Restart(node));
        }

        let members = self.next_view();
        let linked = if self.below(3) == 0 { &ALL[..] } else { &members };
        self.link_only(linked);
        self.world.apply(Action::View(members));
        self.world.apply(Action::Read(node));
    }

    fn link_only(&mut self, nodes: &[usize]) {
        for from in 0..NODES {
            for to in 0..from {
                let is_up = nodes.contains(&from) && nodes.contains(&to);
                self.world.apply(Action::Link { from, to, is_up });
            }
        }
    }

    fn next_view(&mut self) -> Vec<usize> {
        loop {
            let nodes: Vec<_> = (0..NODES).filter(|_| self.below(3) > 0).collect();
            if self.world.may_follow(&nodes) {
                return nodes;
            }
        }
    }

    /// Lets these nodes go on without faults, and cuts the others off.
    fn recover(&mut self, members: &[usize]) {
        self.world.apply(Action::View(members.to_vec()));
        self.link_only(members);
        for node in ALL {
            self.world.apply(Action::Expel(node));
        }
        self.settle();

        for node in members {
            self.world.apply(Action::Read(*node));
        }
        self.settle();
    }

    fn settle(&mut self) {
        for _ in 0..REPETITIONS_MAX {
            (0..NODES).for_each(|node| self.fire(node));
            self.world.run_tasks();
        }

        let is_silent = self.world.nodes.iter().all(|node| node.timers.is_empty());
        self.world.history.require(is_silent && self.world.is_answered(), Violation::Stall);
    }
}

impl Trouble {
    fn delays(self, task: &Task) -> bool {
        match (self, task) {
            (Self::SlowDisk(slow), Task::Save(node))
            | (Self::SlowNode(slow), Task::Deliver { to: node, .. } | Task::Install { node, .. }) => {
                slow == *node
            }
            (Self::OneFastDisk(fast), Task::Save(node)) => fast != *node,
            (_, Task::Deliver { from, message: Message::Sequence { step, .. }, .. }) => {
                match (self, step) {
                    (Self::LateSubmissions(node), Step::Submit { .. }) => node == *from,
                    (Self::LateCommits, Step::Commit(_)) => true,
                    _ => false,
                }
            }
            _ => false,
        }
    }
}
