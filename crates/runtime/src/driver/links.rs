//! The links of a node to its peers.

use crate::{
    bounded_queue::DriverWaker,
    traffic::Counters,
    transport::{
        Arrival,
        dialer::{DialerHandle, Dialing, Link},
        inbound::{End, FromPeer, Inbounds},
        outbox::Outbox,
        queue::{CHUNK_BYTES, Class},
        reverse::ReverseLink,
    },
    wire::{self, MESSAGE_BYTES_MAX, Part, Parts},
};
use bytes::{Bytes, BytesMut};
use rand_core::{Rng as _, SeedableRng as _};
use roundelay_core::{
    InstanceId, Name, NodeId, Rng, bootstrap::GroupId, gossip, multicast, node::Message,
};
use std::{collections::BTreeMap, ops::Range, sync::Arc, task::Poll, time::Duration};
use tokio::sync::watch;

/// How long a peer may take to close its link after this node has closed its own.
const RECALL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct Links {
    dialing: Dialing,
    /// The address book. It takes precedence over the addresses that callers provide.
    book: BTreeMap<NodeId, String>,
    peers: BTreeMap<NodeId, Peer>,
    inbound: Inbounds,
    batch: BytesMut,
    /// Peers with messages in the batch.
    unflushed: Vec<NodeId>,
    rng: Rng,
    /// Addresses where a network can be joined.
    seeds: Vec<String>,
    /// Dropped to end the search at these addresses.
    search: Option<watch::Sender<()>>,
    /// A link that the search has found, until the core decides about it.
    offered: Option<(NodeId, Link)>,
    dropped: u64,
    traffic: Arc<Counters>,
}

#[derive(Debug)]
struct Peer {
    name: Name,
    /// Whether the peer is in the address book. Then this node always dials it.
    wanted: bool,
    /// Whether gossip has chosen the peer as a neighbor.
    chosen: bool,
    dialer: Option<DialerHandle>,
    out: Option<Outbound>,
    called: Option<Called>,
    /// The instance for which the link was replaced. This happens once per instance, because two processes with
    /// the same name would otherwise replace each other forever.
    redialled: Option<InstanceId>,
    /// The last instance that was replaced by another one. If it calls again, two nodes have the same name.
    displaced: Option<InstanceId>,
}

/// A link on which this node sends.
#[derive(Debug)]
struct Outbound {
    outbox: Arc<Outbox>,
    life: InstanceId,
    /// The parts of the batch that are for this peer.
    chunks: Vec<Chunk>,
    /// Dropped to close a connection that the peer has dialed.
    reverse: Option<watch::Sender<()>>,
}

/// One or more adjacent messages of a class.
#[derive(Debug)]
struct Chunk {
    class: Class,
    range: Range<usize>,
}

/// A link on which the peer sends.
#[derive(Debug)]
struct Called {
    link: u64,
    life: InstanceId,
    end: Arc<End>,
    parts: Parts,
    /// Whether this node has dialed the connection. Then it ends together with the outgoing link.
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
    /// Nothing, because the new link is not needed and was closed.
    Gone,
}

impl Links {
    pub(crate) fn new(
        dialing: Dialing,
        book: BTreeMap<NodeId, String>,
        rng: Rng,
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
            rng,
            seeds: Vec::new(),
            search: None,
            offered: None,
            dropped: 0,
            traffic,
        }
    }

    pub(crate) fn want(&mut self, name: Name) {
        let Some(address) = self.book.get(&name.id()).cloned() else { return };
        let dialer = self.dialing.dial(name.clone(), address, fork(&mut self.rng));
        self.peers.insert(name.id(), Peer::new(name, true, Some(dialer)));
    }

    /// Adds a peer to the address book, and connects to it.
    pub(crate) fn add(&mut self, name: Name, address: String) {
        self.book.insert(name.id(), address.clone());
        self.choose(name, address);
    }

    /// Sets the group of this node, if others can join it. Nodes of other groups are refused.
    pub(crate) fn set_group(&self, group: Option<GroupId>, origin: u64) {
        self.dialing.me.admission.set_group(group, origin);
    }

    /// Returns the address at which this node dials a peer.
    pub(crate) fn address(&self, id: NodeId) -> Option<String> {
        self.peers.get(&id)?.dialer.as_ref().map(DialerHandle::address)
    }

    /// Notes whether this peer has sent anything recently. If so, no other node can use its name.
    pub(crate) fn note_heard(&self, peer: NodeId, speaks: bool) {
        self.dialing.me.admission.hears(peer, speaks);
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

    /// Provides a link that the search has found. It is used if gossip chooses this peer before `withdraw`.
    pub(crate) fn offer(&mut self, peer: NodeId, link: Option<Link>) {
        self.offered = link.map(|link| (peer, link));
    }

    pub(crate) fn withdraw(&mut self) {
        self.offered = None;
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
            let rng = fork(&mut self.rng);
            peer.dialer = Some(match self.offered.take_if(|(peer, _)| *peer == id) {
                Some((_, link)) => self.dialing.go_on(name, link, rng),
                None => self.dialing.dial(name, address, rng),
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
            // The peer may only call because this node has called it, so this link ends first.
            peer.end();
            // If the peer continues to call, it needs answers.
            if let Some(address) = address.filter(|_| peer.called.is_some()) {
                let (name, rng) = (peer.name.clone(), fork(&mut self.rng));
                peer.dialer = Some(self.dialing.dial_after(RECALL, name, address, rng));
                peer.note_called();
            }
        }
        self.forget_if_gone(id);
    }

    /// Sends a message to all of `to` that have a link. The message is encoded once.
    pub(crate) fn send(&mut self, to: &[NodeId], message: &Message) {
        let recipients = self.send_encoded(to, |batch| encode(message, batch));
        self.traffic.count(message, recipients);
    }

    /// Sends the names of the senders of the deliveries in the next message.
    pub(crate) fn send_names(&mut self, to: &[NodeId], names: &[Name]) {
        self.send_encoded(to, |batch| {
            let start = batch.len();
            wire::encode_names(names, batch);
            // In the same queue as the deliveries.
            Encoded::Whole(Class::Bulk, start..batch.len())
        });
    }

    fn send_encoded(&mut self, to: &[NodeId], encode: impl Fn(&mut BytesMut) -> Encoded) -> u64 {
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
            encoded.ranges().iter().for_each(|range| out.add(encoded.class(), range));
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

    /// Adds a link on which this node sends.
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

    /// Replaces the link on which this node sends to a peer.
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

    /// Removes a link that has ended. Returns whether the peer has no other one.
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

    /// Adds a link on which a peer sends. Returns a message for operators, if there is a problem.
    pub(crate) fn on_arrival(&mut self, arrival: Arrival) -> Option<String> {
        let Arrival { name, life, dial, inbound, reverse } = arrival;
        let id = name.id();
        let needs = |peer: &Peer| peer.called.is_none() && peer.dialer.is_some();
        if reverse && !self.peers.get(&id).is_some_and(needs) {
            return None; // It has called after all, or this node has no use for it any more.
        }
        let peer = self.peers.entry(id).or_insert_with(|| Peer::new(name.clone(), false, None));
        if peer.name != name {
            // Ids are hashes of names. If two names have the same hash, the first one is used.
            let line = format!(
                "the names {} and {} have the same hash; rename one of the nodes",
                name, peer.name
            );
            inbound.ender().end(line.clone());
            self.inbound.push(inbound);
            return Some(line);
        }
        let called = Called {
            link: inbound.link(),
            life,
            reverse,
            end: inbound.ender(),
            parts: Parts::default(),
        };
        let is_twice = peer.displaced == Some(life);
        let line = peer.called.replace(called).and_then(|old| {
            let changes = old.life != life;
            peer.displaced = if changes { Some(old.life) } else { peer.displaced };
            old.give_way(&name, changes, is_twice)
        });
        self.inbound.push(inbound);

        match (&peer.dialer, self.book.get(&id).cloned().or(dial)) {
            (Some(dialer), address) => {
                if let Some(address) = address {
                    dialer.readdress(address);
                }
                peer.reach(life);
            }
            (None, Some(address)) => {
                let rng = fork(&mut self.rng);
                peer.dialer = Some(self.dialing.dial(name, address, rng));
            }
            (None, None) => {}
        }
        peer.note_called();
        line
    }

    /// Removes a link on which a peer sent.
    pub(crate) fn on_end(&mut self, id: NodeId, link: u64) {
        self.flush();
        let Some(peer) = self.peers.get_mut(&id) else { return };
        if peer.called.take_if(|called| called.link == link).is_none() {
            return;
        }
        peer.note_called();
        // A peer without an entry in the address book is only dialed while it calls.
        peer.end_unless_wanted();
        self.forget_if_gone(id);
    }

    /// Closes a link on which a peer sends, with this reason.
    pub(crate) fn cut(&mut self, id: NodeId, link: u64, reason: String) {
        let Some(peer) = self.peers.get_mut(&id) else { return };
        if let Some(called) = peer.called.take_if(|called| called.link == link) {
            called.end.end(reason);
            peer.note_called();
        }
        self.forget_if_gone(id);
    }

    /// Sends on a connection that the peer has dialed, unless this node has dialed one itself. Accepted only
    /// from the instance that has a link to this node.
    pub(crate) fn on_reverse(&mut self, reverse: ReverseLink) -> Before {
        let (id, life) = (reverse.peer, reverse.life);
        let is_own = |out: &Outbound| out.life == life && out.reverse.is_none();
        let takes = |peer: &Peer| {
            peer.called.as_ref().is_some_and(|called| called.life == life)
                && !peer.out.as_ref().is_some_and(is_own)
        };
        if !self.peers.get(&id).is_some_and(takes) {
            return Before::Gone;
        }
        let (outbox, stop) = self.dialing.send_on_reverse(reverse);
        self.replace(id, Outbound { outbox, life, chunks: Vec::new(), reverse: Some(stop) })
    }

    /// Closes all links on which this node sends, once their queues are empty.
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

    /// Returns whether any link on which this node sends is left.
    pub(crate) fn any_outbound(&self) -> bool {
        self.peers.values().any(|peer| peer.out.is_some())
    }

    /// Returns how many messages were dropped, because there was no link or its queues were full.
    pub(crate) fn dropped(&self) -> u64 {
        self.dropped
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

    /// Tells the dialer whether the peer calls. If not, it dials a reverse connection.
    fn note_called(&self) {
        if let Some(dialer) = &self.dialer {
            dialer.note_called(self.called.is_some());
        }
    }

    fn is_wanted(&self) -> bool {
        self.wanted || self.chosen
    }

    fn end_unless_wanted(&mut self) {
        if !self.is_wanted() {
            self.end();
        }
    }

    fn end(&mut self) {
        self.dialer = None;
        if let Some(out) = &mut self.out {
            out.close();
        }
    }

    /// Makes sure that the outgoing link leads to the instance that has just called.
    fn reach(&mut self, life: InstanceId) {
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

impl Called {
    /// Closes a link that a newer one replaces. Returns a message for operators if the instance has changed.
    fn give_way(self, name: &Name, changes: bool, is_twice: bool) -> Option<String> {
        let line = if is_twice {
            format!("two nodes use the name {name}; stop one of them, or give it another name")
        } else {
            format!(
                "a new process named {name} has connected; closed the connection to the old one"
            )
        };
        let newer = "replaced by a newer connection";
        self.end.end(if changes && is_twice { line.clone() } else { newer.to_owned() });
        changes.then_some(line)
    }
}

impl Outbound {
    /// Closes the link once its queues are empty.
    fn close(&mut self) {
        self.outbox.close();
        // Limits the time for that.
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

pub(super) enum Encoded {
    Whole(Class, Range<usize>),
    /// The parts of a large message. Empty if even these are too large.
    Parts(Vec<Range<usize>>),
}

impl Encoded {
    pub(super) fn ranges(&self) -> &[Range<usize>] {
        match self {
            Self::Whole(_, range) => std::slice::from_ref(range),
            Self::Parts(ranges) => ranges,
        }
    }

    fn class(&self) -> Class {
        match self {
            Self::Whole(class, _) => *class,
            // A single queue keeps the parts in order.
            Self::Parts(_) => Class::Bulk,
        }
    }
}

pub(super) fn encode(message: &Message, batch: &mut BytesMut) -> Encoded {
    let start = batch.len();
    wire::encode(message, batch);
    if batch.len() - start <= MESSAGE_BYTES_MAX {
        return Encoded::Whole(class(message), start..batch.len());
    }
    let frame = batch.split_off(start).freeze();
    let whole = wire::messages(frame).next().and_then(Result::ok).unwrap_or_default();
    Encoded::Parts(wire::cut(&whole, batch))
}

fn class(message: &Message) -> Class {
    match message {
        Message::Order(multicast::Message { body, .. }) => match body {
            multicast::Body::Data { .. }
            | multicast::Body::Fetched { .. }
            | multicast::Body::Lesson { .. }
            | multicast::Body::Loaded { .. } => Class::Bulk,
            _ => Class::Urgent,
        },
        // Answers must not wait behind rumors.
        Message::Gossip(gossip::Message::Ping { .. } | gossip::Message::Ack { .. }) => {
            Class::Urgent
        }
        Message::Gossip(_) => Class::Bulk,
        Message::Jobs(message) if message.records.len() > 1 => Class::Bulk,
        Message::Detector(_)
        | Message::Bootstrap(_)
        | Message::Change(_)
        | Message::Lock(_)
        | Message::Jobs(_)
        | Message::Holders(_) => Class::Urgent,
    }
}

/// Creates a separate generator for a task.
fn fork(rng: &mut Rng) -> Rng {
    let mut seed = [0; 32];
    rng.fill_bytes(&mut seed);
    Rng::from_seed(seed)
}
