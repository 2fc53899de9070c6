//! Nodes whose inputs or effects are modified, for invariants that no single rule protects.

use roundelay_core::{
    node::{self, Node},
    protocol::{Context, EffectOf, InputOf, Protocol},
};
use roundelay_sim::{
    Scenario, SystemUnderTest,
    run::{self, Failure},
};
use std::fmt::Debug;

/// A modification of a node.
pub(crate) trait Bend: Debug + Default {
    /// Replaces an input by any number of inputs.
    fn input(&mut self, input: InputOf<Node>) -> Vec<InputOf<Node>> {
        vec![input]
    }

    /// Changes the effects of an input.
    fn effects(&mut self, _: &mut Vec<EffectOf<Node>>) {}
}

/// A node with a modification.
#[derive(Debug)]
pub(crate) struct Bent<B> {
    node: Node,
    bend: B,
    effects: Vec<EffectOf<Node>>,
}

impl<B: Bend> Protocol for Bent<B> {
    type Message = node::Message;
    type Timer = node::Timer;
    type Command = node::Command;
    type Event = node::Event;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Context<'_, Self>) {
        let mut rng = rand_core::SeedableRng::seed_from_u64(cx.random());
        for input in self.bend.input(input) {
            let now = cx.now();
            self.node.handle(input, &mut Context::new(now, &mut rng, &mut self.effects));
        }
        self.bend.effects(&mut self.effects);
        cx.extend(self.effects.drain(..));
    }
}

impl<B: Bend> SystemUnderTest for Bent<B> {
    fn new(config: node::Config) -> Self {
        Self { node: Node::new(config), bend: B::default(), effects: Vec::new() }
    }

    fn node(&self) -> &Node {
        &self.node
    }
}

/// Expects that a modified node violates one of these invariants. Other failures are ignored,
/// because unsafe nodes may also get stuck.
#[track_caller]
pub(crate) fn breaks<B: Bend>(seeds: u64, invariants: &[&str]) {
    let violation =
        (0..seeds).find_map(|seed| match run::run::<Bent<B>>(&Scenario::new(seed), &mut |_| ()) {
            Err(Failure::Violation { violation, .. }) => Some(violation),
            _ => None,
        });
    let violation = violation.unwrap_or_else(|| panic!("{seeds} seeds: {:?}", B::default()));
    assert!(invariants.contains(&violation.invariant), "{violation:?}");
}

/// This modification changes nothing, which proves that the wrapper itself is harmless.
#[derive(Debug, Default)]
struct Unmodified;

impl Bend for Unmodified {}

#[test]
fn unmodified_node_passes() {
    for seed in 0..50 {
        run::run::<Bent<Unmodified>>(&Scenario::new(seed), &mut |_| ()).unwrap();
    }
}
