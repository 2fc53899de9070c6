//! The contract between a protocol and its driver: the runtime, the simulator or the model checker.
//!
//! 1. *Deterministic.* The same state, input, time and randomness give the same state and effects.
//! 2. *Ordered effects.* The driver performs all effects of an input, in order, before the next input. A
//!    record is durable ([`Effect::Save`]) before any later effect leaves the node. A node may crash
//!    between any two effects.
//! 3. *Best-effort messages.* A message may be lost, duplicated, delayed or overtaken. A protocol that
//!    needs order or delivery numbers its messages. [`Input::LinkUp`] and [`Input::LinkDown`] are only
//!    hints about when to try again.
//! 4. *Named timers.* Setting a timer again replaces it. A timer set to zero fires at the end of the input
//!    batch: when no input waits, or after 256 inputs. Acknowledgements and clocks are sent then.
//! 5. *Infallible.* The driver rejects malformed bytes. The protocol ignores impossible messages, and
//!    answers a command that it cannot execute with an event.
//! 6. *Limited.* Every queue has a limit, and each call does a limited amount of work.
//! 7. *Safety never depends on time.*

use crate::{
    id::NodeId,
    mutation::{Mutation, RestartMutation},
    time::Time,
    view::{Record, Saved, order::LogEntry},
};
use alloc::{boxed::Box, sync::Arc, vec::Vec};
use core::{fmt::Debug, hash::Hash, time::Duration};
use rand_core::Rng as _;

/// The source of randomness, which the driver seeds.
pub type Rng = rand_chacha::ChaCha8Rng;

/// A deterministic state machine that exchanges messages with its peers.
pub trait Protocol {
    /// The messages between nodes.
    type Message: Clone + Debug + Eq + Hash;
    /// The names of the timers.
    type Timer: Copy + Debug + Ord + Hash;
    /// The commands of the application.
    type Command: Clone + Debug + Eq + Hash;
    /// The events for the application.
    type Event: Clone + Debug + Eq + Hash;

    /// Takes an input and adds its effects to `cx`, in order.
    fn handle(&mut self, input: InputOf<Self>, cx: &mut Context<'_, Self>);
}

/// An input of a protocol.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Input<M, T, C> {
    /// The first input of an instance, with the data that an earlier one has saved.
    Start(Option<Box<Saved>>),
    /// A message arrived.
    Message {
        /// The sender.
        from: NodeId,
        /// The message.
        message: M,
    },
    /// A timer fired.
    Timer(T),
    /// The application gives a command.
    Command(C),
    /// Messages to this peer will probably arrive.
    LinkUp(NodeId),
    /// Messages to this peer will probably be lost.
    LinkDown(NodeId),
    /// All log entries up to this number are durable.
    Appended(u64),
}

/// An action that the driver performs for a protocol.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Effect<M, T, E> {
    /// Send a message, best effort.
    Send {
        /// The receivers.
        to: To,
        /// The message.
        message: M,
    },
    /// Let a timer fire once. It may fire late, but never early.
    SetTimer {
        /// The timer.
        timer: T,
        /// The time from now. Zero means the end of the input batch.
        after: Duration,
    },
    /// Cancel a timer.
    CancelTimer(T),
    /// Replace the durable record before any later effect leaves the node. If that fails, the old record
    /// stays and the node stops, because it must not send what it cannot remember.
    Save(Box<Record>),
    /// Append to the durable log, answered by [`Input::Appended`]. Until then, a crash may remove the entry
    /// and all later ones.
    Append(LogEntry),
    /// Drop the log entries up to this number, now or later, oldest first.
    Trim(u64),
    /// Report an event to the application.
    Emit(E),
}

/// The receivers of a message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum To {
    /// One peer.
    One(NodeId),
    /// Several peers. The message is encoded once.
    Many(Arc<[NodeId]>),
}

impl To {
    /// All receivers.
    pub fn peers(&self) -> &[NodeId] {
        match self {
            Self::One(peer) => core::slice::from_ref(peer),
            Self::Many(peers) => peers,
        }
    }
}

/// The inputs of protocol `P`.
pub type InputOf<P> =
    Input<<P as Protocol>::Message, <P as Protocol>::Timer, <P as Protocol>::Command>;

/// The effects of protocol `P`.
pub type EffectOf<P> =
    Effect<<P as Protocol>::Message, <P as Protocol>::Timer, <P as Protocol>::Event>;

/// The time, the randomness and the list of effects for one input.
#[derive(Debug)]
pub struct Context<'a, P: Protocol + ?Sized> {
    now: Time,
    rng: &'a mut Rng,
    effects: &'a mut Vec<EffectOf<P>>,
    mutation: Option<Mutation>,
    restart_mutation: Option<RestartMutation>,
    is_checking: bool,
}

impl<'a, P: Protocol + ?Sized> Context<'a, P> {
    /// A context for one input at time `now`. Effects are added to `effects`.
    pub fn new(now: Time, rng: &'a mut Rng, effects: &'a mut Vec<EffectOf<P>>) -> Self {
        Self {
            now,
            rng,
            effects,
            mutation: None,
            restart_mutation: None,
            is_checking: cfg!(debug_assertions),
        }
    }

    /// Lets each state machine check its own invariants after this input, and panic if one is
    /// violated. Debug builds always do that, and the simulator does it in every build.
    #[must_use]
    pub fn with_checks(self) -> Self {
        Self { is_checking: self.mutation.is_none(), ..self }
    }

    /// Whether a state machine checks its invariants at the end of `handle`. A mutation breaks them
    /// on purpose, and the simulator has to detect it by its consequences.
    pub(crate) fn checks_invariants(&self) -> bool {
        self.is_checking
    }

    /// Leaves out one rule. Only simulators and tests do this: the linter rejects a call from
    /// anywhere else (see `clippy.toml`).
    #[must_use]
    pub fn with_mutation(self, mutation: Option<Mutation>) -> Self {
        Self { mutation, is_checking: self.is_checking && mutation.is_none(), ..self }
    }

    /// Whether this rule is left out.
    #[inline]
    pub fn has(&self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }

    /// Like [`Self::with_mutation`], for a rule about stops and restarts.
    #[must_use]
    pub fn with_restart_mutation(self, restart_mutation: Option<RestartMutation>) -> Self {
        Self { restart_mutation, ..self }
    }

    pub(crate) fn omits(&self, mutation: RestartMutation) -> bool {
        self.restart_mutation == Some(mutation)
    }

    /// The time of this input.
    pub fn now(&self) -> Time {
        self.now
    }

    /// A random number.
    pub fn random(&mut self) -> u64 {
        self.rng.next_u64()
    }

    /// A random number below `bound`, which is at least 1. The bias is below `bound / 2^64`.
    pub fn random_below(&mut self, bound: u64) -> u64 {
        ((u128::from(self.random()) * u128::from(bound)) >> 64) as u64
    }

    /// Sends `message` to one peer.
    pub fn send(&mut self, to: NodeId, message: impl Into<P::Message>) {
        self.effects.push(Effect::Send { to: To::One(to), message: message.into() });
    }

    /// Sends `message` to several peers.
    pub fn send_many(&mut self, to: &Arc<[NodeId]>, message: impl Into<P::Message>) {
        if !to.is_empty() {
            self.effects.push(Effect::Send { to: To::Many(to.clone()), message: message.into() });
        }
    }

    /// Lets `timer` fire `after` from now.
    pub fn set_timer(&mut self, timer: P::Timer, after: Duration) {
        self.effects.push(Effect::SetTimer { timer, after });
    }

    /// Cancels `timer`.
    pub fn cancel_timer(&mut self, timer: P::Timer) {
        self.effects.push(Effect::CancelTimer(timer));
    }

    /// Replaces the durable record.
    pub fn save(&mut self, record: Record) {
        self.effects.push(Effect::Save(Box::new(record)));
    }

    /// Appends to the durable log.
    pub fn append(&mut self, entry: LogEntry) {
        self.effects.push(Effect::Append(entry));
    }

    /// Drops the log entries up to this number.
    pub fn trim(&mut self, number: u64) {
        self.effects.push(Effect::Trim(number));
    }

    /// Reports an event to the application.
    pub fn emit(&mut self, event: P::Event) {
        self.effects.push(Effect::Emit(event));
    }

    /// Adds effects in order, for a protocol that wraps another one.
    pub fn extend(&mut self, effects: impl IntoIterator<Item = EffectOf<P>>) {
        self.effects.extend(effects);
    }

    /// Calls `join` for each pair of neighboring effects, and drops the later one if that returns true.
    pub(crate) fn join_effects(
        &mut self,
        join: impl Fn(&mut EffectOf<P>, &mut EffectOf<P>) -> bool,
    ) {
        self.effects.dedup_by(|later, earlier| join(earlier, later));
    }

    /// Lets `child` handle `input`, and converts its effects into effects of this protocol. `report`
    /// converts its events, or keeps them for this protocol to act on. `scratch` is empty before and after.
    pub fn drive<C: Protocol>(
        &mut self,
        child: &mut C,
        input: InputOf<C>,
        scratch: &mut Vec<EffectOf<C>>,
        report: impl FnMut(C::Event) -> Option<P::Event>,
    ) where
        P::Message: From<C::Message>,
        P::Timer: From<C::Timer>,
    {
        child.handle(input, &mut self.for_child(scratch));
        self.convert::<C>(scratch, report);
    }

    /// Converts the effects of a wrapped protocol into effects of this one, as [`Self::drive`] does.
    #[inline]
    pub(crate) fn convert<C: Protocol>(
        &mut self,
        scratch: &mut Vec<EffectOf<C>>,
        mut report: impl FnMut(C::Event) -> Option<P::Event>,
    ) where
        P::Message: From<C::Message>,
        P::Timer: From<C::Timer>,
    {
        self.effects.reserve(scratch.len());
        for effect in scratch.drain(..) {
            self.effects.push(match effect {
                Effect::Send { to, message } => Effect::Send { to, message: message.into() },
                Effect::SetTimer { timer, after } => {
                    Effect::SetTimer { timer: timer.into(), after }
                }
                Effect::CancelTimer(timer) => Effect::CancelTimer(timer.into()),
                Effect::Save(record) => Effect::Save(record),
                Effect::Append(entry) => Effect::Append(entry),
                Effect::Trim(number) => Effect::Trim(number),
                Effect::Emit(event) => match report(event) {
                    Some(event) => Effect::Emit(event),
                    None => continue,
                },
            });
        }
    }

    /// The context of the same input for a wrapped protocol, which adds its effects to `effects`.
    pub(crate) fn for_child<'b, C: Protocol>(
        &'b mut self,
        effects: &'b mut Vec<EffectOf<C>>,
    ) -> Context<'b, C> {
        let Self { now, mutation, restart_mutation, is_checking, .. } = *self;
        Context { now, rng: self.rng, effects, mutation, restart_mutation, is_checking }
    }
}
