//! An item for a handler, and its runs so far.

use super::batch::Item;
use roundelay::host::random;

#[derive(Clone)]
pub(super) struct Task {
    pub(super) item: Item,
    pub(super) failures: u64,
    /// Whether the item is an earlier value that the subscriber has asked for, and that no newer one may replace.
    pub(super) counts_as_message: bool,
    /// A random number, which tells equal changes of a machine apart.
    pub(super) nonce: u64,
}

impl Task {
    pub(super) fn new(item: Item) -> Self {
        Self { item, failures: 0, counts_as_message: false, nonce: random::number() }
    }

    /// Whether a newer item can take the place of this one.
    pub(super) fn is_replaceable(&self) -> bool {
        self.item.state_key().is_some() && !self.counts_as_message
    }
}
