//! The links of a node to its peers.

use crate::{
    bounded_queue::DriverWaker,
    traffic::Counters,
    transport::{
        Arrival,
        admission::Admission,
        dialer::{DialerHandle, Dialing, Link, Start},
        inbound::{End, FromPeer, Inbounds},
        outbox::Outbox,
        queue::{CHUNK_BYTES, Class},
        reverse::ReverseLink,
    },
    wire::{self, Encoded, Part, Parts},
};
use bytes::{Bytes, BytesMut};
use roundelay_core::{InstanceId, Name, NodeId, node::Message};
use std::{collections::BTreeMap, ops::Range, sync::Arc, task::Poll, time::Duration};
use tokio::sync::watch;

/// How long a peer may take to close its link after this node has closed its own.
const REDIAL_AFTER: Duration = Duration::from_secs(1);

pub(crate) struct Links {
    dialing: Dialing,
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

#[derive(Debug)]
struct Peer {
    name: Name,
    /// Whether the configuration lists the peer. Then this node always dials it.
    wanted: bool,
    /// Whether gossip has chosen the peer as a neighbor.
    chosen: bool,
    dialer: Option<DialerHandle>,
    out: Option<Outbound>,
    called: Option<Called>,
    /// The instance that last caused a redial. Each instance causes one at most, or two processes
    /// with the same name would replace each other forever.
    redialled: Option<InstanceId>,
    /// The last instance that another one replaced. If it connects again, two nodes have the same
    /// name.
    displaced: Option<InstanceId>,
}

/// An outgoing link: this node sends, and the peer receives.
#[derive(Debug)]
struct Outbound {
    outbox: Arc<Outbox>,
    life: InstanceId,
    /// The parts of the batch that are for this peer.
    chunks: Vec<Chunk>,
    /// Set for a reverse connection, which the peer has dialed. Dropping it closes the connection.
    reverse: Option<watch::Sender<()>>,
}

/// One or more adjacent messages of a class.
#[derive(Debug)]
struct Chunk {
    class: Class,
    range: Range<usize>,
}

/// An incoming link: the peer sends, and this node receives.
#[derive(Debug)]
struct Called {
    link: u64,
    life: InstanceId,
    end: Arc<End>,
    parts: Parts,
    /// Whether this is a reverse connection, which this node has dialed. It ends with the outgoing
    /// link.
    reverse: bool,
}

/// What a new link replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Before {
    Nothing,
    /// A link to the same instance.
    SameInstance,
    /// A link to an earlier instance.
    OtherInstance,
    /// The new link is not needed, and was closed.
    Gone,
}

impl Links {
    pub(crate) fn new(
        dialing: Dialing,
        book: BTreeMap<NodeId, String>,
        traffic: Arc<Counters>,
        driver: DriverWaker,
    ) -> Self {
        Self {
            dialing,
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
        let dialer = self.dialing.dial(name.clone(), address, Start::Now);
        self.peers.insert(name.id(), Peer::new(name, true, Some(dialer)));
    }

    /// Adds a peer to the address book, and connects to it.
    pub(crate) fn add(&mut self, name: Name, address: String) {
        self.book.insert(name.id(), address.clone());
        self.choose(name, address);
    }

    pub(crate) fn admission(&self) -> &Admission {
        &self.dialing.me.admission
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
        self.search = Some(self.dialing.join(self.seeds.clone()));
    }

    /// Dials a peer that gossip has chosen, until it is released.
    pub(crate) fn choose(&mut self, name: Name, address: String) {
        let id = name.id();
        let address = self.book.get(&id).cloned().unwrap_or(address);
        let peer = self.peers.entry(id).or_insert_with(|| Peer::new(name.clone(), false, None));
        peer.chosen = true;
        if let Some(dialer) = &peer.dialer {
            dialer.readdress(address);
            if peer.out.is_none() {
                dialer.dial_now();
            }
        } else {
            peer.dialer = Some(match self.offered.take_if(|(peer, _)| *peer == id) {
                Some((_, link)) => self.dialing.dial(name, link.address.clone(), Start::With(link)),
                None => self.dialing.dial(name, address, Start::Now),
            });
            peer.note_called();
        }
    }

    /// Closes the link to a peer that gossip does not need any more.
    pub(crate) fn release(&mut self, id: NodeId) {
        self.flush();
        let Some(peer) = self.peers.get_mut(&id) else { return };
        peer.chosen = false;
        if !peer.is_wanted() {
            let address = peer.dialer.as_ref().map(DialerHandle::address);
            // The peer may have dialed only in response to this node, so this node closes first.
            peer.end();
            // If the peer keeps its link open, it needs a link for the answers.
            if let Some(address) = address.filter(|_| peer.called.is_some()) {
                let start = Start::After(REDIAL_AFTER);
                peer.dialer = Some(self.dialing.dial(peer.name.clone(), address, start));
                peer.note_called();
            }
        }
        self.forget_if_gone(id);
    }

    /// Sends a message to all of `to` that have a link. The message is encoded once.
    pub(crate) fn send(&mut self, to: &[NodeId], message: &Message) {
        let encode = |batch: &mut BytesMut| wire::encode_in_parts(message, batch);
        let recipients = self.send_encoded(to, Class::of(message), encode);
        self.traffic.count(message, recipients);
    }

    /// Sends the names of the senders of the deliveries in the next message.
    pub(crate) fn send_names(&mut self, to: &[NodeId], names: &[Name]) {
        // The same queue as the deliveries keeps the names ahead of them.
        self.send_encoded(to, Class::Bulk, |batch| wire::encode_names(names, batch));
    }

    /// Returns the number of recipients.
    fn send_encoded(
        &mut self,
        to: &[NodeId],
        class: Class,
        encode: impl Fn(&mut BytesMut) -> Encoded,
    ) -> u64 {
        let mut encoded = None;
        let mut recipients = 0;
        for id in to {
            let Some(out) = self.peers.get_mut(id).and_then(|peer| peer.out.as_mut()) else {
                self.dropped += 1;
                continue;
            };
            let encoded = encoded.get_or_insert_with(|| encode(&mut self.batch));
            if encoded.ranges().is_empty() {
                self.dropped += 1;
                continue;
            }
            if out.chunks.is_empty() {
                self.unflushed.push(*id);
            }
            // A single queue keeps the parts of a message in order.
            let class = if matches!(encoded, Encoded::Parts(_)) { Class::Bulk } else { class };
            encoded.ranges().iter().for_each(|range| out.add(class, range));
            recipients += 1;
        }
        recipients
    }

    /// Passes the messages of this batch to the links.
    pub(crate) fn flush(&mut self) {
        if self.batch.is_empty() {
            return;
        }
        let batch = self.batch.split().freeze();
        for id in self.unflushed.drain(..) {
            if let Some(out) = self.peers.get_mut(&id).and_then(|peer| peer.out.as_mut()) {
                let chunks = out.chunks.drain(..);
                let chunks = chunks.map(|chunk| (chunk.class, batch.slice(chunk.range)));
                self.dropped += out.outbox.put(chunks);
            }
        }
    }

    pub(crate) fn poll_inbound(&mut self) -> Poll<FromPeer> {
        self.inbound.poll()
    }

    /// Adds a part of a large message. Returns the message if it is complete.
    pub(crate) fn add_part(&mut self, id: NodeId, link: u64, part: Part) -> Option<Bytes> {
        let called = self.peers.get_mut(&id)?.called.as_mut();
        called.filter(|called| called.link == link)?.parts.add(part)
    }

    /// Adds an outgoing link that this node has dialed.
    pub(crate) fn on_up(&mut self, id: NodeId, life: InstanceId, outbox: Arc<Outbox>) -> Before {
        let Some(peer) = self.peers.get_mut(&id) else {
            // The peer is not needed any more.
            outbox.close();
            return Before::Gone;
        };
        if let Some(dialer) = &peer.dialer {
            self.dialing.me.admission.reached(id, life, dialer.address());
        }
        self.replace(id, Outbound { outbox, life, chunks: Vec::new(), reverse: None })
    }

    /// Replaces the outgoing link to a peer.
    fn replace(&mut self, id: NodeId, out: Outbound) -> Before {
        self.flush();
        let Some(peer) = self.peers.get_mut(&id) else { return Before::Gone };
        let life = out.life;
        match peer.out.replace(out) {
            Some(old) => {
                old.outbox.close();
                if old.life == life { Before::SameInstance } else { Before::OtherInstance }
            }
            None => Before::Nothing,
        }
    }

    /// Removes an outgoing link that has ended. Returns false if it was replaced before.
    pub(crate) fn on_down(&mut self, id: NodeId, outbox: &Arc<Outbox>) -> bool {
        let Some(peer) = self.peers.get_mut(&id) else { return false };
        let ended = peer.out.take_if(|out| Arc::ptr_eq(&out.outbox, outbox)).is_some();
        if ended {
            self.dialing.me.admission.lost(id);
            if let Some(called) = peer.called.take_if(|called| called.reverse) {
                called.end.end("the other connection between the two nodes has closed".into());
            }
            peer.note_called();
        }
        self.forget_if_gone(id);
        ended
    }

    /// Adds an incoming link. Returns a log line if there is a problem.
    pub(crate) fn on_arrival(&mut self, arrival: Arrival) -> Option<String> {
        let Arrival { name, life, dial, inbound, reverse } = arrival;
        let id = name.id();
        let needs = |peer: &Peer| peer.called.is_none() && peer.dialer.is_some();
        if reverse && !self.peers.get(&id).is_some_and(needs) {
            // The peer has dialed by itself meanwhile, or is no longer needed.
            return None;
        }
        let peer = self.peers.entry(id).or_insert_with(|| Peer::new(name.clone(), false, None));
        if peer.name != name {
            // Ids are hashes of names. If two names have the same hash, the first one is used.
            let known = &peer.name;
            let line =
                format!("the names {name} and {known} have the same hash; rename one of the nodes");
            inbound.end.end(line.clone());
            self.inbound.push(inbound);
            return Some(line);
        }
        let (link, end) = (inbound.link, Arc::clone(&inbound.end));
        let called = Called { link, life, end, parts: Parts::default(), reverse };
        let old = peer.called.replace(called);
        let line = old.and_then(|old| peer.close_replaced(&old, life));
        self.inbound.push(inbound);

        match (&peer.dialer, self.book.get(&id).cloned().or(dial)) {
            (Some(dialer), address) => {
                if let Some(address) = address {
                    dialer.readdress(address);
                }
                peer.connect_to(life);
            }
            (None, Some(address)) => {
                peer.dialer = Some(self.dialing.dial(name, address, Start::Now));
            }
            (None, None) => {}
        }
        peer.note_called();
        line
    }

    /// Removes an incoming link that has ended.
    pub(crate) fn on_end(&mut self, id: NodeId, link: u64) {
        self.flush();
        let Some(peer) = self.peers.get_mut(&id) else { return };
        if peer.called.take_if(|called| called.link == link).is_none() {
            return;
        }
        peer.note_called();
        // Other peers are only dialed while they have a link to this node.
        if !peer.is_wanted() {
            peer.end();
        }
        self.forget_if_gone(id);
    }

    /// Closes an incoming link, and tells the peer this reason.
    pub(crate) fn cut(&mut self, id: NodeId, link: u64, reason: String) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        if let Some(called) = peer.called.take_if(|called| called.link == link) {
            called.end.end(reason);
            peer.note_called();
        }
        self.forget_if_gone(id);
    }

    /// Uses a reverse connection as the outgoing link, unless this node has dialed one itself. Only
    /// the instance of the incoming link may provide one.
    pub(crate) fn on_reverse(&mut self, reverse: ReverseLink) -> Before {
        let (id, life) = (reverse.peer, reverse.life);
        let is_own = |out: &Outbound| out.life == life && out.reverse.is_none();
        let accepts = |peer: &Peer| {
            peer.called.as_ref().is_some_and(|called| called.life == life)
                && !peer.out.as_ref().is_some_and(is_own)
        };
        if !self.peers.get(&id).is_some_and(accepts) {
            return Before::Gone;
        }
        let (outbox, stop) = self.dialing.send_on_reverse(reverse);
        self.replace(id, Outbound { outbox, life, chunks: Vec::new(), reverse: Some(stop) })
    }

    /// Closes all outgoing links, once their queues are empty.
    pub(crate) fn close_outbound(&mut self) {
        self.flush();
        self.search = None;
        self.peers.values_mut().for_each(Peer::end);
    }

    /// Returns the size of the queues for each peer, in bytes.
    pub(crate) fn waiting_bytes(&self) -> impl Iterator<Item = (NodeId, usize)> {
        let links = self.peers.iter().filter_map(|(id, peer)| Some((*id, peer.out.as_ref()?)));
        links.map(|(id, out)| (id, out.outbox.waiting_bytes()))
    }

    pub(crate) fn any_outbound(&self) -> bool {
        self.peers.values().any(|peer| peer.out.is_some())
    }

    fn forget_if_gone(&mut self, id: NodeId) {
        if let Some(peer) = self.peers.get(&id)
            && !peer.is_wanted()
            && peer.out.is_none()
            && peer.called.is_none()
        {
            self.peers.remove(&id);
        }
    }
}

impl Peer {
    fn new(name: Name, wanted: bool, dialer: Option<DialerHandle>) -> Self {
        Self {
            name,
            wanted,
            chosen: false,
            dialer,
            out: None,
            called: None,
            redialled: None,
            displaced: None,
        }
    }

    /// Tells the dialer whether there is an incoming link. If not, it dials a reverse connection.
    fn note_called(&self) {
        if let Some(dialer) = &self.dialer {
            dialer.note_called(self.called.is_some());
        }
    }

    fn is_wanted(&self) -> bool {
        self.wanted || self.chosen
    }

    fn end(&mut self) {
        self.dialer = None;
        if let Some(out) = &mut self.out {
            out.close();
        }
    }

    /// Closes an incoming link that one from `life` replaces. Returns a log line if the instance
    /// has changed.
    fn close_replaced(&mut self, old: &Called, life: InstanceId) -> Option<String> {
        let name = &self.name;
        let is_restart = old.life != life;
        if is_restart && self.displaced.replace(old.life) == Some(life) {
            let line =
                format!("two nodes use the name {name}; stop one of them, or give it another name");
            old.end.end(line.clone());
            return Some(line);
        }
        old.end.end("replaced by a newer connection".into());
        is_restart.then(|| {
            format!(
                "a new process named {name} has connected; closed the connection to the old one"
            )
        })
    }

    /// Makes sure that the outgoing link leads to the instance that has just connected.
    fn connect_to(&mut self, life: InstanceId) {
        let Some(dialer) = &self.dialer else { return };
        match &mut self.out {
            None => dialer.dial_now(),
            // The peer will dial another reverse connection.
            Some(out) if out.life != life && out.reverse.is_some() => out.close(),
            Some(out) if out.life != life && self.redialled != Some(life) => {
                self.redialled = Some(life);
                dialer.dial_anew();
            }
            Some(_) => {}
        }
    }
}

impl Outbound {
    /// Closes the link once its queues are empty.
    fn close(&mut self) {
        self.outbox.close();
        // This starts the timeout for closing a reverse connection.
        self.reverse = None;
    }

    /// Adds a message. Adjacent messages form one chunk.
    fn add(&mut self, class: Class, range: &Range<usize>) {
        match self.chunks.last_mut() {
            Some(last)
                if last.class == class
                    && last.range.end == range.start
                    && range.end - last.range.start <= CHUNK_BYTES =>
            {
                last.range.end = range.end;
            }
            _ => self.chunks.push(Chunk { class, range: range.clone() }),
        }
    }
}
