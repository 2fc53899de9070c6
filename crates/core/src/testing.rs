//! Helpers for the tests of all protocols. A [`Driver`] runs one machine step by step, and a
//! [`Group`] runs several on a simulated network. Tests refer to nodes by index: node 0 is p1.

mod group;
mod scheduler;

pub(crate) use group::{Faults, Group};
pub(crate) use scheduler::{Due, Scheduler};

use crate::{
    id::{InstanceId, Name, NodeId},
    mutation::Mutation,
    protocol::{Context, Effect, EffectOf, Input, InputOf, Protocol, Rng, To},
    rules,
    time::Time,
    view::{Member, View, lock::Mode},
};
use alloc::{format, sync::Arc, vec::Vec};
use core::time::Duration;
use rand_core::SeedableRng as _;

pub(crate) const MS: Duration = Duration::from_millis(1);

pub(crate) fn name(node: usize) -> Name {
    Name::new(&format!("p{}", node + 1)).unwrap()
}

pub(crate) fn id(node: usize) -> NodeId {
    name(node).id()
}

/// The id that a node uses if its settings have this number.
pub(crate) const fn instance_id(number: u128) -> InstanceId {
    rules::current(InstanceId(number))
}

/// A member since view 1. Its instance is its index.
pub(crate) fn member(node: usize) -> Member {
    Member { id: id(node), name: name(node), life: instance_id(node as u128), incarnation: 1 }
}

/// A view of the first `n` nodes.
pub(crate) fn view(number: u64, n: usize) -> View {
    view_of(number, (0..n).map(member))
}

/// A view of these members, in ring order.
pub(crate) fn view_of(number: u64, members: impl IntoIterator<Item = Member>) -> View {
    let members: Arc<[Member]> = members.into_iter().collect();
    let ring = (0..members.len() as u16).collect();
    View { number, members, ring, mode: Mode::Rest, lease: Duration::from_secs(5) }
}

/// A view of these nodes, each with its incarnation.
pub(crate) fn view_with(number: u64, nodes: &[(usize, u64)]) -> View {
    view_of(number, nodes.iter().map(|&(node, incarnation)| Member { incarnation, ..member(node) }))
}

/// The time this many seconds after the start.
pub(crate) fn seconds(seconds: u64) -> Time {
    Time::ZERO + Duration::from_secs(seconds)
}

/// Lets a machine handle one input, and returns the effects.
pub(crate) fn effects_of<P: Protocol>(
    machine: &mut P,
    input: InputOf<P>,
    now: Time,
    rng: &mut Rng,
    mutation: Option<Mutation>,
) -> Vec<EffectOf<P>> {
    let mut effects = Vec::new();
    let mut cx = Context::new(now, rng, &mut effects).with_mutation(mutation);
    machine.handle(input, &mut cx);
    effects
}

/// The messages that these effects send, with their receivers.
pub(crate) fn messages<M, T, E>(effects: Vec<Effect<M, T, E>>) -> impl Iterator<Item = (To, M)> {
    effects.into_iter().filter_map(|effect| match effect {
        Effect::Send { to, message } => Some((to, message)),
        _ => None,
    })
}

/// A single machine. The test passes its inputs, sets its clock and checks the effects.
#[derive(Clone)]
pub(crate) struct Driver<P> {
    pub(crate) machine: P,
    pub(crate) now: Time,
    /// The rule that the machine leaves out, if any.
    pub(crate) mutation: Option<Mutation>,
    pub(crate) rng: Rng,
}

impl<P: Protocol> Driver<P> {
    pub(crate) fn of(machine: P) -> Self {
        Self { machine, now: Time::ZERO, mutation: None, rng: Rng::seed_from_u64(1) }
    }

    pub(crate) fn handle(&mut self, input: InputOf<P>) -> Vec<EffectOf<P>> {
        effects_of(&mut self.machine, input, self.now, &mut self.rng, self.mutation)
    }

    /// Handles these inputs, and returns the effects of the last one.
    pub(crate) fn feed(&mut self, inputs: &[InputOf<P>]) -> Vec<EffectOf<P>> {
        let mut effects = Vec::new();
        for input in inputs {
            effects = self.handle(input.clone());
        }
        effects
    }

    pub(crate) fn command(&mut self, command: P::Command) -> Vec<EffectOf<P>> {
        self.handle(Input::Command(command))
    }

    pub(crate) fn fire(&mut self, timer: P::Timer) -> Vec<EffectOf<P>> {
        self.handle(Input::Timer(timer))
    }

    pub(crate) fn link_up(&mut self, peers: impl IntoIterator<Item = usize>) {
        for peer in peers {
            self.handle(Input::LinkUp(id(peer)));
        }
    }

    pub(crate) fn pass(&mut self, span: Duration) {
        self.now = self.now + span;
    }
}
