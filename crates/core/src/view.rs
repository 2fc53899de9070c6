//! Views: numbered lists of members that the members agree on. The lock and the total order work
//! within a view.
//!
//! View 1 is created by the [`crate::bootstrap`] protocol. A quorum of each view decides the next
//! one (see [`crate::change`]). Every message of the lock and the total order carries the number of
//! its view, and every member has the incarnation with which it was admitted.

pub(crate) mod lock;
pub(crate) mod lock_name;
mod members;
pub(crate) mod order;
pub(crate) mod positions;
pub(crate) mod quorum;

pub use members::{EPOCH_VIEWS, MEMBERS_MAX, Member, VIEWS_MAX, View, is_successor};

use crate::id::{InstanceId, Name};
use alloc::vec::Vec;
use bytes::Bytes;
use core::time::Duration;
use lock::{Mode, Placed, Placement};
use lock_name::LockName;
use order::{Cut, LogEntry, Report};

/// The largest number of instances of a node in its record. If more of them make themselves known
/// without being admitted, the first ones count as members that do not answer.
pub const INSTANCES_MAX: usize = 8;

/// How far assigned positions may exceed the last saved one (V5).
pub const POSITIONS_AHEAD: u64 = 1 << 20;

/// A ballot for deciding the end of a view. Larger ballots take precedence (Paxos, Lamport 2001).
/// The position distinguishes ballots with equal rounds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Ballot {
    /// The round, starting at 1.
    pub round: u32,
    /// The position of the proposer in the current view.
    pub by: u16,
}

/// The decision that ends a view: the next view with its initial state (V3).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Value {
    /// The next view.
    pub view: View,
    /// Where the total order of the old view ends and that of the new one begins.
    pub order: Cut,
    /// The places of the tokens.
    pub lock: Placement,
    /// Whether too many members lost their memory. Messages that were not delivered may be missing,
    /// and all members get new incarnations (V5).
    pub loss: bool,
    /// Set in the first view of a group that was recovered without a quorum (V9).
    pub lineage: Option<Recovery>,
    /// The encoded [`Branch`](crate::branch::Branch), followed by the [holds](crate::holds) and the [plan](crate::roles).
    /// A stored value may have only the first parts, and is passed on unchanged (V3).
    pub later: Bytes,
}

/// The origin of a group that was recovered without a quorum (V9).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Recovery {
    /// The id of the new group.
    pub cluster: u64,
    /// The id of the former group.
    pub former: u64,
    /// The last view of its members in the former group.
    pub after: u64,
}

impl Value {
    /// The value of a new group: this view without any history. A circulating token starts at the
    /// bootstrap leader.
    pub fn first(view: View, leader: usize) -> Self {
        let order = Cut::bootstrap(view.len());

        let mut lock = Placement::default();
        if view.mode == Mode::Circulate {
            lock.tokens.push(Placed::new(LockName::default_lock(), leader as u16));
        }

        Self { view, order, lock, loss: false, lineage: None, later: Bytes::new() }
    }
}

/// The state that survives a restart of the process. The promise, the accepted value and the
/// installed view are saved together (V1).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Record {
    /// The group id: the number of its bootstrap, or a random number after a recovery without a
    /// quorum (V9).
    pub cluster: u64,
    /// The instances of this node that the group may know, the oldest first. A view may list
    /// any of them (V6).
    pub lives: Vec<InstanceId>,
    /// The installed value. Its view lists the node, or has it as its witness (W3).
    pub installed: Value,
    /// The promised ballot for the end of this view. Smaller ones are ignored.
    pub promised: Option<Ballot>,
    /// The last accepted value for the end of this view.
    pub accepted: Option<(Ballot, Value)>,
    /// Larger positions are assigned only after a record with a higher ceiling is saved (V5). 0
    /// means that the member has neither sent nor acknowledged a message.
    pub ceiling: u64,
    /// The state of the total order of a member that stopped cleanly in its view. No message can have
    /// followed, so its restart loses nothing (V5).
    pub stopped: Option<Report>,
}

impl Record {
    /// The record of a member that installs this value.
    pub fn of(group_id: u64, instances: Vec<InstanceId>, installed: Value) -> Self {
        // Before the first message of a group, no position has been assigned (V5).
        let is_silent = installed.order.position == 0;
        let ceiling = if is_silent { 0 } else { installed.order.position + POSITIONS_AHEAD };

        Self {
            cluster: group_id,
            lives: instances,
            installed,
            promised: None,
            accepted: None,
            ceiling,
            stopped: None,
        }
    }

    /// The record of a node that is in no view but may be listed in one without knowing it, because
    /// it agreed to another node's bootstrap or asked to join (V6, V8). Its view has number 0 and
    /// no other member.
    pub fn of_lives(group_id: u64, name: &Name, instances: Vec<InstanceId>) -> Self {
        let instance = *instances.last().expect("the last instance is this one");
        let me = Member { id: name.id(), name: name.clone(), life: instance, incarnation: 0 };
        let view = View {
            number: 0,
            members: [me].into(),
            ring: [0].into(),
            mode: Mode::Rest,
            lease: Duration::from_secs(1),
        };

        Self { ceiling: 0, ..Self::of(group_id, instances, Value::first(view, 0)) }
    }

    /// Whether an earlier instance gave way to a branch that this node has yet to join (V12).
    pub fn gave_way(&self) -> bool {
        self.is_blank() && !self.installed.later.is_empty()
    }

    /// The position of the bootstrap leader if a circulating token starts there in view 1 (H3).
    /// Otherwise 0.
    pub fn founder(&self) -> u16 {
        if self.installed.view.number != 1 {
            return 0;
        }

        self.installed.lock.tokens.first().map_or(0, |token| token.at)
    }

    /// Whether the record contains no view.
    pub fn is_blank(&self) -> bool {
        self.installed.view.number == 0
    }
}

/// Returns the earlier instances, as many as a record can name, followed by the own one.
pub(crate) fn instances_of(earlier: &[InstanceId], own: InstanceId) -> Vec<InstanceId> {
    let excess = (earlier.len() + 1).saturating_sub(INSTANCES_MAX);
    earlier.iter().copied().chain([own]).skip(excess).collect()
}

/// The stored state that a new instance starts with.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Saved {
    /// The last saved record.
    pub record: Record,
    /// The durable log, oldest entry first and without gaps, or nothing if there is none (T9).
    pub log: Vec<LogEntry>,
}

impl From<Record> for Saved {
    /// The stored state of a node without a durable log.
    fn from(record: Record) -> Self {
        Self { record, log: Vec::new() }
    }
}
