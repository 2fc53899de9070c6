//! Safety: the properties that must hold after every step, whatever the network does.
//!
//! Each file has one property, its source, and histories that violate it. An invariant observes
//! each step once and keeps only the state that it needs, so checking takes linear time.

/// Returns an error with the formatted message unless the condition holds.
macro_rules! ensure {
    ($condition:expr, $($message:tt)+) => {
        let holds: bool = $condition;
        if !holds {
            return Err(format!($($message)+));
        }
    };
}

mod active_majority;
mod admission;
mod answers;
mod arrivals;
mod bounded_turns;
mod branches;
mod causal_order;
mod circulation;
mod common_end;
mod consent;
mod durability;
mod exclusion;
mod fences;
mod integrity;
mod kept_clocks;
mod kept_order;
mod kept_rumors;
mod no_duplicate_rumors;
mod numbers;
mod on_schedule;
mod once_per_period;
mod one_chain;
mod one_group;
mod one_order;
mod one_token;
mod peer_states;
mod reach;
mod recorded;
mod recovery;
mod retirement;
mod ring_order;
mod rumors_in_order;
#[cfg(test)]
pub(crate) mod testing;
mod true_digests;
mod true_reach;
mod true_receipts;
mod two_of_three;
mod uniformity;
mod view_synchrony;
mod views;
mod whole_snapshots;

pub(crate) use branches::Branches;
pub(crate) use exclusion::may_share;

use crate::{sim::Step, system::SystemUnderTest};
use bytes::Bytes;
use roundelay_core::{
    gossip::{self, Origin, Topic},
    id::{InstanceId, NodeId},
    multicast::{self, LogEntry},
    protocol::{Effect, EffectOf, Input, InputOf, To},
    stack::{self, Stack},
    time::Time,
    tokenring::LockName,
    values,
    view::{Member, Record},
};

/// One observation of a node: an input, an effect, or the end of a step.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Seen<'a> {
    /// The first observation of each step.
    Input(&'a InputOf<Stack>),
    Sent(&'a To, &'a stack::Message),
    Emitted(&'a stack::Event),
    Saved(&'a Record),
    Appended(&'a LogEntry),
    /// The last observation of each step that may have changed the lock or the order.
    End(&'a End<'a>),
}

impl<'a> Seen<'a> {
    /// Shows this to `see`. Ordered messages that are sent together are shown one by one.
    pub(crate) fn singly<E>(self, mut see: impl FnMut(Seen<'_>) -> Result<(), E>) -> Result<(), E> {
        match self {
            Self::Input(Input::Command(stack::Command::SendAll(sends))) => {
                sends.iter().cloned().try_for_each(|(ticket, payload)| {
                    let send = multicast::Command::Send { ticket, payload };
                    see(Seen::Input(&Input::Command(stack::Command::Order(send))))
                })
            }
            Self::Sent(to, stack::Message::OrderBlock(block)) => {
                let mut messages = block.clone().into_messages().map(stack::Message::Order);
                messages.try_for_each(|message| see(Seen::Sent(to, &message)))
            }
            _ => see(self),
        }
    }

    /// Returns `None` for effects on which no property depends. Timers and heartbeats alone are
    /// half of all effects.
    pub(crate) fn of(effect: &'a EffectOf<Stack>) -> Option<Self> {
        match effect {
            Effect::Send { message: stack::Message::Detector(_), .. } => None,
            Effect::Send { to, message } => Some(Self::Sent(to, message)),
            Effect::Emit(event) => Some(Self::Emitted(event)),
            // A blank record says that the node is in no view.
            Effect::Save(record) => (!record.is_blank()).then_some(Self::Saved(record)),
            Effect::Append(entry) => Some(Self::Appended(entry)),
            Effect::SetTimer { .. } | Effect::CancelTimer(_) | Effect::Trim(_) => None,
        }
    }

    /// Returns the ticket, the topic and the payload of a request for a rumor. A change of a value is one, too.
    fn publication(self) -> Option<(u64, &'a Topic, Bytes)> {
        let Self::Input(Input::Command(command)) = self else { return None };

        match command {
            stack::Command::Gossip(gossip::Command::Publish { ticket, topic, payload }) => {
                Some((*ticket, topic, payload.clone()))
            }
            stack::Command::Values(values::Command::Set { ticket, topic, payload }) => {
                Some((*ticket, topic, payload.clone().unwrap_or_default()))
            }
            _ => None,
        }
    }

    /// Whether this concerns only gossip, and so cannot change the lock or the order.
    fn is_gossip(self) -> bool {
        matches!(
            self,
            Self::Input(
                Input::Message { message: stack::Message::Gossip(_), .. }
                    | Input::Timer(stack::Timer::Gossip(_))
            ) | Self::Sent(_, stack::Message::Gossip(_))
                | Self::Emitted(stack::Event::Gossip(_))
        )
    }
}

/// The state of a node after a step.
#[derive(Debug)]
pub(crate) struct End<'a> {
    /// The true time.
    time: Time,
    /// The locks whose tokens the node has.
    tokens: &'a [&'a LockName],
    /// The locks that the node remembers.
    known: &'a [&'a LockName],
    /// The true time until which the node considers its guards valid.
    lease_until: Time,
    /// Whether the instance crashed within the step.
    crashed: bool,
}

/// One run of a node's process. A restart creates another instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instance {
    /// The node.
    pub node: NodeId,
    /// Distinguishes the instances of the node.
    pub id: InstanceId,
}

impl Instance {
    pub(crate) fn of(member: &Member) -> Self {
        Self { node: member.id, id: member.life }
    }

    pub(crate) fn with(config: &stack::Config) -> Self {
        Self { node: config.name.id(), id: config.life }
    }

    fn origin(self) -> Origin {
        Origin { node: self.node, life: self.id }
    }
}

/// The result of a check. An error describes the violation.
type Checked = Result<(), String>;

/// A property that must hold in every run.
trait Invariant {
    const NAME: &str;
    /// The document that promises the property.
    const SOURCE: &str;
    /// The paper that defines the property.
    const PAPER: &str;
    /// Whether the property can be checked in an incomplete history. Such a history has all inputs
    /// of some nodes from the start, but other nodes may have acted, too.
    const ALLOWS_GAPS: bool = false;
    /// Whether the property holds for the nodes of all branches together.
    const SPANS_BRANCHES: bool = false;

    /// Checks one observation of the instance `who`. The `facts` already include it.
    ///
    /// Mark it `#[inline]`: it ignores most observations, and a call costs more than that.
    fn check(&mut self, who: Instance, seen: Seen<'_>, facts: &Facts) -> Checked;
}

/// Facts about the history so far that several invariants need.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Facts {
    /// Whether the history may be incomplete. Only `views` is kept up to date then.
    has_gaps: bool,
    /// Whether the node of the current step is on another branch.
    is_elsewhere: bool,
    /// Whether there are other branches.
    has_rivals: bool,
    views: views::Views,
    reach: reach::Reach,
    arrivals: arrivals::Arrivals,
}

impl Facts {
    fn see(&mut self, who: Instance, seen: Seen<'_>) {
        if !self.has_gaps {
            self.reach.see(who, seen);
        }
        if self.is_elsewhere {
            return;
        }

        self.views.see(who, seen);
        if !self.has_gaps {
            self.arrivals.see(who, seen, &self.views);
        }
    }
}

/// A violated property.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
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

/// All invariants, with the state that they need. The model checker treats that as a part of its
/// own states, so it can be cloned, compared and hashed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Invariants {
    facts: Facts,
    table: Table,
}

impl Invariants {
    /// Creates the invariants for a new run. `ring` is the ring of the next pointers, as positions
    /// in the list of nodes; it is `None` if the pointers do not form a ring. `turn` is the number
    /// of grants in one turn.
    pub fn new(ring: Option<Vec<u16>>, turn: usize) -> Self {
        let mut all = Self::of_any_ring(turn);
        all.table.one_group = one_group::OneGroup::new(ring);
        all
    }

    /// Creates the invariants for nodes whose next pointers are not all known.
    pub(crate) fn of_any_ring(turn: usize) -> Self {
        let mut all = Self::default();
        all.table.bounded_turns = bounded_turns::BoundedTurns::new(turn);
        all
    }

    /// Names a node that only observes.
    pub(crate) fn add_observer(&mut self, node: NodeId) {
        self.table.admission.never_members.insert(node);
    }

    /// From now on, checks only properties that also hold in an incomplete history.
    pub(crate) fn expect_gaps(&mut self) {
        self.facts.has_gaps = true;
    }

    /// Returns the names of the invariants that are checked.
    pub(crate) fn checked(&self) -> Vec<&'static str> {
        let checked =
            PROPERTIES.iter().filter(|(_, allows_gaps)| *allows_gaps || !self.facts.has_gaps);
        checked.map(|([name, ..], _)| *name).collect()
    }

    /// Returns the name, the source and the paper of each invariant.
    pub fn properties() -> Vec<[&'static str; 3]> {
        PROPERTIES.iter().map(|(texts, _)| *texts).collect()
    }

    /// Checks one step of the instance `who`.
    pub fn check<P: SystemUnderTest>(
        &mut self,
        who: Instance,
        step: &Step<'_, P>,
    ) -> Result<(), Violation> {
        let (time, input) = (step.time, Seen::Input(&step.input));
        self.see(who, time, input)?;
        // Skipping pure gossip saves time: inspecting a node costs more than most inputs. The
        // effects count too: a gossip message shows that its sender is up, which affects the lock.
        let mut only_gossip = input.is_gossip();
        for effect in step.effects.iter().filter_map(Seen::of) {
            self.see(who, time, effect)?;
            only_gossip &= effect.is_gossip();
        }
        if only_gossip {
            return Ok(());
        }
        let (mut tokens, mut known, mut lease) = (Vec::new(), Vec::new(), Time::ZERO);
        if let Some(lock) = step.machine.node().lock() {
            tokens.extend(lock.tokens().map(|(name, _)| name));
            known.extend(lock.known());
            lease = lock.lease_until(step.clock.shows);
        }
        let (lease_until, crashed) = (step.clock.when(time, lease), step.ended.is_some());
        let end = End { time, tokens: &tokens, known: &known, lease_until, crashed };
        self.see(who, time, Seen::End(&end))
    }

    fn see(&mut self, who: Instance, time: Time, seen: Seen<'_>) -> Result<(), Violation> {
        let checked = seen.singly(|seen| {
            self.facts.see(who, seen);
            self.table.check(who, seen, &self.facts)
        });
        checked.map_err(|(invariant, source, what)| Violation {
            invariant,
            source,
            time,
            node: who.node,
            what,
        })
    }
}

/// An error has the name and the source of the violated invariant, and the details.
type Verdict = Result<(), (&'static str, &'static str, String)>;

/// Passes an observation to an invariant, unless the history is too incomplete for it, or of another branch.
#[inline]
fn check<I: Invariant>(it: &mut I, who: Instance, seen: Seen<'_>, facts: &Facts) -> Verdict {
    if (facts.has_gaps && !I::ALLOWS_GAPS) || (facts.is_elsewhere && !I::SPANS_BRANCHES) {
        return Ok(());
    }
    it.check(who, seen, facts).map_err(|what| (I::NAME, I::SOURCE, what))
}

/// Declares a table with one field for each invariant, and checks them in this order. Trait objects
/// would do the same, but their calls take more than a tenth of the time of a run.
macro_rules! table {
    ($($field:ident: $type:ty,)*) => {
        #[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
        struct Table {
            $($field: $type,)*
        }

        impl Table {
            fn check(&mut self, who: Instance, seen: Seen<'_>, facts: &Facts) -> Verdict {
                $(check(&mut self.$field, who, seen, facts)?;)*
                Ok(())
            }
        }

        /// The name, the source and the paper of each invariant, and whether it allows gaps.
        const PROPERTIES: &[([&str; 3], bool)] = &[$(
            ([<$type>::NAME, <$type>::SOURCE, <$type>::PAPER], <$type>::ALLOWS_GAPS),
        )*];
    };
}

table! {
    one_chain: one_chain::OneChain,
    two_of_three: two_of_three::TwoOfThree,
    one_group: one_group::OneGroup,
    consent: consent::Consent,
    active_majority: active_majority::ActiveMajority,
    admission: admission::Admission,
    retirement: retirement::Retirement,
    common_end: common_end::CommonEnd,
    recovery: recovery::Recovery,
    one_token: one_token::OneToken,
    exclusion: exclusion::Exclusion,
    fences: fences::Fences,
    once_per_period: once_per_period::OncePerPeriod,
    on_schedule: on_schedule::OnSchedule,
    recorded: recorded::Recorded,
    ring_order: ring_order::RingOrder,
    bounded_turns: bounded_turns::BoundedTurns,
    circulation: circulation::Circulation,
    one_order: one_order::OneOrder,
    integrity: integrity::Integrity,
    causal_order: causal_order::CausalOrder,
    kept_clocks: kept_clocks::KeptClocks,
    true_receipts: true_receipts::TrueReceipts,
    uniformity: uniformity::Uniformity,
    view_synchrony: view_synchrony::ViewSynchrony,
    whole_snapshots: whole_snapshots::WholeSnapshots,
    durability: durability::Durability,
    kept_order: kept_order::KeptOrder,
    peer_states: peer_states::PeerStates,
    answers: answers::Answers,
    no_duplicate_rumors: no_duplicate_rumors::NoDuplicateRumors,
    true_digests: true_digests::TrueDigests,
    kept_rumors: kept_rumors::KeptRumors,
    true_reach: true_reach::TrueReach,
    rumors_in_order: rumors_in_order::RumorsInOrder,
}
