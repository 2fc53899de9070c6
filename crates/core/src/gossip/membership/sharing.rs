//! Lets simulated nodes share their member tables again after a change.

use super::table::Table;
use alloc::{sync::Arc, vec::Vec};

/// The different member tables of a simulated network. Each change reaches all nodes, so there are few at any time.
#[derive(Debug, Default)]
pub struct SharedTables(Vec<Arc<Table>>);

impl SharedTables {
    /// Replaces a table that only one node has with an equal one of other nodes, or offers it to them.
    pub(super) fn share(&mut self, table: &mut Arc<Table>) {
        if Arc::strong_count(table) > 1 {
            return;
        }

        self.0.retain(|known| Arc::strong_count(known) > 1);
        let hash = table.hashes().total();
        match self.0.iter().find(|known| known.hashes().total() == hash && **known == *table) {
            Some(known) => *table = Arc::clone(known),
            None => self.0.push(Arc::clone(table)),
        }
    }
}
