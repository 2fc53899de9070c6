//! Events: what happens to a node, for operators and their tools.

use crate::{error::SendError, mailbox::Mailbox, rumor::Lagged};
use futures_core::Stream;
use futures_util::StreamExt;
use roundelay_core::{
    NodeId, View, bootstrap, change::JoinRefusal, detector, gossip::MemberState, tokenring,
};
use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

/// How many events a reader may leave unread before it misses some.
pub(crate) const UNREAD_EVENTS_MAX: usize = 4096;

/// Something that happened to a node. See [`Node::events`](crate::Node::events).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A peer became reachable, unreachable or suspected.
    Peer {
        /// The id of the peer.
        peer: NodeId,
        /// The name of the peer.
        name: String,
        /// The new state.
        state: detector::State,
    },
    /// The creation of the group has made progress, or was refused.
    Founding(bootstrap::Event),
    /// A view was installed, and this node is a member of it.
    View(Arc<Installed>),
    /// This node lost or regained contact to a majority of its view. Without a majority, locks expire with their
    /// lease and no messages are delivered.
    Quorum {
        /// Whether the majority is reachable again.
        regained: bool,
    },
    /// The group removed this node. Unless the node was asked to leave, it rejoins by itself as a new member.
    Out {
        /// Whether this node was asked to leave.
        left: bool,
        /// Whether it was removed because its disk is slow, or it had delayed the total order for too long
        /// ([`Builder::evict_slow`](crate::Builder::evict_slow)). The group then waits before it admits the node
        /// again, longer each time.
        slow: bool,
    },
    /// The group does not admit this node at the moment. The node asks again by itself.
    JoinRefused(JoinRefusal),
    /// An event of the lock protocol, such as a lost lock.
    Lock(tokenring::Event),
    /// A message passed to [`Multicast::submit`](crate::Multicast::submit) was not sent, or its fate is unknown.
    NotSent(SendError),
    /// This peer is now a neighbor for gossip.
    NeighborUp(NodeId),
    /// The state of a member of the joined network changed. This node has no link to most of these members, so
    /// [`Event::Peer`] does not cover them.
    Member {
        /// The name of the member.
        name: String,
        /// Its address, `host:port`.
        address: String,
        /// The new state.
        state: MemberState,
    },
    /// A member of another group connected, because an earlier instance of this node belonged to
    /// that group. The current instance has created its own group. Groups cannot merge, so give up
    /// one of them.
    MissedBy {
        /// The name of the caller.
        name: String,
        /// An address where its group can be joined, `host:port`.
        address: String,
    },
    /// A message for operators about a link, or about a node that cannot join the group.
    Link(String),
    /// The [recording](crate::Builder::record) has ended with this error. The node continues.
    RecordingEnded(String),
    /// The reader was too slow, and missed this number of events.
    Missed(u64),
}

/// A view that this node has installed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Installed {
    /// The view.
    pub view: View,
    /// Whether this instance of the node was not a member of the previous view.
    pub joins: bool,
    /// Whether messages may be lost, because members restarted without their data. The gap is
    /// between the last message that this node delivered and `position`.
    pub loss: bool,
    /// The position of the last message before this view.
    pub position: u64,
}

/// The state of a link on which a node sends. See [`Node::links`](crate::Node::links).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkStatus {
    /// The receiver.
    pub peer: NodeId,
    /// How many bytes wait to be sent. If the number stays high, the peer or the network is slow.
    pub waiting_bytes: usize,
    /// The shortest recent round-trip time, once it has been measured.
    pub round_trip: Option<Duration>,
}

/// A stream of [events](Event). [`Node::events`](crate::Node::events) has an example.
#[derive(Debug)]
pub struct Events {
    pub(crate) mailbox: Arc<Mailbox<Event>>,
}

impl Events {
    /// Waits for the next event. Returns `None` after the node has stopped.
    pub async fn next(&mut self) -> Option<Event> {
        StreamExt::next(self).await
    }
}

impl Stream for Events {
    type Item = Event;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Event>> {
        let next = match ready!(self.mailbox.poll(cx)) {
            Some(Ok(event)) => Some(event),
            Some(Err(Lagged(count))) => Some(Event::Missed(count)),
            None => None,
        };
        Poll::Ready(next)
    }
}
