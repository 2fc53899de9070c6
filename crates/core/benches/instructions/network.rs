//! A group of nodes in one process, whose messages arrive in order and without loss.

use roundelay_core::{
    bootstrap, change, detector,
    gossip::{self, Neighbors, Strategy},
    id::{InstanceId, Name},
    multicast,
    protocol::{Context, Effect, EffectOf, Input, InputOf, Protocol as _, Rng},
    stack::{self, Command, Event, Stack, Timer},
    time::Time,
    tokenring::{self, Mode},
};
use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

/// An input of a node, and its time.
pub(crate) type Arrival = (Time, InputOf<Stack>);

/// The application at each node, which may answer an event with a command.
pub(crate) type Application = fn(&Event) -> Option<Command>;

/// The time between two inputs.
const STEP: Duration = Duration::from_micros(5);

/// A group of nodes, and the inputs on their way.
pub(crate) struct Network {
    pub(crate) nodes: Vec<Stack>,
    now: Time,
    rng: Rng,
    application: Application,
    queue: VecDeque<(usize, InputOf<Stack>)>,
    /// When each timer fires. None means at the end of the batch.
    timers: BTreeMap<(usize, Timer), Option<Time>>,
    /// The inputs of the first node.
    pub(crate) recorded: Vec<Arrival>,
}

impl Network {
    /// Nodes with links to each other that have created their group.
    pub(crate) fn new(configs: Vec<stack::Config>, application: Application) -> Self {
        let mut network = Self {
            nodes: configs.into_iter().map(Stack::new).collect(),
            now: Time::ZERO,
            rng: rand_core::SeedableRng::seed_from_u64(1),
            application,
            queue: VecDeque::new(),
            timers: BTreeMap::new(),
            recorded: Vec::new(),
        };

        let ids: Vec<_> = network.nodes.iter().map(Stack::id).collect();
        for node in 0..ids.len() {
            network.queue.push_back((node, Input::Start(None)));
            let peers = ids.iter().filter(|id| **id != ids[node]);
            network.queue.extend(peers.map(|id| (node, Input::LinkUp(*id))));
        }

        network.queue.push_back((0, Input::Command(Command::Start)));
        network.settle();
        network
    }

    /// Sends a command to a node.
    pub(crate) fn command(&mut self, node: usize, command: Command) {
        self.queue.push_back((node, Input::Command(command)));
    }

    /// Handles the next input or timer. Returns false if there is none.
    pub(crate) fn step(&mut self) -> bool {
        let Some((node, input)) = self.next_input() else { return false };
        if let Input::Timer(timer) = input {
            self.timers.remove(&(node, timer));
        }

        self.now = self.now + STEP;
        if node == 0 {
            self.recorded.push((self.now, input.clone()));
        }

        let mut effects = Vec::new();
        self.nodes[node].handle(input, &mut Context::new(self.now, &mut self.rng, &mut effects));
        for effect in effects {
            self.perform(node, effect);
        }

        true
    }

    /// Handles inputs until none is left.
    pub(crate) fn settle(&mut self) {
        while self.step() {}
    }

    pub(crate) fn advance(&mut self, span: Duration) {
        self.now = self.now + span;
        self.settle();
    }

    /// Returns a timer that is due, or else a queued input, or else a timer for the end of the batch.
    fn next_input(&mut self) -> Option<(usize, InputOf<Stack>)> {
        let due = self.first_timer(|at| at.is_some_and(|at| at <= self.now));
        due.or_else(|| self.queue.pop_front()).or_else(|| self.first_timer(|at| at.is_none()))
    }

    /// Returns the input for the first timer whose time meets a condition.
    fn first_timer(
        &self,
        condition: impl Fn(Option<Time>) -> bool,
    ) -> Option<(usize, InputOf<Stack>)> {
        let (&(node, timer), _) = self.timers.iter().find(|(_, at)| condition(**at))?;
        Some((node, Input::Timer(timer)))
    }

    fn perform(&mut self, node: usize, effect: EffectOf<Stack>) {
        match effect {
            Effect::Send { to, message } => {
                let from = self.nodes[node].id();
                for peer in to.peers() {
                    let message = message.clone();
                    let at = self.nodes.iter().position(|node| node.id() == *peer);
                    let at = at.expect("only nodes of the group are known");
                    self.queue.push_back((at, Input::Message { from, message }));
                }
            }
            Effect::SetTimer { timer, after } => {
                let at = if after.is_zero() { None } else { Some(self.now + after) };
                self.timers.insert((node, timer), at);
            }
            Effect::CancelTimer(timer) => {
                self.timers.remove(&(node, timer));
            }
            Effect::Emit(event) => {
                let command = (self.application)(&event);
                self.queue.extend(command.map(|command| (node, Input::Command(command))));
            }
            Effect::Save(_) | Effect::Append(_) | Effect::Trim(_) => {}
        }
    }
}

/// The protocol that a group runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    Lock,
    Order,
    Gossip,
}

/// The settings of a group of `n` nodes, as the programs use them.
pub(crate) fn configs(n: usize, part: Part) -> Vec<stack::Config> {
    let name = |i: usize| Name::new(&format!("p{}", i + 1)).expect("the name is valid");
    let list: Vec<Name> = (0..n).map(name).collect();

    (0..n).map(|node| config(&list, node, part)).collect()
}

fn config(list: &[Name], node: usize, part: Part) -> stack::Config {
    let instance = InstanceId(node as u128 + 1);

    stack::Config {
        name: list[node].clone(),
        life: instance,
        detector: detector::Config {
            heartbeat: Duration::from_secs(1),
            suspect_min: Duration::from_secs(3),
        },
        group: (part != Part::Gossip).then(|| group(list, node, instance, part)),
        gossip: (part == Part::Gossip).then(|| gossip(list, node, instance)),
    }
}

fn group(list: &[Name], node: usize, instance: InstanceId, part: Part) -> stack::GroupConfig {
    let name = &list[node];

    stack::GroupConfig {
        founding: bootstrap::Config {
            name: name.clone(),
            life: instance,
            list: list.to_vec(),
            next: None,
            trigger: bootstrap::Trigger::Command,
            mode: Mode::Rest,
            lease: Duration::from_secs(5),
            first_view: 1,
            open: false,
        },
        change: change::Config {
            name: name.clone(),
            life: instance,
            next: None,
            grace: Duration::from_millis(100),
            patience: Duration::from_secs(3),
            repeat: Duration::from_millis(200),
            evict_slow: None,
        },
        lock: (part == Part::Lock).then(|| lock(name)),
        order: (part == Part::Order).then(|| order(name)),
    }
}

fn lock(name: &Name) -> tokenring::Config {
    tokenring::Config {
        me: name.id(),
        hold: Duration::from_millis(50),
        turn: 64,
        waiters_max: 100_000,
        locks_max: 1_000_000,
        repeat: Duration::from_millis(100),
        try_timeout: Duration::from_secs(1),
        idle: None,
    }
}

fn order(name: &Name) -> multicast::Config {
    multicast::Config {
        me: name.id(),
        message_bytes_max: 16 << 20,
        fragment_bytes: 64 << 10,
        unstable_bytes_max: 64 << 20,
        unread_bytes_max: 16 << 20,
        history_messages_max: 1_000,
        history_bytes_max: 16 << 20,
        snapshots: false,
        heartbeat: Duration::from_millis(50),
        repeat: Duration::from_millis(200),
        near: Duration::from_millis(1),
        durable: false,
    }
}

/// Nodes in a line, with the first one in the middle.
fn gossip(list: &[Name], node: usize, instance: InstanceId) -> gossip::Config {
    let neighbors: &[usize] = if node == 0 { &[1, 2] } else { &[0] };

    gossip::Config {
        name: list[node].clone(),
        life: instance,
        neighbors: Neighbors::Listed(neighbors.iter().map(|i| list[*i].id()).collect()),
        strategy: Strategy::Tree,
        rumor_bytes_max: 64 << 20,
        piece_bytes: 60 << 10,
        retention_age: Duration::from_mins(10),
        retention_bytes: 64 << 20,
        round: Duration::from_millis(50),
        anti_entropy: Duration::from_secs(2),
        origins_max: 100_000,
    }
}
