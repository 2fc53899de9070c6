//! The messages of the previous view, for members that have not ended it yet.

use super::stream::{Limits, Stream};
use crate::id::NodeId;
use alloc::vec::Vec;

/// Messages of the view that ended last.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct PreviousView {
    pub(super) number: u64,
    members: Vec<NodeId>,
    streams: Vec<Stream>,
}

impl PreviousView {
    /// Keeps the messages that some surviving member may need: those that are not stable.
    pub(super) fn new(
        number: u64,
        members: Vec<NodeId>,
        mut streams: Vec<Stream>,
        stable: &[u64],
        limits: &Limits,
    ) -> Self {
        for (stream, stable) in streams.iter_mut().zip(stable) {
            stream.release(*stable, limits);
        }
        Self { number, members, streams }
    }

    /// The messages of `sender` for a request of `from`. None if either of them was not a member.
    pub(super) fn stream_for(&self, from: NodeId, sender: usize) -> Option<&Stream> {
        self.streams.get(sender).filter(|_| self.members.contains(&from))
    }
}
