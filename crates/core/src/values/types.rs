//! The public types of the protocol for values.

use super::{Batch, Change, Outcome, Round, Step};
use crate::{
    gossip::{Heard, Ticket, Topic, Version},
    id::{InstanceId, Name},
};
use alloc::{sync::Arc, vec::Vec};
use bytes::Bytes;

/// The size of the largest value, in bytes.
pub const VALUE_BYTES_MAX: usize = 1 << 20;
/// The most topics that have a value.
pub const TOPICS_MAX: usize = 100_000;
/// The size limit of all values together, in bytes.
pub const BYTES_MAX: usize = 64 << 20;
/// A node remembers this many removals, and forgets the oldest one beyond that.
pub const REMOVALS_MAX: usize = 100_000;
/// The most entries of a list in a [`Message`].
pub const LIST_MAX: usize = 2048;
/// The size of the numbers and tags of a value in a message, in bytes.
const FIELD_BYTES: usize = 64;

/// The newest retained message of a topic, or the fact that it was removed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Value {
    /// Its topic.
    pub topic: Topic,
    /// Its place among the values of that topic.
    pub version: Version,
    /// The node that has published it.
    pub origin: Name,
    /// The time of publication on the clock of that node, in milliseconds since 1970.
    pub time_ms: u64,
    /// Its content. None if the value was removed.
    pub payload: Option<Bytes>,
}

impl Value {
    /// Creates a value from its fields.
    pub fn new(
        topic: Topic,
        version: Version,
        origin: Name,
        time_ms: u64,
        payload: Option<Bytes>,
    ) -> Self {
        Self { topic, version, origin, time_ms, payload }
    }

    /// Returns the value that a rumor carries, if any.
    pub(super) fn of(heard: &Heard) -> Option<Self> {
        let stamp = heard.topic.stamp()?;
        let version = stamp.version.filter(|_| heard.payload.len() <= VALUE_BYTES_MAX)?;

        // A payload may share its memory with other rumors, and a value outlives them.
        let payload = (!stamp.is_removal).then(|| Bytes::copy_from_slice(&heard.payload));
        let topic = heard.topic.without_stamp();
        Some(Self::new(topic, version, heard.name.clone(), stamp.time_ms, payload))
    }

    /// The size of its content, in bytes.
    pub fn bytes(&self) -> usize {
        self.content_size().unwrap_or(0)
    }

    /// The same, or None for a removal.
    pub(super) fn content_size(&self) -> Option<usize> {
        self.payload.as_ref().map(Bytes::len)
    }

    /// About how many bytes it takes in a message.
    pub(super) fn size(&self) -> usize {
        FIELD_BYTES + self.topic.as_str().len() + self.origin.as_str().len() + self.bytes()
    }
}

/// Describes the table of a node in a few bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Summary {
    /// The instance that has the table.
    pub instance: InstanceId,
    /// The number of its last change.
    pub end: u64,
    /// The hash of all its topics and versions.
    pub hash: u64,
    /// Whether the instance has got the values from before its start (K6).
    pub is_informed: bool,
}

impl Summary {
    /// Creates a summary from its fields.
    pub fn new(instance: InstanceId, end: u64, hash: u64, is_informed: bool) -> Self {
        Self { instance, end, hash, is_informed }
    }
}

/// What neighbours send to each other. An answer repeats the number of its request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Message {
    /// Describes the table of the sender, which repeats this until the receiver confirms it.
    Summary {
        /// The description.
        summary: Summary,
        /// Whether the sender needs the summary of the receiver.
        answer: bool,
    },
    /// The sender has all values of this table, or newer ones.
    Confirm(Summary),
    /// Asks for the changes of a table.
    Ask {
        /// The number of the request.
        request: u64,
        /// The instance that has the table.
        instance: InstanceId,
        /// The last change that the sender has read.
        after: u64,
    },
    /// Answers [`Message::Ask`] with the next changes.
    Changes {
        /// The number of the request.
        request: u64,
        /// The number of the last change that this list covers.
        last: u64,
        /// The changed topics, with their current versions.
        versions: Vec<(Topic, Version)>,
    },
    /// Asks for the values of some topics.
    Want {
        /// The number of the request.
        request: u64,
        /// The topics.
        topics: Vec<Topic>,
    },
    /// Answers [`Message::Want`] for its first topics.
    Values {
        /// The number of the request.
        request: u64,
        /// How many of the topics this answer covers.
        covered: u64,
        /// Their values.
        values: Vec<Arc<Value>>,
    },
    /// Like [`Message::Summary`], from a node that is about to leave.
    Leaving(Summary),
    /// Answers [`Message::Leaving`] once the sender has saved those values, unless it is leaving itself.
    Kept(Summary),
    /// Asks another member to read the table of the sender (K10).
    Exchange {
        /// The number of the request.
        request: u64,
        /// The number of the view. Only its members answer.
        view: u64,
        /// The table.
        summary: Summary,
    },
    /// Answers [`Message::Exchange`] once the sender has those values, and again once it has saved them.
    Exchanged {
        /// The number of the request.
        request: u64,
        /// The table of the sender. None if it keeps no values.
        summary: Option<Summary>,
        /// Whether the values are on its disk, or it has none.
        is_saved: bool,
        /// Whether it has all confirmed values (K11).
        is_complete: bool,
    },
    /// Like [`Message::Summary`], from a node that may have missed changes in an outage (K7).
    Stale {
        /// The description.
        summary: Summary,
        /// Whether the sender needs the summary of the receiver.
        answer: bool,
    },
    /// A step towards confirmed changes or current reads (K14).
    Sequence {
        /// The number of the view. Only its members answer.
        view: u64,
        /// The step.
        step: Step,
    },
}

/// The timers of the protocol. None runs while all neighbours have the same values, and no request is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Timer {
    /// Send the summary to the neighbours that have not confirmed it.
    Announce,
    /// Give up a request that has no answer.
    Fetch,
    /// Repeat the request of an exchange.
    Exchange,
    /// Repeat the steps towards confirmed changes that have no answer.
    Sequence,
}

/// What the application can request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Command {
    /// Begin with the values that an earlier instance has saved. A stack keeps values only if it gets this command
    /// before its first link.
    Load(Vec<Arc<Value>>),
    /// Change the value of a topic. Answered by [`Event::Refused`], or like a [rumor](crate::gossip::Command::Publish).
    Set {
        /// Identifies this change among all publications.
        ticket: Ticket,
        /// The topic, with the time in its stamp. The stamp of a confirmed change also has its version.
        topic: Topic,
        /// The new value. None removes the current one.
        payload: Option<Bytes>,
    },
    /// Read the tables of all neighbours again, because this node was cut off (K7).
    Compare,
    /// Ask the neighbours to keep the values of this node (K8).
    HandOver,
    /// Give up the hand-over, because this node stays.
    Stay,
    /// The changes up to this number are on disk. A driver with a disk says so first after [`Command::Load`].
    Saved(u64),
    /// Exchange the values with all other members, as soon as this node is one (K10). The tickets grow from 1.
    Exchange(u64),
    /// Tell the neighbours whether this node may have missed changes in an outage (K7).
    Stale(bool),
    /// Let the members confirm a change, as soon as this node is one (K14). Answered by [`Event::Decided`].
    Change {
        /// Identifies the request. The tickets grow.
        ticket: Ticket,
        /// The change.
        change: Change,
    },
    /// Submit the change with this ticket no more, and do not answer it. It may still take effect.
    Withdraw(Ticket),
    /// Get all changes that are confirmed by now, as soon as this node is a member. The tickets grow from 1.
    Read(Ticket),
    /// Begin with the last batch that an earlier instance has saved. It follows [`Command::Load`].
    Restore(Batch),
    /// The batch of this round is on disk.
    BatchSaved(Round),
}

/// What the protocol reports.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Event {
    /// A topic has a newer value. A driver with a disk saves it.
    Changed(Arc<Value>),
    /// The node no longer remembers that the value of this topic was removed.
    Forgotten(Topic),
    /// The change was refused, and not sent to any node.
    Refused {
        /// The change.
        ticket: Ticket,
        /// The reason.
        reason: Refusal,
    },
    /// For the stack: publish this rumor, which carries a change.
    Publish {
        /// The change.
        ticket: Ticket,
        /// The topic, with the version in its stamp.
        topic: Topic,
        /// The payload.
        payload: Bytes,
    },
    /// The exchanges up to this ticket are finished.
    Exchanged(u64),
    /// A change has ended.
    Decided {
        /// Its request.
        ticket: Ticket,
        /// How it has ended.
        outcome: Outcome,
    },
    /// The table is current for the reads up to this ticket.
    Current(Ticket),
    /// A driver with a disk saves this batch in place of the last one, but not before the earlier [`Event::Changed`].
    Accepted(Batch),
}

/// Why a value was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Refusal {
    /// It is larger than [`VALUE_BYTES_MAX`].
    TooLarge,
    /// [`TOPICS_MAX`] other topics have a value.
    TooMany,
    /// All values together would exceed [`BYTES_MAX`].
    Full,
}
