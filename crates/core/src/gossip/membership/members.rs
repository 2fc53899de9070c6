//! The records of all members, and the rules by which one record replaces another.

use super::{
    identity::Identity,
    sharing::SharedTables,
    table::{Departed, Roster, Table},
};
use crate::{
    gossip::{
        MEMBERS_MAX, Member, MemberState, Message, Origin, hash_tree::HashTree,
        neighbors::NeighborTable,
    },
    id::{InstanceId, Name, NodeId},
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    string::String,
    sync::Arc,
    vec::Vec,
};
use core::ops::RangeInclusive;

/// Number of former members to remember; it rises to the number of live members. A forgotten member
/// that is still alive in another node's table reappears for some seconds.
const DEPARTED_MAX: usize = 1024;

/// The largest step between two incarnations of a member. Members raise it by one, and could not
/// refute a record with the maximum.
const INCARNATION_STEP_MAX: u64 = 1 << 32;

/// Placeholder instance of a known member that has not announced itself. It is the smallest one.
const UNKNOWN_INSTANCE: InstanceId = InstanceId(0);

/// Maximum number of former members of the group in the status.
const STATUS_MAX: usize = 64;

impl Member {
    /// Whether the record comes from the member, and not from the memory of an earlier run of this node.
    pub fn is_announced(&self) -> bool {
        self.life != UNKNOWN_INSTANCE
    }
}

/// The member table of one node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Members {
    me: NodeId,
    /// All records, including the one of this node. Simulated nodes share a table until they change
    /// it; a real node never copies it.
    table: Arc<Table>,
    /// Whether the table never changes. See [`Roster`].
    is_fixed: bool,
    /// Former members. Those of the group have their own list, so that others do not displace them.
    departed: Departed,
    departed_of_group: Departed,
    /// The nodes that an earlier run of this node knew, and that the table lacks. They count as dead, but no other node
    /// hears of that, because they may be running.
    remembered: BTreeMap<NodeId, Member>,
    identity: Identity,
}

/// The records that a new one has removed from the table.
pub(super) struct Replaced {
    /// The earlier record of the same member.
    pub(super) before: Option<Member>,
    /// The former members that there is no room for any more.
    pub(super) forgotten: Vec<NodeId>,
}

/// How a node reacts to wrong claims about itself.
pub(super) enum Refutation {
    /// It spreads this record.
    Record(Member),
    /// It has left the network, because another process at this address uses its name.
    NameTaken { address: String },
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
            remembered: BTreeMap::new(),
            identity: Identity::default(),
        }
    }

    /// Replaces the table with the one of a simulated network.
    pub(super) fn use_roster(&mut self, roster: &Roster) {
        self.table = roster.table.clone();
        self.is_fixed = roster.is_fixed;
        assert!(self.is_live(self.me), "a node is a member of its own network");
    }

    pub(super) fn share_table(&mut self, tables: &mut SharedTables) {
        tables.share(&mut self.table);
    }

    // ---- Look-ups ----

    pub(super) fn me(&self) -> NodeId {
        self.me
    }

    pub(super) fn is_fixed(&self) -> bool {
        self.is_fixed
    }

    /// The number of live and former members.
    pub(super) fn known(&self) -> usize {
        self.table.records().len()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.live().len() >= MEMBERS_MAX
    }

    pub(crate) fn get(&self, id: NodeId) -> Option<&Member> {
        self.table.records().get(id)
    }

    /// The record of this instance. None if the table has another instance of its node.
    pub(crate) fn instance(&self, origin: Origin) -> Option<&Member> {
        self.get(origin.node).filter(|member| member.life == origin.life)
    }

    pub(super) fn own(&self) -> &Member {
        self.get(self.me).expect("the own record is never forgotten")
    }

    pub(super) fn address(&self, id: NodeId) -> Option<(Name, String)> {
        self.get(id).map(|member| (member.name.clone(), member.address.clone()))
    }

    pub(crate) fn is_live(&self, id: NodeId) -> bool {
        self.live().contains(&id)
    }

    pub(super) fn is_dead(&self, id: NodeId) -> bool {
        self.get(id).is_some_and(|member| member.state == MemberState::Dead)
    }

    pub(super) fn has_left(&self, id: NodeId) -> bool {
        self.get(id).is_some_and(|member| member.state == MemberState::Left)
    }

    /// Whether another member has left or died, or lacks the link that the group requires.
    pub(crate) fn is_gone(&self, id: NodeId, neighbors: &NeighborTable) -> bool {
        if id == self.me {
            return false;
        }

        let Some(member) = self.get(id) else { return false };
        !member.is_alive() || !neighbors.is_active(id) && member.in_group && self.own().in_group
    }

    pub(crate) fn hashes(&self) -> &HashTree {
        self.table.hashes()
    }

    /// The hash of the member table, with the hash of all rumors if those are compared as well.
    pub(crate) fn report(&self, rumors: Option<u64>, watch_me: bool) -> Message {
        let hash = self.hashes().total();
        Message::Table { hash, rumors, whole: false, watch_me: Some(watch_me) }
    }

    // ---- Lists ----

    pub(crate) fn live(&self) -> &BTreeSet<NodeId> {
        self.table.live()
    }

    /// The live members with a link, in the order of their ids.
    pub(super) fn linked(&self, neighbors: &NeighborTable) -> Vec<NodeId> {
        neighbors.active_ids().filter(|id| self.is_live(*id)).collect()
    }

    /// The records of the live members, in the order of their ids.
    pub(crate) fn live_records(&self) -> impl Iterator<Item = &Member> {
        let live = self.table.records().iter().filter(|(id, _)| self.is_live(**id));
        live.map(|(_, member)| member)
    }

    pub(crate) fn former_records(&self) -> impl Iterator<Item = &Member> {
        self.table.records().iter().map(|(_, member)| member).filter(|member| !member.is_alive())
    }

    pub(crate) fn remembered(&self) -> impl Iterator<Item = &Member> {
        self.remembered.values()
    }

    /// The records of the live and former members with these ids.
    pub(crate) fn records_among(
        &self,
        ids: RangeInclusive<NodeId>,
    ) -> impl Iterator<Item = &Member> {
        self.table.records().among(ids)
    }

    /// The live members that have announced themselves.
    pub(crate) fn announced(&self) -> impl Iterator<Item = NodeId> {
        self.live_records().filter(|member| member.is_announced()).map(Member::id)
    }

    /// The members that were reported dead: latest first, and those of the group after the others.
    pub(super) fn dead(&self) -> impl Iterator<Item = NodeId> {
        let departed = self.departed.latest_first().chain(self.departed_of_group());
        departed.filter(|id| self.is_dead(*id))
    }

    /// The live members of the group.
    pub(crate) fn group(&self) -> impl Iterator<Item = &Member> {
        self.table.group().filter_map(|id| self.get(id))
    }

    /// The live members of the group, without this node.
    pub(super) fn peers_of_group(&self) -> impl Iterator<Item = NodeId> {
        self.table.group().filter(|id| *id != self.me)
    }

    /// The members of the group that have died or left, latest first.
    pub(super) fn departed_of_group(&self) -> impl Iterator<Item = NodeId> {
        self.departed_of_group.latest_first()
    }

    /// The other members of the group, and the former ones.
    pub(crate) fn others_of_group(&self) -> impl Iterator<Item = &Member> {
        self.peers_of_group().chain(self.departed_of_group()).filter_map(|id| self.get(id))
    }

    /// The last members of the group that have died or left, as the status lists them.
    pub(crate) fn gone_of_group(&self) -> impl Iterator<Item = &Member> {
        self.departed_of_group().filter_map(|id| self.get(id)).take(STATUS_MAX)
    }

    // ---- Records of others ----

    /// Whether the incarnation of this record is too far ahead to be real.
    pub(super) fn is_impossible(&self, member: &Member) -> bool {
        let known = self.get(member.id()).map_or(0, |known| known.incarnation);
        member.incarnation > known.saturating_add(INCARNATION_STEP_MAX)
    }

    /// Whether the network is full without this new member.
    pub(super) fn has_no_room_for(&self, member: &Member) -> bool {
        member.is_alive() && self.is_full() && !self.is_live(member.id())
    }

    /// Whether this record wins against the known one.
    pub(super) fn is_newer(&self, member: &Member) -> bool {
        !self.is_fixed && self.get(member.id()).is_none_or(|known| known.rank() < member.rank())
    }

    /// Adds a newer record of another member.
    pub(super) fn replace(&mut self, member: &Member) -> Replaced {
        let id = member.id();
        debug_assert_ne!(id, self.me, "only this node changes its own record");
        debug_assert!(self.is_newer(member), "the rank of a record only grows");

        let before = self.get(id).cloned();
        Arc::make_mut(&mut self.table).insert(member.clone());
        self.forget_remembered(id);

        // A member that stays departed keeps its place in the list.
        let was_in_same_list = before
            .as_ref()
            .is_some_and(|before| !before.is_alive() && before.in_group == member.in_group);
        if member.is_alive() || !was_in_same_list {
            self.departed.remove(id);
            self.departed_of_group.remove(id);
        }

        let has_departed = !member.is_alive() && !was_in_same_list;
        let forgotten = if has_departed { self.add_departed(member) } else { Vec::new() };
        Replaced { before, forgotten }
    }

    /// Notes a node that an earlier run of this node knew, unless the table has it.
    pub(super) fn remember(&mut self, name: Name, address: String) {
        let id = name.id();
        if self.get(id).is_none() && self.remembered.len() < DEPARTED_MAX {
            let member = Member::alive(name, UNKNOWN_INSTANCE, address);
            self.remembered.insert(id, Member { state: MemberState::Dead, ..member });
        }
    }

    pub(super) fn forget_remembered(&mut self, id: NodeId) {
        self.remembered.remove(&id);
    }

    /// Changes the address of a member that is known only from an earlier run of this node. Returns
    /// whether this is such a member.
    pub(super) fn correct_address(&mut self, id: NodeId, address: &str) -> bool {
        let Some(known) = self.instance(Origin { node: id, life: UNKNOWN_INSTANCE }) else {
            return false;
        };

        let moved = Member { address: address.into(), ..known.clone() };
        Arc::make_mut(&mut self.table).amend(moved);
        true
    }

    // ---- The record of this node ----

    /// Checks a record of this node that a peer has sent. Returns whether it has to be refuted.
    pub(super) fn dispute(&mut self, claim: &Member) -> bool {
        let own = self.own();
        let is_wrong = own.is_alive() && claim.rank() > own.rank();

        if is_wrong {
            self.identity.note(claim);
        }
        is_wrong
    }

    /// Reacts to the wrong claims since the last call, if there are any.
    pub(super) fn refute(&mut self, neighbors: &NeighborTable) -> Option<Refutation> {
        let claim = self.identity.take_claim()?;
        let own = self.own().clone();
        let is_admitted = self.is_linked_to_most_of_group(neighbors);

        if self.identity.yields_to(&claim, &own, is_admitted) {
            self.leave();
            return Some(Refutation::NameTaken { address: claim.address });
        }

        let own = Member { incarnation: claim.incarnation.saturating_add(1), ..own };
        Arc::make_mut(&mut self.table).amend(own.clone());
        Some(Refutation::Record(own))
    }

    pub(super) fn set_in_group(&mut self, in_group: bool) {
        let incarnation = self.own().incarnation + 1;
        let own = Member { incarnation, in_group, ..self.own().clone() };
        Arc::make_mut(&mut self.table).amend(own);
    }

    pub(super) fn leave(&mut self) {
        let own = Member { state: MemberState::Left, ..self.own().clone() };
        Arc::make_mut(&mut self.table).amend(own);
    }

    pub(super) fn check_invariants(&self) {
        assert!(self.is_live(self.me), "a node counts itself as live, even when it leaves");
        self.table.check_invariants();

        for departed in [&self.departed, &self.departed_of_group] {
            departed.check_invariants(&self.table);
            assert!(departed.len() <= self.departed_max(), "former members are limited");
        }

        let listed = self.live().len() + self.departed.len() + self.departed_of_group.len();
        assert!(listed <= self.table.records().len(), "live and former members have records");
    }

    /// Whether this node has links to most other members of the group. One that was wrongly reported dead counts, too.
    fn is_linked_to_most_of_group(&self, neighbors: &NeighborTable) -> bool {
        let linked = self.others_of_group().filter(|it| neighbors.is_active(it.id())).count();
        let unlinked = self.peers_of_group().filter(|id| !neighbors.is_active(*id)).count();
        linked > unlinked
    }

    /// Lists a member as departed. Returns the earlier ones that are forgotten to make room.
    fn add_departed(&mut self, member: &Member) -> Vec<NodeId> {
        if member.in_group {
            self.departed_of_group.add(member.id());
        } else {
            self.departed.add(member.id());
        }

        // The limit may have shrunk with the number of live members, so both lists are checked.
        let limit = self.departed_max();
        let mut forgotten = Vec::new();
        for departed in [&mut self.departed, &mut self.departed_of_group] {
            while let Some(oldest) = departed.pop_beyond(limit) {
                Arc::make_mut(&mut self.table).forget(oldest);
                forgotten.push(oldest);
            }
        }
        forgotten
    }

    fn departed_max(&self) -> usize {
        DEPARTED_MAX.max(self.live().len())
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::testing::{instance_id, name};
    use MemberState::{Alive, Dead, Left};

    pub(crate) fn member(number: usize, incarnation: u64, state: MemberState) -> Member {
        Member { incarnation, state, ..Member::alive(name(number), instance_id(1), "h:1".into()) }
    }

    pub(crate) fn own() -> Member {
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
    fn number_of_former_members_is_bounded() {
        let mut members = Members::new(own(), &[]);
        let size = |members: &Members| (members.table.records().len(), members.live().len());

        for number in 0..3 * DEPARTED_MAX {
            members.replace(&member(number, 0, Alive));
            members.replace(&member(number, 0, Dead));
        }
        assert_eq!(size(&members), (DEPARTED_MAX + 1, 1));

        for state in [Alive, Left] {
            for number in 0..4 * DEPARTED_MAX {
                members.replace(&member(number, 1, state));
            }
        }
        assert_eq!(size(&members), (DEPARTED_MAX + 1, 1));
    }

    #[test]
    #[should_panic(expected = "a former member is not live")]
    fn invariants_detect_a_live_member_among_the_departed() {
        let mut members = Members::new(own(), &[]);
        members.replace(&member(1, 0, Alive));

        members.departed.add(name(1).id());

        members.check_invariants();
    }
}
