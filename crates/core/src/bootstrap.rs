//! Bootstrap: how the listed nodes create one group with view 1 (rule V8, and rule S3 for `start`).
//!
//! The starter sends a ring discovery message, the *walk*, along the `next` pointers. Each node says *yes* by adding
//! itself to the walk and forwarding it. A yes replaces any older one. When the walk returns after passing all
//! listed nodes, its starter is the bootstrap leader: it becomes *active* and announces the view. The
//! other nodes then become active, too, and say so. A member uses the view once it knows that a strict majority is
//! active.

mod absent;
mod active;
mod discovery;
mod invariants;
mod machine;
mod outsiders;
mod starting;
mod state;
#[cfg(test)]
pub(crate) mod tests;

pub use state::Bootstrap;

use crate::{
    id::{InstanceId, Name, NodeId},
    tokenring::Mode,
    view::{Value, View},
};
use alloc::{boxed::Box, vec::Vec};
use core::time::Duration;

/// Settings of the bootstrap.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Config {
    /// The name of this node; it is in `list`.
    pub name: Name,
    /// The instance: this run of the process.
    pub life: InstanceId,
    /// The listed nodes, in the order of the file: the members of view 1.
    pub list: Vec<Name>,
    /// The node that follows this one on the ring; by default the next one of the list.
    pub next: Option<Name>,
    /// When this node starts the bootstrap.
    pub trigger: Trigger,
    /// How the token of the default lock moves, if this node becomes the bootstrap leader.
    pub mode: Mode,
    /// The lease of the group, if this node becomes the bootstrap leader: how long members may grant locks after
    /// they have last heard from a quorum.
    pub lease: Duration,
    /// The number of the first view: 1, or a later one if this node starts a group alone whose fences have to exceed
    /// those of a former group ([`crate::tokenring::first_view_above`]).
    pub first_view: u64,
    /// Whether unlisted nodes may join the group, and whether this node may join a group that others have
    /// started.
    pub open: bool,
}

/// When a node starts the bootstrap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Trigger {
    /// On [`Command::Start`].
    Command,
    /// Automatically on the first listed node, once it reaches all others.
    FirstOfList,
}

/// Identifies a walk. The one with the smaller starter index takes precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Start {
    /// The position of the starter in the list.
    pub index: u16,
    /// The id of the walk: a random number, which becomes the group id if the walk succeeds.
    pub run: u64,
}

/// One step of a walk: the node that forwarded it, its instance, and the next node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Step {
    /// Position in the list.
    pub position: u16,
    /// Its instance.
    pub life: InstanceId,
    /// The position of its next node.
    pub next: u16,
}

/// Messages of the bootstrap.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Message {
    /// The walk, sent along the `next` pointers. The starter repeats it until it returns.
    Walk {
        /// The identity of the walk.
        start: Start,
        /// Hash of the ordered list of names, which must be the same everywhere.
        digest: u64,
        /// The nodes that have said yes so far, beginning with the starter.
        path: Vec<Step>,
    },
    /// A no, sent to the starter.
    Refuse {
        /// The identity of the walk.
        run: u64,
        /// The cause.
        reason: Refusal,
    },
    /// The starter has given up this walk.
    Withdraw {
        /// The identity of the walk.
        run: u64,
    },
    /// Asks for the view that the receiver is active in, and whether its walk is still under way.
    Ask {
        /// The receiver's walk, if the sender has said yes to it.
        run: Option<u64>,
        /// The answer repeats this number, which proves that it is fresh.
        nonce: u64,
    },
    /// The first view, from an active node.
    Announce {
        /// The nonce of the question; 0 without a question.
        nonce: u64,
        /// The group id, which is the id of the walk that created the view.
        run: u64,
        /// The view.
        view: View,
        /// The position of the bootstrap leader.
        founder: u16,
    },
    /// The sender is active in this group.
    Active {
        /// The group id.
        run: u64,
        /// Whether the receiver should answer if it is active, too.
        answer: bool,
    },
    /// A walk that leaves out members which are not running.
    WalkWithout {
        /// The identity of the walk.
        start: Start,
        /// Hash of the list of names and of `absent`. Members that do not know this message refuse the hash.
        digest: u64,
        /// The members that are left out, a bit for each position in the list.
        absent: u64,
        /// The nodes that have said yes so far, beginning with the starter.
        path: Vec<Step>,
    },
}

/// Why a walk is refused.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Refusal {
    /// The group already exists.
    AlreadyStarted {
        /// Position of the bootstrap leader.
        by: u16,
    },
    /// A starter with a smaller index is running a bootstrap.
    GaveWay {
        /// Position of that starter.
        to: u16,
    },
    /// The nodes were started with different lists.
    OtherList,
    /// The yes lapsed when the link to the starter broke: start again.
    Forgotten,
    /// Two nodes have the same next node.
    SharedSuccessor {
        /// The node that the walk passed first.
        first: u16,
        /// The node that forwarded it last.
        second: u16,
        /// Their next node.
        next: u16,
    },
    /// The ring lacks the nodes at these positions.
    LeftOut(Vec<u16>),
}

/// Timers of the bootstrap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Timer {
    /// Repeat unanswered messages.
    Repeat,
}

/// Commands to the bootstrap.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Command {
    /// Start the group from this node.
    Start,
    /// Take part in no further bootstrap.
    Leave,
    /// This instance has joined the group, and has to tell the others that it is active.
    Adopt {
        /// The group id.
        run: u64,
        /// The view that lists this instance.
        view: View,
    },
    /// Another member takes part in a view of the group, so this node no longer waits for a majority.
    Use,
    /// This node found the network through the given peer, and belongs to that peer's group.
    Follow(NodeId),
    /// This instance is in another group now, created by recovery without quorum (V9).
    Change {
        /// The id of the new group.
        run: u64,
        /// Its first view.
        view: View,
    },
    /// Start the group without these members. A person has said that they are not running.
    StartWithout(Vec<Name>),
    /// Agree when others use [`Command::StartWithout`]. This is only safe for a node without a data
    /// directory.
    AllowAbsent,
    /// Like [`Command::Start`]. If this node lists only itself, the fences of its group exceed this one.
    StartAbove(u64),
}

/// Events of the bootstrap.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Event {
    /// The start waits for these listed nodes, which are not connected.
    WaitingFor(Vec<Name>),
    /// A strict majority is active in the first view, so it may be used.
    Installed {
        /// The group id.
        run: u64,
        /// The view, and the initial state of lock and order.
        value: Box<Value>,
    },
    /// The start was refused.
    Refused(StartError),
    /// The group exists, and its first view does not list this instance, which may join (V6, V8).
    Outside {
        /// The group id.
        run: u64,
    },
    /// A listed node is in another group. If both have the same origin, one of them gives way (V12).
    OtherGroup {
        /// The other node.
        peer: NodeId,
        /// The group id of that node.
        its: u64,
        /// The group id of this node.
        own: u64,
        /// How the two groups are related.
        kin: Kin,
    },
}

/// How another group is related to the group of this node (V9).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Kin {
    /// Recovery without quorum created the group of this node from the other one.
    Older,
    /// Recovery without quorum created the other group, without this node.
    Newer,
    /// The groups have nothing in common.
    Apart,
}

/// Why a start was refused.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum StartError {
    /// This node is already starting the group.
    Starting,
    /// The named node has already started the group.
    AlreadyStarted(Name),
    /// The start of the named node takes precedence.
    GaveWay(Name),
    /// A node has a different list.
    OtherList,
    /// The first two nodes have the third one as their next node.
    SharedSuccessor(Name, Name, Name),
    /// The ring lacks these nodes.
    LeftOut(Vec<Name>),
    /// This node has stopped, or is configured without a group.
    NoGroup,
}

/// The state of the bootstrap.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Status {
    /// The progress of this node.
    pub phase: Phase,
    /// Listed nodes that are not connected.
    pub absent: Vec<NodeId>,
    /// The group id of this node. Recovery without quorum creates another group (V9).
    pub run: Option<u64>,
}

/// A group that exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct GroupId {
    /// The group id: a random number, unique to the group.
    pub run: u64,
    /// The recovery epoch (V9).
    pub lineage: u64,
}

impl GroupId {
    /// Whether the groups have nothing in common, so that no node ever changes from one to the other.
    pub fn is_apart_from(self, other: Self) -> bool {
        self.run != other.run && self.lineage == other.lineage
    }
}

/// Progress of the bootstrap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Phase {
    /// Nothing has begun.
    Idle,
    /// This node has said yes to a walk.
    Tentative,
    /// This node is active in the view, but does not know of a majority yet.
    Active,
    /// The view is in use.
    Installed,
    /// The group exists without this instance.
    Outside,
}
