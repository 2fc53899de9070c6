//! One peer: why this node needs it, its dialer, and its link in each direction.

use super::outgoing::OutgoingLink;
use crate::{
    transport::{Arrival, admission::Call, dialer::DialerHandle, inbound::Closer, outbox::Outbox},
    wire::{Part, Parts},
};
use bytes::Bytes;
use roundelay_core::{InstanceId, Name};
use std::{net::IpAddr, sync::Arc};

/// The reason that a peer gets when its newer connection replaces an older one.
const REPLACED: &str = "replaced by a newer connection";

pub(super) struct Peer {
    pub(super) name: Name,
    /// Whether the configuration lists the peer. Then this node always dials it.
    is_configured: bool,
    /// Whether gossip has chosen the peer as a neighbor.
    pub(super) is_neighbor: bool,
    pub(super) dialer: Option<DialerHandle>,
    pub(super) outgoing: Option<OutgoingLink>,
    pub(super) incoming: Option<IncomingLink>,
    /// The instance that last caused a redial. Each instance causes one at most, or two processes
    /// with the same name would replace each other forever.
    redialed: Option<InstanceId>,
    /// The instance that was replaced last. If it connects again, two nodes share a name.
    displaced: Option<InstanceId>,
}

/// An incoming link: the peer sends, and this node receives.
pub(super) struct IncomingLink {
    link: u64,
    instance: InstanceId,
    closer: Arc<Closer>,
    parts: Parts,
    /// The source address, or `None` if this node has dialed the connection. Then it ends with the outgoing link.
    source: Option<IpAddr>,
    /// The address that the peer advertises.
    advertised: Option<String>,
}

impl Peer {
    pub(super) fn new(name: Name) -> Self {
        Self {
            name,
            is_configured: false,
            is_neighbor: false,
            dialer: None,
            outgoing: None,
            incoming: None,
            redialed: None,
            displaced: None,
        }
    }

    /// Creates a peer that the configuration lists.
    pub(super) fn configured(name: Name, dialer: DialerHandle) -> Self {
        Self { is_configured: true, dialer: Some(dialer), ..Self::new(name) }
    }

    /// Returns the address that this node dials.
    pub(super) fn address(&self) -> Option<String> {
        self.dialer.as_ref().map(DialerHandle::address)
    }

    /// Returns the call that has opened the incoming link, if the peer has dialed it.
    pub(super) fn call(&self) -> Option<Call> {
        let incoming = self.incoming.as_ref()?;
        Some(Call { instance: incoming.instance, source: incoming.source? })
    }

    /// Returns the address of the instance that has called. This node may be dialing another one.
    pub(super) fn caller_address(&self) -> Option<String> {
        let incoming = self.incoming.as_ref()?;
        incoming.advertised.clone().or_else(|| Some(incoming.source?.to_string()))
    }

    pub(super) fn is_wanted(&self) -> bool {
        self.is_configured || self.is_neighbor
    }

    /// Returns whether there is no reason left to remember this peer.
    pub(super) fn is_gone(&self) -> bool {
        !self.is_wanted() && self.outgoing.is_none() && self.incoming.is_none()
    }

    /// Returns whether the two links lead to different instances of the peer.
    pub(super) fn has_two_instances(&self) -> bool {
        let links = self.incoming.as_ref().zip(self.outgoing.as_ref());
        links.is_some_and(|(incoming, outgoing)| incoming.instance != outgoing.instance())
    }

    pub(super) fn sends_through(&self, outbox: &Arc<Outbox>) -> bool {
        self.outgoing.as_ref().is_some_and(|outgoing| Arc::ptr_eq(outgoing.outbox(), outbox))
    }

    /// Returns whether this node still needs the connection that it has dialed for the peer to send on.
    pub(super) fn needs_reverse_incoming(&self) -> bool {
        self.incoming.is_none() && self.dialer.is_some()
    }

    /// Returns whether this node may send on a connection that this instance of the peer has dialed.
    pub(super) fn accepts_reverse_outgoing(&self, instance: InstanceId) -> bool {
        let is_connected = self.incoming.as_ref().is_some_and(|link| link.instance == instance);
        let has_dialed = self
            .outgoing
            .as_ref()
            .is_some_and(|link| link.instance() == instance && !link.is_reverse());
        is_connected && !has_dialed
    }

    /// Tells the dialer whether there is an incoming link. If not, it dials a reverse connection.
    pub(super) fn set_has_incoming(&self) {
        if let Some(dialer) = &self.dialer {
            dialer.set_has_incoming(self.incoming.is_some());
        }
    }

    /// Makes sure that the outgoing link leads to the instance that has just connected.
    pub(super) fn connect_to(&mut self, instance: InstanceId) {
        let Some(dialer) = &self.dialer else { return };

        match &mut self.outgoing {
            None => dialer.dial_now(),
            Some(link) if link.instance() == instance => {}
            // The peer will dial another reverse connection.
            Some(link) if link.is_reverse() => link.close(),
            Some(_) if self.redialed == Some(instance) => {}
            Some(_) => {
                self.redialed = Some(instance);
                dialer.redial();
            }
        }
    }

    /// Stops dialing, and closes the outgoing link once its queues are empty.
    pub(super) fn disconnect(&mut self) {
        self.dialer = None;
        if let Some(outgoing) = &mut self.outgoing {
            outgoing.close();
        }
    }

    /// Adds a part of a large message that has arrived on this link. Returns the message if it is complete.
    pub(super) fn add_part(&mut self, link: u64, part: Part) -> Option<Bytes> {
        match &mut self.incoming {
            Some(incoming) if incoming.link == link => incoming.parts.add(part),
            _ => None,
        }
    }

    /// Removes the incoming link with this number, unless another one has replaced it.
    pub(super) fn take_incoming(&mut self, link: u64) -> Option<IncomingLink> {
        self.incoming.take_if(|incoming| incoming.link == link)
    }

    /// Closes the incoming link if this node has dialed it.
    pub(super) fn close_reverse_incoming(&mut self) {
        if let Some(incoming) = self.incoming.take_if(|incoming| incoming.source.is_none()) {
            incoming.close("the other connection between the two nodes has closed".into());
        }
    }

    /// Sets the incoming link, and closes the old one. Returns a log line if that led to another instance.
    pub(super) fn replace_incoming(&mut self, incoming: IncomingLink) -> Option<String> {
        let instance = incoming.instance;
        let old = self.incoming.replace(incoming)?;
        if old.instance == instance {
            old.close(REPLACED.into());
            return None;
        }

        let name = &self.name;
        let has_returned = self.displaced == Some(instance);
        self.displaced = Some(old.instance);

        if has_returned {
            let line =
                format!("two nodes use the name {name}; stop one of them, or give it another name");
            old.close(line.clone());
            return Some(line);
        }

        old.close(REPLACED.into());
        Some(format!(
            "a new process named {name} has connected; closed the connection to the old one"
        ))
    }
}

impl IncomingLink {
    pub(super) fn new(arrival: &Arrival) -> Self {
        Self {
            link: arrival.inbound.link,
            instance: arrival.instance,
            closer: Arc::clone(&arrival.inbound.closer),
            parts: Parts::default(),
            source: arrival.source,
            advertised: arrival.dial.clone(),
        }
    }

    /// Closes the link, and tells the peer this reason.
    pub(super) fn close(&self, reason: String) {
        self.closer.close(reason);
    }
}
