//! A small simulated network. Messages may be lost, duplicated and reordered, and timers fire in
//! virtual time. The full simulator depends on this crate, so it cannot be used here.

use super::{Due, MS, Scheduler, effects_of, id};
use crate::{
    id::NodeId,
    multicast::LogEntry,
    mutation::Mutation,
    protocol::{Effect, EffectOf, Input, InputOf, Protocol},
    time::Time,
    view::{Record, Saved},
};
use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::time::Duration;

const NODES_MAX: usize = 12;

/// The share of messages that are lost and duplicated, in percent.
#[derive(Clone, Copy)]
pub(crate) struct Faults {
    pub(crate) loss: usize,
    pub(crate) duplication: usize,
}

impl Faults {
    pub(crate) const NONE: Self = Self { loss: 0, duplication: 0 };

    /// How many copies of a message arrive, given a random number below 100.
    pub(crate) fn copies(self, dice: usize) -> usize {
        if dice < self.loss {
            0
        } else if dice < self.loss + self.duplication {
            2
        } else {
            1
        }
    }
}

/// The durable log of one node.
#[derive(Default)]
struct Log {
    entries: Vec<LogEntry>,
    durable: u64,
}

/// Machines of one protocol, with their network, timers and disks.
pub(crate) struct Group<P: Protocol> {
    /// The running nodes.
    pub(crate) machines: BTreeMap<usize, P>,
    /// All emitted events, in order.
    pub(crate) events: Vec<(usize, P::Event)>,
    pub(crate) faults: Faults,
    /// The rule that all machines leave out, if any.
    pub(crate) mutation: Option<Mutation>,
    /// Messages from the first to the second node are lost.
    pub(crate) cut: BTreeSet<(usize, usize)>,
    /// Whether a message is lost on every link.
    pub(crate) loses: fn(&P::Message) -> bool,
    /// The number of sent messages.
    pub(crate) sent: u64,
    /// The last record of each node.
    pub(crate) records: BTreeMap<usize, Record>,
    logs: [Log; NODES_MAX],
    ids: [NodeId; NODES_MAX],
    pub(crate) scheduler: Scheduler<P::Timer, (usize, InputOf<P>)>,
}

impl<P: Protocol> Group<P> {
    /// Creates the first `n` nodes, which have not started.
    pub(crate) fn new(n: usize, seed: u64, machine: impl Fn(usize) -> P) -> Self {
        Self {
            machines: (0..n).map(|node| (node, machine(node))).collect(),
            events: Vec::new(),
            faults: Faults::NONE,
            mutation: None,
            cut: BTreeSet::new(),
            loses: |_| false,
            sent: 0,
            records: BTreeMap::new(),
            logs: Default::default(),
            ids: core::array::from_fn(id),
            scheduler: Scheduler::new(seed),
        }
    }

    /// A random number below `bound`.
    pub(crate) fn dice(&mut self, bound: usize) -> usize {
        self.scheduler.dice(bound)
    }

    pub(crate) fn index(&self, node: NodeId) -> usize {
        self.ids.iter().position(|id| *id == node).expect("the node has an index")
    }

    pub(crate) fn running(&self) -> Vec<usize> {
        self.machines.keys().copied().collect()
    }

    pub(crate) fn is_running(&self, node: usize) -> bool {
        self.machines.contains_key(&node)
    }

    /// Returns the events of a node, in order.
    pub(crate) fn events_at(&self, node: usize) -> impl Iterator<Item = &P::Event> {
        self.events.iter().filter(move |(at, _)| *at == node).map(|(_, event)| event)
    }

    /// Starts all machines and links them all to each other.
    pub(crate) fn start(&mut self) {
        for node in self.running() {
            self.input(node, Input::Start(None));
        }

        for node in self.running() {
            self.tell_others(node, Input::LinkUp);
        }
    }

    /// Starts a new instance of a node, and links it to all running nodes.
    pub(crate) fn start_instance(&mut self, node: usize, machine: P, saved: Option<Saved>) {
        self.machines.insert(node, machine);
        self.input(node, Input::Start(saved.map(Box::new)));

        for peer in self.running().into_iter().filter(|peer| *peer != node) {
            self.input(node, Input::LinkUp(id(peer)));
            self.input(peer, Input::LinkUp(id(node)));
        }
    }

    /// Returns the record and the log on the disk of a node.
    pub(crate) fn saved(&self, node: usize) -> Option<Saved> {
        let record = self.records.get(&node)?.clone();
        Some(Saved { record, log: self.logs[node].entries.clone() })
    }

    /// Connects or disconnects two nodes, and tells both.
    pub(crate) fn set_link(&mut self, a: usize, b: usize, is_up: bool) {
        for (node, peer) in [(a, b), (b, a)] {
            if is_up {
                self.cut.remove(&(node, peer));
                self.input(node, Input::LinkUp(id(peer)));
            } else {
                self.cut.insert((node, peer));
                self.input(node, Input::LinkDown(id(peer)));
            }
        }
    }

    /// Tells all other nodes that their link to this one is up or down.
    pub(crate) fn tell_others(&mut self, node: usize, link: fn(NodeId) -> InputOf<P>) {
        for peer in self.running().into_iter().filter(|peer| *peer != node) {
            self.input(peer, link(id(node)));
        }
    }

    /// Crashes a node, and tells all others that its link is down.
    pub(crate) fn kill(&mut self, node: usize) {
        self.remove(node);
        self.tell_others(node, Input::LinkDown);
    }

    /// Crashes a node. The others are not told.
    pub(crate) fn remove(&mut self, node: usize) {
        self.machines.remove(&node);
        self.scheduler.stop(node, |(to, input)| *to == node && matches!(input, Input::Appended(_)));

        // Some entries that are not durable may have reached the disk.
        let survivors = self.dice(4) as u64;
        let log = &mut self.logs[node];
        log.entries.retain(|entry| entry.number <= log.durable + survivors);
        log.durable = log.entries.last().map_or(0, |entry| entry.number);
    }

    pub(crate) fn command(&mut self, node: usize, command: P::Command) {
        self.input(node, Input::Command(command));
    }

    pub(crate) fn input(&mut self, node: usize, input: InputOf<P>) {
        let Some(machine) = self.machines.get_mut(&node) else { return };
        let Scheduler { now, rng, .. } = &mut self.scheduler;

        for effect in effects_of(machine, input, *now, rng, self.mutation) {
            self.perform(node, effect);
        }
    }

    fn perform(&mut self, node: usize, effect: EffectOf<P>) {
        let log = &mut self.logs[node];

        match effect {
            Effect::Send { to, message } => {
                for peer in to.peers() {
                    self.transmit(node, self.index(*peer), &message);
                }
            }
            Effect::SetTimer { timer, after } => self.scheduler.set_timer(node, timer, after),
            Effect::CancelTimer(timer) => self.scheduler.cancel_timer(node, timer),
            Effect::Emit(event) => self.events.push((node, event)),
            Effect::Save(record) => _ = self.records.insert(node, *record),
            Effect::Append(entry) => {
                let next = log.entries.last().map_or(entry.number, |last| last.number + 1);
                assert_eq!(entry.number, next, "the log has no gaps");

                let after = self.scheduler.span(10 * MS);
                self.scheduler.push(after, (node, Input::Appended(entry.number)));
                log.entries.push(entry);
            }
            Effect::Trim(number) => {
                assert!(number <= log.durable, "only durable entries are trimmed");
                log.entries.retain(|entry| entry.number > number);
            }
        }
    }

    fn transmit(&mut self, from: usize, to: usize, message: &P::Message) {
        assert_ne!(from, to, "a node does not send to itself");
        self.sent += 1;

        let is_cut = self.cut.contains(&(from, to)) || (self.loses)(message);
        let copies = if is_cut { 0 } else { self.faults.copies(self.scheduler.dice(100)) };
        for _ in 0..copies {
            let after = MS + self.scheduler.span(20 * MS);
            let input = Input::Message { from: self.ids[from], message: message.clone() };
            self.scheduler.push(after, (to, input));
        }
    }

    /// Performs the next event up to `end`. Returns false if there is none.
    fn step(&mut self, end: Time) -> bool {
        match self.scheduler.next_until(end) {
            None => return false,
            Some(Due::Timer(node, timer)) => self.input(node, Input::Timer(timer)),
            Some(Due::Event((node, Input::Appended(number)))) => {
                if number > self.logs[node].durable {
                    self.logs[node].durable = number;
                    self.input(node, Input::Appended(number));
                }
            }
            Some(Due::Event((node, input))) => self.input(node, input),
        }
        true
    }

    /// Runs for `span` of virtual time.
    pub(crate) fn run(&mut self, span: Duration) {
        let end = self.scheduler.now + span;
        while self.step(end) {}
    }

    /// Runs for a random time below `bound`.
    pub(crate) fn run_up_to(&mut self, bound: Duration) {
        let span = self.scheduler.span(bound);
        self.run(span);
    }

    /// Runs until the condition holds. It is checked after every event.
    #[track_caller]
    pub(crate) fn run_until(&mut self, is_done: impl Fn(&Self) -> bool) {
        let end = self.scheduler.now + Duration::from_mins(10);
        while !is_done(self) {
            assert!(self.step(end), "the condition is never met");
        }
    }
}
