//! Safety: the properties that must hold after every step, whatever the network does.
//!
//! Each file has one property, its source, and histories that violate it. An invariant observes
//! each step once and keeps only the state that it needs, so checking takes linear time.

mod active_majority;
mod answers;
mod arrivals;
mod bounded_turns;
mod causal_order;
mod circulation;
mod consent;
mod durability;
mod exclusion;
mod fences;
mod integrity;
mod kept_clocks;
mod kept_rumors;
mod no_duplicate_rumors;
mod numbers;
mod once_per_period;
mod one_chain;
mod one_group;
mod one_order;
mod one_token;
mod peer_states;
mod reach;
mod recorded;
mod ring_order;
mod rumors_in_order;
#[cfg(test)]
mod testing;
mod true_digests;
mod true_reach;
mod true_receipts;
mod uniformity;
mod view_synchrony;
mod views;
mod whole_snapshots;

pub use active_majority::ActiveMajority;
pub use answers::Answers;
pub use bounded_turns::BoundedTurns;
pub use causal_order::CausalOrder;
pub use circulation::Circulation;
pub use consent::Consent;
use core::fmt;
pub use durability::Durability;
pub use exclusion::Exclusion;
pub use fences::Fences;
pub use integrity::Integrity;
pub use kept_clocks::KeptClocks;
pub use kept_rumors::KeptRumors;
pub use no_duplicate_rumors::NoDuplicateRumors;
pub use once_per_period::OncePerPeriod;
pub use one_chain::OneChain;
pub use one_group::OneGroup;
pub use one_order::OneOrder;
pub use one_token::OneToken;
pub use peer_states::PeerStates;
pub use recorded::Recorded;
pub use ring_order::RingOrder;
pub use rumors_in_order::RumorsInOrder;
pub use true_digests::TrueDigests;
pub use true_reach::TrueReach;
pub use true_receipts::TrueReceipts;
pub use uniformity::Uniformity;
pub use view_synchrony::ViewSynchrony;
pub use whole_snapshots::WholeSnapshots;

use crate::{sim::Step, system::SystemUnderTest};
use roundelay_core::{
    id::{InstanceId, NodeId},
    node,
    protocol::{Effect, EffectOf, Input, InputOf},
    time::Time,
    tokenring::LockName,
};

/// One observation of a node.
#[derive(Debug)]
pub enum Seen<'a> {
    /// An input: the first observation of each step.
    Input(&'a InputOf<node::Node>),
    /// An effect that other nodes or the application can notice, in order. Timers, saved records
    /// and heartbeats are left out: they are half of all effects, and no property depends on them.
    Effect(&'a EffectOf<node::Node>),
    /// The state after a step, if the step may have changed the lock or the order. It is the last
    /// observation of the step.
    End(&'a End<'a>),
}

/// The state of a node after a step.
#[derive(Debug)]
pub struct End<'a> {
    /// The true time.
    pub time: Time,
    /// The locks whose tokens the node has.
    pub tokens: &'a [LockName],
    /// The locks that the node remembers.
    pub known: &'a [LockName],
    /// The true time until which guards of this node are valid, as far as it knows.
    pub lease_until: Time,
    /// Whether the instance ended within the step.
    pub ended: bool,
}

/// One instance of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Who {
    /// The node.
    pub node: NodeId,
    /// The instance.
    pub life: InstanceId,
}

/// A property that must hold in every run.
pub trait Invariant: fmt::Debug {
    /// The name of the property.
    fn name(&self) -> &'static str;

    /// The document that promises the property.
    fn source(&self) -> &'static str;

    /// The paper that defines the property.
    fn paper(&self) -> &'static str;

    /// Whether the property can be checked in an incomplete history. Such a history has all inputs
    /// of some nodes from the start, but other nodes may have acted, too.
    fn allows_gaps(&self) -> bool {
        false
    }

    /// Observes one input, effect or end of a step, and returns an error if the property is
    /// violated.
    fn check(&mut self, who: Who, seen: &Seen<'_>) -> Result<(), String>;
}

/// A violated property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The name of the invariant.
    pub invariant: &'static str,
    /// The document that promises the property.
    pub source: &'static str,
    /// The true time of the violation.
    pub time: Time,
    /// The node that violated it.
    pub node: NodeId,
    /// The details.
    pub what: String,
}

/// The number of invariants that gossip cannot violate.
const NOT_OF_GOSSIP: usize = 21;

/// All invariants, with the state that they need. The model checker treats that as a part of its
/// own states, so it can be cloned, compared and hashed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Invariants {
    peer_states: PeerStates,
    one_chain: OneChain,
    one_group: OneGroup,
    consent: Consent,
    active_majority: ActiveMajority,
    one_token: OneToken,
    answers: Answers,
    exclusion: Exclusion,
    fences: Fences,
    once_per_period: OncePerPeriod,
    recorded: Recorded,
    ring_order: RingOrder,
    bounded_turns: BoundedTurns,
    circulation: Circulation,
    one_order: OneOrder,
    integrity: Integrity,
    causal_order: CausalOrder,
    kept_clocks: KeptClocks,
    true_receipts: TrueReceipts,
    uniformity: Uniformity,
    view_synchrony: ViewSynchrony,
    whole_snapshots: WholeSnapshots,
    durability: Durability,
    no_duplicate_rumors: NoDuplicateRumors,
    true_digests: TrueDigests,
    kept_rumors: KeptRumors,
    true_reach: TrueReach,
    rumors_in_order: RumorsInOrder,
    /// Whether the history may be incomplete.
    gaps: bool,
}

impl Invariants {
    /// Creates the invariants for a new run. `ring` is the ring of the next pointers, as positions
    /// in the list of nodes; it is `None` if the pointers do not form a ring. `turn` is the number
    /// of grants in one turn.
    pub fn new(ring: Option<Vec<u16>>, turn: usize) -> Self {
        Self {
            peer_states: PeerStates::default(),
            one_chain: OneChain::default(),
            one_group: OneGroup::new(ring),
            consent: Consent::default(),
            active_majority: ActiveMajority::default(),
            one_token: OneToken::default(),
            answers: Answers::default(),
            exclusion: Exclusion::default(),
            fences: Fences::default(),
            once_per_period: OncePerPeriod::default(),
            recorded: Recorded::default(),
            ring_order: RingOrder::default(),
            bounded_turns: BoundedTurns::new(turn),
            circulation: Circulation::default(),
            one_order: OneOrder::default(),
            integrity: Integrity::default(),
            causal_order: CausalOrder::default(),
            kept_clocks: KeptClocks::default(),
            true_receipts: TrueReceipts::default(),
            uniformity: Uniformity::default(),
            view_synchrony: ViewSynchrony::default(),
            whole_snapshots: WholeSnapshots::default(),
            durability: Durability::default(),
            no_duplicate_rumors: NoDuplicateRumors::default(),
            true_digests: TrueDigests::default(),
            kept_rumors: KeptRumors::default(),
            true_reach: TrueReach::default(),
            rumors_in_order: RumorsInOrder::default(),
            gaps: false,
        }
    }

    /// Creates the invariants for nodes whose next pointers are not all known.
    pub fn of_any_ring(turn: usize) -> Self {
        Self { one_group: OneGroup::of_any_ring(), ..Self::new(None, turn) }
    }

    /// From now on, checks only properties that also hold in an incomplete history.
    pub fn expect_gaps(&mut self) {
        self.gaps = true;
        self.kept_clocks.has_gaps = true;
    }

    /// Returns the names of the invariants that are checked.
    pub fn checked(&mut self) -> Vec<&'static str> {
        let gaps = self.gaps;
        let table = self.table().into_iter().filter(|invariant| !gaps || invariant.allows_gaps());
        table.map(|invariant| invariant.name()).collect()
    }

    /// Returns the name, the source and the paper of each invariant.
    pub fn properties() -> Vec<[&'static str; 3]> {
        let mut all = Self::new(None, 1);
        let property = |one: &mut dyn Invariant| [one.name(), one.source(), one.paper()];
        all.table().into_iter().map(property).collect()
    }

    /// Returns all invariants, those about gossip last.
    fn table(&mut self) -> [&mut dyn Invariant; 28] {
        [
            &mut self.one_chain,
            &mut self.one_group,
            &mut self.consent,
            &mut self.active_majority,
            &mut self.one_token,
            &mut self.exclusion,
            &mut self.fences,
            &mut self.once_per_period,
            &mut self.recorded,
            &mut self.ring_order,
            &mut self.bounded_turns,
            &mut self.circulation,
            &mut self.one_order,
            &mut self.integrity,
            &mut self.causal_order,
            &mut self.kept_clocks,
            &mut self.true_receipts,
            &mut self.uniformity,
            &mut self.view_synchrony,
            &mut self.whole_snapshots,
            &mut self.durability,
            &mut self.peer_states,
            &mut self.answers,
            &mut self.no_duplicate_rumors,
            &mut self.true_digests,
            &mut self.kept_rumors,
            &mut self.true_reach,
            &mut self.rumors_in_order,
        ]
    }

    /// Checks one step of a node.
    pub fn check<P: SystemUnderTest>(
        &mut self,
        who: Who,
        step: &Step<'_, P>,
    ) -> Result<(), Violation> {
        let noticed = || step.effects.iter().filter(|effect| is_noticed(effect));
        // A gossip message also shows that its sender is up, which matters to the lock.
        let of_group = touches_group(&step.input) || !noticed().all(is_gossip);
        self.see(who, step.time, &Seen::Input(&step.input), of_group)?;
        for effect in noticed() {
            self.see(who, step.time, &Seen::Effect(effect), !is_gossip(effect))?;
        }
        if of_group {
            let (time, ended) = (step.time, step.ended.is_some());
            let lock = step.machine.node().lock();
            let tokens: Vec<LockName> =
                lock.iter().flat_map(|lock| lock.tokens()).map(|(lock, _)| lock.clone()).collect();
            let known: Vec<LockName> = lock.iter().flat_map(|lock| lock.known()).cloned().collect();
            let lease = lock.map_or(Time::ZERO, |lock| lock.lease_until(step.clock.shows));
            let lease_until = step.clock.when(time, lease);
            let end = End { time, tokens: &tokens, known: &known, lease_until, ended };
            self.see(who, time, &Seen::End(&end), true)?;
        }
        Ok(())
    }

    /// Passes an observation to the invariants that it can affect.
    fn see(
        &mut self,
        who: Who,
        time: Time,
        seen: &Seen<'_>,
        of_group: bool,
    ) -> Result<(), Violation> {
        let gaps = self.gaps;
        let first = if of_group { 0 } else { NOT_OF_GOSSIP };
        for invariant in self.table().into_iter().skip(first) {
            if gaps && !invariant.allows_gaps() {
                continue;
            }
            invariant.check(who, seen).map_err(|what| Violation {
                invariant: invariant.name(),
                source: invariant.source(),
                time,
                node: who.node,
                what,
            })?;
        }
        Ok(())
    }
}

/// Whether an effect concerns only gossip.
fn is_gossip(effect: &EffectOf<node::Node>) -> bool {
    matches!(
        effect,
        Effect::Send { message: node::Message::Gossip(_), .. }
            | Effect::Emit(node::Event::Gossip(_))
    )
}

/// Whether any property depends on this effect.
fn is_noticed(effect: &EffectOf<node::Node>) -> bool {
    match effect {
        Effect::Send { message, .. } => !matches!(message, node::Message::Detector(_)),
        Effect::Emit(_) | Effect::Append(_) => true,
        // A blank record says that the node is in no view.
        Effect::Save(record) => !record.is_blank(),
        Effect::SetTimer { .. } | Effect::CancelTimer(_) | Effect::Trim(_) => false,
    }
}

/// Whether an input can change the state of the lock or the order. Gossip cannot, and skipping it
/// saves time: inspecting a node costs more than most inputs.
fn touches_group(input: &InputOf<node::Node>) -> bool {
    match input {
        Input::Message { message, .. } => !matches!(message, node::Message::Gossip(_)),
        Input::Timer(timer) => !matches!(timer, node::Timer::Gossip(_)),
        Input::Command(_)
        | Input::Start(_)
        | Input::LinkUp(_)
        | Input::LinkDown(_)
        | Input::Appended(_) => true,
    }
}
