//! The adapter: presents a small group of nodes as a model to the checker.
//!
//! The model uses the nodes of the product and the invariants of the simulator. The simulator
//! follows one random future, but the checker explores all of them, step by step.
//!
//! *A state* consists of the nodes, their timers, the remaining work of their applications, all
//! messages, and the state of the invariants.
//!
//! *A step* is one input of one node: a message arrives, a timer fires, or the application sends
//! its next command or releases a lock.
//!
//! *The network is a set.* A sent message stays in it forever. It may arrive at any time,
//! repeatedly, in any order, or never. That covers all losses, duplicates and delays. Sending a
//! message again does not change the state.
//!
//! *Time does not pass.* All durations in the settings are zero, except for the lease, which never
//! ends. A timer may fire at any moment or never. Safety does not depend on time, so the results
//! hold for all clocks.
//!
//! *Random numbers* depend only on the state: on the node, and on how often it has drawn.
//!
//! *Limits.* Scripts limit the number of messages, passes and requests, so most models are finite.
//! A circulating token would count its hops forever, so a certain pass is lost. Models that are
//! still too large are explored up to a certain depth. Some setups ignore certain timers, which
//! then never fire.
//!
//! *Not covered* are link failures, the failure detector, gossip, groups of more than four nodes,
//! and liveness. Goals show only that a state can be reached. A crash is a node without further
//! steps; some setups also restart nodes with their disks (`restart.rs`), or use `force` (`force.rs`).
//!
//! States are compared by 64-bit hashes. Among ten million states, the probability of a collision
//! is below 1 in 100,000.

use super::{
    member::{Counts, Member},
    shared::{Shared, digest},
    witness::Return,
};
use roundelay_core::{
    bootstrap, change, detector, holds,
    id::{InstanceId, Name, NodeId},
    multicast,
    mutation::{Mutation, RestartMutation},
    protocol::{Effect, EffectOf, Input, InputOf},
    roles::{self, Storage},
    stack::{Command, Config, GroupConfig, Message, Stack, Timer},
    time::Time,
    tokenring::{self, LockName, Mode, Ticket},
    trace::TraceHasher,
};
use roundelay_sim::{
    Step,
    invariant::{Instance, Invariants, Violation},
    sim::Reading,
};
use stateright::{Model, Property};
use std::{
    collections::{BTreeSet, HashMap},
    hash::{BuildHasherDefault, Hash},
    sync::{Arc, Mutex},
    time::Duration,
};

/// The property that no invariant is violated.
pub(crate) const INVARIANTS: &str = "the invariants hold";

/// The constant time of all steps. It is not zero, because an echo cannot refer to the first moment
/// of a clock.
pub(crate) const NOW: Time = Time::from_nanos(1);

/// The largest number of steps and verdicts in the cache.
const CACHE_MAX: usize = 1 << 18;

/// A condition that some state must meet, to prove that the model is active.
pub(crate) type Goal = (&'static str, fn(&SmallGroup, &State) -> bool);

/// The setup of an exploration.
#[derive(Clone, Debug)]
pub(crate) struct Setup {
    /// The mode of the lock's token, if the group has a lock.
    pub(crate) lock: Option<Mode>,
    /// The size of a message's chunks, if the group has a total order.
    pub(crate) order: Option<usize>,
    /// Whether the group exists before the exploration begins.
    pub(crate) bootstrapped: bool,
    /// The commands of each application, which it sends in this order and at any time.
    pub(crate) scripts: Vec<Vec<Command>>,
    /// The peers that each node may suspect, in this order and at any time.
    pub(crate) suspects: Vec<Vec<usize>>,
    /// The number of times that each node may restart with its disk.
    pub(crate) restarts: Vec<u8>,
    /// How a node returns when it restarts.
    pub(crate) returns: Return,
    /// Whether the instances are automatic and have data directories, so that a view of two can have a witness.
    pub(crate) is_automatic: bool,
    /// Whether the members have durable logs.
    pub(crate) durable: bool,
    /// The number of nodes, from the first on, that may be lost for good at any time. The others then use `force`.
    pub(crate) lost: usize,
    /// Changes the group once it exists.
    pub(crate) prepare: fn(&SmallGroup, State) -> State,
    /// Steps that precede the exploration.
    pub(crate) opening: Vec<Action>,
    /// Selects the timers that can fire.
    pub(crate) fires: fn(&Timer) -> bool,
    /// Selects the messages that can arrive.
    pub(crate) carries: fn(&Message) -> bool,
    /// The rule that all nodes leave out.
    pub(crate) mutation: Option<Mutation>,
    pub(crate) hold_mutation: Option<holds::Mutation>,
    pub(crate) restart_mutation: Option<RestartMutation>,
    pub(crate) goals: Vec<Goal>,
}

impl Setup {
    /// Creates a group that exists and is idle, with one script for each node.
    pub(crate) fn new(scripts: &[&[Command]]) -> Self {
        Self {
            lock: None,
            order: None,
            bootstrapped: true,
            scripts: scripts.iter().map(|script| script.to_vec()).collect(),
            suspects: vec![Vec::new(); scripts.len()],
            restarts: vec![0; scripts.len()],
            returns: Return::WithDisk,
            is_automatic: false,
            durable: false,
            lost: 0,
            prepare: |_, state| state,
            opening: Vec::new(),
            fires: |timer| !matches!(timer, Timer::Detector(_) | Timer::Change(_)),
            carries: |message| !matches!(message, Message::Detector(_)),
            mutation: None,
            hold_mutation: None,
            restart_mutation: None,
            goals: Vec::new(),
        }
    }
}

/// A small group of nodes, as a model.
pub(crate) struct SmallGroup {
    pub(crate) setup: Setup,
    pub(crate) names: Vec<Name>,
    pub(crate) ids: Vec<NodeId>,
    /// A node always does the same in the same state, so most steps have been computed before.
    /// The keys are the hashes of the node's state and of the action.
    outcomes: Cache<[u64; 2], Arc<Outcome>>,
    /// The keys are the hashes of the invariants, of the node's state and of the action.
    verdicts: Cache<[u64; 3], Verdict>,
}

/// A state of the model.
#[derive(Clone, Debug, PartialEq, Hash)]
pub(crate) struct State {
    pub(crate) members: Vec<Shared<Member>>,
    /// All messages that were ever sent, ordered by their hashes.
    pub(crate) network: Arc<[Shared<Packet>]>,
    invariants: Shared<Invariants>,
    pub(crate) violation: Option<Arc<Violation>>,
}

/// A message on the network, with the positions of its nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Packet {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) message: Message,
}

/// A possible step.
#[derive(Clone, Debug, PartialEq, Hash)]
pub(crate) enum Action {
    /// A message arrives.
    Arrive(Shared<Packet>),
    /// A timer of this node fires.
    Fire(usize, Timer),
    /// The application of this node sends its next command.
    Request(usize, usize),
    /// This node suspects its next peer.
    Suspect(usize, usize),
    /// The application of this node releases a lock.
    Unlock(usize, LockName, Ticket),
    /// This node restarts.
    Restart(usize),
    /// The first nodes are lost, and this one recovers the group. The flag says whether a heartbeat comes first.
    Force(usize, bool),
    /// Any other input: a step before the exploration or within a larger one, or the end of a sync.
    Prepare(usize, InputOf<Stack>),
}

/// The result of a node's step, which does not depend on the other nodes.
pub(crate) struct Outcome {
    member: Shared<Member>,
    input: InputOf<Stack>,
    effects: Vec<EffectOf<Stack>>,
    packets: Vec<Shared<Packet>>,
}

impl Outcome {
    pub(crate) fn step(&self) -> Step<'_, Stack> {
        let (input, effects, machine) = (self.input.clone(), &self.effects, &self.member.machine);
        let clock = Reading { shows: NOW, slow_ppm: 0 };
        Step { time: NOW, node: machine.id(), clock, input, effects, machine, ended: None }
    }
}

type Cache<K, V> = Mutex<HashMap<K, V, BuildHasherDefault<TraceHasher>>>;

/// The invariants after a step, or their violation.
type Verdict = Result<Shared<Invariants>, Arc<Violation>>;

impl SmallGroup {
    pub(crate) fn new(setup: Setup) -> Self {
        let name = |n| Name::new(&format!("p{}", n + 1)).expect("a name");
        let names: Vec<Name> = (0..setup.scripts.len()).map(name).collect();
        let ids = names.iter().map(Name::id).collect();
        Self { setup, names, ids, outcomes: Cache::default(), verdicts: Cache::default() }
    }

    /// Returns the result of the node's step.
    pub(crate) fn outcome(&self, state: &State, action: &Action) -> Arc<Outcome> {
        let member = &state.members[action.node()];
        let key = [member.digest(), digest(action)];
        cached(&self.outcomes, key, || Arc::new(self.compute(member, action)))
    }

    fn compute(&self, before: &Shared<Member>, action: &Action) -> Outcome {
        let node = action.node();
        let mut member = Member::clone(before);
        let input = match action {
            Action::Arrive(packet) => {
                Input::Message { from: self.ids[packet.from], message: packet.message.clone() }
            }
            Action::Fire(_, timer) => Input::Timer(*timer),
            Action::Request(_, at) => {
                member.requested = at + 1;
                Input::Command(self.setup.scripts[node][*at].clone())
            }
            Action::Suspect(_, at) => {
                member.suspected = at + 1;
                Input::LinkDown(self.ids[self.setup.suspects[node][*at]])
            }
            Action::Unlock(_, lock, ticket) => {
                let unlock = tokenring::Command::Unlock { lock: lock.clone(), ticket: *ticket };
                Input::Command(Command::Lock(unlock))
            }
            Action::Prepare(_, input) => input.clone(),
            Action::Restart(_) | Action::Force(..) => {
                unreachable!("this consists of several steps")
            }
        };
        let effects = member.handle(input.clone(), &self.setup);
        let packets = self.packets(node, &effects);
        Outcome { member: before.with(member), input, effects, packets }
    }

    fn packets(&self, from: usize, effects: &[EffectOf<Stack>]) -> Vec<Shared<Packet>> {
        let mut packets = Vec::new();
        for effect in effects {
            let Effect::Send { to, message } = effect else { continue };
            if !(self.setup.carries)(message) {
                continue;
            }
            for peer in to.peers() {
                let to = self.ids.iter().position(|id| id == peer).expect("all are in the group");
                packets.push(Shared::new(Packet { from, to, message: message.clone() }));
            }
        }
        packets
    }

    /// Checks the invariants after a step.
    fn verdict(&self, state: &State, action: &Action, outcome: &Outcome) -> Verdict {
        let node = action.node();
        let key = [state.invariants.digest(), state.members[node].digest(), digest(action)];
        cached(&self.verdicts, key, || {
            let mut invariants = Invariants::clone(&state.invariants);
            let who = Instance { node: self.ids[node], id: outcome.member.machine.instance() };
            invariants.check(who, &outcome.step()).map_err(Arc::new)?;
            Ok(state.invariants.with(invariants))
        })
    }

    /// Returns the state after a step, or `None` if it does not change.
    pub(crate) fn after(&self, state: &State, action: &Action) -> Option<State> {
        match *action {
            // The bootstrap model explores the order of the messages after the handshakes.
            Action::Restart(node) => {
                return Some(self.settle(self.restarted(state.clone(), node, 0)));
            }
            Action::Force(node, beats) => return Some(self.forced(state.clone(), node, beats)),
            _ => {}
        }
        let outcome = self.outcome(state, action);
        let (invariants, violation) = match self.verdict(state, action, &outcome) {
            Ok(invariants) => (invariants, None),
            Err(violation) => (state.invariants.clone(), Some(violation)),
        };
        let unknown = |packet: &&Shared<Packet>| {
            state.network.binary_search_by_key(&packet.digest(), Shared::digest).is_err()
        };
        let mut packets: Vec<_> = outcome.packets.iter().filter(unknown).cloned().collect();
        let node = action.node();
        if packets.is_empty()
            && violation.is_none()
            && invariants.digest() == state.invariants.digest()
            && outcome.member.digest() == state.members[node].digest()
        {
            return None;
        }
        let mut next = State { invariants, violation, ..state.clone() };
        next.members[node] = outcome.member.clone();
        if next.violation.is_none() {
            let found = super::holds::violation(&next).or_else(|| super::witness::violation(&next));
            next.violation = found.map(Arc::new);
        }
        if !packets.is_empty() {
            packets.extend(state.network.iter().cloned());
            packets.sort_unstable_by_key(Shared::digest);
            packets.dedup_by_key(|packet| packet.digest());
            next.network = packets.into();
        }
        Some(next)
    }

    /// Returns the first state: all nodes have started and are connected.
    fn start(&self) -> State {
        let nodes = 0..self.names.len();
        let config = |node| Shared::new(Member::new(self.config(node, self.first_instance(node))));
        let ring = nodes.clone().map(|node| node as u16).collect();
        let state = State {
            members: nodes.clone().map(config).collect(),
            network: Arc::new([]),
            invariants: Shared::new(Invariants::new(Some(ring), 1)),
            violation: None,
        };
        let starts = nodes.clone().map(|node| Action::Prepare(node, Input::Start(None)));
        let pairs = nodes.clone().flat_map(|node| nodes.clone().map(move |peer| (node, peer)));
        let links = pairs
            .filter(|(node, peer)| node != peer)
            .map(|(node, peer)| Action::Prepare(node, Input::LinkUp(self.ids[peer])));
        let mut state = self.apply(state, starts.chain(links));
        if self.setup.bootstrapped {
            let start = Action::Prepare(0, Input::Command(Command::Start));
            state = self.settle(self.apply(state, [start]));
            assert!(state.counts().all(|counts| counts.views > 0), "the bootstrap has not ended");
            assert_eq!(state.violation, None);
        }
        self.apply((self.setup.prepare)(self, state), self.setup.opening.clone())
    }

    fn first_instance(&self, node: usize) -> InstanceId {
        let id = InstanceId(node as u128 + 1);
        if self.setup.is_automatic { roles::automatic(id, Storage::DataDir) } else { id }
    }

    /// Delivers each message to these nodes once, and syncs their logs, until they are silent.
    pub(crate) fn exchange(&self, mut state: State, nodes: &[usize]) -> State {
        while !state.network.is_empty() {
            let packets = std::mem::take(&mut state.network);
            let arriving = packets.iter().filter(|packet| nodes.contains(&packet.to));
            state = self.sync(self.apply(state, arriving.cloned().map(Action::Arrive)), nodes);
        }
        state
    }

    /// Makes the logs of these nodes durable.
    pub(crate) fn sync(&self, mut state: State, nodes: &[usize]) -> State {
        for node in nodes {
            let sync = state.members[*node].next_sync();
            state = self.apply(state, sync.map(|input| Action::Prepare(*node, input)));
        }
        state
    }

    /// Returns the state after these steps, or after the first violation.
    pub(crate) fn apply(
        &self,
        mut state: State,
        actions: impl IntoIterator<Item = Action>,
    ) -> State {
        for action in actions {
            if state.violation.is_none() {
                state = self.after(&state, &action).unwrap_or(state);
            }
        }
        state
    }

    /// Delivers all messages of the bootstrap, and all routine messages, until there are none left
    /// after another heartbeat.
    pub(crate) fn settle(&self, state: State) -> State {
        let nodes = 0..self.names.len();
        let tick = Timer::Detector(detector::Timer::Tick);
        let ticks = nodes.map(|node| Action::Prepare(node, Input::Timer(tick)));
        let state = self.apply(self.deliver_routine(state), ticks);
        // The grace period for connecting has ended.
        let grace = Timer::Change(change::Timer::Grace);
        let waits = |node: &usize| state.members[*node].timers.contains(&grace);
        let waiting: Vec<usize> = (0..self.names.len()).filter(waits).collect();
        let ends = waiting.into_iter().map(|node| Action::Fire(node, grace));
        self.apply(self.deliver_routine(state), ends)
    }

    fn deliver_routine(&self, mut state: State) -> State {
        let is_due =
            |message: &Message| matches!(message, Message::Bootstrap(_)) || is_routine(message);
        let mut arrived = BTreeSet::new();
        loop {
            let is_next =
                |it: &&Shared<Packet>| is_due(&it.message) && !arrived.contains(&it.digest());
            let timer = Timer::Bootstrap(bootstrap::Timer::Repeat);
            let action = if let Some(packet) = state.network.iter().find(is_next) {
                arrived.insert(packet.digest());
                Action::Arrive(packet.clone())
            } else if let Some(node) =
                state.members.iter().position(|member| member.timers.contains(&timer))
            {
                Action::Fire(node, timer)
            } else {
                break;
            };
            state = self.apply(state, [action]);
        }
        state.drop_packets(|packet| is_due(&packet.message));
        state
    }

    pub(crate) fn config(&self, node: usize, life: InstanceId) -> Config {
        let (me, name) = (self.ids[node], self.names[node].clone());
        let bootstrap = bootstrap::Config {
            name: name.clone(),
            life,
            list: self.names.clone(),
            next: None,
            trigger: bootstrap::Trigger::Command,
            mode: self.setup.lock.unwrap_or_default(),
            lease: Duration::from_secs(1),
            first_view: 1,
            open: false,
        };
        let lock = self.setup.lock.map(|_| tokenring::Config {
            me,
            hold: Duration::ZERO,
            turn: 1,
            waiters_max: 8,
            locks_max: 4,
            repeat: Duration::ZERO,
            try_timeout: Duration::ZERO,
            idle: None,
        });
        // A history adds states, and only the survivors of a loss need one.
        let history = if self.setup.lost > 0 { 8 } else { 0 };
        let order = self.setup.order.map(|fragment_bytes| multicast::Config {
            me,
            message_bytes_max: 8,
            fragment_bytes,
            unstable_bytes_max: 64,
            unread_bytes_max: 1024,
            history_messages_max: history,
            history_bytes_max: history,
            heartbeat: Duration::ZERO,
            repeat: Duration::ZERO,
            near: Duration::ZERO,
            durable: self.setup.durable,
            snapshots: false,
        });
        let change = change::Config {
            name: name.clone(),
            life,
            next: None,
            grace: Duration::ZERO,
            patience: Duration::ZERO,
            repeat: Duration::ZERO,
            evict_slow: None,
        };
        let group = Some(GroupConfig { founding: bootstrap, change, lock, order });
        // Without expected heartbeats, no message changes the statistics of the failure detector.
        let (heartbeat, suspect_min) = (Duration::ZERO, Duration::from_secs(1));
        let detector = detector::Config { heartbeat, suspect_min };
        Config { name, life, detector, group, gossip: None }
    }
}

/// Returns the value for this key, and computes it if the table has none.
fn cached<K: Eq + Hash, V: Clone>(table: &Cache<K, V>, key: K, make: impl FnOnce() -> V) -> V {
    if let Some(known) = table.lock().unwrap().get(&key) {
        return known.clone();
    }
    let value = make();
    let mut table = table.lock().unwrap();
    if table.len() == CACHE_MAX {
        table.clear();
    }
    table.insert(key, value.clone());
    value
}

/// Whether a message is routine, such as reports about connectivity and leases. These carry no
/// information when time does not pass, and arrive when a view begins.
fn is_routine(message: &Message) -> bool {
    match message {
        Message::Lock(message) => matches!(message.body, tokenring::Body::Stamp { .. }),
        Message::Change(message) => {
            matches!(message.body, change::Body::Beat { .. } | change::Body::Claim(_))
        }
        _ => false,
    }
}

impl State {
    /// Returns the events that each application has received.
    pub(crate) fn counts(&self) -> impl Iterator<Item = &Counts> {
        self.members.iter().map(|member| &member.counts)
    }

    pub(crate) fn drop_packets(&mut self, is_dropped: impl Fn(&Packet) -> bool) {
        if self.network.iter().any(|packet| is_dropped(packet)) {
            self.network = self.network.iter().filter(|it| !is_dropped(it)).cloned().collect();
        }
    }
}

impl Action {
    /// Returns the node that takes the step.
    pub(crate) fn node(&self) -> usize {
        match self {
            Self::Arrive(packet) => packet.to,
            Self::Fire(node, _)
            | Self::Request(node, _)
            | Self::Suspect(node, _)
            | Self::Unlock(node, ..)
            | Self::Restart(node)
            | Self::Force(node, _)
            | Self::Prepare(node, _) => *node,
        }
    }
}

impl Model for SmallGroup {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![self.start()]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let lost = self.setup.lost;
        if state.violation.is_some() || (lost > 0 && state.members[lost].counts.losses > 0) {
            return;
        }
        if lost > 0 {
            actions.extend([false, true].map(|beats| Action::Force(lost, beats)));
        }
        actions.extend(state.network.iter().cloned().map(Action::Arrive));
        for (node, member) in state.members.iter().enumerate() {
            actions.extend(member.timers.iter().map(|timer| Action::Fire(node, *timer)));
            if member.requested < self.setup.scripts[node].len() {
                actions.push(Action::Request(node, member.requested));
            }
            actions.extend(member.next_sync().map(|input| Action::Prepare(node, input)));
            if member.restarts < self.setup.restarts[node] {
                actions.push(Action::Restart(node));
            }
            if member.suspected < self.setup.suspects[node].len() {
                actions.push(Action::Suspect(node, member.suspected));
            }
            let unlock =
                |(lock, ticket): &(LockName, _)| Action::Unlock(node, lock.clone(), *ticket);
            actions.extend(member.held.iter().map(unlock));
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = self.after(state, &action)?;
        next.drop_packets(|packet| is_routine(&packet.message));
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut properties =
            vec![Property::always(INVARIANTS, |_, state: &State| state.violation.is_none())];
        let goals = self.setup.goals.iter();
        properties.extend(goals.map(|(name, reached)| Property::sometimes(name, *reached)));
        properties
    }
}
