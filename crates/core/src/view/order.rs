//! The data of the total order that members agree on or store. [`crate::multicast`] exports it.

use super::members::View;
use crate::id::NodeId;
use alloc::{boxed::Box, vec, vec::Vec};
use bytes::Bytes;

/// A message with its position in the order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Delivery {
    /// The position in the order: from 1, without gaps, and the same at every member.
    pub position: u64,
    /// The Lamport time of the message.
    pub time: u64,
    /// The node that sent the message.
    pub sender: NodeId,
    /// The incarnation of the sender.
    pub incarnation: u64,
    /// Counts the messages of this incarnation, from 1.
    pub sequence: u64,
    /// The content.
    pub payload: Bytes,
}

/// The messages that a wedged member has received in its view, the same for every ballot (V2).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Report {
    /// For each position of the view, the last sequence that the member has received without gaps.
    pub received: Vec<u64>,
    /// The member's Lamport clock.
    pub clock: u64,
}

/// The boundary between the order of one view and that of the next (T6).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Cut {
    /// For each position of the ending view, the last sequence in its order.
    pub ends: Vec<u64>,
    /// For each position of the ending view, the last sequence that all surviving members have.
    pub stable: Vec<u64>,
    /// For each position of the new view, the last sequence before its order.
    pub begins: Vec<u64>,
    /// A time that no message before the cut exceeds.
    pub clock: u64,
    /// The position of the last message before the cut.
    pub position: u64,
    /// Whether messages before the cut are lost, so that nobody waits for them (V5).
    pub lost: bool,
}

impl Cut {
    /// The beginning of a group with this many members.
    pub fn bootstrap(members: usize) -> Self {
        Self { begins: vec![0; members], ..Self::default() }
    }
}

/// An entry of the durable log (T9).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct LogEntry {
    /// Counts the entries of this log, from 1.
    pub number: u64,
    /// The content.
    pub line: Line,
}

/// The content of a [`LogEntry`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Line {
    /// A view begins.
    Began {
        /// The view.
        view: Box<View>,
        /// The cut at its beginning.
        cut: Box<Cut>,
        /// The last position that this node has delivered.
        position: u64,
    },
    /// The progress of this node in a view. Reading can start after entry `since`.
    Mark {
        /// The view.
        view: Box<View>,
        /// For each position of the view, the last sequence that this node has delivered.
        delivered: Vec<u64>,
        /// The last position that this node has delivered.
        position: u64,
        /// The number of the last entry that is no longer needed.
        since: u64,
    },
    /// A message of the view that was received, sent, or fetched for a cut.
    Message {
        /// The position of the sender in the view.
        sender: u16,
        /// The sequence number of the message at its sender.
        sequence: u64,
        /// The Lamport time of the message.
        time: u64,
        /// The content.
        payload: Bytes,
    },
    /// A message that was received by catch-up.
    Learned(Delivery),
    /// A part of the order that no node keeps any more.
    Missed {
        /// The first position.
        from: u64,
        /// The last position.
        to: u64,
    },
    /// Messages of the current view are missing, because the node had no log when the view began.
    Unlogged,
}

impl Line {
    /// The view of the entry, if it names one.
    pub fn view(&self) -> Option<&View> {
        match self {
            Self::Began { view, .. } | Self::Mark { view, .. } => Some(view),
            Self::Message { .. } | Self::Learned(_) | Self::Missed { .. } | Self::Unlogged => None,
        }
    }
}
