//! Links: long-lived TCP connections between nodes. Each pair has one per direction, and the sender
//! dials it. A node that cannot dial sends on a [reverse connection](reverse).

pub(crate) mod admission;
#[cfg_attr(not(feature = "tls"), path = "disabled/channel.rs")]
mod channel;
pub(crate) mod dialer;
pub(crate) mod failed;
pub(crate) mod framing;
pub(crate) mod graceful;
mod guest;
#[cfg(feature = "tls")]
mod guest_tls;
#[cfg_attr(not(feature = "tls"), path = "disabled/handshake.rs")]
mod handshake;
pub(crate) mod inbound;
mod join_check;
mod joining;
pub(crate) mod listener;
mod local_peers;
mod loopback;
pub(crate) mod outbox;
mod pacer;
mod patience;
mod profile;
pub(crate) mod queue;
pub(crate) mod refusals;
pub(crate) mod reverse;
mod sending;
pub(crate) mod socket;
#[cfg(test)]
mod tests;

pub use failed::FailedLink;
pub use guest::Guest;
#[cfg(feature = "tls")]
pub use guest_tls::GuestTls;
pub use local_peers::LocalPeers;
pub use profile::Profile;
pub use refusals::RefusedCalls;

use crate::security::tls::Tls;
use admission::Admission;
use dialer::OpenLink;
use inbound::Inbound;
use outbox::Outbox;
use reverse::ReverseLink;
use roundelay_core::{InstanceId, Name, NodeId};
use std::{net::IpAddr, sync::Arc, time::Duration};
use tokio::sync::{mpsc, oneshot};

/// How long each step may take: resolving a name, connecting, and the introduction.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// How this node introduces itself.
pub(crate) struct Identity {
    pub(crate) name: Name,
    pub(crate) instance: InstanceId,
    /// The address that others dial, `host:port`.
    pub(crate) listen: String,
    pub(crate) tls: Option<Arc<Tls>>,
    pub(crate) admission: Admission,
    pub(crate) profile: Option<Arc<dyn Profile>>,
    pub(crate) local_peers: Option<Arc<dyn LocalPeers>>,
}

impl Identity {
    /// Returns whether the node at the other end of `io` may use this name.
    fn admits(&self, io: &channel::Channel, name: &Name) -> bool {
        self.tls.as_ref().is_none_or(|tls| handshake::admits(tls, io, name))
    }

    fn profile_text(&self) -> String {
        self.profile.as_ref().map_or_default(|profile| profile.text())
    }

    /// Returns whether the application accepts a peer with this profile.
    fn accepts_profile(&self, peer: &Name, text: &str) -> bool {
        self.profile.as_ref().is_none_or(|own| own.accepts(peer, text))
    }
}

pub(crate) enum LinkEvent {
    /// There is a link to `peer`, on which this node sends through `outbox`.
    Up { peer: NodeId, instance: InstanceId, outbox: Arc<Outbox> },
    /// The link of this outbox has ended.
    Down { peer: NodeId, outbox: Arc<Outbox> },
    /// No process listens at the address of this peer, although its machine answers.
    Absent(NodeId),
    /// The next attempt to reach this peer is due. The driver answers whether to make it.
    MayDial { peer: NodeId, answer: oneshot::Sender<bool> },
    /// A peer has a new link to this node.
    Inbound(Box<Arrival>),
    /// A peer has dialed a connection for this node to send on.
    Reverse(Box<ReverseLink>),
    /// A node has answered at a join address. `link` is the connection, if that node keeps it open.
    Found { name: Name, address: String, link: Option<OpenLink> },
    /// This peer mistakes the node for a member of its own group.
    MistakenForMember { name: Name, address: String },
    /// A log line for operators.
    Log(String),
}

/// A new incoming link.
pub(crate) struct Arrival {
    pub(crate) name: Name,
    pub(crate) instance: InstanceId,
    /// The address of the peer, if it can be dialed.
    pub(crate) dial: Option<String>,
    pub(crate) inbound: Inbound,
    /// The source address of the connection, or `None` if this node has dialed it.
    pub(crate) source: Option<IpAddr>,
}

impl Arrival {
    /// Returns whether this node has dialed the connection.
    pub(crate) fn is_reverse(&self) -> bool {
        self.source.is_none()
    }
}

pub(crate) type LinkEvents = mpsc::Sender<LinkEvent>;
