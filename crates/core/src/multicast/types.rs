//! The data of the protocol: settings, messages, commands, events and status.

pub use crate::view::order::{Cut, Delivery, Line, LogEntry, Report};
use crate::{id::NodeId, time::Time, view::View};
use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;
use core::time::Duration;

/// The bytes that a delivered message counts for in addition to its payload, until the application
/// has read it. [`Command::Read`] includes them.
pub const DELIVERY_OVERHEAD: usize = 32;

/// The largest snapshot of an application's state, in bytes.
pub const SNAPSHOT_BYTES_MAX: usize = 64 << 20;

/// The most messages of one sender that some member has not received yet.
pub(super) const UNSTABLE_MESSAGES_MAX: usize = 65_536;

/// Returns by how many positions one member can be ahead of another in a view of this size.
///
/// A member acknowledges at most one window beyond what it has delivered of a sender. That sender sends at most one window
/// beyond what all members have acknowledged. So at most two windows of each sender exist that a member has not delivered.
pub(crate) fn ahead_max(members: usize) -> u64 {
    2 * (UNSTABLE_MESSAGES_MAX * members) as u64
}

/// Settings of the multicast.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Config {
    /// This node.
    pub me: NodeId,
    /// The largest message, in bytes.
    pub message_bytes_max: usize,
    /// The largest fragment of a message that is sent in one frame, in bytes.
    pub fragment_bytes: usize,
    /// The limit for the unstable bytes of a view, divided equally among its members. A member that
    /// has used its share accepts no more messages until the others have received some. The same
    /// limit applies to the messages of each sender that this node keeps for members that may be
    /// missing them.
    pub unstable_bytes_max: usize,
    /// The limit for delivered bytes that the application has not read, including
    /// [`DELIVERY_OVERHEAD`] for each message. Above it, this node stops delivering and
    /// acknowledging, so senders wait.
    pub unread_bytes_max: usize,
    /// The most delivered messages that are kept for other nodes.
    pub history_messages_max: usize,
    /// The most bytes of delivered messages that are kept for other nodes.
    pub history_bytes_max: usize,
    /// How often clock and receipts are repeated while something is unstable.
    pub heartbeat: Duration,
    /// The shortest time-out for an acknowledgement.
    pub repeat: Duration,
    /// A sole sender collects the clocks of the others if all have answered faster than this (T11).
    /// In a view with more than eight members, the limit is higher.
    pub near: Duration,
    /// Whether messages are written to disk before they are sent or acknowledged (T9).
    pub durable: bool,
    /// Whether the application exchanges snapshots of its state with other nodes.
    pub snapshots: bool,
}

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Message {
    /// The view that the message belongs to. It is ignored in any other view (T2). Catch-up and
    /// snapshots belong to no view and use 0, except that a joiner may name its group here.
    pub view: u64,
    /// The content.
    pub body: Body,
}

/// The content of a [`Message`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Body {
    /// A message of the application, or a fragment of one. It is also a clock: all later messages
    /// of the sender have a larger time (T1).
    Data {
        /// Counts the sender's messages in this incarnation, from 1.
        sequence: u64,
        /// The Lamport time of the message.
        time: u64,
        /// The number of this fragment, from 0.
        index: u32,
        /// The number of fragments; 1 if the message is not split.
        count: u32,
        /// The bytes of this fragment.
        payload: Bytes,
        /// Whether the sender collects the clocks, so that only it needs an acknowledgement (T11).
        collects: bool,
    },
    /// The clock and the receipts of a member (T1, T2, T5).
    Clock {
        /// All messages of the member after sequence `after` have a larger time.
        time: u64,
        /// The last sequence that the member has sent.
        after: u64,
        /// For each position, the last sequence that the member has received without gaps.
        received: Vec<u64>,
        /// Whether the member accepts a sender as its collector (`collects`). Members with a
        /// durable log do not (T11).
        heeds: bool,
    },
    /// The combined clocks and receipts of all other members, from their collector (T11).
    Clocks {
        /// The lowest of their clocks. It covers each member up to its sequence in `after`.
        time: u64,
        /// For each position, the last sequence that the collecting member has received.
        after: Vec<u64>,
        /// For each position, the last sequence of the collector that the member has received.
        received: Vec<u64>,
    },
    /// A request for the receiver's clock, and for a range of its messages, which may be empty.
    Want {
        /// The first sequence.
        from: u64,
        /// The last sequence.
        to: u64,
    },
    /// A request for messages of a cut, from a member that is wedged in this view or ends it (T7).
    Fetch {
        /// The position of the original sender.
        sender: u16,
        /// The first sequence.
        from: u64,
        /// The last sequence.
        to: u64,
    },
    /// The answer to `Fetch`: one message, or a fragment of one.
    Fetched {
        /// The position of the original sender.
        sender: u16,
        /// The sequence of the message at its sender.
        sequence: u64,
        /// The Lamport time of the message.
        time: u64,
        /// The number of this fragment, from 0.
        index: u32,
        /// The number of fragments.
        count: u32,
        /// The bytes of this fragment.
        payload: Bytes,
    },
    /// A catch-up request from a node that missed a part of the order.
    Learn {
        /// The first missing position.
        from: u64,
    },
    /// A catch-up chunk: the answer to a catch-up request, as large as one frame may be.
    Lesson {
        /// The requested position. It may have been requested by an earlier instance. With 0, the
        /// chunk is empty, and announces a large one.
        from: u64,
        /// Consecutive messages, oldest first. The first may be later than requested.
        deliveries: Vec<Delivery>,
        /// The last position that the sender of the chunk has delivered.
        position: u64,
    },
    /// A request for a part of a snapshot.
    Load {
        /// The name of the snapshot that the node has begun to load, or 0.
        snapshot: u64,
        /// How many bytes of the snapshot the node has.
        offset: u64,
    },
    /// The answer to `Load`: a part of a snapshot.
    Loaded {
        /// The random name of the snapshot (T8), or 0 if the node has none.
        snapshot: u64,
        /// The position of the last message that the state includes.
        position: u64,
        /// The size of the whole state, in bytes.
        size: u64,
        /// The offset of this part in the state, in bytes.
        offset: u64,
        /// The bytes of this part. An empty part announces a large one.
        bytes: Bytes,
    },
    /// The clock that a late member promises in advance (T13).
    Lead {
        /// All messages of the member after sequence `after` have a larger time.
        time: u64,
        /// The last sequence that the member has sent.
        after: u64,
    },
}

/// A member that has messages of a cut.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Holder {
    /// The member.
    pub node: NodeId,
    /// For each position of the ending view, the last sequence that the member has.
    pub received: Vec<u64>,
}

/// The timers of the multicast.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Timer {
    /// The end of an input batch: send clock and receipts if they are owed.
    Flush,
    /// Repeat clock and receipts while something is unstable, and resend overdue messages.
    Heartbeat,
    /// Request missing messages again.
    Want,
    /// Request missing messages of a cut from another member.
    Fetch,
    /// Request the next catch-up chunk from another node.
    Learn,
    /// Drop a snapshot that nobody has requested for a while.
    Snapshot,
}

/// Identifies a send. The application chooses it, unique within its instance.
pub type Ticket = u64;

/// A command of the application or of the node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Command {
    /// Begin this view.
    Install {
        /// The view.
        view: View,
        /// The cut at its beginning.
        cut: Box<Cut>,
    },
    /// Represent an earlier instance in this view: wedged, and without sending anything (V6). This
    /// node knows what the durable log contains, if there is one (T9). It can gather a cut and
    /// answer requests for messages.
    Restore {
        /// The view.
        view: View,
        /// The cut at its beginning.
        cut: Cut,
    },
    /// Stop sending, acknowledging, receiving and delivering in this view (V2). The result is
    /// [`Multicast::report`](super::Multicast::report).
    Wedge,
    /// Fetch the missing messages of this cut, answered by [`Event::Gathered`].
    Gather {
        /// The cut.
        cut: Box<Cut>,
        /// The members that have its messages.
        holders: Vec<Holder>,
        /// Whether every message is required, even if this node will not deliver any of them (V6).
        insists: bool,
    },
    /// End the view with this cut, whose messages have been gathered, and deliver the rest of it.
    Close {
        /// The cut.
        cut: Box<Cut>,
    },
    /// The view continues without this node.
    Out,
    /// Catch up with the order, to join the group. Answered by [`Event::Learned`], and repeated
    /// when other nodes can be asked.
    Learn {
        /// The catch-up sources: members of the group that are up.
        teachers: Vec<NodeId>,
    },
    /// Send a message, answered by [`Event::Sent`] or [`Event::Refused`].
    Send {
        /// Identifies this send.
        ticket: Ticket,
        /// The message.
        payload: Bytes,
    },
    /// The application has read delivered messages.
    Read {
        /// The size of their payloads, plus [`DELIVERY_OVERHEAD`] for each.
        bytes: usize,
    },
    /// The answer to [`Event::SnapshotWanted`].
    Snapshot {
        /// The requested position.
        position: u64,
        /// The state after all messages up to that position, at most [`SNAPSHOT_BYTES_MAX`] long.
        /// None if the application does not provide it.
        state: Option<Bytes>,
    },
    /// Accept no more messages, and report [`Event::Drained`] once all have a position.
    Leave,
    /// Check at each heartbeat which members delay the others without making progress (V11). The
    /// result is [`Multicast::pace`](super::Multicast::pace).
    Watch {
        /// How long a member may delay the others.
        allowed: Duration,
        /// For each position, the last [`Pace::underway`] that the member has reported.
        underway: Vec<u64>,
    },
    /// Keep the messages after this position in the history and in the durable log, as far as the limit in bytes allows.
    /// The application has not saved them elsewhere. Right after the start, this includes all that the log still has.
    Keep {
        /// The last position that the application does not need.
        after: u64,
    },
    /// Whether this node is late, and therefore leads (T13). The stack says so with each heartbeat.
    Late(bool),
}

/// A member's view of the progress of the order, sent with its heartbeats (V11).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Pace {
    /// A bit for each position whose member has delayed the others for too long. The member's own bit says that it
    /// is unfit to vote (V15).
    pub accused: u64,
    /// Changes whenever the member makes progress with something that it cannot acknowledge yet.
    /// The highest bit is [`Self::is_loading`], and the next one [`Self::is_incomplete`].
    pub underway: u64,
    /// Whether the member is missing messages from before the view (V4).
    pub behind: bool,
}

impl Pace {
    pub(super) const LOADING: u64 = 1 << 63;
    const INCOMPLETE: u64 = 1 << 62;

    /// Whether the member may lack confirmed values or job records (V17).
    pub fn is_incomplete(&self) -> bool {
        self.underway & Self::INCOMPLETE != 0
    }

    pub(crate) fn with_incomplete(self, is_incomplete: bool) -> Self {
        let flag = if is_incomplete { Self::INCOMPLETE } else { 0 };
        Self { underway: self.underway | flag, ..self }
    }

    /// Whether the member is receiving messages over a slow link, which a view change should wait
    /// for (V10).
    pub fn is_loading(&self) -> bool {
        self.underway & Self::LOADING != 0
    }
}

/// An event of the multicast.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Event {
    /// The next message of the order.
    Delivered(Delivery),
    /// A message of this node has its position, and a majority has received it.
    Sent {
        /// The ticket of the send.
        ticket: Ticket,
        /// The position.
        position: u64,
    },
    /// A send failed. Its message can be in the order only after [`Refusal::Unknown`].
    Refused {
        /// The ticket of the send.
        ticket: Ticket,
        /// The reason.
        reason: Refusal,
    },
    /// This node has all messages of the cut.
    Gathered,
    /// Messages of the cut are still missing, and no member has supplied any for a long time.
    Lacking,
    /// This node has caught up with the order, or nearly.
    Learned,
    /// No node keeps this part of the order any more.
    Missed {
        /// The first position.
        from: u64,
        /// The last position.
        to: u64,
    },
    /// Another node needs the application's state, answered by [`Command::Snapshot`] at any time.
    SnapshotWanted {
        /// The position of the last message that the state must include.
        position: u64,
    },
    /// The state of another member's application, in place of messages that no node keeps any more.
    /// It counts as unread like a message of its size.
    Restored {
        /// The position of the last message that the state includes.
        position: u64,
        /// The state.
        state: Bytes,
    },
    /// This node is leaving, and all its messages have a position.
    Drained,
    /// This member now has all messages from before its view (V4).
    CaughtUp,
    /// The positions are halfway to the ceiling, which has to be raised (V5).
    Advanced {
        /// The last delivered position.
        position: u64,
    },
}

/// A message of this node that has a sequence and no position yet. Its time changes if it is sent
/// again in a later view (T10), and its incarnation and sequence too if this node was removed (T8).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PendingSend {
    /// The ticket of the send.
    pub ticket: Ticket,
    /// The incarnation of this node.
    pub incarnation: u64,
    /// The Lamport time of the message.
    pub time: u64,
}

/// The reason why a message was not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Refusal {
    /// There is no view yet.
    NotStarted,
    /// The message is larger than `message_bytes_max`.
    TooLarge,
    /// This member has used its share of the unstable bytes: see `accepts_sends`.
    WindowFull,
    /// This node is leaving.
    Leaving,
    /// The message may be in a part of the order that this node has missed (T8).
    Unknown,
}

/// The state of the multicast, for display.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Status {
    /// The Lamport clock.
    pub clock: u64,
    /// The last delivered position.
    pub position: u64,
    /// The last position that all members have received.
    pub stable: u64,
    /// Bytes of own messages that some member has not received, or that are not delivered here.
    pub unstable_bytes: usize,
    /// Delivered bytes that the application has not read.
    pub unread_bytes: usize,
    /// Received messages that are not delivered yet, in their order.
    pub queue: Vec<Waiting>,
    /// The node that this one waits for, and since when: the member that delays the first message
    /// of the queue, or the node that was asked for missing messages. This node itself, if its
    /// application does not read.
    pub waiting_for: Option<(NodeId, Time)>,
    /// Everything that the first message of the queue waits for.
    pub head: Option<HeadWait>,
    /// The valid clock of each member. A lead counts only up to the own clock (T13).
    pub clocks: Vec<(NodeId, u64)>,
    /// How many of the received messages each member has yet to acknowledge.
    pub unacknowledged: Vec<(NodeId, u64)>,
    /// The number of messages that were sent again.
    pub resent: u64,
    /// The number of messages that were ignored because no correct node sends them.
    pub ignored: u64,
}

/// The members that the first message of the queue waits for. Both lists are empty if it only waits
/// for the application to read.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct HeadWait {
    /// When the message became the first of the queue.
    pub since: Time,
    /// The members whose clocks have not reached the time of the message. All are needed.
    pub clocks: Vec<NodeId>,
    /// The members that have not acknowledged the message, unless a majority has.
    pub receipts: Vec<NodeId>,
}

/// A received message that is not delivered yet.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Waiting {
    /// The Lamport time of the message.
    pub time: u64,
    /// The node that sent the message.
    pub sender: NodeId,
    /// The sequence of the message at its sender.
    pub sequence: u64,
    /// The content.
    pub payload: Bytes,
}
