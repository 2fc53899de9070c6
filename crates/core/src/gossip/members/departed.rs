//! Members that have died or left.

use crate::id::NodeId;
use alloc::collections::BTreeMap;

/// Dead and departed members, in the order of their reports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Departed {
    order: BTreeMap<u64, NodeId>,
    positions: BTreeMap<NodeId, u64>,
}

impl Departed {
    pub(super) fn add(&mut self, id: NodeId) {
        let position = self.order.last_key_value().map_or(0, |(last, _)| last + 1);
        self.order.insert(position, id);
        self.positions.insert(id, position);
    }

    /// Removes and returns the earliest member if there are more than `limit`.
    pub(super) fn pop_beyond(&mut self, limit: usize) -> Option<NodeId> {
        let oldest = *self.order.values().next().filter(|_| self.order.len() > limit)?;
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
}
