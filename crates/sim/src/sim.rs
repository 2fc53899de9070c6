//! The simulator: nodes, a network and virtual time, driven by one queue of events.
//!
//! It keeps the contract of [`roundelay_core::protocol`], and uses all the freedom that the
//! contract leaves. Messages overtake each other, timers fire late, and reports about links are
//! late or missing. Clocks differ, processes are suspended, machines lose power between any two
//! effects, and disks fail.

mod clock;
mod disk;
mod stacks;
#[cfg(test)]
pub(crate) mod tests;

use crate::{
    dice::Dice,
    fault::{Fault, Tally},
    network::{Network, Packet},
    queue::Queue,
};
pub use clock::{Clock, Reading};
use core::{
    hash::{Hash, Hasher},
    mem,
    time::Duration,
};
pub(crate) use disk::Disk;
use roundelay_agent_core::session;
use roundelay_core::{
    holds,
    id::NodeId,
    mutation::{Mutation, RestartMutation},
    protocol::{Context, Effect, EffectOf, Input, InputOf, Protocol, Rng},
    time::Time,
    trace::TraceHasher,
    view::Saved,
};
use std::collections::BTreeMap;

/// The timing that the simulator uses, within the contract.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The longest batch: a timer of zero fires within this time.
    pub batch_max: Duration,
    /// The longest delay of any other timer.
    pub lateness_max: Duration,
    /// The longest time until an appended entry is durable.
    pub append_max: Duration,
    /// The longest time until a save of holds is durable.
    pub save_max: Duration,
    /// The rule that all nodes leave out.
    pub mutation: Option<Mutation>,
    /// The rule of holds that all nodes leave out.
    pub hold_mutation: Option<holds::Mutation>,
    /// The rule about stops and restarts that all nodes leave out.
    pub restart_mutation: Option<RestartMutation>,
    /// The rule that the lock sessions of all agents leave out.
    pub session_mutation: Option<session::Mutation>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            batch_max: Duration::from_micros(200),
            lateness_max: Duration::from_millis(1),
            append_max: Duration::from_millis(5),
            save_max: Duration::from_millis(5),
            mutation: None,
            hold_mutation: None,
            restart_mutation: None,
            session_mutation: None,
        }
    }
}

/// One input of a node, with its effects.
#[derive(Debug)]
pub struct Step<'a, P: Protocol> {
    /// The true time.
    pub time: Time,
    /// The node.
    pub node: NodeId,
    /// The time on the node's own clock.
    pub clock: Reading,
    /// The input.
    pub input: InputOf<P>,
    /// The effects, in order. They have been performed; effects after a crash are left out.
    pub effects: &'a [EffectOf<P>],
    /// The node after the input.
    pub machine: &'a P,
    /// The reason if the instance ended within the step.
    pub ended: Option<CrashPoint>,
}

impl<P: Protocol> Step<'_, P> {
    /// Returns the events that the node has emitted.
    pub fn events(&self) -> impl Iterator<Item = &P::Event> {
        self.effects.iter().filter_map(|effect| match effect {
            Effect::Emit(event) => Some(event),
            _ => None,
        })
    }
}

/// A crash in the middle of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrashPoint {
    /// Loses power between two effects of the next input that has several.
    BetweenEffects,
    /// Fails to save the next record. The node stops at once, and performs no later effect.
    FailedSave,
}

/// A seeded, single-threaded simulation in virtual time.
pub(crate) struct Simulator<P: Protocol> {
    now: Time,
    queue: Queue<Time, Scheduled<P>>,
    nodes: Vec<Slot<P>>,
    index: BTreeMap<NodeId, usize>,
    pub(crate) network: Network<P::Message>,
    settings: Settings,
    dice: Dice,
    steps: u64,
    hash: TraceHasher,
    /// The faults of the nodes. The network counts its own.
    tally: Tally,
    /// Whether new events go before those that are already due.
    is_urgent: bool,
    /// This buffer and the next are reused from step to step.
    effects: Vec<EffectOf<P>>,
    delays: Vec<Duration>,
}

/// A node with the state of its driver.
struct Slot<P: Protocol> {
    id: NodeId,
    machine: P,
    rng: Rng,
    /// The random stream for everything around the node.
    dice: Dice,
    clock: Clock,
    /// The number of instances that have ended. Events for an earlier instance are dropped.
    generation: u32,
    state: State<P>,
    /// The active timers, each with the number of its event in the queue.
    timers: BTreeMap<P::Timer, u64>,
    /// The data that survives a restart.
    disk: Disk,
    /// The planned crash of this instance.
    crash_point: Option<CrashPoint>,
}

enum State<P: Protocol> {
    Absent,
    Running,
    /// The node is suspended; its events wait, with their numbers.
    Paused(Vec<(u64, Scheduled<P>)>),
}

struct Scheduled<P: Protocol> {
    node: usize,
    generation: u32,
    /// Boxed, because it is large, and is moved several times.
    kind: Box<Event<P>>,
}

enum Event<P: Protocol> {
    Input(InputOf<P>),
    /// A message, with its sender and the sender's generation.
    Message {
        from: usize,
        generation: u32,
        message: P::Message,
    },
    /// A timer, which may have been changed or cancelled since.
    Timer(P::Timer),
    /// The disk has finished a sync.
    Synced,
    /// The disk has finished the saves of holds up to this number. The command says so.
    HoldsSaved(u64, P::Command),
    Pause,
    Wake,
}

impl<P: Protocol> Simulator<P> {
    /// Creates a simulation without nodes, at time zero.
    pub(crate) fn new(mut dice: Dice, settings: Settings) -> Self {
        Self {
            now: Time::ZERO,
            queue: Queue::new(),
            nodes: Vec::new(),
            index: BTreeMap::new(),
            network: Network::new(dice.split()),
            settings,
            dice,
            steps: 0,
            hash: TraceHasher::default(),
            tally: Tally::default(),
            is_urgent: false,
            effects: Vec::new(),
            delays: Vec::new(),
        }
    }

    /// Adds a node that starts at time `start`, and receives nothing before.
    pub(crate) fn add(&mut self, id: NodeId, machine: P, clock: Clock, start: Time) {
        let slot = Slot {
            id,
            machine,
            rng: self.dice.rng(),
            dice: self.dice.split(),
            clock,
            generation: 0,
            state: State::Absent,
            timers: BTreeMap::new(),
            disk: Disk::default(),
            crash_point: None,
        };
        assert!(self.index.insert(id, self.nodes.len()).is_none(), "two nodes with one id");
        self.nodes.push(slot);
        self.input_at(start, id, Input::Start(None));
    }

    /// Ends a node's process. Messages to it are lost. The machine goes on, and writes the
    /// remaining data to its disk.
    pub(crate) fn stop(&mut self, node: NodeId) {
        let slot = self.slot(node);
        slot.state = State::Absent;
        slot.timers.clear();
        slot.disk.interrupt_saves(&mut slot.dice);
        slot.generation += 1;
        slot.crash_point = None;
    }

    /// Cuts the power of a node. Its disk keeps only durable data.
    pub(crate) fn crash(&mut self, node: NodeId) {
        self.stop(node);
        let slot = self.slot(node);
        slot.disk.lose_power(&mut slot.dice);
        self.tally.count(Fault::Crash);
    }

    /// Cuts the power of all running nodes, and returns them.
    pub(crate) fn cut_power(&mut self) -> Vec<NodeId> {
        let running: Vec<NodeId> = self.running().map(|(node, _)| node).collect();
        for node in &running {
            self.crash(*node);
        }
        self.tally.count(Fault::PowerCut);
        running
    }

    /// Lets a node crash in the middle of a step, at the next opportunity.
    pub(crate) fn plan_crash(&mut self, node: NodeId, crash_point: CrashPoint) {
        self.slot(node).crash_point = Some(crash_point);
    }

    /// Removes all faults of the network, and all planned crashes.
    pub(crate) fn heal(&mut self) {
        self.network.heal();
        for slot in &mut self.nodes {
            slot.crash_point = None;
        }
    }

    /// Restarts a stopped node at once: with its disk, or on a new machine.
    pub(crate) fn restart(&mut self, node: NodeId, machine: P, keeps_disk: bool) {
        self.count(if keeps_disk { Fault::RestartWithDisk } else { Fault::RestartWithoutDisk });
        let slot = self.slot(node);
        assert!(!slot.is_present(), "a node has one instance at a time");
        if !keeps_disk {
            slot.disk = Disk::default();
        }
        slot.machine = machine;
        slot.rng = slot.dice.rng();
        slot.disk.open();
        let record = slot.disk.record().cloned();
        let log = || slot.disk.log().to_vec();
        let saved = record.map(|record| Box::new(Saved { record, log: log() }));
        self.input(node, Input::Start(saved));
    }

    /// Replaces the disk of a stopped node with an earlier copy.
    pub(crate) fn restore_disk(&mut self, node: NodeId, backup: Disk) {
        self.tally.count(Fault::Restore);
        self.slot(node).disk = backup;
    }

    pub(crate) fn count(&mut self, fault: Fault) {
        self.tally.count(fault);
    }

    /// Schedules an input for a node, after those that are already due.
    pub(crate) fn input(&mut self, node: NodeId, input: InputOf<P>) {
        self.input_at(self.now, node, input);
    }

    pub(crate) fn command(&mut self, node: NodeId, command: P::Command) {
        self.command_at(self.now, node, command);
    }

    pub(crate) fn input_at(&mut self, time: Time, node: NodeId, input: InputOf<P>) {
        self.schedule(time, self.index[&node], Event::Input(input));
    }

    pub(crate) fn command_at(&mut self, time: Time, node: NodeId, command: P::Command) {
        self.input_at(time, node, Input::Command(command));
    }

    /// Suspends a node for a while, as SIGSTOP does. The node cannot notice that before it resumes.
    pub(crate) fn pause_at(&mut self, time: Time, node: NodeId, span: Duration) {
        let node = self.index[&node];
        self.schedule(time, node, Event::Pause);
        self.schedule(time + span, node, Event::Wake);
    }

    /// Lets the event that `schedule` adds for the current time go before those that are already due.
    pub(crate) fn urgently(&mut self, schedule: impl FnOnce(&mut Self)) {
        self.is_urgent = true;
        schedule(self);
        self.is_urgent = false;
    }

    /// Advances the time without a step. No event may be due before `time`.
    pub(crate) fn advance_to(&mut self, time: Time) {
        self.now = self.now.max(time);
    }

    /// Processes the next input of a running node that is due by `limit`. Returns `None` if there
    /// is none, and advances the time to `limit`.
    pub(crate) fn step_until(&mut self, limit: Time) -> Option<Step<'_, P>> {
        while let Some((time, number, event)) = self.queue.pop(limit) {
            assert!(time >= self.now, "time never goes back");
            self.now = time;
            let node = event.node;
            if let Some(input) = self.admit(number, event) {
                return Some(self.perform(node, input));
            }
        }
        self.now = self.now.max(limit);
        None
    }

    /// Returns the true time.
    pub(crate) fn now(&self) -> Time {
        self.now
    }

    /// Returns the number of processed inputs.
    pub(crate) fn steps(&self) -> u64 {
        self.steps
    }

    /// Returns the hash of the time, node, input and effects of all steps.
    pub(crate) fn trace_hash(&self) -> u64 {
        self.hash.finish()
    }

    /// Returns how often each kind of fault took effect.
    pub(crate) fn tally(&self) -> Tally {
        let mut tally = self.tally;
        tally.add(&self.network.tally);
        tally
    }

    pub(crate) fn disk(&self, node: NodeId) -> &Disk {
        &self.nodes[self.index[&node]].disk
    }

    /// Returns a node if it runs.
    pub(crate) fn machine(&self, node: NodeId) -> Option<&P> {
        let slot = &self.nodes[self.index[&node]];
        slot.is_present().then_some(&slot.machine)
    }

    /// Returns the running nodes in their original order.
    pub(crate) fn running(&self) -> impl Iterator<Item = (NodeId, &P)> {
        self.nodes.iter().filter(|slot| slot.is_present()).map(|slot| (slot.id, &slot.machine))
    }

    /// Whether a node runs. A suspended node does.
    pub(crate) fn runs(&self, node: NodeId) -> bool {
        self.machine(node).is_some()
    }

    fn slot(&mut self, node: NodeId) -> &mut Slot<P> {
        &mut self.nodes[self.index[&node]]
    }

    fn schedule(&mut self, time: Time, node: usize, kind: Event<P>) {
        let generation = self.nodes[node].generation;
        let event = Scheduled { node, generation, kind: Box::new(kind) };

        if self.is_urgent && time <= self.now {
            // The queue numbers all other events from 1.
            self.queue.insert(self.now, 0, event);
        } else {
            self.queue.push(time.max(self.now), event);
        }
    }

    /// Turns a due event into an input, unless it is obsolete, or its node is suspended.
    fn admit(&mut self, number: u64, event: Scheduled<P>) -> Option<InputOf<P>> {
        if self.nodes[event.node].generation != event.generation
            || self.is_rejected_by_handshake(&event.kind)
        {
            return None;
        }
        let slot = &mut self.nodes[event.node];
        match (&mut slot.state, &*event.kind) {
            (State::Absent, Event::Input(Input::Start(_))) => slot.state = State::Running,
            (State::Absent, _) => return None,
            (State::Paused(waiting), Event::Wake) => {
                // They keep their numbers, so that a cancelled timer is still recognized.
                for (number, event) in waiting.drain(..) {
                    self.queue.insert(self.now, number, event);
                }
                slot.state = State::Running;
                return None;
            }
            (State::Paused(waiting), _) => {
                waiting.push((number, event));
                return None;
            }
            (State::Running, Event::Pause) => {
                slot.state = State::Paused(Vec::new());
                self.tally.count(Fault::Pause);
                return None;
            }
            (State::Running, _) => {}
        }
        match *event.kind {
            Event::Input(input) => Some(input),
            Event::Message { from, message, .. } => {
                Some(Input::Message { from: self.nodes[from].id, message })
            }
            Event::Timer(timer) if slot.timers.get(&timer) == Some(&number) => {
                slot.timers.remove(&timer);
                Some(Input::Timer(timer))
            }
            Event::Synced => {
                let up_to = slot.disk.end_sync();
                self.sync(event.node);
                Some(Input::Appended(up_to))
            }
            Event::HoldsSaved(number, command) => {
                slot.disk.end_saves(number);
                Some(Input::Command(command))
            }
            Event::Timer(_) | Event::Pause | Event::Wake => None,
        }
    }

    /// Whether the handshake of a link rules out this event. A handshake names both instances. So
    /// there are no links to absent nodes, and no late messages from an earlier instance.
    fn is_rejected_by_handshake(&self, kind: &Event<P>) -> bool {
        match kind {
            Event::Input(Input::LinkUp(peer)) => {
                self.index.get(peer).is_some_and(|peer| !self.nodes[*peer].is_present())
            }
            Event::Message { from, generation, .. } => {
                self.nodes[*from].generation != *generation && self.nodes[*from].is_present()
            }
            _ => false,
        }
    }

    fn perform(&mut self, node: usize, input: InputOf<P>) -> Step<'_, P> {
        self.steps += 1;
        let mut effects = mem::take(&mut self.effects);
        effects.clear();
        let slot = &mut self.nodes[node];
        let id = slot.id;
        let now = slot.clock.shows(self.now);
        let clock = Reading { shows: now, slow_ppm: slot.clock.slow_ppm };
        let cx = Context::new(now, &mut slot.rng, &mut effects).with_checks();
        #[expect(clippy::disallowed_methods, reason = "simulated nodes can leave out a rule")]
        let mut cx = cx
            .with_mutation(self.settings.mutation)
            .with_restart_mutation(self.settings.restart_mutation);
        slot.machine.handle(input.clone(), &mut cx);
        let ended = self.perform_effects(node, &mut effects);
        (self.now.as_nanos(), node, &effects).hash(&mut self.hash);
        match &input {
            // The hash has covered the content since the message was sent.
            Input::Message { from, .. } => from.hash(&mut self.hash),
            other => other.hash(&mut self.hash),
        }
        self.effects = effects;
        let machine = &self.nodes[node].machine;
        Step { time: self.now, node: id, clock, input, effects: &self.effects, machine, ended }
    }

    /// Performs the effects in order, up to the end of the instance.
    fn perform_effects(
        &mut self,
        node: usize,
        effects: &mut Vec<EffectOf<P>>,
    ) -> Option<CrashPoint> {
        let Slot { id, crash_point, ref mut dice, .. } = self.nodes[node];
        // The number of effects before the planned crash, if it happens in this step.
        let crash_after = crash_point.and_then(|crash_point| match crash_point {
            CrashPoint::BetweenEffects if effects.len() < 2 => None,
            CrashPoint::BetweenEffects => Some(1 + dice.index(effects.len() - 1)),
            CrashPoint::FailedSave => effects.iter().position(|it| matches!(it, Effect::Save(_))),
        });
        effects.truncate(crash_after.unwrap_or(usize::MAX));
        for effect in &*effects {
            self.perform_effect(node, effect);
        }
        match crash_after.and(crash_point)? {
            CrashPoint::BetweenEffects => {
                self.count(Fault::CrashBetweenEffects);
                self.crash(id);
            }
            CrashPoint::FailedSave => {
                self.count(Fault::FailedSave);
                self.stop(id);
            }
        }
        crash_point
    }

    fn perform_effect(&mut self, node: usize, effect: &EffectOf<P>) {
        match effect {
            Effect::Send { to, message } => {
                for peer in to.peers() {
                    self.send(node, *peer, message);
                }
            }
            Effect::SetTimer { timer, after } => {
                let slot = &mut self.nodes[node];
                let wait = if after.is_zero() {
                    slot.dice.span(Duration::from_nanos(1), self.settings.batch_max)
                } else {
                    let late = slot.dice.up_to(self.settings.lateness_max);
                    slot.clock.true_span(*after) + late
                };
                self.schedule(self.now + wait, node, Event::Timer(*timer));
                self.nodes[node].timers.insert(*timer, self.queue.last_number());
            }
            Effect::CancelTimer(timer) => _ = self.nodes[node].timers.remove(timer),
            Effect::Save(record) => self.nodes[node].disk.save((**record).clone()),
            Effect::Append(entry) => {
                self.nodes[node].disk.append(entry.clone());
                self.sync(node);
            }
            Effect::Trim(number) => self.nodes[node].disk.trim(*number),
            Effect::Emit(_) => {}
        }
    }

    /// Begins to sync a node's disk, if there is data to write and no other sync is running.
    fn sync(&mut self, node: usize) {
        if self.nodes[node].disk.begin_sync() {
            let dice = &mut self.nodes[node].dice;
            let wait = dice.span(Duration::from_nanos(1), self.settings.append_max);
            self.schedule(self.now + wait, node, Event::Synced);
        }
    }

    fn send(&mut self, node: usize, peer: NodeId, message: &P::Message) {
        // Messages to unknown nodes are lost.
        let Some(to) = self.index.get(&peer).copied() else { return };

        let from = self.nodes[node].id;
        let mut delays = mem::take(&mut self.delays);
        let packet = Packet { from, to: peer, sent: self.now, message };
        self.network.judge(&packet, &mut delays);
        for delay in delays.drain(..) {
            // Even the fastest message arrives after this input.
            let arrival = self.now + delay.max(Duration::from_nanos(1));
            let generation = self.nodes[node].generation;
            let message = message.clone();
            self.schedule(arrival, to, Event::Message { from: node, generation, message });
        }
        self.delays = delays;
    }
}

impl<P: Protocol> Slot<P> {
    fn is_present(&self) -> bool {
        !matches!(self.state, State::Absent)
    }
}
