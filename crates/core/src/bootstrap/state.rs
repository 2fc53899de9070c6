//! The state of the bootstrap.

use super::{Config, Message, Start, StartError};
use crate::{
    id::{InstanceId, NodeId},
    protocol::Context,
    view::View,
};
use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    vec::Vec,
};
use core::time::Duration;

/// The interval at which unanswered messages are repeated.
pub(super) const REPEAT: Duration = Duration::from_millis(300);

/// How many abandoned walks are remembered, to ignore late copies of them.
pub(super) const ABANDONED_MAX: usize = 64;

pub(super) type Cx<'a> = Context<'a, Bootstrap>;

/// The bootstrap of one node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Bootstrap {
    pub(super) config: Config,
    /// The ids of the listed nodes, in their order.
    pub(super) ids: Vec<NodeId>,
    /// The other listed nodes, in their order.
    pub(super) others: Arc<[NodeId]>,
    pub(super) me: u16,
    pub(super) next: u16,
    pub(super) digest: u64,
    /// Listed nodes with a link; in an open group, all nodes with a link.
    pub(super) connected: BTreeSet<NodeId>,
    /// The group id that each node has announced since its link came up (rule 6). It is recorded even
    /// before this node is active.
    pub(super) groups: BTreeMap<NodeId, u64>,
    /// The node through which this one found the network.
    pub(super) contact: Option<NodeId>,
    /// Whether a start of this node waits for absent nodes.
    pub(super) wants_start: bool,
    pub(super) absent: Absent,
    /// Whether this node takes part in no further bootstrap.
    pub(super) leaving: bool,
    /// Whether this node has learned that the group exists, and asks for its view.
    pub(super) is_asking: bool,
    pub(super) state: State,
    /// Earlier instances of this node that may have said yes (V8).
    pub(super) earlier: Vec<InstanceId>,
    /// Whether a record says that this instance may have said yes.
    pub(super) has_saved_yes: bool,
    /// The ids of the walks that this node has said yes to and then given up for good.
    pub(super) abandoned: VecDeque<u64>,
    /// Listed nodes that are active in another group.
    pub(super) outsiders: BTreeMap<NodeId, Outsider>,
    /// The nonce of the last question.
    pub(super) nonce: u64,
    /// The last refusal that was reported. An automatic start does not report it again.
    pub(super) reported: Option<StartError>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum State {
    Idle,
    /// This node has said yes to this walk.
    Tentative(Start),
    Active(Active),
    /// The group exists without this instance, as an active node has said.
    Outside(Active),
}

/// A group that exists, as this node knows it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Active {
    pub(super) group_id: u64,
    pub(super) view: View,
    /// The position of the bootstrap leader in the view.
    pub(super) leader: u16,
    /// Whether this node uses the view.
    pub(super) installed: bool,
}

impl Active {
    /// A later view may be too small for the position of the leader, which no longer matters there.
    pub(super) fn new(group_id: u64, view: View, leader: u16, installed: bool) -> Self {
        let leader = if usize::from(leader) < view.len() { leader } else { 0 };
        Self { group_id, view, leader, installed }
    }

    pub(super) fn announce(&self, nonce: u64) -> Message {
        Message::Announce {
            nonce,
            run: self.group_id,
            view: self.view.clone(),
            founder: self.leader,
        }
    }
}

/// The members that a start leaves out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Absent {
    /// The members that the start of this node leaves out, one bit per position in the list.
    pub(super) named: u64,
    /// The members left out by the walk that this node has said yes to.
    pub(super) agreed: u64,
    /// Whether this node agrees to walks that leave out members.
    pub(super) allowed: bool,
}

/// A listed node that is active in another group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Outsider {
    /// How often it has been asked for its group.
    pub(super) asked: u32,
    pub(super) is_reported: bool,
    /// Whether recovery without quorum created its group after the one of this node.
    pub(super) is_newer: bool,
}
