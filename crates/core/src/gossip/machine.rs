//! The state machine: passes each input to the parts concerned, sends messages and sets timers.

mod anti_entropy;
mod failures;
mod forwarding;
mod links;
mod membership;
mod publishing;
mod receiving;
mod repair;
mod tracking;

use super::{
    Command, Config, Content, Event, Member, MemberState, Message, Neighbors, Origin,
    PIECE_BYTES_MIN, Roster, Rumor, Status, Strategy, Ticket, Timer, Topic, WANT_RUMORS,
    delivery::DeliveryTracker,
    fifo::FifoBuffer,
    members::Members,
    missing::MissingRanges,
    mongering::HotRumors,
    neighbors::NeighborTable,
    prefix::LEVELS,
    pruning::PruningSample,
    store::{Retained, Store},
};
use crate::{
    id::NodeId,
    protocol::{Context, Input, InputOf, Protocol},
    rules,
    tally::Tally,
    time::Time,
};
use alloc::{collections::BTreeMap, sync::Arc, vec::Vec};
use bytes::Bytes;
use core::time::Duration;

type Cx<'a> = Context<'a, Gossip>;

/// The gossip protocol of one node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Gossip {
    config: Config,
    own: Origin,
    is_started: bool,
    pub(super) store: Store,
    neighbors: NeighborTable,
    /// Only in a joined network.
    pub(super) members: Option<Members>,
    pub(super) missing: MissingRanges,
    delivery: DeliveryTracker,
    /// Only while the application wants rumors in order.
    fifo: Option<FifoBuffer>,
    /// The large rumor that is being published.
    chunked: Option<ChunkedPublish>,
    hot: HotRumors,
    pruning: PruningSample,
    /// The streams to announce, and whether some of their new rumors were repaired.
    news: BTreeMap<Origin, bool>,
    /// The neighbour of the last comparison.
    compared: Option<NodeId>,
    /// When the timers are due.
    compare_at: Option<Time>,
    flush_at: Option<Time>,
    want_at: Option<Time>,
    delivery_at: Option<Time>,
    is_round_set: bool,
    received: Tally,
    duplicates: Tally,
    repaired: Tally,
    pub(super) ignored: Tally,
}

/// An own rumor that is too large for one message. Its chunks are forwarded, repaired and retained
/// like rumors. Receivers reassemble them (`store/incomplete.rs`).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ChunkedPublish {
    ticket: Ticket,
    topic: Topic,
    payload: Bytes,
    chunks_sent: u32,
}

impl Gossip {
    /// Creates a node that has not started.
    pub fn new(config: Config) -> Self {
        Self::with_marked_id(Config { life: rules::mark(config.life, rules::NODE), ..config })
    }

    /// Like [`Self::new`], for a stack that has marked the id of the instance with its own rules.
    pub(crate) fn with_marked_id(config: Config) -> Self {
        assert!(config.piece_bytes >= PIECE_BYTES_MIN, "chunks are too small");
        let own = Origin { node: config.name.id(), life: config.life };
        let members = match &config.neighbors {
            Neighbors::Joined { address, in_group, known } => {
                let own = Member::alive(config.name.clone(), config.life, address.clone());
                Some(Members::new(Member { in_group: *in_group, ..own }, known))
            }
            Neighbors::Listed(_) | Neighbors::AllLinks => None,
        };
        Self {
            own,
            is_started: false,
            store: Store::new(&config, own),
            neighbors: NeighborTable::default(),
            members,
            missing: MissingRanges::new(config.strategy == Strategy::Direct),
            delivery: DeliveryTracker::default(),
            fifo: None,
            chunked: None,
            hot: HotRumors::default(),
            pruning: PruningSample::default(),
            news: BTreeMap::new(),
            compared: None,
            compare_at: None,
            flush_at: None,
            want_at: None,
            delivery_at: None,
            is_round_set: false,
            received: Tally::default(),
            duplicates: Tally::default(),
            repaired: Tally::default(),
            ignored: Tally::default(),
            config,
        }
    }

    /// Creates a simulated node that knows all members and the latency between them from the start.
    pub fn within(config: Config, roster: &Roster, latency: Duration) -> Self {
        let mut gossip = Self::new(config);
        gossip.members = gossip.members.map(|members| members.with_roster(roster, latency));
        gossip
    }

    /// Whether another rumor is accepted now. If not, keep it and ask again after the next input.
    ///
    /// It is refused while own rumors that no neighbour has confirmed fill half of
    /// [`Config::retention_bytes`], or while a large one is being published.
    pub fn accepts_rumors(&self) -> bool {
        self.chunked.is_none() && self.store.accepts_own()
    }

    /// Whether this node keeps the link to its contact until their member tables are equal.
    pub fn is_joining(&self) -> bool {
        self.members.as_ref().is_some_and(|members| members.contact.id().is_some())
    }

    /// The other members of the group, and the former ones that are remembered.
    pub fn group_members(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().flat_map(Members::others_of_group)
    }

    /// The live members of the joined network, this node included, in the order of their ids.
    /// There may be very many. Empty with fixed neighbours.
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().flat_map(|members| members.table.live_records())
    }

    /// The members that have died or left, as far as they are remembered.
    pub fn former_members(&self) -> impl Iterator<Item = &Member> {
        let records = self.members.iter().flat_map(|members| members.table.records.values());
        records.filter(|member| !member.is_alive())
    }

    /// For each origin, the number up to which all rumors were delivered or given up.
    pub fn settled(&self) -> impl Iterator<Item = (Origin, u64)> {
        // The chunks of an own rumor are known before the rumor is delivered.
        let chunks = self.chunked.as_ref().map_or(0, |chunked| u64::from(chunked.chunks_sent));
        let settled = self.store.settled().map(move |(origin, last)| {
            (origin, if origin == self.own { last - chunks } else { last })
        });
        settled.filter(|(_, last)| *last > 0)
    }

    /// The record of a member or former member.
    pub fn member(&self, id: NodeId) -> Option<&Member> {
        self.members.as_ref()?.get(id)
    }

    /// Whether this peer is expected to return when it is down. In a joined network, members come
    /// and go, so this holds for members of the group only.
    pub fn misses(&self, id: NodeId) -> bool {
        self.members.is_none()
            || self.member(id).is_some_and(|it| it.in_group && it.state != MemberState::Left)
    }

    /// Whether this member has left or was reported dead. Between members of the group, which all
    /// have links to each other, a missing link counts as well.
    pub fn is_gone(&self, id: NodeId) -> bool {
        let in_group = |id| self.member(id).is_some_and(|member| member.in_group);
        match self.member(id).map(|member| member.state) {
            _ if id == self.own.node => false,
            Some(MemberState::Alive) => {
                !self.neighbors.is_active(id) && in_group(id) && in_group(self.own.node)
            }
            Some(MemberState::Dead | MemberState::Left) => true,
            None => false,
        }
    }

    /// The retained rumors of the application, oldest first.
    pub fn retained(&self) -> impl Iterator<Item = &Rumor> {
        let mut retained: Vec<&Retained> = self.store.user_rumors().collect();
        retained.sort_by_key(|retained| retained.arrived);
        retained.into_iter().map(|retained| &retained.rumor)
    }

    /// The neighbour that sent this rumor. None if it was published here or is no longer retained.
    pub fn brought_by(&self, origin: Origin, sequence: u64) -> Option<NodeId> {
        self.store.get(origin, sequence)?.from
    }

    /// The current state, for status output and metrics.
    pub fn status(&self) -> Status {
        let active = self.neighbors.active();
        Status {
            neighbors: active.map(|(peer, neighbor)| (peer, neighbor.is_eager)).collect(),
            retained: self.store.retained,
            retained_bytes: self.store.retained_bytes,
            origins: self.store.origins(),
            members: self.members.as_ref().map_or(0, |members| members.live().len()),
            group: self.members.iter().flat_map(Members::group).cloned().collect(),
            gone: self.members.iter().flat_map(Members::departed_of_group).cloned().collect(),
            missing: self.missing.total(),
            received: self.received.count(),
            duplicates: self.duplicates.count(),
            repaired: self.repaired.count(),
            unconfirmed: self.store.unconfirmed() + usize::from(self.chunked.is_some()),
            ignored: self.ignored.count(),
        }
    }
}

impl Protocol for Gossip {
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Cx<'_>) {
        match input {
            Input::Start(_) => self.on_start(cx),
            Input::Message { from, message } => self.on_message(from, message, cx),
            Input::Timer(Timer::Flush) => self.on_flush(cx),
            Input::Timer(Timer::Round) => self.on_round(cx),
            Input::Timer(Timer::Want) => self.on_want_timer(cx),
            Input::Timer(Timer::AntiEntropy) => self.on_anti_entropy(cx),
            Input::Timer(Timer::Relink) => self.on_relink(cx),
            Input::Timer(Timer::Watch) => self.on_watch(cx),
            Input::Timer(Timer::Audience) => self.on_delivery_timer(cx),
            Input::Command(Command::Publish { ticket, topic, payload }) => {
                self.on_publish(ticket, topic, payload, cx);
            }
            Input::Command(Command::Follow { sequence }) => self.on_follow(sequence, cx),
            Input::Command(Command::Unfollow { sequence }) => self.delivery.unfollow(sequence),
            Input::Command(Command::Confirm) => self.on_confirm(cx),
            Input::Command(Command::InOrder(wanted)) => self.on_in_order(wanted),
            Input::Command(Command::Join { name, address }) => self.on_join(name, address, cx),
            Input::Command(Command::Absent(peer)) => self.on_absent(peer, cx),
            Input::Command(Command::Latency(latency)) => self.on_latency(latency, cx),
            Input::Command(Command::Leave) => self.on_leave(cx),
            Input::Command(Command::Forget(peer)) => self.on_forget(peer, cx),
            Input::Command(Command::AddNeighbor(peer)) => self.on_add_neighbor(peer, cx),
            Input::LinkUp(peer) => self.on_link_up(peer, cx),
            Input::LinkDown(peer) => self.on_link_down(peer, cx),
            Input::Appended(_) => {}
        }
        self.send_chunks(cx);
        self.deliver_in_order(cx);
    }
}

impl Gossip {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        assert!(!self.is_started, "a machine starts once");
        self.is_started = true;
        if self.members.is_none() {
            self.begin_stream(cx.now());
        }
        // The random phase keeps nodes that start together from comparing together.
        let interval = self.config.anti_entropy.as_nanos() as u64;
        let after = Duration::from_nanos(cx.random_below(interval.max(1)));
        self.compare_after(after, cx);
        self.start_reporting(cx);
        if self.members.as_ref().is_some_and(|members| members.live().len() > 1) {
            self.relink_soon(cx);
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        if let Message::Neighbor { hash, answer, .. } = message {
            return self.on_neighbor(from, hash, answer, cx);
        }
        if !self.note_heard(from, cx.now()) && !self.adopt(from, cx) {
            return self.ignored.add();
        }
        match message {
            Message::Neighbor { .. } => unreachable!("handled above"),
            Message::Rumor(rumor) => self.on_rumor(from, rumor, LEVELS, cx),
            Message::Delegated { level, rumor } => self.on_rumor(from, rumor, level, cx),
            Message::Rumors { origin, first, said } => {
                let said = said.into_iter().take(WANT_RUMORS);
                for (sequence, (hops, topic, payload)) in (first..u64::MAX).zip(said) {
                    let content = Content::User { topic, payload };
                    self.on_rumor(from, Rumor { origin, sequence, hops, content }, LEVELS, cx);
                }
            }
            Message::Prune => self.set_eager(from, false),
            Message::Graft => self.set_eager(from, true),
            Message::Known { origin, sequence } => self.on_known(from, origin, sequence, cx),
            Message::Hash(hash) => self.on_hash(from, hash, false, cx),
            Message::Digest { have, answer } => self.on_digest(from, have, answer, cx),
            Message::Parts { what, parts, answer } => self.on_parts(from, what, &parts, answer, cx),
            Message::Want { ranges, .. } => self.on_want(from, &ranges, cx),
            Message::Forgotten(ranges) => self.on_forgotten(from, &ranges, cx),
            Message::Members { level, members } => self.on_members(from, level, members, cx),
            Message::Table { hash, rumors, watch_me, .. } => {
                let is_report = watch_me == Some(true);
                self.on_table(from, hash, is_report, cx);
                if let Some(hash) = rumors {
                    self.on_hash(from, hash, is_report, cx);
                }
            }
            Message::Ping { member, asker } => self.on_ping(from, member, asker, cx),
            Message::Ack { member, asker } => self.on_ack(from, member, asker, cx),
            Message::WhoHeard { inquiry, level } => self.on_inquiry(from, inquiry, level, cx),
            Message::Hearers { inquiry, nodes } => self.on_receivers(from, inquiry, nodes, cx),
        }
    }
}

/// Sets a timer to `at`, unless it fires earlier anyway. `due` tracks when it fires.
fn arm(timer: Timer, due: &mut Option<Time>, at: Time, cx: &mut Cx<'_>) {
    if due.is_none_or(|due| at < due) {
        *due = Some(at);
        cx.set_timer(timer, at.since(cx.now()));
    }
}

/// Sends a message to some peers. For several peers, it is encoded once.
fn send(to: &[NodeId], message: Message, cx: &mut Cx<'_>) {
    match to {
        [] => {}
        [peer] => cx.send(*peer, message),
        peers => cx.send_many(&peers.into(), message),
    }
}

/// Sends a message to one or more peers without copying their list.
fn send_shared(to: &Arc<[NodeId]>, message: Message, cx: &mut Cx<'_>) {
    match **to {
        [peer] => cx.send(peer, message),
        _ => cx.send_many(to, message),
    }
}
