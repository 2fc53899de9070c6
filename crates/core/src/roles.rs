//! Roles: a group keeps a few voting members by itself, and all other nodes observe (rules R1 to R11).
//!
//! Each decided view has a [`Plan`], which spreads to all nodes. An observer that finds a free place in it draws lots,
//! and the few winners ask to join. A member that the plan no longer needs retires, and keeps running as an observer.
//!
//! Safety depends on this module only for the name of the witness. To the protocols of the group, an observer is a node without links, a
//! promotion is a join, and a retirement is a leave. `docs/internals/roles.md` specifies the rules.
//!
//! | part | job |
//! | --- | --- |
//! | `machine` | decides the role of this node |
//! | `departure` | decides when and how a member goes |
//! | `lottery` | decides when an observer volunteers |
//! | `rest` | decides whether an unfit node gives up its place |
//! | `spreading` | keeps the newest plan, and passes it on |
//! | `fleet` | answers questions about all nodes from the member table of gossip |
//! | `places` | admits joiners, and stores size and zones in the value of a view |
//! | `leavers` | lists the members that are about to stop, or that never return |
//! | `absent` | lists the former members whose places are empty, and names the witness |
//! | `plan` | says who is missing or surplus in a view |
//! | `storage` | marks an instance with its storage |

mod absent;
mod departure;
mod fleet;
mod leavers;
mod lottery;
mod machine;
mod places;
mod plan;
mod recorded;
mod rest;
mod spreading;
mod storage;
#[cfg(test)]
mod tests;

pub use absent::Absent;
pub(crate) use absent::after_absent;
pub(crate) use departure::{Condition, Exit};
pub use departure::{HAND_OVER_TIMEOUT, LEAVE_PATIENCE};
pub(crate) use fleet::Fleet;
pub use machine::Roles;
pub(crate) use machine::{Action, Standing};
pub(crate) use places::Places;
pub use plan::{Plan, SIZE_DEFAULT, SIZE_MIN, Voter};
pub use storage::{
    Storage, automatic, declared_storage, fixed, fixed_with_storage, lacks_log, storage_of,
};
pub(crate) use storage::{can_witness, lacks_disk};

use crate::id::{InstanceId, Name};
use alloc::{sync::Arc, vec::Vec};
use core::time::Duration;

/// A message about roles.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Message {
    /// The newest plan that the sender knows.
    Plan(Arc<Plan>),
    /// The zone of the sender, which is a member or asks to join.
    Zone(Name),
    /// These members are about to stop, so their places are open (R10).
    Leaving(Vec<InstanceId>),
    /// The sender sends no more ordered messages, and stops once all members say the same (R11).
    Stopping {
        /// Its view.
        view: u64,
        /// The last position that it has delivered.
        position: u64,
    },
    /// The sender is a member, and its last sync has taken this long (V15).
    SlowDisk(Duration),
    /// These members or absent members never return, so the group does not remember them (W2).
    Retired(Vec<InstanceId>),
    /// The sender is a member, and its process has recently stood still for this long (V15).
    Stalled(Duration),
    /// The sender is a member, and cannot save (V15).
    CannotSave,
    /// The sender is a member, and says whether its disk is full (V15).
    FullDisk(bool),
}

/// The timers of roles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Timer {
    /// An observer draws lots, or a member checks whether it can retire.
    Round,
}

/// A command of the application.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Command {
    /// The settings of this node. The driver passes them directly after the start.
    Configure {
        /// The failure domain of this node.
        zone: Option<Name>,
        /// The first listed node creates the group once this many nodes run, unless it is 0 (R9).
        expected: usize,
    },
    /// Change the number of members, from [`SIZE_MIN`] to [`MEMBERS_MAX`](crate::view::MEMBERS_MAX). Only a member can
    /// do this. It succeeds when a plan has this size, and is given up after twelve seconds.
    Resize(usize),
    /// Follow the plans of this group from now on, even if it is unrelated to the former one.
    Observe {
        /// The first group in its history.
        origin: u64,
    },
    /// Announce that this node is about to leave, answered by [`Event::HandedOver`]. It serves its clients meanwhile.
    /// A leave does this by itself.
    HandOver,
    /// Whether other nodes can connect to this one. If not, it lets other observers volunteer first (R4).
    AcceptsConnections(bool),
    /// The first listed node also waits for these nodes before it creates the group (R9).
    Expect(Vec<Name>),
    /// This node will start again with its data, so it does not leave the group to nodes that store less (R11), and the
    /// group expects it back (W2). Without this command, a node that leaves retires itself.
    KeepStorage,
    /// This [absent](Absent) member never returns. The members end their view to forget it, once they have a quorum.
    Retire(Name),
    /// Has no effect. Only recordings have this.
    #[doc(hidden)]
    HasMember(bool),
}

/// An event of roles.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Event {
    /// This node has learned of another plan.
    Plan(Arc<Plan>),
    /// This node begins or ceases to observe. An observer refuses locks and ordered messages.
    Role {
        /// Whether the node observes from now on.
        observes: bool,
    },
    /// This node can leave now: another one has its place, or none is expected any more (R10).
    HandedOver,
}
