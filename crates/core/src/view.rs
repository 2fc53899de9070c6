//! Views: numbered lists of members that the members agree on. The lock and the total order work
//! within a view.
//!
//! View 1 is created by the [`crate::bootstrap`] protocol. A quorum of each view decides the next
//! one (see [`crate::change`]). Every message of the lock and the total order carries the number of
//! its view, and every member has the incarnation with which it was admitted.

use crate::{
    id::{InstanceId, Name, NodeId},
    multicast::{Cut, LogEntry, Report},
    rules,
    tokenring::{LockName, Mode, Placed, Placement},
};
use alloc::{sync::Arc, vec::Vec};
use bytes::Bytes;
use core::time::Duration;

/// The largest number of members in a view.
pub const MEMBERS_MAX: usize = 64;

/// The largest number of instances of a node in its record. If a node restarts more often without
/// being admitted, its first instances count as members that do not answer.
pub const INSTANCES_MAX: usize = 8;

/// The last view whose fences are below 2^63 (H10).
pub const VIEWS_MAX: u64 = 1 << 23;

/// The number of views in a recovery epoch. A group that was recovered without a quorum starts at
/// the next multiple, so its fences exceed all earlier ones (V9).
pub const EPOCH_VIEWS: u64 = 1 << 16;

/// How far assigned positions may exceed the last saved one (V5).
pub const POSITIONS_AHEAD: u64 = 1 << 20;

/// Whether view `next` can directly follow `view`. A group skips whole epochs to lift its fences
/// above those of another branch (V12).
pub const fn is_successor(view: u64, next: u64) -> bool {
    next > view && (next - view) % EPOCH_VIEWS == 1
}

/// A member of a view.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Member {
    /// Its id, the hash of its name.
    pub id: NodeId,
    /// Its name.
    pub name: Name,
    /// The admitted instance. Another instance with the same name is not this member (V7).
    pub life: InstanceId,
    /// The number of the view that admitted it, or 1 for the first members (V7).
    pub incarnation: u64,
}

impl Member {
    /// Whether it was admitted by the view with this number. View 1 has no newcomers.
    pub fn is_new(&self, number: u64) -> bool {
        number > 1 && self.incarnation == number
    }
}

/// A numbered list of members.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct View {
    /// The number, starting at 1.
    pub number: u64,
    /// The members in order (V4). The *position* of a member is its index here.
    pub members: Arc<[Member]>,
    /// The order in which the token visits the members, as positions. It starts with 0.
    pub ring: Arc<[u16]>,
    /// How the token of the default lock moves. All members agree on it.
    pub mode: Mode,
    /// How long the heartbeats of a quorum allow a member to grant locks. It is set by the first
    /// view.
    pub lease: Duration,
}

/// A ballot for deciding the end of a view. Larger ballots take precedence (Paxos, Lamport 2001).
/// The position distinguishes ballots with equal rounds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Ballot {
    /// The round, starting at 1.
    pub round: u32,
    /// The position of the coordinator in the current view.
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
    /// and all members start anew (V5).
    pub loss: bool,
    /// Set in the first view of a group that was recovered without a quorum (V9).
    pub recovery: Option<Recovery>,
    /// The encoded [`Branch`](crate::branch::Branch), followed by data of later versions. Members
    /// that cannot interpret it must still pass it on unchanged (V3).
    pub later: Bytes,
}

/// The origin of a group that was recovered without a quorum (V9).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Recovery {
    /// The new group.
    pub cluster: u64,
    /// The former group.
    pub former: u64,
    /// The last view of its members in the former group.
    pub after: u64,
}

impl Record {
    /// The record of a member that installs this value.
    pub fn of(cluster: u64, lives: Vec<InstanceId>, installed: Value) -> Self {
        // Before the first message of a group, no position has been assigned (V5).
        let knows = lives.last().is_some_and(|own| rules::known_to(*own) >= 1);
        let is_silent = knows && installed.order.position == 0;
        let ceiling = if is_silent { 0 } else { installed.order.position + POSITIONS_AHEAD };
        let (promised, accepted, stopped) = (None, None, None);
        Self { cluster, lives, installed, promised, accepted, ceiling, stopped }
    }

    /// The record of a node that is in no view but may be listed in one without knowing it, because
    /// it agreed to a bootstrap or asked to join (V6, V8). Its view has number 0 and no other
    /// member.
    pub fn of_lives(cluster: u64, name: &Name, lives: Vec<InstanceId>) -> Self {
        let life = *lives.last().expect("it is alive");
        let me = Member { id: name.id(), name: name.clone(), life, incarnation: 0 };
        let (members, ring) = ([me].into(), [0].into());
        let lease = Duration::from_secs(1);
        let view = View { number: 0, members, ring, mode: Mode::Rest, lease };
        Self { ceiling: 0, ..Self::of(cluster, lives, Value::first(view, 0)) }
    }

    /// Whether an earlier instance gave way to another branch, which this node has yet to join (V12).
    pub fn gave_way(&self) -> bool {
        self.is_blank() && !self.installed.later.is_empty()
    }

    /// The bootstrap leader, as long as it matters: a circulating token starts there in view 1
    /// (H3).
    pub fn founder(&self) -> u16 {
        let first = Some(&self.installed).filter(|value| value.view.number == 1);
        first.and_then(|value| value.lock.tokens.first()).map_or(0, |token| token.at)
    }

    /// Whether the record contains no view.
    pub fn is_blank(&self) -> bool {
        self.installed.view.number == 0
    }
}

/// This instance and the earlier ones that a record can name.
pub(crate) fn lives_of(earlier: &[InstanceId], life: InstanceId) -> Vec<InstanceId> {
    let lives = earlier.iter().copied().chain([life]);
    lives.skip((earlier.len() + 1).saturating_sub(INSTANCES_MAX)).collect()
}

impl Value {
    /// The value of a new group: this view without any history. A circulating token starts at the
    /// bootstrap leader.
    pub fn first(view: View, founder: usize) -> Self {
        let order = Cut::bootstrap(view.len());
        let mut lock = Placement::default();
        if view.mode == Mode::Circulate {
            lock.tokens.push(Placed::new(LockName::default_lock(), founder as u16));
        }
        Self { view, order, lock, loss: false, recovery: None, later: Bytes::new() }
    }
}

/// The state that survives a restart of the process. The promise, the accepted value and the
/// installed view are saved together (V1).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Record {
    /// The group: the run number of its bootstrap, or a random number after a recovery without a
    /// quorum (V9).
    pub cluster: u64,
    /// The instances of this node that the group may know, the oldest first: the one that saved
    /// this record, and earlier ones that may have been admitted (V6).
    pub lives: Vec<InstanceId>,
    /// The installed value.
    pub installed: Value,
    /// The promised ballot for the end of this view. Smaller ones are ignored.
    pub promised: Option<Ballot>,
    /// The last accepted value for the end of this view.
    pub accepted: Option<(Ballot, Value)>,
    /// Larger positions are assigned only after a record with a higher ceiling is saved (V5). 0
    /// means that the member has neither sent nor acknowledged a message.
    pub ceiling: u64,
    /// What the last member had of the total order when it stopped cleanly. No message can have
    /// followed, so its restart loses nothing (V5).
    pub stopped: Option<Report>,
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
    /// Without a durable log.
    fn from(record: Record) -> Self {
        Self { record, log: Vec::new() }
    }
}

impl View {
    /// The number of members.
    pub fn len(&self) -> usize {
        self.members.len()
    }

    /// Always false, since a view has at least one member.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The position of node `id`, if it is a member.
    pub fn position(&self, id: NodeId) -> Option<usize> {
        self.members.iter().position(|member| member.id == id)
    }

    /// The size of a strict majority: ⌊n/2⌋ + 1 (T3).
    pub fn majority(&self) -> usize {
        self.len() / 2 + 1
    }

    /// Whether the members at these positions (a bit set) can decide the end of the view: more than
    /// half, or half including the first member. The tie rule applies to view changes and leases
    /// only.
    pub fn is_quorum(&self, positions: u64) -> bool {
        let twice = 2 * positions.count_ones() as usize;
        twice > self.len() || (twice == self.len() && positions & 1 == 1)
    }

    /// The position of this instance, if it is a member.
    pub fn position_of(&self, id: NodeId, life: InstanceId) -> Option<usize> {
        self.position(id).filter(|position| self.members[*position].life == life)
    }

    /// The next position on the token's ring.
    pub fn successor(&self, position: usize) -> usize {
        let at = self.ring.iter().position(|p| usize::from(*p) == position);
        let next = (at.expect("the ring has every position") + 1) % self.ring.len();
        usize::from(self.ring[next])
    }

    /// All members but `me`, in order.
    pub fn peers(&self, me: NodeId) -> Arc<[NodeId]> {
        let ids: Vec<NodeId> = self.members.iter().map(|m| m.id).filter(|id| *id != me).collect();
        ids.into()
    }
}
