//! The member table, with derived data that is updated record by record: no change requires a
//! search through all members. There may be a hundred thousand.

use super::records::Records;
use crate::{
    gossip::{Member, hash_tree::HashTree},
    id::{NodeId, hash_words},
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The records of all members, and of some former ones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Table {
    records: Records,
    /// Most changes leave this as it is, so copies of a table share it.
    live: Arc<BTreeSet<NodeId>>,
    /// The live members of the group.
    group: BTreeSet<NodeId>,
    /// The hashes of the live members' records.
    hashes: HashTree,
}

impl Table {
    pub(super) fn records(&self) -> &Records {
        &self.records
    }

    pub(super) fn live(&self) -> &BTreeSet<NodeId> {
        &self.live
    }

    pub(super) fn group(&self) -> impl Iterator<Item = NodeId> {
        self.group.iter().copied()
    }

    pub(super) fn hashes(&self) -> &HashTree {
        &self.hashes
    }

    /// Adds or replaces the record of a member.
    pub(super) fn insert(&mut self, member: Member) {
        let is_live = member.is_alive();
        self.put(member, is_live);
    }

    /// Replaces a record without changing whether the member counts as live, as a leaving node
    /// does.
    pub(super) fn amend(&mut self, member: Member) {
        let is_live = self.live.contains(&member.id());
        self.put(member, is_live);
    }

    /// Removes the record of a former member.
    pub(super) fn forget(&mut self, id: NodeId) {
        debug_assert!(!self.live.contains(&id), "only former members are forgotten");
        self.records.remove(id);
    }

    pub(super) fn check_invariants(&self) {
        assert!(self.group.len() <= self.live.len(), "the members of the group are live");
    }

    fn put(&mut self, member: Member, is_live: bool) {
        let id = member.id();
        let was_live = self.live.contains(&id);
        if is_live && !was_live {
            Arc::make_mut(&mut self.live).insert(id);
        } else if was_live && !is_live {
            Arc::make_mut(&mut self.live).remove(&id);
        }

        if is_live && member.in_group {
            self.group.insert(id);
        } else {
            self.group.remove(&id);
        }

        let after = if is_live { hash(&member) } else { 0 };
        let before = match self.records.insert(id, member) {
            Some(replaced) if was_live => hash(&replaced),
            _ => 0,
        };
        self.hashes.change(id, before, after);
    }
}

/// Covers the fields that distinguish two records of a live member.
fn hash(member: &Member) -> u64 {
    let instance = member.life.0;
    hash_words([member.id().raw(), instance as u64 ^ (instance >> 64) as u64, member.incarnation])
}

/// Dead and departed members, in the order of their reports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Departed {
    order: BTreeMap<u64, NodeId>,
    positions: BTreeMap<NodeId, u64>,
}

impl Departed {
    pub(super) fn len(&self) -> usize {
        self.order.len()
    }

    pub(super) fn add(&mut self, id: NodeId) {
        let position = self.order.last_key_value().map_or(0, |(last, _)| last + 1);
        self.order.insert(position, id);
        self.positions.insert(id, position);
    }

    /// Removes and returns the earliest member if there are more than `limit`.
    pub(super) fn pop_beyond(&mut self, limit: usize) -> Option<NodeId> {
        if self.len() <= limit {
            return None;
        }

        let oldest = *self.order.values().next()?;
        self.remove(oldest);
        Some(oldest)
    }

    pub(super) fn remove(&mut self, id: NodeId) {
        if let Some(position) = self.positions.remove(&id) {
            self.order.remove(&position);
        }
    }

    pub(super) fn latest_first(&self) -> impl Iterator<Item = NodeId> {
        self.order.values().rev().copied()
    }

    pub(super) fn check_invariants(&self, table: &Table) {
        assert_eq!(self.order.len(), self.positions.len(), "a former member is listed once");

        if let Some(latest) = self.latest_first().next() {
            assert!(!table.live.contains(&latest), "a former member is not live");
            assert!(table.records.get(latest).is_some(), "a former member has a record");
        }
    }
}

/// The members of a simulated network that know each other from the start. With a table per node,
/// the memory for `n` nodes would grow with the square of `n`.
#[derive(Clone, Debug)]
pub struct Roster {
    pub(super) table: Arc<Table>,
    pub(super) is_fixed: bool,
}

impl Roster {
    /// The network of these members. If it is fixed, the table never changes, and dead members only
    /// count as unreachable.
    pub fn new(members: impl IntoIterator<Item = Member>, is_fixed: bool) -> Self {
        let mut table = Table::default();
        for member in members {
            table.insert(member);
        }

        Self { table: Arc::new(table), is_fixed }
    }
}
