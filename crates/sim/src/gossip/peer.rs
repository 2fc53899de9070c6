//! The interface between a strategy and the simulated network.

use super::Options;
use crate::Dice;
use core::time::Duration;
use roundelay_core::{
    Name,
    gossip::{Command, MemberState},
    id::NodeId,
    protocol::Protocol,
};
use std::{collections::BTreeSet, sync::Arc};

/// Up to this number, every node has its own member list, and detects dead members.
pub(super) const TABLES_MAX: u32 = 2000;

/// A state machine that spreads rumors. They are numbered from 0, and their content does not
/// matter.
pub(super) trait Peer: Protocol<Event: Into<Notice>> + Sized {
    /// Whether nodes send only over links that they have requested. The network then dials until
    /// each link is up. Otherwise, any node can send to any other, and failed ones are reported.
    const LINKED: bool = false;

    /// The time that links need to settle before the first rumor.
    const SETTLING: Duration = Duration::ZERO;

    /// Creates all nodes, in the order of their numbers. A late node knows no others.
    fn create(population: &Population<'_>) -> impl Iterator<Item = Self>;

    /// Returns the command that publishes a rumor.
    fn publish(rumor: u32, options: &Options) -> Self::Command;

    /// Translates a command about membership, if the strategy supports it.
    fn membership(_: Command) -> Option<Self::Command> {
        None
    }

    /// Returns the size of a message.
    fn weight(message: &Self::Message, options: &Options) -> Weight;
}

/// All nodes of a run.
pub(super) struct Population<'a> {
    pub(super) options: &'a Options,
    /// The ids in ascending order. A node's number is its index here.
    pub(super) ids: Arc<[NodeId]>,
    /// The nodes that are absent at first.
    pub(super) late: BTreeSet<u32>,
    /// The random stream for the time before the clock starts.
    pub(super) dice: Dice,
}

/// The events that the network reacts to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Notice {
    Heard(RumorCopy),
    LinkWanted(NodeId),
    LinkUnwanted(NodeId),
    /// The node has changed the state of a member in its table.
    Member(NodeId, MemberState),
    /// The node needs another contact to join through.
    ContactWanted,
    Other,
}

/// One copy of a rumor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct RumorCopy {
    pub(super) rumor: u32,
    /// The number of links that it has crossed.
    pub(super) hops: u32,
}

impl RumorCopy {
    /// Returns the copy as it arrives over the next link.
    pub(super) fn forwarded(self) -> Self {
        Self { hops: self.hops + 1, ..self }
    }

    /// Returns the size of a rumor with its number and its hops.
    pub(super) fn weight(options: &Options) -> Weight {
        Weight { copies: 1, bytes: 8 + options.payload }
    }
}

/// The size of a message.
pub(super) struct Weight {
    /// The number of rumors in it. A control message has none.
    pub(super) copies: u32,
    /// The bytes of its fields, without the transport's overhead.
    pub(super) bytes: u32,
}

/// Returns the name of a node. Nodes are numbered in the order of their ids, not of their names.
pub(super) fn name(number: u32) -> Name {
    Name::new(&format!("n{number}")).expect("a letter and a number make a name")
}
