//! The snapshot of the application's state that a donor provides in place of old messages (T8).

use super::types::Body;
use crate::id::NodeId;
use bytes::Bytes;
use core::time::Duration;

/// How long a donor keeps its snapshot after the last request, and how long it may send nothing new
/// before it is replaced.
pub(super) const PATIENCE: Duration = Duration::from_secs(10);

/// The size of a part, in fragments of a message.
const PART_FRAGMENTS: usize = 4;

/// The answer of a node that has no snapshot.
pub(super) const NO_SNAPSHOT: Body =
    Body::Loaded { snapshot: 0, position: 0, size: 0, offset: 0, bytes: Bytes::new() };

/// The snapshot that this node provides to others.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Donation {
    /// A random name, different for every snapshot of every node.
    pub(super) name: u64,
    /// The position of the last message that the state includes.
    pub(super) position: u64,
    pub(super) answer: Answer,
    /// The node that sent the last request.
    pub(super) receiver: NodeId,
}

/// The answer of the application.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Answer {
    Pending,
    Refused,
    State(Bytes),
}

impl Donation {
    /// The part of `snapshot` from `offset` on. A node that has begun to load another snapshot gets
    /// the first part of this one. None if there is no such part.
    pub(super) fn part(&self, snapshot: u64, offset: u64, fragment_bytes: usize) -> Option<Body> {
        let Answer::State(state) = &self.answer else { return Some(NO_SNAPSHOT) };

        let offset = if snapshot == self.name { offset } else { 0 };
        let start = usize::try_from(offset).ok().filter(|start| *start <= state.len())?;
        let end = state.len().min(start + PART_FRAGMENTS * fragment_bytes);

        Some(Body::Loaded {
            snapshot: self.name,
            position: self.position,
            size: state.len() as u64,
            offset,
            bytes: state.slice(start..end),
        })
    }
}
