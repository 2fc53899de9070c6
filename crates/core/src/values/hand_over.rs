//! Decides whether a node may go without taking the only copy of a value with it (K8).

use super::peer::Peer;
use crate::id::NodeId;
use alloc::collections::{BTreeMap, BTreeSet};

/// The state of a node that is about to leave.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct HandOver {
    /// The changes up to this number need another node. Later ones are the duty of their sources.
    pub(super) end: u64,
    /// A peer has had the changes up to this number, and was not leaving then. It hands them over in turn.
    pub(super) kept: u64,
    /// The peers that lacked values when their links went down.
    pub(super) lost: BTreeSet<NodeId>,
}

/// The state of another node, according to the failure detector and gossip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    Responsive,
    /// It does not respond, but has neither left nor been declared dead.
    Silent,
    /// It has ended, or keeps no values.
    Absent,
}

impl HandOver {
    pub(super) fn is_kept(&self) -> bool {
        self.kept >= self.end
    }

    /// Returns whether a remaining node may still need this one.
    pub(super) fn is_needed(
        &self,
        peers: &BTreeMap<NodeId, Peer>,
        presence: impl Fn(NodeId) -> Presence,
    ) -> bool {
        // An earlier confirmation is not enough: two nodes that leave together would rely on each other.
        let needs = |(id, peer): (&NodeId, &Peer)| match presence(*id) {
            Presence::Responsive => !peer.is_leaving || peer.has < self.end,
            Presence::Silent => peer.has < self.end,
            Presence::Absent => false,
        };
        let may_return = self.lost.iter().any(|id| presence(*id) == Presence::Silent);

        !self.is_kept() && (peers.iter().any(needs) || may_return)
    }
}
