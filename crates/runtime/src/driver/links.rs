//! The links of a node to its peers.

use crate::{
    bounded_queue::DriverWaker,
    traffic::Counters,
    transport::{
        Arrival,
        admission::Admission,
        dialer::{Connector, DialerHandle, Link, Start},
        inbound::{Closer, FromPeer, Inbounds},
        outbox::Outbox,
        queue::CHUNK_BYTES,
        reverse::ReverseLink,
    },
    wire::{self, Encoded, Part, Parts},
};
use bytes::{Bytes, BytesMut};
use roundelay_core::{
    InstanceId, Name, NodeId,
    link::{Lane, Subject},
    stack::Message,
};
use std::{collections::BTreeMap, ops::Range, sync::Arc, task::Poll, time::Duration};
use tokio::sync::watch;

/// How long a peer may take to close its link after this node has closed its own.
const REDIAL_AFTER: Duration = Duration::from_secs(1);

/// Larger messages are never urgent, such as a view change with many locks. They would delay heartbeats.
const URGENT_BYTES_MAX: usize = 16 << 10;
/// The buffer of a larger batch is not reused, so that its memory is freed.
const REUSED_BYTES_MAX: usize = 4 << 20;

pub(crate) struct Links {
    pub(super) connector: Connector,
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
    pub(super) offered: Option<(NodeId, Link)>,
    /// The number of messages that were dropped, because there was no link or its queues were full.
    pub(super) dropped: u64,
    traffic: Arc<Counters>,
}

struct Peer {
    name: Name,
    /// Whether the configuration lists the peer. Then this node always dials it.
    is_configured: bool,
    /// Whether gossip has chosen the peer as a neighbor.
    is_neighbor: bool,
    dialer: Option<DialerHandle>,
    outgoing: Option<OutgoingLink>,
    incoming: Option<IncomingLink>,
    /// The instance that last caused a redial. Each instance causes one at most, or two processes
    /// with the same name would replace each other forever.
    redialed: Option<InstanceId>,
    /// The instance that was replaced last. If it connects again, two nodes share a name.
    displaced: Option<InstanceId>,
}

/// An outgoing link: this node sends, and the peer receives.
struct OutgoingLink {
    outbox: Arc<Outbox>,
    instance: InstanceId,
    /// The parts of the batch that are for this peer.
    chunks: Vec<Chunk>,
    /// Set for a reverse connection, which the peer has dialed. Dropping it closes the connection.
    reverse: Option<watch::Sender<()>>,
}

/// One or more adjacent messages of a lane.
struct Chunk {
    lane: Lane,
    range: Range<usize>,
}

/// An incoming link: the peer sends, and this node receives.
struct IncomingLink {
    link: u64,
    instance: InstanceId,
    closer: Arc<Closer>,
    parts: Parts,
    /// Whether this node has dialed the connection. Then it ends with the outgoing link.
    reverse: bool,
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
        let dialer = Some(self.connector.dial(name.clone(), address, Start::Now));
        self.peers.insert(name.id(), Peer { is_configured: true, dialer, ..Peer::new(name) });
    }

    /// Adds a peer to the address book, and connects to it.
    pub(crate) fn add(&mut self, name: Name, address: String) {
        self.book.insert(name.id(), address.clone());
        self.choose(name, address);
    }

    pub(crate) fn admission(&self) -> &Admission {
        &self.connector.me.admission
    }

    /// Returns the address that this node dials to reach a peer.
    pub(crate) fn address(&self, id: NodeId) -> Option<String> {
        self.peers.get(&id)?.dialer.as_ref().map(DialerHandle::address)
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
            let address = peer.dialer.as_ref().map(DialerHandle::address);
            // The peer may have dialed only in response to this node, so this node closes first.
            peer.disconnect();
            // If the peer keeps its link open, it needs a link for the answers.
            if let Some(address) = address.filter(|_| peer.incoming.is_some()) {
                let start = Start::After(REDIAL_AFTER);
                peer.dialer = Some(self.connector.dial(peer.name.clone(), address, start));
                peer.set_has_incoming();
            }
        }
        self.forget_if_gone(id);
    }

    /// Sends a message to all of `to` that have a link. The message is encoded once.
    pub(crate) fn send(&mut self, to: &[NodeId], message: &Message) {
        let (mut lane, mut subject) = (Lane::of(message), Subject::of(message));
        let mut encoded = None;
        if lane == Lane::Urgent {
            let urgent = encoded.insert(wire::encode_in_parts(message, &mut self.batch));
            if urgent.bytes() > URGENT_BYTES_MAX {
                // Ordered messages rest during a view change, but a catch-up may go on.
                let is_change =
                    matches!((message, urgent), (Message::Change(_), Encoded::Whole(_)));
                lane = if is_change { Lane::Order } else { Lane::State };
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
            if subject.is_none_or(|subject| outgoing.outbox.admits(lane, subject)) {
                let encode = || wire::encode_in_parts(message, &mut self.batch);
                let encoded = encoded.get_or_insert_with(encode);
                if outgoing.chunks.is_empty() {
                    self.unflushed.push(*id);
                }
                outgoing.add_message(lane, encoded);
                self.dropped += u64::from(encoded.ranges().is_empty());
                recipients += 1;
            }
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
                let chunks = outgoing.chunks.drain(..);
                let chunks = chunks.map(|chunk| (chunk.lane, batch.slice(chunk.range)));
                self.dropped += outgoing.outbox.put(chunks);
            }
        }
    }

    pub(crate) fn poll_inbound(&mut self) -> Poll<FromPeer> {
        self.inbound.poll()
    }

    /// Adds a part of a large message. Returns the message if it is complete.
    pub(crate) fn add_part(&mut self, id: NodeId, link: u64, part: Part) -> Option<Bytes> {
        let incoming = self.peers.get_mut(&id)?.incoming.as_mut();
        incoming.filter(|incoming| incoming.link == link)?.parts.add(part)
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
            self.connector.me.admission.reached(id, instance, dialer.address());
        }
        self.replace(id, OutgoingLink { outbox, instance, chunks: Vec::new(), reverse: None })
    }

    /// Replaces the outgoing link to a peer.
    fn replace(&mut self, id: NodeId, outgoing: OutgoingLink) -> LinkChange {
        self.flush();
        let Some(peer) = self.peers.get_mut(&id) else { return LinkChange::Unchanged };
        let instance = outgoing.instance;
        let Some(old) = peer.outgoing.replace(outgoing) else { return LinkChange::Connected };
        old.outbox.close();
        if old.instance == instance { LinkChange::Unchanged } else { LinkChange::Restarted }
    }

    /// Removes an outgoing link that has ended. Returns false if it was replaced before.
    pub(crate) fn on_down(&mut self, id: NodeId, outbox: &Arc<Outbox>) -> bool {
        let Some(peer) = self.peers.get_mut(&id) else { return false };
        let ended =
            peer.outgoing.take_if(|outgoing| Arc::ptr_eq(&outgoing.outbox, outbox)).is_some();
        if ended {
            self.connector.me.admission.lost(id);
            if let Some(incoming) = peer.incoming.take_if(|incoming| incoming.reverse) {
                incoming
                    .closer
                    .close("the other connection between the two nodes has closed".into());
            }
            peer.set_has_incoming();
        }
        self.forget_if_gone(id);
        ended
    }

    /// Adds an incoming link. Returns a log line if there is a problem.
    pub(crate) fn on_arrival(&mut self, arrival: Arrival) -> Option<String> {
        let Arrival { name, instance, dial, inbound, reverse } = arrival;
        let id = name.id();
        let needs = |peer: &Peer| peer.incoming.is_none() && peer.dialer.is_some();
        if reverse && !self.peers.get(&id).is_some_and(needs) {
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
        let (link, closer) = (inbound.link, Arc::clone(&inbound.closer));
        let incoming = IncomingLink { link, instance, closer, parts: Parts::default(), reverse };
        let old = peer.incoming.replace(incoming);
        let line = old.and_then(|old| peer.close_replaced(&old, instance));
        self.inbound.push(inbound);

        match (&peer.dialer, self.book.get(&id).cloned().or(dial)) {
            (Some(dialer), address) => {
                if let Some(address) = address {
                    dialer.set_address(address);
                }
                peer.connect_to(instance);
            }
            (None, Some(address)) => {
                peer.dialer = Some(self.connector.dial(name, address, Start::Now));
            }
            (None, None) => {}
        }
        peer.set_has_incoming();
        line
    }

    /// Removes an incoming link that has ended.
    pub(crate) fn on_end(&mut self, id: NodeId, link: u64) {
        self.flush();
        let Some(peer) = self.peers.get_mut(&id) else { return };
        if peer.incoming.take_if(|incoming| incoming.link == link).is_none() {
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
        if let Some(incoming) = peer.incoming.take_if(|incoming| incoming.link == link) {
            incoming.closer.close(reason);
            peer.set_has_incoming();
        }
        self.forget_if_gone(id);
    }

    /// Uses a reverse connection as the outgoing link, unless this node has dialed one itself. Only
    /// the instance of the incoming link may provide one.
    pub(crate) fn on_reverse(&mut self, reverse: ReverseLink) -> LinkChange {
        let (id, instance) = (reverse.peer, reverse.instance);
        let is_own =
            |outgoing: &OutgoingLink| outgoing.instance == instance && outgoing.reverse.is_none();
        let accepts = |peer: &Peer| {
            peer.incoming.as_ref().is_some_and(|incoming| incoming.instance == instance)
                && !peer.outgoing.as_ref().is_some_and(is_own)
        };
        if !self.peers.get(&id).is_some_and(accepts) {
            return LinkChange::Unchanged;
        }
        let (outbox, stop) = self.connector.send_on_reverse(reverse);
        self.replace(id, OutgoingLink { outbox, instance, chunks: Vec::new(), reverse: Some(stop) })
    }

    /// Closes all outgoing links, once their queues are empty.
    pub(crate) fn close_outgoing(&mut self) {
        self.flush();
        self.search = None;
        self.peers.values_mut().for_each(Peer::disconnect);
    }

    /// Returns the size of the queues for each peer, in bytes.
    pub(crate) fn waiting_bytes(&self) -> impl Iterator<Item = (NodeId, usize)> {
        let links = self.peers.iter().filter_map(|(id, peer)| Some((*id, peer.outgoing.as_ref()?)));
        links.map(|(id, outgoing)| (id, outgoing.outbox.waiting_bytes()))
    }

    pub(crate) fn has_outgoing(&self) -> bool {
        self.peers.values().any(|peer| peer.outgoing.is_some())
    }

    fn forget_if_gone(&mut self, id: NodeId) {
        if let Some(peer) = self.peers.get(&id)
            && !peer.is_wanted()
            && peer.outgoing.is_none()
            && peer.incoming.is_none()
        {
            self.peers.remove(&id);
        }
    }
}

fn outgoing(peers: &mut BTreeMap<NodeId, Peer>, id: NodeId) -> Option<&mut OutgoingLink> {
    peers.get_mut(&id)?.outgoing.as_mut()
}

impl Peer {
    fn new(name: Name) -> Self {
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

    /// Tells the dialer whether there is an incoming link. If not, it dials a reverse connection.
    fn set_has_incoming(&self) {
        if let Some(dialer) = &self.dialer {
            dialer.set_has_incoming(self.incoming.is_some());
        }
    }

    fn is_wanted(&self) -> bool {
        self.is_configured || self.is_neighbor
    }

    fn disconnect(&mut self) {
        self.dialer = None;
        if let Some(outgoing) = &mut self.outgoing {
            outgoing.close();
        }
    }

    /// Closes the link that `instance` replaces. Returns a log line if that is another instance.
    fn close_replaced(&mut self, old: &IncomingLink, instance: InstanceId) -> Option<String> {
        let name = &self.name;
        let is_restart = old.instance != instance;
        if is_restart && self.displaced.replace(old.instance) == Some(instance) {
            let line =
                format!("two nodes use the name {name}; stop one of them, or give it another name");
            old.closer.close(line.clone());
            return Some(line);
        }
        old.closer.close("replaced by a newer connection".into());
        is_restart.then(|| {
            format!(
                "a new process named {name} has connected; closed the connection to the old one"
            )
        })
    }

    /// Makes sure that the outgoing link leads to the instance that has just connected.
    fn connect_to(&mut self, instance: InstanceId) {
        let Some(dialer) = &self.dialer else { return };
        match &mut self.outgoing {
            None => dialer.dial_now(),
            // The peer will dial another reverse connection.
            Some(link) if link.instance != instance && link.reverse.is_some() => link.close(),
            Some(link) if link.instance != instance && self.redialed != Some(instance) => {
                self.redialed = Some(instance);
                dialer.redial();
            }
            Some(_) => {}
        }
    }
}

impl OutgoingLink {
    /// Closes the link once its queues are empty.
    fn close(&mut self) {
        self.outbox.close();
        // This starts the timeout for closing a reverse connection.
        self.reverse = None;
    }

    fn add_message(&mut self, lane: Lane, encoded: &Encoded) {
        // The peer joins one message at a time, so all parts use the same lane.
        let lane = if matches!(encoded, Encoded::Parts(_)) { Lane::State } else { lane };
        encoded.ranges().iter().for_each(|range| self.add(lane, range));
    }

    /// Adds a message or a part. Adjacent ones form one chunk.
    fn add(&mut self, lane: Lane, range: &Range<usize>) {
        match self.chunks.last_mut() {
            Some(last)
                if last.lane == lane
                    && last.range.end == range.start
                    && range.end - last.range.start <= CHUNK_BYTES =>
            {
                last.range.end = range.end;
            }
            _ => self.chunks.push(Chunk { lane, range: range.clone() }),
        }
    }
}
