//! The links of a node to its peers.

mod outgoing;
mod peer;

use super::labels::Labels;
use crate::{
    bounded_queue::DriverWaker,
    traffic::Counters,
    transport::{
        Arrival,
        admission::Admission,
        dialer::{Connector, OpenLink, Start},
        inbound::{FromPeer, Inbounds},
        outbox::Outbox,
        reverse::ReverseLink,
    },
    wire::{self, Encoded, Part},
};
use bytes::{Bytes, BytesMut};
use outgoing::OutgoingLink;
use peer::{IncomingLink, Peer};
use roundelay_core::{
    InstanceId, Name, NodeId,
    link::{Lane, Subject},
    stack::Message,
};
use std::{collections::BTreeMap, sync::Arc, task::Poll, time::Duration};
use tokio::sync::watch;

/// How long a peer may take to close its link after this node has closed its own.
const REDIAL_AFTER: Duration = Duration::from_secs(1);

/// Larger messages are never urgent, such as a view change with many locks. They would delay heartbeats.
const URGENT_BYTES_MAX: usize = 16 << 10;
/// The buffer of a larger batch is not reused, so that its memory is freed.
const REUSED_BYTES_MAX: usize = 4 << 20;

pub(crate) struct Links {
    connector: Connector,
    /// The address book. It takes precedence over the addresses that callers provide.
    book: BTreeMap<NodeId, String>,
    peers: BTreeMap<NodeId, Peer>,
    inbound: Inbounds,
    /// The encoded messages of this batch.
    batch: BytesMut,
    /// Peers with messages in the batch.
    unflushed: Vec<NodeId>,
    /// Addresses where a network can be joined.
    seeds: Vec<String>,
    /// Dropped to end the search at these addresses.
    search: Option<watch::Sender<()>>,
    /// A link that the search has opened. It is used if gossip chooses its peer at once.
    offered: Option<(NodeId, OpenLink)>,
    /// The number of messages that were dropped, because there was no link or its queues were full.
    dropped: u64,
    traffic: Arc<Counters>,
}

/// The effect of a new outgoing link.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LinkChange {
    /// There was no link to the peer before.
    Connected,
    /// The link replaces one to an earlier instance.
    Restarted,
    /// The link replaces one to the same instance, or is not needed and was closed.
    Unchanged,
}

impl Links {
    pub(crate) fn new(
        connector: Connector,
        book: BTreeMap<NodeId, String>,
        traffic: Arc<Counters>,
        driver: DriverWaker,
    ) -> Self {
        Self {
            connector,
            book,
            peers: BTreeMap::new(),
            inbound: Inbounds::new(driver),
            batch: BytesMut::new(),
            unflushed: Vec::new(),
            seeds: Vec::new(),
            search: None,
            offered: None,
            dropped: 0,
            traffic,
        }
    }

    /// Dials a peer of the configuration, for as long as the node runs.
    pub(crate) fn want(&mut self, name: Name) {
        let Some(address) = self.book.get(&name.id()).cloned() else { return };

        let dialer = self.connector.dial(name.clone(), address, Start::Now);
        self.peers.insert(name.id(), Peer::configured(name, dialer));
    }

    /// Adds a peer to the address book, and connects to it.
    pub(crate) fn add(&mut self, name: Name, address: String) {
        self.book.insert(name.id(), address.clone());
        self.choose(name, address);
    }

    pub(crate) fn connector(&self) -> &Connector {
        &self.connector
    }

    pub(crate) fn dropped(&self) -> u64 {
        self.dropped
    }

    pub(crate) fn admission(&self) -> &Admission {
        &self.connector.me.admission
    }

    /// Returns the address that this node dials to reach a peer.
    pub(crate) fn address(&self, id: NodeId) -> Option<String> {
        self.peers.get(&id)?.address()
    }

    /// Returns whether the incoming and the outgoing link of a peer lead to different instances.
    pub(crate) fn has_two_instances(&self, id: NodeId) -> bool {
        self.peers.get(&id).is_some_and(Peer::has_two_instances)
    }

    /// Joins a network through one of these addresses.
    pub(crate) fn join(&mut self, addresses: Vec<String>) {
        self.seeds = addresses;
        self.join_again();
    }

    /// Searches again, because the node that was found is gone.
    pub(crate) fn join_again(&mut self) {
        self.search = Some(self.connector.join(self.seeds.clone()));
    }

    /// Searches for as long as the network has no member of the group.
    ///
    /// A plan alone is not enough. A member that is cut off can pass an old one to joiners, and then stop. Those know
    /// only each other, and the group does not know them. Nor is a saved group enough: former members that return may
    /// find each other first, and all members that they remember may have been replaced.
    pub(crate) fn follow_group(&mut self, has_member: bool) {
        if self.admission().set_has_member(has_member) && self.search.is_some() {
            self.join_again();
        }
    }

    /// Keeps a link that the search has opened, in case gossip chooses its peer.
    pub(crate) fn offer(&mut self, id: NodeId, link: OpenLink) {
        self.offered = Some((id, link));
    }

    /// Closes the offered link, unless gossip has chosen its peer.
    pub(crate) fn withdraw_offer(&mut self) {
        self.offered = None;
    }

    /// Dials a peer that gossip has chosen, until it is released.
    pub(crate) fn choose(&mut self, name: Name, address: String) {
        let id = name.id();
        let address = self.book.get(&id).cloned().unwrap_or(address);
        let peer = self.peers.entry(id).or_insert_with(|| Peer::new(name.clone()));
        peer.is_neighbor = true;

        if let Some(dialer) = &peer.dialer {
            dialer.set_address(address);
            if peer.outgoing.is_none() {
                dialer.dial_now();
            }
        } else {
            let (address, start) = match self.offered.take_if(|(peer, _)| *peer == id) {
                Some((_, link)) => (link.address.clone(), Start::With(link)),
                None => (address, Start::Now),
            };
            peer.dialer = Some(self.connector.dial(name, address, start));
            peer.set_has_incoming();
        }
    }

    /// Closes the link to a peer that gossip does not need any more.
    pub(crate) fn release(&mut self, id: NodeId) {
        self.flush();
        let Some(peer) = self.peers.get_mut(&id) else { return };
        peer.is_neighbor = false;

        if !peer.is_wanted() {
            let address = peer.address();
            // The peer may have dialed only in response to this node, so this node closes first.
            peer.disconnect();

            // If the peer keeps its link open, it needs a link for the answers.
            if peer.incoming.is_some()
                && let Some(address) = address
            {
                let start = Start::After(REDIAL_AFTER);
                peer.dialer = Some(self.connector.dial(peer.name.clone(), address, start));
                peer.set_has_incoming();
            }
        }

        self.forget_if_gone(id);
    }

    /// Encodes a message once, and queues it for all of `to` that have a link.
    pub(super) fn send(&mut self, to: &[NodeId], message: &Message, labels: &Labels) {
        let labels = &labels.for_message(message);
        let mut lane = Lane::of(message);
        let mut subject = Subject::of(message);
        let mut encoded = None;
        if lane == Lane::Urgent {
            let urgent = encoded.insert(wire::encode_labeled(message, labels, &mut self.batch));
            if urgent.bytes() > URGENT_BYTES_MAX {
                lane = lane_of_oversized(message, urgent);
                subject = Some(Subject::exactly(message));
            }
        }

        let mut recipients = 0;
        for id in to {
            let Some(outgoing) = outgoing(&mut self.peers, *id) else {
                self.dropped += 1;
                continue;
            };

            // A repetition may be large, so it is dropped before it is encoded.
            if let Some(subject) = subject
                && !outgoing.outbox().admits(lane, subject)
            {
                continue;
            }

            let encoded = encoded
                .get_or_insert_with(|| wire::encode_labeled(message, labels, &mut self.batch));
            if !outgoing.has_unflushed() {
                self.unflushed.push(*id);
            }
            outgoing.add_message(lane, encoded);

            if encoded.ranges().is_empty() {
                self.dropped += 1;
            }
            recipients += 1;
        }

        self.traffic.count(message, recipients);
    }

    /// Sends the names of the senders of the deliveries in the next message.
    pub(crate) fn send_names(&mut self, to: &[NodeId], names: &[Name]) {
        let encoded = wire::encode_names(names, &mut self.batch);

        for id in to {
            if let Some(outgoing) = outgoing(&mut self.peers, *id) {
                self.unflushed.push(*id);
                // The same lane as the deliveries keeps the names ahead of them.
                outgoing.add_message(Lane::State, &encoded);
            }
        }
    }

    /// Passes the messages of this batch to the links.
    pub(crate) fn flush(&mut self) {
        if self.batch.is_empty() {
            return;
        }

        let batch = self.batch.split().freeze();
        if batch.len() > REUSED_BYTES_MAX {
            self.batch = BytesMut::new();
        }

        for id in self.unflushed.drain(..) {
            if let Some(outgoing) = outgoing(&mut self.peers, id) {
                self.dropped += outgoing.flush(&batch);
            }
        }
    }

    pub(crate) fn poll_inbound(&mut self) -> Poll<FromPeer> {
        self.inbound.poll()
    }

    /// Adds a part of a large message. Returns the message if it is complete.
    pub(crate) fn add_part(&mut self, id: NodeId, link: u64, part: Part) -> Option<Bytes> {
        self.peers.get_mut(&id)?.add_part(link, part)
    }

    /// Adds an outgoing link that this node has dialed.
    pub(crate) fn on_up(
        &mut self,
        id: NodeId,
        instance: InstanceId,
        outbox: Arc<Outbox>,
    ) -> LinkChange {
        let Some(peer) = self.peers.get_mut(&id) else {
            // The peer is not needed any more.
            outbox.close();
            return LinkChange::Unchanged;
        };

        if let Some(dialer) = &peer.dialer {
            self.connector.me.admission.reached(id, instance, dialer.address(), peer.call());
        }
        self.replace(id, OutgoingLink::dialed(outbox, instance))
    }

    /// Replaces the outgoing link to a peer.
    fn replace(&mut self, id: NodeId, outgoing: OutgoingLink) -> LinkChange {
        self.flush();
        let Some(peer) = self.peers.get_mut(&id) else { return LinkChange::Unchanged };

        let instance = outgoing.instance();
        let Some(old) = peer.outgoing.replace(outgoing) else { return LinkChange::Connected };

        old.outbox().close();
        if old.instance() == instance { LinkChange::Unchanged } else { LinkChange::Restarted }
    }

    /// Removes an outgoing link that has ended. Returns false if it was replaced before.
    pub(crate) fn on_down(&mut self, id: NodeId, outbox: &Arc<Outbox>) -> bool {
        let Some(peer) = self.peers.get_mut(&id) else { return false };

        let is_current = peer.sends_through(outbox);
        if is_current {
            peer.outgoing = None;
            self.connector.me.admission.lost(id);
            peer.close_reverse_incoming();
            peer.set_has_incoming();
        }

        self.forget_if_gone(id);
        is_current
    }

    /// Adds an incoming link. Returns a log line if there is a problem.
    pub(crate) fn on_arrival(&mut self, arrival: Arrival) -> Option<String> {
        let incoming = IncomingLink::new(&arrival);
        let reverse = arrival.is_reverse();
        let Arrival { name, instance, dial, inbound, .. } = arrival;
        let id = name.id();
        if reverse && !self.peers.get(&id).is_some_and(Peer::needs_reverse_incoming) {
            // The peer has dialed by itself meanwhile, or is no longer needed.
            return None;
        }

        let peer = self.peers.entry(id).or_insert_with(|| Peer::new(name.clone()));
        if peer.name != name {
            // Ids are hashes of names. If two names have the same hash, the first one is used.
            let known = &peer.name;
            let line =
                format!("the names {name} and {known} have the same hash; rename one of the nodes");
            inbound.closer.close(line.clone());
            self.inbound.push(inbound);
            return Some(line);
        }

        let line = peer.replace_incoming(incoming);
        self.inbound.push(inbound);
        if let Some(call) = peer.call() {
            self.connector.me.admission.note_call(id, call);
        }

        let address = self.book.get(&id).cloned().or(dial);
        if let Some(dialer) = &peer.dialer {
            if let Some(address) = address {
                dialer.set_address(address);
            }
            peer.connect_to(instance);
        } else if let Some(address) = address {
            peer.dialer = Some(self.connector.dial(name, address, Start::Now));
        }

        peer.set_has_incoming();
        line
    }

    /// Removes an incoming link that has ended.
    pub(crate) fn on_end(&mut self, id: NodeId, link: u64) {
        self.flush();
        let Some(peer) = self.peers.get_mut(&id) else { return };
        if peer.take_incoming(link).is_none() {
            return;
        }

        peer.set_has_incoming();
        // Other peers are only dialed while they have a link to this node.
        if !peer.is_wanted() {
            peer.disconnect();
        }

        self.forget_if_gone(id);
    }

    /// Closes an incoming link, and tells the peer this reason.
    pub(crate) fn close_incoming(&mut self, id: NodeId, link: u64, reason: String) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        if let Some(incoming) = peer.take_incoming(link) {
            incoming.close(reason);
            peer.set_has_incoming();
        }

        self.forget_if_gone(id);
    }

    /// Uses a reverse connection as the outgoing link, unless this node has dialed one itself. Only
    /// the instance of the incoming link may provide one.
    pub(crate) fn on_reverse(&mut self, reverse: ReverseLink) -> LinkChange {
        let id = reverse.peer;
        let instance = reverse.instance;
        let peer = self.peers.get(&id).filter(|peer| peer.accepts_reverse_outgoing(instance));
        let Some(peer) = peer else { return LinkChange::Unchanged };

        if let Some(address) = peer.caller_address().or_else(|| peer.address()) {
            self.admission().reached(id, instance, address, peer.call());
        }

        let (outbox, stop) = self.connector.send_on_reverse(reverse);
        self.replace(id, OutgoingLink::reverse(outbox, instance, stop))
    }

    /// Closes all outgoing links, once their queues are empty.
    pub(crate) fn close_outgoing(&mut self) {
        self.flush();
        self.search = None;
        self.peers.values_mut().for_each(Peer::disconnect);
    }

    /// Returns the size of the queues for each peer, in bytes.
    pub(crate) fn waiting_bytes(&self) -> Vec<(NodeId, usize)> {
        let links = self.peers.iter().filter_map(|(id, peer)| Some((*id, peer.outgoing.as_ref()?)));
        links.map(|(id, outgoing)| (id, outgoing.outbox().waiting_bytes())).collect()
    }

    pub(crate) fn has_outgoing(&self) -> bool {
        self.peers.values().any(|peer| peer.outgoing.is_some())
    }

    fn forget_if_gone(&mut self, id: NodeId) {
        if self.peers.get(&id).is_some_and(Peer::is_gone) {
            self.peers.remove(&id);
        }
    }
}

fn outgoing(peers: &mut BTreeMap<NodeId, Peer>, id: NodeId) -> Option<&mut OutgoingLink> {
    peers.get_mut(&id)?.outgoing.as_mut()
}

/// Returns the lane for an urgent message that is too large for the urgent lane.
fn lane_of_oversized(message: &Message, encoded: &Encoded) -> Lane {
    // Ordered messages rest during a view change, but a catch-up may go on.
    match (message, encoded) {
        (Message::Change(_), Encoded::Whole(_)) => Lane::Order,
        _ => Lane::State,
    }
}
