//! A node without sockets, threads and clock, for applications with a network of their own.
//!
//! It runs the same [`Stack`] as [`Driver`](super::Driver), and sends the same bytes.

use super::{start, timers::Timers};
use crate::{
    error::StartError,
    plan::{Neighbors, Plan},
    wire::{self, DecodeCache, Decoded, Parts, WireError},
};
use bytes::{Bytes, BytesMut};
use rand_core::SeedableRng as _;
use roundelay_core::{
    Context, Effect, EffectOf, Input, NodeId, Protocol as _, Rng, Time, scheduler,
    stack::{Command, Event, Message, Stack, Timer},
    values,
};
use std::collections::BTreeMap;

/// A node without I/O (*sans I/O*), for a network that is not TCP, such as a test bench. Created by
/// [`Builder::engine`](crate::Builder::engine).
///
/// The caller passes [inputs](Self::input) and [frames](Self::receive) to it, together with the time. After each
/// batch, the caller sends the frames that [`Engine::end_batch`] returns, and looks at the [events](Self::events).
/// [`Input::LinkUp`] tells the engine which peers it can send to. The network may lose, duplicate, delay and reorder
/// frames. The engine behaves like a node without a data directory, so the caller has no saves to confirm.
///
/// A rumor can be a [block](roundelay_core::gossip::Block) of several messages, if its publisher has packed them.
///
/// ```
/// use roundelay::{Group, Node, Time, core::{Input, stack::Event}};
///
/// let mut engine = Node::builder("p1").group(Group::of(["p1"])).engine()?;
/// engine.input(Time::ZERO, Input::Start(None));
/// assert!(engine.end_batch(Time::ZERO).is_empty(), "a group of one sends nothing");
/// assert!(matches!(engine.events()[..], [Event::View { .. }, ..]));
/// # Ok::<(), roundelay::StartError>(())
/// ```
#[derive(Debug)]
pub struct Engine {
    stack: Stack,
    /// The commands that follow the start.
    settings: Vec<Command>,
    rng: Rng,
    timers: Timers<Timer>,
    effects: Vec<EffectOf<Stack>>,
    events: Vec<Event>,
    frames: BTreeMap<NodeId, BytesMut>,
    /// Each message is encoded into this buffer, once for all receivers.
    encoded: BytesMut,
    parts: BTreeMap<NodeId, Parts>,
    cache: DecodeCache,
}

/// A frame contains an invalid message. The messages before it were handled.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FrameError(#[from] WireError);

impl Engine {
    pub(crate) fn new(plan: &Plan) -> Result<Self, StartError> {
        let instance = plan.mark(start::new_instance()?);

        // The engine has no address, because the caller connects the peers.
        let config = plan.core(instance, String::new(), &[]);

        Ok(Self {
            stack: Stack::new(config),
            settings: settings(plan),
            rng: Rng::from_seed(start::random()?),
            timers: Timers::new(),
            effects: Vec::new(),
            events: Vec::new(),
            frames: BTreeMap::new(),
            encoded: BytesMut::new(),
            parts: BTreeMap::new(),
            cache: DecodeCache::default(),
        })
    }

    /// Returns the state machine, to inspect its state.
    pub fn stack(&self) -> &Stack {
        &self.stack
    }

    /// Handles a command of the application.
    pub fn command(&mut self, now: Time, command: Command) {
        self.input(now, Input::Command(command));
    }

    /// Handles one input. The first input is [`Input::Start`], and `now` must never decrease.
    pub fn input(&mut self, now: Time, input: Input<Message, Timer, Command>) {
        let is_start = matches!(input, Input::Start(_));
        let mut effects = std::mem::take(&mut self.effects);
        self.stack.handle(input, &mut Context::new(now, &mut self.rng, &mut effects));

        for effect in effects.drain(..) {
            match effect {
                Effect::Send { to, message } => self.send(to.peers(), &message),
                Effect::SetTimer { timer, after } => self.timers.set(timer, now, after),
                Effect::CancelTimer(timer) => self.timers.cancel(timer),
                // The engine has no disk.
                Effect::Save(_) | Effect::Append(_) | Effect::Trim(_) => {}
                Effect::Emit(event) => self.events.push(event),
            }
        }

        self.effects = effects;

        if is_start {
            for command in std::mem::take(&mut self.settings) {
                self.command(now, command);
            }
        }
    }

    /// Handles a frame from a peer.
    ///
    /// # Errors
    ///
    /// The frame contains an invalid message. Report [`Input::LinkDown`], then connect to the peer again.
    pub fn receive(&mut self, now: Time, from: NodeId, frame: Bytes) -> Result<(), FrameError> {
        for bytes in wire::messages(frame) {
            let join = |part| self.parts.entry(from).or_default().add(part);
            let decoded = wire::decode(bytes?, &mut self.cache, join)?;

            if let Decoded::Message(message) | Decoded::Labeled(message, _) = decoded {
                self.input(now, Input::Message { from, message });
            }
        }
        Ok(())
    }

    /// Returns when [`Engine::fire`] has to be called next.
    pub fn deadline(&self) -> Option<Time> {
        if self.timers.has_end_of_batch() { Some(Time::ZERO) } else { self.timers.next() }
    }

    /// Fires the timers that are due.
    pub fn fire(&mut self, now: Time) {
        while let Some(timer) = self.timers.take_due(now) {
            self.input(now, Input::Timer(timer));
        }
    }

    /// Ends a batch, and returns a frame for each peer that has to get one. Call this when no more inputs are waiting,
    /// and at the latest after 256 inputs.
    pub fn end_batch(&mut self, now: Time) -> BTreeMap<NodeId, Bytes> {
        for timer in self.timers.take_end_of_batch() {
            self.input(now, Input::Timer(timer));
        }

        let frames = std::mem::take(&mut self.frames);
        frames.into_iter().map(|(peer, frame)| (peer, frame.freeze())).collect()
    }

    /// Returns the events since the last call, in order.
    pub fn events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }

    fn send(&mut self, to: &[NodeId], message: &Message) {
        let encoded = wire::encode_in_parts(message, &mut self.encoded);

        for peer in to {
            let frame = self.frames.entry(*peer).or_default();
            for range in encoded.ranges() {
                frame.extend_from_slice(&self.encoded[range.clone()]);
            }
        }

        self.encoded.clear();
    }
}

/// Returns the commands that the driver of a node without a data directory gives after the start.
fn settings(plan: &Plan) -> Vec<Command> {
    let mut commands: Vec<_> = plan.role_settings().into_iter().map(Command::Roles).collect();
    commands.push(Command::Scheduler(scheduler::Command::Configure { has_disk: false }));

    if matches!(plan.gossip, Some((Neighbors::Joined(_), _))) {
        commands.push(Command::Values(values::Command::Load(Vec::new())));
    }
    commands
}
