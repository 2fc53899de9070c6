//! The gossip protocol of one node: its parts, and what drivers can ask it.

use super::{
    Config, Heard, Member, MemberState, Neighbors, Origin, PIECE_BYTES_MIN, Roster, Rumor,
    SharedTables, Status,
    anti_entropy::AntiEntropy,
    delivery::Delivery,
    effects::Cx,
    forwarding::Forwarding,
    membership::{Members, Membership},
    neighbors::Neighbor,
    publisher::Publisher,
    receipts::Receipts,
    repair::Repair,
    sequences::SequenceSet,
    shared::Shared,
    store::Retained,
};
use crate::{
    id::{InstanceId, NodeId},
    rules,
    time::Time,
};
use alloc::vec::Vec;
use bytes::Bytes;
use core::time::Duration;

/// The gossip protocol of one node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Gossip {
    pub(super) publisher: Publisher,
    pub(super) receipts: Receipts,
    pub(super) anti_entropy: AntiEntropy,
    pub(super) forwarding: Forwarding,
    pub(super) delivery: Delivery,
    pub(super) repair: Repair,
    /// Only in a joined network.
    pub(super) membership: Option<Membership>,
    pub(super) shared: Shared,
}

impl Gossip {
    /// Creates a node that has not started.
    pub fn new(config: Config) -> Self {
        Self::keeping_id(Config { life: rules::current(config.life), ..config })
    }

    /// Like [`Self::new`], but leaves the id of the instance as it is, which a replay needs.
    pub(crate) fn keeping_id(config: Config) -> Self {
        assert!(config.piece_bytes >= PIECE_BYTES_MIN, "chunks are too small");

        let membership = match &config.neighbors {
            Neighbors::Joined { address, in_group, known } => {
                let own = Member::alive(config.name.clone(), config.life, address.clone());
                let own = Member { in_group: *in_group, ..own };
                Some(Membership::new(own, known, config.anti_entropy))
            }
            Neighbors::Listed(_) | Neighbors::AllLinks => None,
        };

        Self {
            publisher: Publisher::default(),
            receipts: Receipts::new(),
            anti_entropy: AntiEntropy::default(),
            forwarding: Forwarding::new(),
            delivery: Delivery::new(),
            repair: Repair::new(config.strategy),
            membership,
            shared: Shared::new(config),
        }
    }

    /// Creates a simulated node that knows all members and the latency between them from the start.
    pub fn within(config: Config, roster: &Roster, latency: Duration) -> Self {
        let mut gossip = Self::new(config);
        gossip.use_roster(roster, latency);
        gossip
    }

    pub(crate) fn use_roster(&mut self, roster: &Roster, latency: Duration) {
        if let Some(membership) = &mut self.membership {
            membership.use_roster(roster, latency);
        }
    }

    pub(crate) fn share_table(&mut self, tables: &mut SharedTables) {
        if let Some(membership) = &mut self.membership {
            membership.share_table(tables);
        }
    }

    // ---- Rumors ----

    /// Whether another rumor is accepted now. If not, keep it and ask again after the next input.
    ///
    /// It is refused while own rumors that no neighbour has confirmed fill half of
    /// [`Config::retention_bytes`], or while a large one is being published.
    pub fn accepts_rumors(&self) -> bool {
        self.publisher.accepts_rumors(&self.shared.store)
    }

    /// The numbers from the first own rumor that no neighbour has confirmed to the last own one.
    pub fn unconfirmed_span(&self) -> core::ops::Range<u64> {
        let end = self.shared.store.own_end();
        self.shared.store.first_unconfirmed().unwrap_or(end)..end
    }

    /// The origin of the own rumors.
    pub fn own_origin(&self) -> Origin {
        self.shared.own
    }

    /// The origin of this instance, if its rumors are delivered here.
    pub fn origin_of(&self, instance: InstanceId) -> Option<Origin> {
        self.shared.store.named().find(|origin| origin.life == instance)
    }

    /// The number after the consecutive rumors from `first` on that the receipts of one linked neighbour list.
    pub fn receipt_end(&self, origin: Origin, first: u64) -> u64 {
        let streams = self.shared.neighbors.active().filter_map(|(_, it)| it.receipt(origin));
        let spans = streams.map(|has| has.span(first)).filter(|(has_first, _)| *has_first);
        spans.map(|(_, last)| last + 1).max().unwrap_or(first)
    }

    /// The number after the last known rumor of a stream.
    pub(crate) fn known_end(&self, origin: Origin) -> u64 {
        self.shared.store.known(origin).map_or(0, SequenceSet::end)
    }

    /// The number after the last own rumor that this neighbour is known to have.
    pub(crate) fn own_end_at(&self, peer: NodeId) -> u64 {
        self.shared.neighbors.get(peer).map_or(0, |neighbor| neighbor.own_end(self.shared.own))
    }

    pub(crate) fn stores_rumors(&self) -> bool {
        self.shared.store.retained() > 0
    }

    /// Whether this node knows nobody who could confirm a rumor. A dead member counts, because it may return.
    pub(crate) fn knows_nobody(&self) -> bool {
        self.shared.neighbors.is_alone()
            && !self.is_joining()
            && self.live_count() <= 1
            && self.remembered().next().is_none()
            && self.former_members().all(|member| member.state == MemberState::Left)
    }

    /// Whether the own rumors of a joined network have to wait for confirmations, because they fill their memory.
    pub(crate) fn is_full(&self) -> bool {
        !self.shared.store.accepts_own()
            && !self.publisher.is_sending_chunks()
            && self.shared.is_joined()
    }

    /// Lets all own rumors expire like those of other nodes.
    pub(crate) fn stop_keeping_own(&mut self) {
        self.shared.store.confirm_all();
    }

    /// Lets a delivered rumor use the memory of a payload that the node already has, if the two are equal.
    pub(crate) fn share_payload(&mut self, heard: &mut Heard, known: &Bytes) {
        if heard.payload == known {
            heard.payload = known.clone();
            self.shared.store.share_payload(heard.origin, heard.sequence, known.clone());
        }
    }

    /// For each origin, the number up to which all rumors were delivered or given up.
    pub fn settled(&self) -> impl Iterator<Item = (Origin, u64)> {
        // The chunks of an own rumor are known before the rumor is delivered.
        let chunks = self.publisher.chunks_sent();
        let settled = self.shared.store.settled().map(move |(origin, last)| {
            (origin, if origin == self.shared.own { last - chunks } else { last })
        });

        settled.filter(|(_, last)| *last > 0)
    }

    /// Whether all neighbours that respond have shown all their rumors, and none of these is missing here.
    pub(crate) fn has_caught_up(&self) -> bool {
        let neighbors = self.shared.neighbors.active().map(|(_, neighbor)| neighbor);
        let has_compared = neighbors.filter(|it| it.is_responsive()).all(Neighbor::has_compared);
        has_compared && !self.misses_rumors()
    }

    /// Whether this peer is a neighbour, and has shown all its rumors since its link came up.
    pub(crate) fn has_compared_with(&self, peer: NodeId) -> bool {
        self.shared.neighbors.get(peer).is_some_and(|it| it.is_active() && it.has_compared())
    }

    pub(crate) fn misses_rumors(&self) -> bool {
        self.repair.missing().total() > 0
    }

    /// The retained rumors of the application, oldest first.
    pub fn retained(&self) -> impl Iterator<Item = &Rumor> {
        let mut retained: Vec<&Retained> = self.shared.store.user_rumors().collect();
        retained.sort_by_key(|retained| retained.arrived);
        retained.into_iter().map(|retained| &retained.rumor)
    }

    /// The neighbour that sent this rumor. None if it was published here or is no longer retained.
    pub fn brought_by(&self, origin: Origin, sequence: u64) -> Option<NodeId> {
        self.shared.store.get(origin, sequence)?.from
    }

    // ---- Members ----

    /// Whether this node keeps the link to its contact until their member tables are equal.
    pub fn is_joining(&self) -> bool {
        self.membership.as_ref().is_some_and(Membership::is_joining)
    }

    /// The live members of the joined network, this node included, in the order of their ids.
    /// There may be very many. Empty with fixed neighbours.
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.table().into_iter().flat_map(Members::live_records)
    }

    /// The number of live members, this node included.
    pub(crate) fn live_count(&self) -> usize {
        self.table().map_or(0, |members| members.live().len())
    }

    /// The live members that take part in a group.
    pub(crate) fn live_group(&self) -> impl Iterator<Item = &Member> {
        self.table().into_iter().flat_map(Members::group)
    }

    /// Tells all members whether this node takes part in the group from now on.
    pub(crate) fn set_in_group(&mut self, in_group: bool, cx: &mut Cx<'_>) {
        if let Some(membership) = &mut self.membership {
            membership.set_in_group(in_group, &self.shared.neighbors, cx);
        }
    }

    /// The members that have died or left, as far as they are remembered.
    pub fn former_members(&self) -> impl Iterator<Item = &Member> {
        self.table().into_iter().flat_map(Members::former_records)
    }

    /// The nodes of [`super::Command::Remember`] that this instance has not heard of.
    pub fn remembered(&self) -> impl Iterator<Item = &Member> {
        self.table().into_iter().flat_map(Members::remembered)
    }

    /// The other members of the group, and the former ones that are remembered.
    pub fn group_members(&self) -> impl Iterator<Item = &Member> {
        self.table().into_iter().flat_map(Members::others_of_group)
    }

    /// The last members of the group that were reported dead.
    pub(crate) fn dead_of_group(&self) -> impl Iterator<Item = NodeId> {
        let gone = self.table().into_iter().flat_map(Members::gone_of_group);
        gone.filter(|member| member.state == MemberState::Dead).map(Member::id)
    }

    /// The record of a member or former member.
    pub fn member(&self, id: NodeId) -> Option<&Member> {
        self.table()?.get(id)
    }

    /// Whether this peer is expected to return when it is down. In a joined network, members come
    /// and go, so this holds for members of the group only.
    pub fn misses(&self, id: NodeId) -> bool {
        let Some(members) = self.table() else { return true };
        members.get(id).is_some_and(|member| member.in_group && member.state != MemberState::Left)
    }

    /// Whether this member has left or was reported dead. Between members of the group, which all
    /// have links to each other, a missing link counts as well.
    pub fn is_gone(&self, id: NodeId) -> bool {
        self.table().is_some_and(|members| members.is_gone(id, &self.shared.neighbors))
    }

    /// Whether this peer has missed a ping, or counts as dead.
    pub fn is_silent(&self, peer: NodeId) -> bool {
        let Some(membership) = &self.membership else { return false };
        membership.is_unresponsive(peer) || self.is_gone(peer)
    }

    /// Whether news about members spreads slowly now, because a large network is under load.
    pub(crate) fn is_under_load(&self, now: Time) -> bool {
        self.membership.as_ref().is_some_and(|membership| membership.is_rush(now))
    }

    /// Whether the timers of this node are late, in a large network.
    pub(crate) fn is_overloaded(&self, now: Time) -> bool {
        self.membership.as_ref().is_some_and(|membership| membership.is_overloaded(now))
    }

    /// Whether this node saves messages because its network is large.
    pub(crate) fn is_frugal(&self) -> bool {
        self.membership.as_ref().is_some_and(Membership::is_frugal)
    }

    /// Whether gossip detects a failure of this peer, so that the two need no heartbeats. That
    /// holds in a joined network, unless one of them is in the group.
    pub fn monitors(&self, peer: NodeId) -> bool {
        let Some(members) = self.table() else { return false };
        let is_outside_group = |id| members.get(id).is_some_and(|member| !member.in_group);

        is_outside_group(self.shared.own.node)
            && is_outside_group(peer)
            && self.shared.neighbors.get(peer).is_some_and(Neighbor::has_joined)
    }

    /// The current state, for status output and metrics.
    pub fn status(&self) -> Status {
        let Shared { store, neighbors, counters, .. } = &self.shared;
        let members = self.table();

        Status {
            neighbors: neighbors.active().map(|(id, peer)| (id, peer.is_eager())).collect(),
            retained: store.retained(),
            retained_bytes: store.retained_bytes(),
            origins: store.origins(),
            members: members.map_or(0, |members| members.live().len()),
            group: members.into_iter().flat_map(Members::group).cloned().collect(),
            gone: members.into_iter().flat_map(Members::gone_of_group).cloned().collect(),
            missing: self.repair.missing().total(),
            received: counters.received.count(),
            duplicates: counters.duplicates.count(),
            repaired: counters.repaired.count(),
            unconfirmed: store.unconfirmed() + usize::from(self.publisher.is_sending_chunks()),
            ignored: counters.ignored.count(),
        }
    }

    /// Panics if the state is inconsistent. The cost grows with neither the members nor the rumors.
    pub(super) fn check_invariants(&self) {
        let shared = &self.shared;
        assert_eq!(self.membership.is_some(), shared.is_joined(), "a joined network has members");

        shared.check_invariants();
        self.publisher.check_invariants(shared);
        self.forwarding.check_invariants(shared);
        self.delivery.check_invariants(shared);
        self.repair.check_invariants();
        if let Some(membership) = &self.membership {
            membership.check_invariants();
        }
    }

    /// The member table of a joined network.
    fn table(&self) -> Option<&Members> {
        self.membership.as_ref().map(Membership::members)
    }
}
