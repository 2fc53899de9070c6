//! The member table of a joined network, and what a node derives from it: its links, the route of
//! each rumor, and the members that it watches.
//!
//! Nodes do not agree on the table. Equal tables give matching results, and a wrong table only
//! costs a repair.

mod contact;
mod delegation;
mod identity;
mod links;
mod pacing;
mod table;
mod watch;

use super::{
    MEMBERS_MAX, Member, MemberState, Message,
    neighbors::NeighborTable,
    prefix::{self, LEVELS},
};
use crate::{
    id::{InstanceId, Name, NodeId},
    time::Time,
};
use alloc::{collections::BTreeSet, string::String, sync::Arc, vec::Vec};
use contact::Contact;
use core::time::Duration;
pub(super) use delegation::Delegates;
use delegation::Delegation;
use identity::Identity;
use links::{Change, Links};
use pacing::Pacing;
pub use table::Roster;
use table::{Departed, Table};
use watch::Watch;

/// Number of former members to remember; it rises to the number of live members. A forgotten member
/// that is still alive in another node's table reappears for some seconds.
const DEPARTED_MAX: usize = 1024;

/// Latency samples to collect before the fan-out is first chosen, and between later changes. Every
/// change rebuilds links.
const FIRST_SAMPLES: u32 = 4;
const NEXT_SAMPLES: u32 = 1024;

/// The largest step between two incarnations of a member. Members raise it by one, and could not
/// refute a record with the maximum.
const INCARNATION_STEP_MAX: u64 = 1 << 32;

/// Placeholder instance of a known member that was not heard yet. Orders before every real one.
const UNKNOWN_INSTANCE: InstanceId = InstanceId(0);

/// How long a former member is dialled, to find out whether it is back.
const PROBE: Duration = Duration::from_secs(2);
/// The number of former members of the group that are always dialled.
const GROUP_PROBES: usize = 8;
/// Maximum number of former members of the group in the status.
const STATUS_MAX: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Members {
    me: NodeId,
    /// All records, including the one of this node. Simulated nodes share a table until they change
    /// it; a real node never copies it.
    pub(super) table: Arc<Table>,
    /// Whether the table never changes. See [`Roster`].
    pub(super) is_fixed: bool,
    /// Former members. Those of the group have their own list, so that others do not displace them.
    departed: Departed,
    departed_of_group: Departed,
    /// The fan-out. See [`prefix::width`].
    width: usize,
    latency_samples: u32,
    probed_until: Time,
    pub(super) contact: Contact,
    identity: Identity,
    pub(super) links: Links,
    pub(super) delegation: Delegation,
    pub(super) pacing: Pacing,
    pub(super) watch: Watch,
}

impl Members {
    /// The table of a node that knows some earlier members, and none of their instances.
    pub(super) fn new(own: Member, known: &[(Name, String)]) -> Self {
        let me = own.id();
        let mut table = Table::default();
        for (name, address) in known.iter().filter(|(name, _)| name.id() != me) {
            let member = Member::alive(name.clone(), UNKNOWN_INSTANCE, address.clone());
            table.insert(Member { in_group: true, ..member });
        }
        table.insert(own);
        Self {
            me,
            table: Arc::new(table),
            is_fixed: false,
            departed: Departed::default(),
            departed_of_group: Departed::default(),
            width: prefix::WIDTH_MIN,
            latency_samples: 0,
            probed_until: Time::ZERO,
            contact: Contact::default(),
            identity: Identity::default(),
            links: Links::default(),
            delegation: Delegation::default(),
            pacing: Pacing::default(),
            watch: Watch::default(),
        }
    }

    /// Replaces the table with the one of a simulated network, and adapts the fan-out to it.
    pub(super) fn with_roster(self, roster: &Roster, latency: Duration) -> Self {
        let table = roster.table.clone();
        assert!(table.live.contains(&self.me), "a node is a member of its own network");
        let width = prefix::width(latency, self.width);
        Self { table, is_fixed: roster.is_fixed, width, ..self }
    }

    // ---- Records ----

    pub(super) fn live(&self) -> &BTreeSet<NodeId> {
        &self.table.live
    }

    pub(super) fn get(&self, id: NodeId) -> Option<&Member> {
        self.table.records.get(&id)
    }

    pub(super) fn own(&self) -> &Member {
        self.get(self.me).expect("the own record is never forgotten")
    }

    pub(super) fn has_left(&self, id: NodeId) -> bool {
        self.get(id).is_some_and(|member| member.state == MemberState::Left)
    }

    /// The live members that have announced themselves.
    pub(super) fn announced(&self) -> impl Iterator<Item = NodeId> {
        let announced = self.table.live_records().filter(|member| member.life != UNKNOWN_INSTANCE);
        announced.map(Member::id)
    }

    /// The live members of the group.
    pub(super) fn group(&self) -> impl Iterator<Item = &Member> {
        self.table.group.iter().filter_map(|id| self.get(*id))
    }

    /// The other members of the group, and the former ones.
    pub(super) fn others_of_group(&self) -> impl Iterator<Item = &Member> {
        let others = self.table.group.iter().copied().filter(|id| *id != self.me);
        others.chain(self.departed_of_group.latest_first()).filter_map(|id| self.get(id))
    }

    /// The last members of the group that have died or left, latest first.
    pub(super) fn departed_of_group(&self) -> impl Iterator<Item = &Member> {
        self.departed_of_group.latest_first().filter_map(|id| self.get(id)).take(STATUS_MAX)
    }

    /// The hash of the member table, with the hash of all rumors if those are compared as well.
    pub(super) fn report(&self, rumors: Option<u64>, watch_me: bool) -> Message {
        let hash = self.table.hashes.total();
        Message::Table { hash, rumors, whole: false, watch_me: Some(watch_me) }
    }

    /// Whether the incarnation of this record is too far ahead to be real.
    pub(super) fn is_impossible(&self, member: &Member) -> bool {
        let known = self.get(member.id()).map_or(0, |known| known.incarnation);
        member.incarnation > known.saturating_add(INCARNATION_STEP_MAX)
    }

    /// Whether the network is full without this new member.
    pub(super) fn has_no_room_for(&self, member: &Member) -> bool {
        member.is_alive() && self.live().len() >= MEMBERS_MAX && !self.live().contains(&member.id())
    }

    /// Whether this record wins against the known one.
    pub(super) fn is_newer(&self, member: &Member) -> bool {
        !self.is_fixed && self.get(member.id()).is_none_or(|known| known.rank() < member.rank())
    }

    /// Adds a newer record of another member, and returns the one that it replaces.
    pub(super) fn replace(&mut self, member: &Member) -> Option<Member> {
        let (id, is_gone) = (member.id(), !member.is_alive());
        let before = self.get(id).cloned();
        let was_gone =
            before.as_ref().is_some_and(|it| !it.is_alive() && it.in_group == member.in_group);
        self.delegation.reset();
        Arc::make_mut(&mut self.table).insert(member.clone());
        if !(is_gone && was_gone) {
            self.departed.remove(id);
            self.departed_of_group.remove(id);
        }
        if is_gone && !was_gone {
            let limit = DEPARTED_MAX.max(self.live().len());
            let in_group = member.in_group;
            if in_group { &mut self.departed_of_group } else { &mut self.departed }.add(id);
            for departed in [&mut self.departed, &mut self.departed_of_group] {
                // The limit may have shrunk with the number of live members.
                while let Some(oldest) = departed.pop_beyond(limit) {
                    Arc::make_mut(&mut self.table).records.remove(&oldest);
                    self.links.accused.remove(&oldest);
                }
            }
        }
        before
    }

    // ---- This node ----

    /// Checks a record of this node that a peer has sent. Returns whether it has to be refuted.
    pub(super) fn dispute(&mut self, claim: &Member) -> bool {
        let own = self.own();
        let is_wrong = own.is_alive() && claim.rank() > own.rank();
        if is_wrong {
            self.identity.note(claim);
        }
        is_wrong
    }

    /// Returns the record that refutes the wrong claims, if there are any. If an older process uses
    /// the name of this node, leaves the network and returns the address of that process.
    pub(super) fn refute(&mut self) -> Option<Result<Member, String>> {
        let claim = self.identity.claim.take()?;
        let own = self.own().clone();
        if self.identity.yields_to(&claim, &own) {
            self.leave();
            return Some(Err(claim.address));
        }
        let own = Member { incarnation: claim.incarnation.saturating_add(1), ..own };
        Arc::make_mut(&mut self.table).amend(own.clone());
        Some(Ok(own))
    }

    pub(super) fn leave(&mut self) {
        let own = Member { state: MemberState::Left, ..self.own().clone() };
        Arc::make_mut(&mut self.table).amend(own);
    }

    // ---- Joining ----

    /// Joins through this node. Returns whether a link to it was wanted before.
    pub(super) fn join(&mut self, name: Name, address: String) -> bool {
        let id = name.id();
        if let Some(known) = self.get(id).filter(|known| known.life == UNKNOWN_INSTANCE) {
            // It was known by an earlier address.
            let moved = Member { address: address.clone(), ..known.clone() };
            Arc::make_mut(&mut self.table).amend(moved);
            self.links.wanted.remove(&id); // The next change requests the link again.
        }
        self.contact.current = Some((name, address));
        self.links.wanted.contains(&id)
    }

    /// Notes that a neighbour's member table is complete. Returns whether this completes joining.
    ///
    /// Only the contact completes it, because other neighbours may have joined through this node.
    /// The contact must be alive in the table: one that has left may never have been in the
    /// network, and one whose record was lost would be forgotten.
    pub(super) fn complete_join(&mut self, from: NodeId, now: Time) -> bool {
        let is_alive = self.get(from).is_some_and(Member::is_alive);
        let is_complete = is_alive && self.contact.id() == Some(from);
        if is_complete {
            self.contact.complete(from, now);
        }
        is_complete
    }

    /// Whether this node leaves a full network to make room for `other`, which started earlier.
    /// Only a node that has just joined does so. Otherwise the tables would differ forever.
    pub(super) fn gives_way_to(&self, other: &Member, now: Time) -> bool {
        self.contact.is_recent(now) && self.own().is_alive() && self.own().life > other.life
    }

    /// Whether this node needs another contact because this member is gone: it was the only one, or
    /// the former contact.
    pub(super) fn needs_contact_without(&self, id: NodeId, is_alive: bool, now: Time) -> bool {
        let is_alone = self.live().len() == 1
            || !is_alive && self.contact.recently_joined_through(now) == Some(id);
        is_alone && self.contact.id().is_none()
    }

    // ---- Links ----

    /// Reports the median latency. Returns whether the fan-out and with it the links have changed.
    pub(super) fn on_latency(&mut self, latency: Duration) -> bool {
        self.latency_samples = self.latency_samples.wrapping_add(1);
        if self.latency_samples != FIRST_SAMPLES
            && !self.latency_samples.is_multiple_of(NEXT_SAMPLES)
        {
            return false;
        }
        self.watch.latency = latency;
        let width = prefix::width(latency, self.width);
        let has_changed = core::mem::replace(&mut self.width, width) != width;
        if has_changed {
            self.delegation.reset();
        }
        has_changed
    }

    /// The links that this node needs now.
    fn needed_links(&self, is_linked: impl Fn(NodeId) -> bool) -> BTreeSet<NodeId> {
        let is_usable = |id| !self.links.is_replaced(id);
        let mut links = prefix::links(self.live(), self.me, is_usable, self.width);
        if self.own().in_group {
            links.extend(self.table.group.iter().filter(|id| **id != self.me));
        }
        let ideal = if self.links.are_all_up() {
            BTreeSet::new()
        } else {
            prefix::links(self.live(), self.me, |_| true, self.width)
        };
        // An unreachable member stays wanted until it is dead. A link to a dead member stays as
        // well: the member will refute its death.
        let is_kept = |id: &NodeId| {
            if self.live().contains(id) {
                let is_needed = !self.links.is_reachable_by_others(*id) || ideal.contains(id);
                return self.links.is_replaced(*id) && is_needed;
            }
            let is_dead = self.get(*id).is_some_and(|member| member.state == MemberState::Dead);
            is_dead && is_linked(*id)
        };
        links.extend(self.links.wanted.iter().copied().filter(is_kept));
        links.extend(self.links.probes.iter().filter(|id| self.get(**id).is_some()));
        // A member that restarts may be back in the view before it has refuted its departure, so its
        // links stay open.
        if self.own().in_group {
            links.extend(self.departed_of_group.latest_first().take(GROUP_PROBES));
        }
        links.extend(self.contact.id());
        links
    }

    /// Adapts the links to the member table.
    pub(super) fn change_links(&mut self, is_linked: impl Fn(NodeId) -> bool, now: Time) -> Change {
        let links = self.needed_links(&is_linked);
        self.delegation.reset();
        self.links.change(links, is_linked, now)
    }

    /// The name and address of a member. For the contact, the table may be out of date.
    pub(super) fn address(&self, id: NodeId) -> Option<(Name, String)> {
        let known = self.get(id).map(|member| (member.name.clone(), member.address.clone()));
        self.contact.current.clone().filter(|(name, _)| name.id() == id).or(known)
    }

    /// Chooses the former members to dial. Returns whether the links have to change.
    ///
    /// After a partition, somebody has to dial a dead member, so the dead are dialled in turn. The
    /// last former members of the group are always dialled: one that returns without its data
    /// directory may have created another group, and has to learn of this one immediately.
    pub(super) fn choose_probes(
        &mut self,
        now: Time,
        random_below: impl FnOnce(u64) -> u64,
    ) -> bool {
        if now < self.probed_until {
            return false;
        }
        let group = self.departed_of_group().take(GROUP_PROBES);
        let mut probes: Vec<NodeId> = group.map(Member::id).collect();
        let departed = self.departed.latest_first().chain(self.departed_of_group.latest_first());
        let dead = departed.filter_map(|id| self.get(id));
        let dead = dead.filter(|member| member.state == MemberState::Dead).map(Member::id);
        let dead: Vec<NodeId> = dead.filter(|id| !probes.contains(id)).collect();
        if !dead.is_empty() {
            probes.push(dead[random_below(dead.len() as u64) as usize]);
        }
        self.probed_until = now + PROBE;
        let before = core::mem::replace(&mut self.links.probes, probes);
        before != self.links.probes
    }

    /// Whether the contact cannot be reached, or has left.
    pub(super) fn has_lost_contact(&self, neighbors: &NeighborTable, now: Time) -> bool {
        let is_lost =
            |id| self.links.is_overdue(id, now) || neighbors.is_active(id) && self.has_left(id);
        self.contact.id().is_some_and(is_lost)
    }

    /// Whether this node has tried all live members and can reach none of them.
    pub(super) fn is_cut_off(&self, now: Time) -> bool {
        !self.is_fixed && self.links.is_cut_off(self.live(), now)
    }

    // ---- Neighbours ----

    /// The live members with a link, in the order of their ids.
    pub(super) fn linked(&self, neighbors: &NeighborTable) -> Vec<NodeId> {
        neighbors.active_ids().filter(|id| self.live().contains(id)).collect()
    }

    /// The members that get a message of this level from this node.
    pub(super) fn delegates(&mut self, level: u8, neighbors: &NeighborTable) -> Arc<[Delegates]> {
        if level >= LEVELS {
            return Arc::default();
        }
        if let Some(delegates) = self.delegation.delegates.get(&level) {
            return delegates.clone();
        }
        let (linked, is_lost) = (self.linked(neighbors), |id| self.links.is_replaced(id));
        let found = prefix::delegates(self.live(), self.me, level, &linked, is_lost, self.width);
        let found = found.into_iter().filter(|(_, to)| !to.is_empty());
        let delegates: Arc<[Delegates]> =
            found.map(|(level, to)| Delegates { level, to: to.into() }).collect();
        self.delegation.delegates.insert(level, delegates.clone());
        delegates
    }

    /// The neighbours that can ping a member in place of this node. Those that should have links to
    /// both come first.
    pub(super) fn helpers(&self, member: NodeId, neighbors: &NeighborTable) -> Vec<NodeId> {
        let its_links = prefix::links(self.live(), member, |_| true, self.width);
        let mut helpers: Vec<NodeId> = neighbors.active_ids().filter(|id| *id != member).collect();
        helpers.sort_by_key(|id| !its_links.contains(id));
        helpers
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{id, instance_id, name};
    use MemberState::{Alive, Dead, Left};

    fn member(number: usize, incarnation: u64, state: MemberState) -> Member {
        Member { incarnation, state, ..Member::alive(name(number), instance_id(1), "h:1".into()) }
    }

    fn own() -> Member {
        Member::alive(Name::new("me").unwrap(), instance_id(2), "h:2".into())
    }

    #[test]
    fn order_of_records_does_not_matter() {
        let records = [0, 1].map(|n| [Alive, Dead, Left].map(|state| member(1, n, state))).concat();
        for first in 0..records.len() {
            let mut members = Members::new(own(), &[]);
            let (before, after) = records.split_at(first);
            for record in after.iter().chain(before) {
                if members.is_newer(record) {
                    members.replace(record);
                }
            }
            assert_eq!(members.get(records[5].id()), Some(&records[5]));
            assert!(!members.is_newer(&records[0]));
        }
    }

    #[test]
    fn members_of_the_group_are_linked() {
        let mut members = Members::new(Member { in_group: true, ..own() }, &[]);
        for number in 0..60 {
            members.replace(&Member { in_group: number < 30, ..member(number, 0, Alive) });
        }
        let links = members.needed_links(|_| true);
        assert!((0..30).all(|n| links.contains(&id(n))));
        assert!(links.len() < 50, "{} links", links.len());
        members.replace(&Member { in_group: true, ..member(7, 0, Left) });
        assert!(members.needed_links(|_| false).contains(&id(7)), "it may restart at once");
    }

    #[test]
    fn earlier_member_is_dialled_until_it_answers() {
        let mut members = Members::new(own(), &[(name(7), "h:old".into())]);
        let known = member(7, 0, Alive);
        assert!(members.needed_links(|_| false).contains(&known.id()));
        assert_eq!(members.address(known.id()).unwrap().1, "h:old");
        assert!(members.is_newer(&known));
        members.replace(&known);
        assert_eq!(members.address(known.id()).unwrap().1, "h:1");
    }

    #[test]
    fn number_of_former_members_is_bounded() {
        let mut members = Members::new(own(), &[]);
        let size = |members: &Members| (members.table.records.len(), members.live().len());
        for number in 0..3 * DEPARTED_MAX {
            members.replace(&member(number, 0, Alive));
            members.replace(&member(number, 0, Dead));
        }
        assert_eq!(size(&members), (DEPARTED_MAX + 1, 1));
        let numbers = || 0..4 * DEPARTED_MAX;
        numbers().for_each(|number| _ = members.replace(&member(number, 1, Alive)));
        numbers().for_each(|number| _ = members.replace(&member(number, 1, Left)));
        assert_eq!(size(&members), (DEPARTED_MAX + 1, 1));
        // A member that is probed may be forgotten in the meantime.
        members.links.probes = alloc::vec![id(0)];
        assert!(members.needed_links(|_| false).is_empty());
    }
}
