//! Nodes whose inputs or effects are modified, for invariants that no single rule protects.

use roundelay_core::{
    node::{self, Node},
    protocol::{Context, EffectOf, InputOf, Protocol},
};
use roundelay_sim::{
    Scenario, SystemUnderTest,
    run::{self, Failure},
};
use std::{cell::Cell, fmt::Debug};

/// A modification of a node.
pub(crate) trait Bend: Debug + 'static {
    /// Replaces an input by any number of inputs.
    fn input(&mut self, input: InputOf<Node>) -> Vec<InputOf<Node>> {
        vec![input]
    }

    /// Changes the effects of an input.
    fn effects(&mut self, _: &mut Vec<EffectOf<Node>>) {}
}

thread_local! {
    /// Creates the modification for this thread's test. With a type parameter instead, the whole
    /// simulator would be compiled again for each modification.
    static NEW_BEND: Cell<fn() -> Box<dyn Bend>> = const { Cell::new(|| Box::new(Unmodified)) };
}

/// A node with a modification.
#[derive(Debug)]
pub(crate) struct Bent {
    node: Node,
    bend: Box<dyn Bend>,
    effects: Vec<EffectOf<Node>>,
}

impl Bent {
    /// Selects the modification of all nodes that this thread creates from now on.
    pub(crate) fn select<B: Bend + Default>() {
        NEW_BEND.set(|| Box::new(B::default()));
    }
}

impl Protocol for Bent {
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

impl SystemUnderTest for Bent {
    fn new(config: node::Config) -> Self {
        Self { node: Node::new(config), bend: NEW_BEND.get()(), effects: Vec::new() }
    }

    fn node(&self) -> &Node {
        &self.node
    }
}

/// Returns the failures of modified nodes in these scenarios.
fn failures<B: Bend + Default>(
    scenarios: impl Iterator<Item = Scenario>,
) -> impl Iterator<Item = Failure> {
    Bent::select::<B>();
    scenarios.filter_map(|scenario| run::run::<Bent>(&scenario, &mut |_| ()).err())
}

/// Expects that a modified node violates one of these invariants. Other failures are ignored,
/// because unsafe nodes may also get stuck.
#[track_caller]
pub(crate) fn breaks<B: Bend + Default>(seeds: u64, invariants: &[&str]) {
    let mut failures = failures::<B>((0..seeds).map(Scenario::new));
    let violation = failures.find(|failure| matches!(failure, Failure::Violation { .. }));
    let violation = violation.unwrap_or_else(|| panic!("{seeds} seeds: {:?}", B::default()));
    assert!(invariants.contains(&violation.property()), "{violation:?}");
}

/// Expects that a joined network of modified nodes misses this goal.
#[track_caller]
pub(crate) fn misses<B: Bend + Default>(goal: &str) {
    let joined = (0..).map(Scenario::new).filter(|it| it.joined && it.nodes.len() < 8).take(20);
    let is_missed = |failure| matches!(failure, Failure::Unreached(unmet) if unmet.iter().any(|it| it.goal.name == goal));
    assert!(failures::<B>(joined).any(is_missed), "no run misses {goal}");
}

/// This modification changes nothing, which proves that the wrapper itself is harmless.
#[derive(Debug, Default)]
struct Unmodified;

impl Bend for Unmodified {}

#[test]
fn unmodified_node_passes() {
    assert_eq!(failures::<Unmodified>((0..50).map(Scenario::new)).next(), None);
}
