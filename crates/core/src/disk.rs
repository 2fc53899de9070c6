//! The events about the [`fitness`](crate::fitness) of nodes (V15).

use crate::id::NodeId;
use core::time::Duration;

/// A disk is slow if one sync takes this long. A stall of the process counts from the same length.
pub const SLOW: Duration = Duration::from_millis(1500);

/// An event about the fitness of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Event {
    /// The driver has to time one sync, and answers with [`DiskTested`](crate::stack::Command::DiskTested),
    /// [`DiskFailed`](crate::stack::Command::DiskFailed) or [`DiskFull`](crate::stack::Command::DiskFull).
    TestWanted,
    /// This node stays out of the view, because it is [unfit](crate::stack::Stack::unfitness).
    Resting {
        /// The node has to be fit for this long.
        probation: Duration,
    },
    /// This node is fit again.
    Recovered,
    /// This member votes to remove another one, whose disk is slow.
    SlowMember(NodeId),
    /// This member votes to remove another one, whose process stalls.
    StallingMember(NodeId),
    /// The process of this node has begun to stall again and again.
    Stalling,
    /// The disk of this node has become full.
    Full,
    /// The disk of this node is no longer full.
    HasRoom,
    /// This member votes to remove another one, whose disk is full.
    FullMember(NodeId),
}
