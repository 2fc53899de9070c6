//! The interface between a strategy and the simulated network.

use super::Options;
use crate::Dice;
use core::time::Duration;
use roundelay_core::{Name, gossip::MemberState, id::NodeId, protocol::Protocol};
use std::{collections::BTreeSet, sync::Arc};

/// Up to this number, every node has its own member list, and detects dead members.
pub(super) const TABLES_MAX: u32 = 2000;

/// A state machine that spreads rumors. They are numbered from 0, and their content does not
/// matter.
pub(super) trait Peer: Protocol + Sized {
    /// Whether nodes send only over links that they have requested. The network then dials until
    /// each link is up. Otherwise, every message finds its way, and failed ones are reported.
    const LINKED: bool = false;

    /// The time that links need to settle before the first rumor.
    const SETTLING: Duration = Duration::ZERO;

    /// The data that all nodes of a run share.
    type Shared;

    /// Creates the shared data.
    fn share(population: &Population<'_>) -> Self::Shared;

    /// Creates a node that has not started. A late node knows no others.
    fn new(node: u32, shared: &Self::Shared, population: &Population<'_>) -> Self;

    /// Returns the command that publishes a rumor.
    fn publish(rumor: u32, options: &Options) -> Self::Command;

    /// Returns the command for a membership request, if the strategy supports it.
    fn request(_: Request) -> Option<Self::Command> {
        None
    }

    /// Translates an event.
    fn notice(event: Self::Event) -> Notice;

    /// Returns the size of a message.
    fn weight(message: &Self::Message, options: &Options) -> Weight;
}

/// All nodes of a run.
#[derive(Debug)]
pub(super) struct Population<'a> {
    /// The options of the run.
    pub(super) options: &'a Options,
    /// The ids in ascending order. A node's number is its index here.
    pub(super) ids: Arc<[NodeId]>,
    /// The nodes that are absent at first.
    pub(super) late: Arc<BTreeSet<u32>>,
    /// The random stream for the time before the clock starts.
    pub(super) dice: Dice,
}

/// A request to a node about its membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Request {
    /// Join through this node.
    Join(Name),
    /// Leave.
    Leave,
    /// Note that this node has ended, because its machine refuses connections.
    Absent(NodeId),
}

/// The meaning of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Notice {
    /// The node received a rumor.
    Heard {
        /// The number of the rumor.
        rumor: u32,
        /// The number of links that it has crossed.
        hops: u32,
    },
    /// The node needs a link to this one.
    LinkWanted(NodeId),
    /// The node no longer needs this link.
    LinkUnwanted(NodeId),
    /// The node changed its member list.
    Member {
        /// The member.
        peer: NodeId,
        /// The new state of the member.
        state: MemberState,
    },
    /// The node needs another contact to join through.
    ContactWanted,
    /// The event does not matter here.
    Nothing,
}

/// The size of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
