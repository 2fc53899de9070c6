//! A small simulated network for the tests of this crate. Messages may be lost, duplicated and reordered,
//! and timers fire in virtual time. The full simulator depends on this crate, so it cannot be used here.

use crate::{
    id::{InstanceId, Name, NodeId},
    multicast::LogEntry,
    mutation::Mutation,
    protocol::{Context, Effect, EffectOf, Input, InputOf, Protocol, Rng},
    time::Time,
    view::{Member, Record, Saved, View, lock::Mode},
};
use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet},
    format,
    sync::Arc,
    vec::Vec,
};
use core::time::Duration;
use rand_core::{Rng as _, SeedableRng as _};

/// The name of node number `i`.
pub(crate) fn name(i: usize) -> Name {
    Name::new(&format!("p{i}")).unwrap()
}

pub(crate) fn id(i: usize) -> NodeId {
    name(i).id()
}

/// Node `i` as a member since view 1 that runs version 0.1.
pub(crate) fn member(i: usize) -> Member {
    Member { id: id(i), name: name(i), life: InstanceId(i as u128), incarnation: 1 }
}

/// View 1 of these members, in ring order.
pub(crate) fn view_of(members: impl IntoIterator<Item = Member>) -> View {
    let members: Arc<[Member]> = members.into_iter().collect();
    let ring = (0..members.len() as u16).collect();
    View { number: 1, members, ring, mode: Mode::Rest, lease: Duration::from_hours(1) }
}

/// Lets a single machine handle one input, and returns the effects.
pub(crate) fn effects_of<P: Protocol>(
    machine: &mut P,
    now: Time,
    input: InputOf<P>,
) -> Vec<EffectOf<P>> {
    mutated_effects_of(machine, now, input, None)
}

/// Like [`effects_of`], but the machine leaves out a rule.
pub(crate) fn mutated_effects_of<P: Protocol>(
    machine: &mut P,
    now: Time,
    input: InputOf<P>,
    mutation: Option<Mutation>,
) -> Vec<EffectOf<P>> {
    let (mut rng, mut effects) = (Rng::seed_from_u64(1), Vec::new());
    machine.handle(input, &mut Context::new(now, &mut rng, &mut effects).with_mutation(mutation));
    effects
}

/// The share of messages that are lost and duplicated, in percent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Faults {
    pub(crate) loss: u64,
    pub(crate) duplication: u64,
}

impl Faults {
    pub(crate) const NONE: Self = Self { loss: 0, duplication: 0 };
}

/// The durable log of one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Log {
    pub(crate) entries: Vec<LogEntry>,
    durable: u64,
    /// Counts the instances of the node.
    instance: u64,
}

/// A future event.
enum Due<P: Protocol> {
    Message {
        from: NodeId,
        to: NodeId,
        message: P::Message,
    },
    Timer {
        node: NodeId,
        timer: P::Timer,
        set: u64,
    },
    /// The log becomes durable up to this entry.
    Synced {
        node: NodeId,
        instance: u64,
        number: u64,
    },
}

/// Machines of one protocol, with their network, timers and disks.
pub(crate) struct Group<P: Protocol> {
    pub(crate) machines: BTreeMap<NodeId, P>,
    /// All emitted events, in order.
    pub(crate) events: Vec<(NodeId, P::Event)>,
    pub(crate) faults: Faults,
    /// The rule that all machines leave out, if any.
    pub(crate) mutation: Option<Mutation>,
    /// Messages from the first to the second node are lost.
    pub(crate) cut: BTreeSet<(NodeId, NodeId)>,
    /// The number of sent messages.
    pub(crate) sent: u64,
    pub(crate) now: Time,
    /// The last record of each node.
    pub(crate) records: BTreeMap<NodeId, Record>,
    /// The log of each node.
    pub(crate) logs: BTreeMap<NodeId, Log>,
    due: BTreeMap<(Time, u64), Due<P>>,
    timers: BTreeMap<(NodeId, P::Timer), u64>,
    rng: Rng,
    counter: u64,
}

impl<P: Protocol> Group<P> {
    pub(crate) fn new(machines: impl IntoIterator<Item = (NodeId, P)>, seed: u64) -> Self {
        Self {
            machines: machines.into_iter().collect(),
            events: Vec::new(),
            faults: Faults::NONE,
            mutation: None,
            cut: BTreeSet::new(),
            sent: 0,
            now: Time::ZERO,
            records: BTreeMap::new(),
            logs: BTreeMap::new(),
            due: BTreeMap::new(),
            timers: BTreeMap::new(),
            rng: Rng::seed_from_u64(seed),
            counter: 0,
        }
    }

    /// A random number below `bound`.
    pub(crate) fn dice(&mut self, bound: u64) -> u64 {
        self.rng.next_u64() % bound
    }

    /// Starts all machines and links them all to each other.
    pub(crate) fn start(&mut self) {
        let ids: Vec<NodeId> = self.machines.keys().copied().collect();
        for id in &ids {
            self.input(*id, Input::Start(None));
        }
        for id in &ids {
            for peer in self.peers_of(*id) {
                self.input(*id, Input::LinkUp(peer));
            }
        }
    }

    /// Starts a new instance of a node, and links it to all running nodes.
    pub(crate) fn start_instance(&mut self, node: NodeId, machine: P, saved: Option<Saved>) {
        self.machines.insert(node, machine);
        self.input(node, Input::Start(saved.map(Box::new)));
        for peer in self.peers_of(node) {
            self.input(node, Input::LinkUp(peer));
            self.input(peer, Input::LinkUp(node));
        }
    }

    /// Connects or disconnects two nodes, and tells both.
    pub(crate) fn set_link(&mut self, a: NodeId, b: NodeId, is_up: bool) {
        for (node, peer) in [(a, b), (b, a)] {
            if is_up {
                self.cut.remove(&(node, peer));
            } else {
                self.cut.insert((node, peer));
            }
            self.input(node, if is_up { Input::LinkUp(peer) } else { Input::LinkDown(peer) });
        }
    }

    /// Crashes a node, and tells all others that its link is down.
    pub(crate) fn kill_node(&mut self, node: NodeId) {
        self.remove(node);
        for peer in self.peers_of(node) {
            self.input(peer, Input::LinkDown(node));
        }
    }

    fn peers_of(&self, node: NodeId) -> Vec<NodeId> {
        self.machines.keys().copied().filter(|peer| *peer != node).collect()
    }

    /// Returns the events of a node, in order.
    pub(crate) fn events_at(&self, node: NodeId) -> impl Iterator<Item = &P::Event> {
        self.events.iter().filter(move |(at, _)| *at == node).map(|(_, event)| event)
    }

    /// Crashes a node and removes its timers. The others are not told.
    pub(crate) fn remove(&mut self, node: NodeId) {
        self.machines.remove(&node);
        self.timers.retain(|(owner, _), _| *owner != node);
        // Some entries that are not durable may have reached the disk.
        let survivors = self.dice(4);
        let log = self.logs.entry(node).or_default();
        log.instance += 1;
        log.entries.retain(|entry| entry.number <= log.durable + survivors);
        log.durable = log.entries.last().map_or(0, |entry| entry.number);
    }

    pub(crate) fn input(&mut self, node: NodeId, input: InputOf<P>) {
        let mut effects = Vec::new();
        let Some(machine) = self.machines.get_mut(&node) else { return };
        let cx = Context::new(self.now, &mut self.rng, &mut effects);
        machine.handle(input, &mut cx.with_mutation(self.mutation));
        for effect in effects {
            self.perform(node, effect);
        }
    }

    fn perform(&mut self, node: NodeId, effect: EffectOf<P>) {
        match effect {
            Effect::Send { to, message } => {
                for peer in to.peers() {
                    assert_ne!(*peer, node, "a node does not send to itself");
                    self.sent += 1;
                    let copies = match self.dice(100) {
                        _ if self.cut.contains(&(node, *peer)) => 0,
                        d if d < self.faults.loss => 0,
                        d if d < self.faults.loss + self.faults.duplication => 2,
                        _ => 1,
                    };
                    for _ in 0..copies {
                        let after = Duration::from_micros(1_000 + self.dice(20_000));
                        let message = message.clone();
                        self.push(after, Due::Message { from: node, to: *peer, message });
                    }
                }
            }
            Effect::SetTimer { timer, after } => {
                let set = self.push(after, Due::Timer { node, timer, set: self.counter });
                self.timers.insert((node, timer), set);
            }
            Effect::CancelTimer(timer) => {
                self.timers.remove(&(node, timer));
            }
            Effect::Emit(event) => self.events.push((node, event)),
            Effect::Save(record) => {
                self.records.insert(node, *record);
            }
            Effect::Append(entry) => {
                let log = self.logs.entry(node).or_default();
                let next = log.entries.last().map_or(entry.number, |last| last.number + 1);
                assert_eq!(entry.number, next, "the log has no gaps");
                let due = Due::Synced { node, instance: log.instance, number: entry.number };
                log.entries.push(entry);
                let after = Duration::from_micros(1 + self.dice(10_000));
                self.push(after, due);
            }
            Effect::Trim(number) => {
                let log = self.logs.entry(node).or_default();
                assert!(number <= log.durable, "only durable entries are trimmed");
                log.entries.retain(|entry| entry.number > number);
            }
        }
    }

    fn push(&mut self, after: Duration, due: Due<P>) -> u64 {
        let number = self.counter;
        self.counter += 1;
        self.due.insert((self.now + after, number), due);
        number
    }

    /// Suspends all nodes, so that every future event is delayed.
    pub(crate) fn sleep(&mut self, span: Duration) {
        self.now = self.now + span;
        let due = core::mem::take(&mut self.due).into_iter();
        self.due = due.map(|((time, number), due)| ((time + span, number), due)).collect();
    }

    /// Performs the next event. Returns false if there is none.
    pub(crate) fn step(&mut self) -> bool {
        let Some(((time, _), due)) = self.due.pop_first() else { return false };
        self.now = time;
        match due {
            Due::Message { from, to, message } => self.input(to, Input::Message { from, message }),
            Due::Synced { node, instance, number } => {
                let log = self.logs.entry(node).or_default();
                if log.instance == instance && number > log.durable {
                    log.durable = number;
                    self.input(node, Input::Appended(number));
                }
            }
            Due::Timer { node, timer, set } => {
                if self.timers.get(&(node, timer)) == Some(&set) {
                    self.timers.remove(&(node, timer));
                    self.input(node, Input::Timer(timer));
                }
            }
        }
        true
    }

    /// Runs for `span` of virtual time.
    pub(crate) fn run(&mut self, span: Duration) {
        let end = self.now + span;
        while self.due.first_key_value().is_some_and(|((time, _), _)| *time <= end) {
            self.step();
        }
        self.now = end;
    }
}
