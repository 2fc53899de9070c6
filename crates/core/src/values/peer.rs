//! The knowledge of a node about the table of one neighbour.

use super::{Summary, Version};
use crate::{gossip::Topic, time::Time};
use alloc::collections::VecDeque;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Peer {
    /// The newest summary of its table.
    pub(super) summary: Option<Summary>,
    /// This node has the changes of that table up to this number.
    pub(super) read: u64,
    pub(super) comparison: Comparison,
    /// Since when this node knows that it lacks a value of the peer.
    pub(super) lacks_since: Option<Time>,
    /// The values in its last list that this node lacked.
    pub(super) listed: VecDeque<(Topic, Version)>,
    /// The last summary of this node that the peer has confirmed.
    pub(super) confirmed: Option<Summary>,
    /// The peer has the changes of this node up to this number.
    pub(super) has: u64,
    /// Whether the peer hands its values over.
    pub(super) is_leaving: bool,
    /// Whether it has last said that it is not stale. A peer that leaves says neither.
    pub(super) vouches: bool,
    /// Whether this node has read its table while it was informed and vouched for it (K7).
    pub(super) is_source: bool,
    /// This node promises to keep that summary once it has saved its own changes up to that number.
    pub(super) promise: Option<(Summary, u64)>,
}

/// Whether this node has read the table of a peer to its end (K7).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Comparison {
    /// The link is new, so its first summary is recent.
    #[default]
    First,
    /// The summaries may have waited in a stalled link, so only the answer to a new request counts.
    Again,
    Done,
}

impl Peer {
    pub(super) fn is_ahead(&self) -> bool {
        self.summary.is_some_and(|it| it.end > self.read || self.comparison == Comparison::Again)
    }
}
