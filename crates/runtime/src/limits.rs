//! Limits on memory, messages and time.

use crate::host::limits::{ordered_messages, published_bytes};
use roundelay_core::gossip;
use std::time::Duration;

/// The largest rumor that any node accepts, in bytes.
pub const RUMOR_BYTES_MAX: usize = 64 << 20;

/// Limits on memory and message sizes, and the intervals of the protocols.
///
/// The defaults suit most groups. To change a few, update a default value:
///
/// ```
/// use roundelay::{Limits, Node};
///
/// let limits = Limits { history_messages_max: 100_000, ..Limits::default() };
/// let builder = Node::builder("p1").limits(limits);
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The largest ordered message, in bytes.
    pub message_bytes_max: usize,
    /// The largest fragment of a message or rumor, in bytes. Larger payloads are split.
    pub fragment_bytes: usize,
    /// How many bytes of ordered messages, of all members together, may be in transit.
    pub unstable_bytes_max: usize,
    /// How many delivered bytes the application may leave unread before senders have to wait.
    pub unread_bytes_max: usize,
    /// How many delivered messages are retained, for [`Node::history`](crate::Node::history) and for members
    /// that catch up.
    pub history_messages_max: usize,
    /// How many bytes of delivered messages are retained.
    pub history_bytes_max: usize,
    /// How often the total order repeats its clock while messages are in transit.
    pub multicast_heartbeat: Duration,
    /// How long the total order waits for an acknowledgement before it sends a message again.
    pub multicast_repeat: Duration,
    /// If all round trips are shorter than this, members acknowledge messages to their sender only, and the sender
    /// informs the others. This saves messages, but delivery takes one more hop. Zero disables it.
    /// In groups of more than eight, this time is allowed for every four other members.
    pub multicast_near: Duration,
    /// How many local waiters get a lock in a row before its token moves to another node.
    pub turn: usize,
    /// How many callers of this node may wait for locks.
    pub waiters_max: usize,
    /// How many locks this node remembers.
    pub locks_max: usize,
    /// How long the lock protocol waits for an acknowledgement before it sends a message again.
    pub lock_repeat: Duration,
    /// How long [`Node::try_lock`](crate::Node::try_lock) waits for an answer from the holder.
    pub try_timeout: Duration,
    /// How long the node that last used a lock remembers it, at least.
    pub lock_idle: Duration,
    /// The largest rumor, in bytes. At most [`RUMOR_BYTES_MAX`].
    pub rumor_bytes_max: usize,
    /// How long rumors are retained for nodes that missed them.
    pub retention_age: Duration,
    /// How many bytes of rumors are retained. This should be at least twice `rumor_bytes_max`, or a large
    /// rumor may be dropped before every node has all of it. Topics with few rumors may take a sixteenth more, so
    /// that busy ones do not displace them.
    pub retention_bytes: usize,
    /// The time between two rounds of [`Strategy::Rumor`](crate::Strategy::Rumor).
    pub round: Duration,
    /// How often neighbors compare their rumors.
    pub anti_entropy: Duration,
    /// How many instances of nodes are remembered as origins of rumors.
    pub origins_max: usize,
    /// The interval between heartbeats. A group with a short lease uses a quarter of the lease if that is shorter.
    pub heartbeat: Duration,
    /// How long a peer has to be silent to be suspected. At least twice `heartbeat`, and shortened in the same
    /// proportion.
    pub suspect_min: Duration,
    /// How long the link to a member may be down before the others consider removing the member.
    pub grace: Duration,
    /// How long a view change waits for an answer before it sends a message again.
    pub view_repeat: Duration,
    /// How many bytes of tokens, views and clocks may wait for one peer.
    pub urgent_bytes_max: usize,
    /// How many bytes of messages and rumors may wait for one peer.
    pub bulk_bytes_max: usize,
    /// How many incoming connections may be open.
    pub connections_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            message_bytes_max: 16 << 20,
            fragment_bytes: 60 << 10,
            unstable_bytes_max: 32 << 20,
            unread_bytes_max: 16 << 20,
            history_messages_max: ordered_messages(),
            history_bytes_max: 64 << 20,
            multicast_heartbeat: Duration::from_millis(100),
            multicast_repeat: Duration::from_millis(200),
            multicast_near: Duration::from_millis(1),
            turn: 8,
            waiters_max: 100_000,
            locks_max: 1_000_000,
            lock_repeat: Duration::from_millis(100),
            try_timeout: Duration::from_secs(1),
            lock_idle: Duration::from_secs(30),
            rumor_bytes_max: published_bytes(RUMOR_BYTES_MAX),
            retention_age: Duration::from_mins(10),
            retention_bytes: published_bytes(2 * RUMOR_BYTES_MAX),
            round: Duration::from_millis(50),
            anti_entropy: Duration::from_secs(2),
            // All members may publish, and some former ones.
            origins_max: 2 * gossip::MEMBERS_MAX,
            heartbeat: Duration::from_secs(1),
            suspect_min: Duration::from_secs(3),
            grace: Duration::from_millis(100),
            view_repeat: Duration::from_millis(200),
            urgent_bytes_max: 8 << 20,
            bulk_bytes_max: 64 << 20,
            connections_max: 1024,
        }
    }
}
