//! Liveness: the goals that a run must reach once the faults are over.
//!
//! * `observe` records what the applications ask for, and which answers they get.
//! * `check` lists the goals that are not reached yet.
//! * `standstill` explains why a group cannot continue, and so cannot reach its goals.
//! * `background` lists the messages that an idle group may send.
//! * `counts` has the statistics of a run.

mod background;
mod check;
mod counts;
mod observe;
mod standstill;

pub use background::is_background;
pub use counts::Counts;
pub(crate) use standstill::Fate;

use crate::invariant::Instance;
use roundelay_core::{gossip::Origin, tokenring::LockName, view::View};
use std::collections::{BTreeMap, BTreeSet};

/// A liveness property.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Goal {
    /// The name of the goal.
    pub name: &'static str,
    /// The document or file that promises it.
    pub source: &'static str,
}

/// A goal that a run has not reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unmet {
    /// The goal.
    pub goal: Goal,
    /// The node concerned, and what it waits for.
    pub what: String,
}

impl Goal {
    pub(crate) fn unmet(self, what: String) -> Unmet {
        Unmet { goal: self, what }
    }
}

const fn goal(name: &'static str, source: &'static str) -> Goal {
    Goal { name, source }
}

/// After all work, buffers must be empty.
pub(crate) const EMPTIED: Goal = goal("buffers_emptied", "crates/core/src/protocol.rs, 6: bounded");
const ANSWERED_START: Goal = goal("start_answered", "docs/internals/token-ring.md, bootstrap");
const BOOTSTRAPPED: Goal = goal("group_founded", "docs/internals/token-ring.md, bootstrap");
pub(crate) const ONE_VIEW: Goal = goal("one_view", "crates/core/src/change.rs: liveness");
const LEFT: Goal = goal("leave_done", "docs/internals/token-ring.md, leaving");
pub(crate) const REUNITED: Goal = goal("branches_reunite", "docs/internals/views.md: branches");
pub(crate) const GRANTED: Goal =
    goal("lock_granted", "docs/internals/token-ring.md: bounded waiting");
const RELEASED: Goal = goal("lock_released", "docs/internals/token-ring.md: bounded waiting");
pub(crate) const HOLD_ANSWERED: Goal = goal("hold_answered", "docs/internals/holds.md: progress");
pub(crate) const HOLDS_END: Goal = goal("holds_end", "docs/internals/holds.md: progress");
pub(crate) const HOLD_EXPIRES: Goal = goal("hold_expires", "docs/internals/holds.md: L10");
const SENT: Goal = goal("send_answered", "docs/internals/multicast.md: validity");
const DELIVERED: Goal = goal("all_delivered", "docs/internals/multicast.md: uniform agreement");
const PUBLISHED: Goal = goal("publish_answered", "docs/internals/gossip.md: everybody");
const FOLLOWED: Goal = goal("followed_to_all", "docs/internals/gossip.md: followed rumors");
const IN_ORDER: Goal = goal("rumors_told_in_order", "docs/internals/gossip.md: in order");
const SPREAD: Goal = goal("rumors_spread", "docs/internals/gossip.md: everybody");
/// All nodes must agree on the member list.
pub(crate) const JOINED: Goal = goal("members_agree", "docs/internals/gossip.md: members");
/// In a stable network, prefix delegation must send one copy to each node.
pub(crate) const ONE_COPY: Goal = goal("one_copy", "docs/internals/gossip.md: prefix delegation");
pub(crate) const CONVERGED: Goal = goal("values_converge", "docs/internals/values.md: checks");

pub(crate) const FILLED: Goal = goal("view_filled", "docs/internals/roles.md: promotion");
pub(crate) const RETIRED: Goal = goal("surplus_retired", "docs/internals/roles.md: retirement");
pub(crate) const BALANCED: Goal = goal("zones_balanced", "docs/internals/roles.md: replacement");
pub(crate) const PLAN_KNOWN: Goal = goal("plan_known", "docs/internals/roles.md: plans");
pub(crate) const RESIZED: Goal = goal("resized", "docs/internals/roles.md: size");
pub(crate) const STABLE: Goal = goal("views_stable", "docs/internals/roles.md: promotion");
pub(crate) const CONTINUES: Goal = goal("majority_continues", "docs/internals/views.md: V5");
pub(crate) const REDUNDANT: Goal = goal("place_handed_over", "docs/internals/roles.md: R10");
pub(crate) const STOPS_TOGETHER: Goal =
    goal("members_stop_together", "docs/internals/roles.md: R11");
pub(crate) const SURVIVES: Goal = goal("records_survive", "docs/internals/jobs.md: records");

/// Tracks what the applications still wait for. It observes a run like an invariant, and
/// [`unmet`](Self::unmet) lists the goals that are not reached yet.
#[derive(Debug, Default)]
pub(crate) struct Goals {
    /// The view of each instance.
    views: BTreeMap<Instance, u64>,
    /// The view of the last beat of each instance, even if it only votes or has left since.
    beats: BTreeMap<Instance, u64>,
    /// The last view in which each instance was wedged before it had caught up. Its report there stays without memory (V2).
    wedged_behind: BTreeMap<Instance, u64>,
    pub(crate) newest: Option<View>,
    /// All views that are known to be decided.
    decided: BTreeMap<u64, View>,
    /// The witnesses of these views.
    witnesses: BTreeMap<u64, Instance>,
    /// The last view that began with a loss, or 0.
    pub(crate) last_loss: u64,
    /// How often `force` was refused.
    pub(crate) refused_forces: u64,
    /// The last position before each view.
    bases: BTreeMap<u64, u64>,
    /// Requested bootstraps without an answer.
    starting: BTreeMap<Instance, u32>,
    /// Lock requests without an answer, by ticket.
    waiting: BTreeMap<(Instance, u64), LockName>,
    held: BTreeMap<(Instance, u64), LockName>,
    unsent: BTreeSet<(Instance, u64)>,
    /// Whether any member has accepted a totally ordered message from its application.
    has_messages: bool,
    /// How many such messages the current step asks to send, and has not refused.
    sending: usize,
    /// The last position that each instance has delivered.
    delivered: BTreeMap<Instance, u64>,
    received: BTreeMap<Instance, BTreeMap<Origin, Received>>,
    /// Instances that asked for rumors in order, and their progress with each origin.
    in_order: BTreeMap<Instance, BTreeMap<Origin, Progress>>,
    unpublished: BTreeSet<(Instance, u64)>,
    /// Rumors whose publishers wait until all nodes have them.
    followed: BTreeSet<(Instance, u64)>,
    leaving: BTreeSet<Instance>,
    left: BTreeSet<Instance>,
    /// The instances that were removed as too slow, and have not returned.
    evicted: BTreeSet<Instance>,
    /// The automatic instances that observe.
    observers: BTreeSet<Instance>,
    last_grant: Option<Instance>,
    pub(crate) counts: Counts,
}

impl Goals {
    /// The last position that an instance has delivered, or 0.
    pub(crate) fn delivered(&self, who: Instance) -> u64 {
        self.delivered.get(&who).copied().unwrap_or(0)
    }

    pub(crate) fn has_left(&self, who: Instance) -> bool {
        self.left.contains(&who)
    }

    pub(crate) fn is_evicted(&self, who: Instance) -> bool {
        self.evicted.contains(&who)
    }

    /// Whether a running node has not been told that all have heard its rumor.
    pub(crate) fn has_waiting_publisher(&self) -> bool {
        !self.followed.is_empty()
    }

    /// Returns the instance that a view names as its witness.
    pub(crate) fn witness(&self, view: &View) -> Option<Instance> {
        self.witnesses.get(&view.number).copied()
    }

    /// Returns the decided views from this number on.
    pub(crate) fn views_since(&self, number: u64) -> impl Iterator<Item = &View> {
        self.decided.range(number..).map(|(_, view)| view)
    }
}

/// The rumors of one origin that a node has received: their number, and a sum of their hashes,
/// which does not depend on the order of arrival.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Received {
    count: u64,
    sum: u64,
}

/// The progress of ordered delivery for one origin: the last delivered rumor, and those that wait.
#[derive(Clone, Debug, Default)]
struct Progress {
    delivered: u64,
    waiting: BTreeSet<u64>,
}
