//! The state of the bootstrap.

use super::{Config, Message, Start, StartError};
use crate::{
    id::{InstanceId, NodeId},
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

/// How many walks that were given up are remembered, to ignore late copies of them.
pub(super) const FORGOTTEN_MAX: usize = 64;

/// The bootstrap of one node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[expect(clippy::struct_excessive_bools, reason = "facts that do not depend on one another")]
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
    pub(super) reached: BTreeSet<NodeId>,
    /// The group in which each node has said to be active since its link came up (rule 6), also before this node was
    /// active itself.
    pub(super) groups: BTreeMap<NodeId, u64>,
    /// The node through which this one found the network.
    pub(super) guide: Option<NodeId>,
    /// Whether a start of this node waits for absent nodes.
    pub(super) wanting: bool,
    pub(super) absent: Absent,
    /// Whether this node takes part in no further bootstrap.
    pub(super) leaving: bool,
    /// Whether this node was told that the group exists, and asks for its view.
    pub(super) inquiring: bool,
    pub(super) state: State,
    /// Earlier instances of this node that may have said yes (V8).
    pub(super) earlier: Vec<InstanceId>,
    /// Whether a record says that this instance may have said yes.
    pub(super) known: bool,
    /// Walks that this node has said yes to and then given up for good.
    pub(super) forgotten: VecDeque<u64>,
    /// Listed nodes that are active in another group.
    pub(super) strangers: BTreeMap<NodeId, Stranger>,
    /// The nonce of the last question.
    pub(super) nonce: u64,
    /// The last refusal that was reported. An automatic start does not report it again.
    pub(super) told: Option<StartError>,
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

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Active {
    pub(super) run: u64,
    pub(super) view: View,
    pub(super) founder: u16,
    pub(super) installed: bool,
}

impl Active {
    /// The bootstrap leader is a position in the view. A later view may have fewer members, and there the leader does
    /// not matter.
    pub(super) fn new(run: u64, view: View, founder: u16, installed: bool) -> Self {
        let founder = if usize::from(founder) < view.len() { founder } else { 0 };
        Self { run, view, founder, installed }
    }

    pub(super) fn announce(&self, nonce: u64) -> Message {
        let (run, view, founder) = (self.run, self.view.clone(), self.founder);
        Message::Announce { nonce, run, view, founder }
    }
}

/// The members that a start leaves out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Absent {
    /// In a start of this node, a bit for each position in the list,
    pub(super) named: u64,
    /// and in the walk that this node has said yes to.
    pub(super) agreed: u64,
    /// Whether this node agrees to such walks.
    pub(super) allowed: bool,
}

/// A listed node that is active in another group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Stranger {
    /// How often it has been asked for its group.
    pub(super) asked: u32,
    /// Whether it has been reported.
    pub(super) told: bool,
    /// Whether recovery without quorum created its group after the one of this node.
    pub(super) newer: bool,
}
