//! The member table, with derived data that is updated record by record: no change requires a search through all
//! members. There may be a hundred thousand.

use crate::{
    gossip::{Member, MemberState, hash_tree::HashTree},
    id::{NodeId, hash_words},
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use core::ops::{Deref, DerefMut, RangeInclusive};

/// The records of all members, and of some former ones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::gossip) struct Table {
    records: BTreeMap<NodeId, Member>,
    live: BTreeSet<NodeId>,
    /// The living members of the group.
    group: BTreeSet<NodeId>,
    /// The hashes of the living members' records.
    hashes: HashTree,
}

impl Table {
    pub(in crate::gossip) fn get(&self, id: NodeId) -> Option<&Member> {
        self.records.get(&id)
    }

    /// All records, in the order of the ids.
    pub(in crate::gossip) fn records(&self) -> impl Iterator<Item = &Member> {
        self.records.values()
    }

    /// The records of these ids.
    pub(in crate::gossip) fn among(
        &self,
        ids: RangeInclusive<NodeId>,
    ) -> impl Iterator<Item = &Member> {
        self.records.range(ids).map(|(_, member)| member)
    }

    /// The records of the living members, in the order of the ids.
    pub(in crate::gossip) fn living(&self) -> impl Iterator<Item = &Member> {
        self.records.iter().filter(|(id, _)| self.live.contains(id)).map(|(_, member)| member)
    }

    /// The ids of the living members.
    pub(in crate::gossip) fn live(&self) -> &BTreeSet<NodeId> {
        &self.live
    }

    /// The ids of the living members of the group.
    pub(in crate::gossip) fn group(&self) -> &BTreeSet<NodeId> {
        &self.group
    }

    pub(in crate::gossip) fn hashes(&self) -> &HashTree {
        &self.hashes
    }

    /// Adds or replaces the record of a member.
    pub(in crate::gossip) fn insert(&mut self, member: Member) {
        let is_live = member.state == MemberState::Alive;
        self.put(member, is_live);
    }

    /// Replaces a record without changing whether the member counts as living. A node that is leaving is still here.
    pub(super) fn amend(&mut self, member: Member) {
        let is_live = self.live.contains(&member.id());
        self.put(member, is_live);
    }

    fn put(&mut self, member: Member, is_live: bool) {
        let id = member.id();
        let was_live = if is_live { !self.live.insert(id) } else { self.live.remove(&id) };
        if is_live && member.in_group {
            self.group.insert(id);
        } else {
            self.group.remove(&id);
        }
        let after = if is_live { hash(&member) } else { 0 };
        let before = self.records.insert(id, member).filter(|_| was_live);
        self.hashes.change(id, before.as_ref().map_or(0, hash), after);
    }

    /// Forgets a former member.
    pub(super) fn forget(&mut self, id: NodeId) {
        self.records.remove(&id);
    }
}

/// Covers the fields that distinguish two records of a living member.
fn hash(Member { name, life, incarnation, .. }: &Member) -> u64 {
    hash_words([name.id().raw(), life.0 as u64 ^ (life.0 >> 64) as u64, *incarnation])
}

/// A table that several simulated nodes can share. A node that changes it gets its own copy. A real node shares
/// nothing and copies nothing.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct SharedTable(Arc<Table>);

impl SharedTable {
    pub(super) fn new(table: Table) -> Self {
        Self(Arc::new(table))
    }
}

impl Deref for SharedTable {
    type Target = Table;

    fn deref(&self) -> &Table {
        &self.0
    }
}

impl DerefMut for SharedTable {
    fn deref_mut(&mut self) -> &mut Table {
        Arc::make_mut(&mut self.0)
    }
}

/// The members of a simulated network that know each other from the start. With a table per node, the memory for `n`
/// nodes would grow with the square of `n`.
#[derive(Clone, Debug)]
pub struct Roster {
    pub(super) table: SharedTable,
    pub(super) is_fixed: bool,
}

impl Roster {
    /// The network of these members. If it is fixed, the table never changes, and dead members only count as
    /// unreachable.
    pub fn new(members: impl IntoIterator<Item = Member>, is_fixed: bool) -> Self {
        let mut table = Table::default();
        members.into_iter().for_each(|member| table.insert(member));
        Self { table: SharedTable::new(table), is_fixed }
    }
}
