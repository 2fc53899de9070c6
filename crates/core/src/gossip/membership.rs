//! Joined networks: the member table, and what a node derives from it.
//!
//! Nodes do not agree on the table. Equal tables give matching results, and a wrong table only
//! costs a repair. [`Membership`] merges records into the table, and connects these parts:
//!
//! | part | what it knows |
//! | --- | --- |
//! | `detector`, with `watch` | the watcher of this node, and the members that are silent |
//! | `delegation` | the members that get a rumor from this node, and the rumors that they got |
//! | `topology` | which links this node needs |
//! | `links` | which links it has requested, and which of them are down |
//! | `relinking` | when it changes them |
//! | `contact` | the node through which it joins |
//! | `pacing` | how often it compares with neighbours |
//! | `load` | whether a large network is too busy for the usual pace |
//! | `members`, with `table`, `records` and `identity` | the records of all members |

mod contact;
mod delegation;
mod detector;
mod identity;
mod links;
mod load;
mod members;
mod pacing;
mod records;
mod relinking;
mod sharing;
mod table;
mod topology;
mod watch;

use super::{
    Event, Member, MemberState, Message, Origin, Rumor, Timer,
    effects::{Cx, send_shared},
    neighbors::NeighborTable,
    prefix::LEVELS,
    shared::Shared,
    store::Store,
};
use crate::{
    id::{Name, NodeId},
    time::Time,
};
use alloc::{string::String, sync::Arc, vec::Vec};
use contact::Contact;
use core::time::Duration;
pub(super) use delegation::Delegates;
use delegation::Delegation;
use detector::Detector;
pub(super) use detector::{answer_ping, relay_ack};
use links::Links;
use load::{LARGE, Load};
pub(super) use members::Members;
use members::Refutation;
use pacing::{ALERT_INTERVAL, Pacing};
pub use sharing::SharedTables;
pub use table::Roster;
use topology::Topology;

/// Maximum number of member records in a message.
pub(super) const RECORDS_MAX: usize = 512;

/// The state of a node in a joined network.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Membership {
    detector: Detector,
    delegation: Delegation,
    topology: Topology,
    links: Links,
    contact: Contact,
    pacing: Pacing,
    load: Load,
    members: Members,
}

impl Membership {
    pub(super) fn new(own: Member, known: &[(Name, String)], anti_entropy: Duration) -> Self {
        Self {
            detector: Detector::new(anti_entropy),
            delegation: Delegation::default(),
            topology: Topology::new(),
            links: Links::default(),
            contact: Contact::default(),
            pacing: Pacing::default(),
            load: Load::default(),
            members: Members::new(own, known),
        }
    }

    /// Replaces the table with the one of a simulated network, and adapts the fan-out to it.
    pub(super) fn use_roster(&mut self, roster: &Roster, latency: Duration) {
        self.members.use_roster(roster);
        self.topology.adapt_width(latency);
    }

    pub(super) fn share_table(&mut self, tables: &mut SharedTables) {
        self.members.share_table(tables);
    }

    pub(super) fn start(&mut self, cx: &mut Cx<'_>) {
        self.detector.start(&self.members, cx);
        if self.members.live().len() > 1 {
            self.relink_soon(cx);
        }
    }

    pub(super) fn members(&self) -> &Members {
        &self.members
    }

    pub(super) fn check_invariants(&self) {
        let me = self.members.me();
        assert!(!self.links.is_wanted(me), "a node wants no link to itself");
        assert_ne!(self.contact.id(), Some(me), "a node is not its own contact");

        self.detector.check_invariants(&self.members);
        self.delegation.check_invariants();
        self.topology.check_invariants();
        self.links.check_invariants();
        self.members.check_invariants();
    }

    // ---- Joining and leaving ----

    pub(super) fn is_joining(&self) -> bool {
        self.contact.id().is_some()
    }

    /// Joins the network of this node.
    pub(super) fn join(
        &mut self,
        name: Name,
        address: String,
        neighbors: &NeighborTable,
        cx: &mut Cx<'_>,
    ) {
        let id = name.id();
        if id == self.members.me() {
            // The address is the one of this node, or belongs to an older process of the same name.
            return cx.emit(Event::NameTaken { address });
        }

        // A contact that was given up is still a neighbour for a moment. Without a record, nothing would keep its link.
        let is_dropped = self.contact.is_searching() && self.members.get(id).is_none();
        if neighbors.is_active(id) && !self.members.has_left(id) && !is_dropped {
            return; // Their member tables are compared already.
        }

        if self.members.correct_address(id, &address) {
            self.links.request_again(id);
        }
        self.contact.begin(name.clone(), address.clone(), cx.now());

        if self.links.is_wanted(id) {
            cx.emit(Event::LinkWanted { name, address });
        }
        self.relink(neighbors, cx); // The link that was used to ask for the name may still be up.
    }

    /// A neighbour has sent its member table, or has the same one. This may complete joining.
    ///
    /// Only the contact completes it, because other neighbours may have joined through this node.
    /// The contact must be alive in the table: one that has left may never have been in the
    /// network, and one whose record was lost would be forgotten.
    pub(super) fn on_table_complete(&mut self, from: NodeId, cx: &mut Cx<'_>) {
        if self.contact.id() == Some(from) && self.members.get(from).is_some_and(Member::is_alive) {
            self.contact.complete(from, cx.now());
            self.relink_soon(cx);
        }
    }

    pub(super) fn leave(&mut self, neighbors: &NeighborTable, cx: &mut Cx<'_>) {
        self.members.leave();

        let own = self.members.own().clone();
        self.spread(0, &[own], neighbors, cx);
    }

    pub(super) fn set_in_group(
        &mut self,
        in_group: bool,
        neighbors: &NeighborTable,
        cx: &mut Cx<'_>,
    ) {
        if self.members.own().in_group == in_group {
            return;
        }
        self.members.set_in_group(in_group);

        let own = self.members.own().clone();
        self.spread(0, &[own], neighbors, cx);
        self.relink_soon(cx);
        self.relink_for_group(cx);
    }

    pub(super) fn remember(&mut self, name: Name, address: String) {
        self.members.remember(name, address);
    }

    /// An operator knows that this former member does not return. It counts as departed everywhere,
    /// until it announces itself again.
    pub(super) fn forget(&mut self, peer: NodeId, shared: &mut Shared, cx: &mut Cx<'_>) {
        self.members.forget_remembered(peer);
        if !self.members.is_gone(peer, &shared.neighbors) {
            return;
        }

        // Former members are dialed, so the record also takes the node out of the group. Only a higher incarnation
        // replaces the record of a node that has left. A node that returns refutes it.
        if let Some(known) = self.members.get(peer).filter(|known| known.in_group) {
            let incarnation = known.incarnation.saturating_add(1);
            let record =
                Member { incarnation, state: MemberState::Left, in_group: false, ..known.clone() };
            self.merge(&record, shared, cx);
            self.relink_soon(cx);
        }

        // The record is spread even if it was known here: comparisons cover only live members.
        let left = self.declare(&[peer], MemberState::Left, shared, cx);
        self.spread(0, &left, &shared.neighbors, cx);
    }

    // ---- Records ----

    /// Merges records and forwards the new ones. Level [`LEVELS`] marks a part of a member table.
    /// `name_stream` gets rumor 0 of each stream that has waited for the name of its member.
    pub(super) fn on_members(
        &mut self,
        from: NodeId,
        level: u8,
        mut records: Vec<Member>,
        shared: &mut Shared,
        cx: &mut Cx<'_>,
        mut name_stream: impl FnMut(Rumor, &mut Shared, &mut Cx<'_>),
    ) {
        let is_table = level == LEVELS;
        let is_full = records.len() >= RECORDS_MAX;

        // A member that comes or goes concerns few others in a large network. Most of them only pass its record on.
        let size = self.members.live().len();
        let is_alarming = records.iter().any(|member| self.is_alarming(member));
        let is_routine = size > LARGE && !is_table && !is_alarming;

        records.retain(|member| {
            if !self.merge(member, shared, cx) {
                return false;
            }

            if member.is_alive() && shared.store.lacks_record(member.origin()) {
                name_stream(member.stream_record(), shared, cx);
            }
            if !is_routine {
                self.relink_soon(cx);
            }
            true
        });
        let news = records;

        self.note_arrivals(size, cx.now());

        let has_more = is_full && !news.is_empty();
        if is_table && let Some(delay) = self.links.await_table(from, has_more) {
            cx.set_timer(Timer::Relink, delay);
        }

        if !news.is_empty() {
            self.spread(level, &news, &shared.neighbors, cx);
            if is_routine {
                self.relink_if_needed(&shared.neighbors, cx);
            } else {
                self.alert(shared, cx);
            }
        }
        if !has_more && news.iter().any(|member| member.in_group) {
            self.relink_for_group(cx);
        }

        if is_table {
            self.on_table_complete(from, cx);
        }
    }

    /// Whether this record reports the death of a member that may have had rumors for this node.
    fn is_alarming(&self, member: &Member) -> bool {
        member.state == MemberState::Dead
            && (!self.is_frugal() || self.links.is_wanted(member.id()))
    }

    /// Counts the members that have arrived since the network had this size.
    fn note_arrivals(&mut self, before: usize, now: Time) {
        let size = self.members.live().len();
        if size <= before {
            return;
        }

        if self.is_joining() {
            self.load.on_first_table(size, now);
        } else {
            self.load.on_arrivals(size - before, size, now);
        }
    }

    /// Marks a new stream as ended if its instance is not running, so that it can be retired.
    pub(super) fn note_stream(&self, origin: Origin, store: &mut Store) {
        if !self.members.instance(origin).is_some_and(Member::is_alive) {
            store.note_ended(origin);
        }
    }

    /// Marks members as dead or departed. Returns their new records.
    fn declare(
        &mut self,
        ids: &[NodeId],
        state: MemberState,
        shared: &mut Shared,
        cx: &mut Cx<'_>,
    ) -> Vec<Member> {
        let known = ids.iter().filter_map(|id| self.members.get(*id));
        let records: Vec<Member> = known.map(|known| Member { state, ..known.clone() }).collect();

        for member in &records {
            if self.merge(member, shared, cx) {
                self.relink_soon(cx);
            }
        }
        records
    }

    /// Adds a record to the table. Returns whether it has changed, so that the links must follow.
    fn merge(&mut self, member: &Member, shared: &mut Shared, cx: &mut Cx<'_>) -> bool {
        if self.members.is_impossible(member) {
            shared.ignore();
            return false;
        }

        if member.id() == self.members.me() {
            if self.members.dispute(member) {
                self.alert(shared, cx);
            }
            return false;
        }

        if self.members.has_no_room_for(member) {
            if self.gives_way_to(member, cx.now()) {
                self.members.leave();
                cx.emit(Event::NetworkFull);
            }
            return false;
        }

        if !self.members.is_newer(member) {
            return false;
        }

        let replaced = self.members.replace(member);
        self.delegation.reset();
        for id in replaced.forgotten {
            self.links.forget(id);
        }

        self.on_member_changed(member, replaced.before.as_ref(), shared, cx);
        note_instances(member, replaced.before.as_ref(), &mut shared.store);
        true
    }

    /// Whether this node leaves a full network to make room for `other`, which started earlier.
    /// Only a node that has just joined does so. Otherwise the tables would differ forever.
    fn gives_way_to(&self, other: &Member, now: Time) -> bool {
        let own = self.members.own();
        self.contact.is_recent(now) && own.is_alive() && own.life > other.life
    }

    /// Reacts to a record that has changed the member table.
    fn on_member_changed(
        &mut self,
        member: &Member,
        before: Option<&Member>,
        shared: &Shared,
        cx: &mut Cx<'_>,
    ) {
        let id = member.id();
        let was_alive = before.is_some_and(Member::is_alive);
        let is_dead = member.state == MemberState::Dead;

        if member.is_alive() {
            self.links.on_announced(id, self.load.patience(cx.now()), cx.now());
        }

        let was_dead =
            |before: &Member| before.state == MemberState::Dead && before.life == member.life;
        if member.is_alive() && before.is_some_and(was_dead) {
            self.load.on_strain(self.members.known(), cx.now());
        }

        let has_moved = before.is_some_and(|before| before.address != member.address);
        if has_moved && self.links.is_wanted(id) {
            let address = member.address.clone();
            cx.emit(Event::LinkWanted { name: member.name.clone(), address });
        }

        if member.is_alive() != was_alive {
            cx.emit(Event::Member(member.clone()));
        }
        if was_alive && self.needs_contact_after(member, cx.now()) {
            cx.emit(Event::ContactWanted);
        }

        if is_dead && shared.neighbors.is_active(id) {
            // It still has a link, so let it refute the record.
            cx.send(id, Message::Members { level: LEVELS, members: alloc::vec![member.clone()] });
        }
        if is_dead && was_alive {
            self.delegation.redirect(id, &self.members, shared, cx);
            self.detector.on_death(&self.members, &shared.neighbors, cx);
        }
    }

    /// Whether this record takes away the only other member, or the former contact.
    fn needs_contact_after(&self, member: &Member, now: Time) -> bool {
        let is_alone = self.members.live().len() == 1;
        let was_contact = self.contact.recently_joined_through(now) == Some(member.id());
        !self.is_joining() && (is_alone || was_contact && !member.is_alive())
    }

    /// Forwards records like a rumor of this level.
    fn spread(&mut self, level: u8, news: &[Member], neighbors: &NeighborTable, cx: &mut Cx<'_>) {
        // The receiver takes `LEVELS` for a repair and compares its table, which only a small network can afford.
        // `LEVELS - 1` also ends the forwarding.
        let level_max = if self.members.live().len() > LARGE { LEVELS - 1 } else { LEVELS };

        for Delegates { level, to } in &*self.delegates(level, neighbors) {
            let level = (*level).min(level_max);

            for part in news.chunks(RECORDS_MAX) {
                send_shared(to, Message::Members { level, members: part.to_vec() }, cx);
            }
        }
    }

    // ---- Prefix delegation ----

    /// Sends a rumor to the members that forward it.
    pub(super) fn delegate(
        &mut self,
        rumor: &Rumor,
        level: u8,
        neighbors: &NeighborTable,
        cx: &mut Cx<'_>,
    ) {
        let delegates = self.delegates(level, neighbors);
        self.delegation.send(rumor, &delegates, cx);
        self.pacing.on_forwarded(cx.now());
    }

    /// The members that get a message of this level from this node.
    pub(super) fn delegates(&mut self, level: u8, neighbors: &NeighborTable) -> Arc<[Delegates]> {
        let width = self.topology.width();
        self.delegation.delegates(level, width, &self.members, &self.links, neighbors)
    }

    /// Discards the cached delegates, because a link goes up or down.
    pub(super) fn reset_routes(&mut self) {
        self.delegation.reset();
    }

    // ---- Silent members ----

    pub(super) fn watcher(&self) -> Option<NodeId> {
        self.detector.watcher()
    }

    /// Whether this member has missed a ping.
    pub(super) fn is_unresponsive(&self, id: NodeId) -> bool {
        self.detector.is_unresponsive(id)
    }

    /// Notes a sign of life from a member.
    pub(super) fn note_alive(&mut self, id: NodeId, now: Time) {
        self.detector.note_alive(id, now);
        self.contact.note_alive(id, now);
    }

    /// Starts or stops expecting reports from a member.
    pub(super) fn expect_reports(&mut self, from: NodeId, expected: bool, now: Time) {
        self.detector.expect_reports(from, expected, now);
    }

    /// Reports to the watcher, pings silent members, and declares those dead that never answer.
    pub(super) fn on_watch(&mut self, shared: &mut Shared, cx: &mut Cx<'_>) {
        self.detector.set_patience(self.load.ping_patience(cx.now()));

        let is_report_due = self.detector.on_timer(cx.now());
        if is_report_due {
            let with_rumors = self.pacing.reports_rumors(cx.now());
            let rumors = if with_rumors { Some(shared.store.hash()) } else { None };
            self.detector.report(rumors, &self.members, &shared.neighbors, cx);
        }

        let width = self.topology.width();
        let dead = self.detector.ping_suspects(width, &self.members, &shared.neighbors, cx);
        if !dead.is_empty() {
            let news = self.declare(&dead, MemberState::Dead, shared, cx);
            self.spread(0, &news, &shared.neighbors, cx);
            self.alert(shared, cx);
        }

        for id in dead {
            self.detector.suspect_next(id, &self.members, &shared.neighbors, cx.now());
        }
        self.detector.arm(cx);
    }

    /// A member has answered a ping of this node, directly or through a helper.
    pub(super) fn on_ack(&mut self, member: NodeId, cx: &mut Cx<'_>) {
        self.detector.note_alive(member, cx.now());

        if self.links.on_reachable(member, cx.now()) {
            self.delegation.reset();
            self.relink_soon(cx);
        }
    }

    // ---- Unreachable members ----

    /// The machine of this peer has refused a connection.
    pub(super) fn on_absent(&mut self, peer: NodeId, shared: &mut Shared, cx: &mut Cx<'_>) {
        if self.members.is_live(peer) && self.links.on_refused(peer) {
            // At the end of this batch, because many members may have died together.
            shared.compare_after(Duration::ZERO, cx);
        }
    }

    /// Reports dead members, refutes wrong claims about this node, and looks for lost members. Runs
    /// with each regular comparison. Returns the time until the next check, if it is needed soon.
    pub(super) fn check_members(
        &mut self,
        shared: &mut Shared,
        cx: &mut Cx<'_>,
    ) -> Option<Duration> {
        let now = cx.now();
        if self.has_lost_contact(&shared.neighbors, now) {
            self.contact.give_up();
            cx.emit(Event::ContactWanted);
            self.relink_soon(cx);
        }

        let mut news = Vec::new();
        match self.members.refute(&shared.neighbors) {
            Some(Refutation::Record(own)) => news.push(own),
            Some(Refutation::NameTaken { address }) => cx.emit(Event::NameTaken { address }),
            None => {}
        }

        // If this check is late, messages from others are late as well.
        let delay = shared.comparison_delay(now);
        self.links.expire(delay, now);
        let is_overloaded = self.load.on_timer(delay, self.members.live().len(), now);
        if is_overloaded && self.is_frugal() {
            self.load.on_overload(now);
        }

        // A node without neighbours is probably cut off itself, so it reports no deaths.
        let is_alone = shared.neighbors.is_alone();
        if !is_alone && !self.members.is_fixed() {
            let overdue = self.links.overdue(self.members.live(), now);
            news.extend(self.declare(&overdue.dead, MemberState::Dead, shared, cx));
            self.ask_about(&overdue.unreachable, &shared.neighbors, cx);
        }

        if !news.is_empty() {
            self.spread(0, &news, &shared.neighbors, cx);
            self.alert(shared, cx);
        }
        self.look_for_members(is_alone, cx);
        if self.links.has_deferred() {
            self.relink_soon(cx);
        }

        let next_comparison = self.pacing.alert_interval(self.load.is_rush(now), cx);
        next_comparison.into_iter().chain(self.links.next_answer(now)).min()
    }

    /// Whether the contact cannot be reached, hangs, or has left.
    fn has_lost_contact(&self, neighbors: &NeighborTable, now: Time) -> bool {
        let Some(id) = self.contact.id() else { return false };
        let is_useless = self.contact.is_silent(now) || self.members.has_left(id);
        self.links.is_overdue(id, now) || neighbors.is_active(id) && is_useless
    }

    /// Asks all neighbours to ping these members: this is rare, and few may have a link to them.
    fn ask_about(&mut self, unreachable: &[NodeId], neighbors: &NeighborTable, cx: &mut Cx<'_>) {
        self.links.await_answers(unreachable, cx.now() + self.detector.ping_timeout());

        for id in unreachable {
            detector::ping(*id, usize::MAX, self.topology.width(), &self.members, neighbors, cx);
        }
    }

    /// Dials former members. Asks for another contact if no member can be reached: all may have
    /// left, and new members do not know this node.
    fn look_for_members(&mut self, is_alone: bool, cx: &mut Cx<'_>) {
        let is_cut_off = is_alone
            && !self.members.is_fixed()
            && self.links.is_cut_off(self.members.live(), cx.now());
        if is_cut_off && self.contact.begin_search() {
            cx.emit(Event::ContactWanted);
        }

        if self.topology.choose_probes(&self.members, cx) {
            self.relink_soon(cx);
        }
    }

    // ---- The pace of comparisons ----

    /// Whether neighbours compare more often now.
    pub(super) fn is_alert(&self, now: Time) -> bool {
        self.pacing.is_alert(now)
    }

    /// Whether news spreads slowly now, because a large network is under load.
    pub(super) fn is_rush(&self, now: Time) -> bool {
        self.load.is_rush(now)
    }

    pub(super) fn is_overloaded(&self, now: Time) -> bool {
        self.load.is_overloaded(now)
    }

    /// Whether this node saves messages because its network is large.
    pub(super) fn is_frugal(&self) -> bool {
        self.members.live().len() > LARGE
    }

    /// Whether all neighbours are told of a repaired rumor. During a rush, most such rumors were only late. Each
    /// announcement would cause further requests for them, and comparisons find those that are lost.
    pub(super) fn announces_repairs(&self, now: Time) -> bool {
        !(self.is_frugal() && self.is_rush(now))
    }

    /// Returns whether this node may begin to compare its member table with a different one.
    pub(super) fn admits_comparison(&mut self, now: Time) -> bool {
        self.is_joining() || self.load.admits_comparison(now)
    }

    /// Whether the comparison of rumors, which is due after each `interval`, has to wait.
    pub(super) fn postpones(&mut self, interval: Duration, now: Time) -> bool {
        self.pacing.postpones(interval, self.watcher().is_some(), now)
    }

    /// Compares with neighbours more often for a while, because members or links have changed.
    fn alert(&mut self, shared: &mut Shared, cx: &mut Cx<'_>) {
        if self.pacing.alert(cx.now()) {
            shared.compare_after(ALERT_INTERVAL, cx);
        }
    }
}

/// Tells the store which instance of a member is running, and which has ended.
fn note_instances(member: &Member, before: Option<&Member>, store: &mut Store) {
    if let Some(before) = before
        && before.life != member.life
    {
        store.note_ended(before.origin());
    }

    if member.is_alive() {
        store.note_running(member.origin());
    } else {
        store.note_ended(member.origin());
    }
}
