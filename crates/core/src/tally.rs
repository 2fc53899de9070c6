//! Counters for display.

use core::hash::{Hash, Hasher};

/// A counter that no decision depends on. All tallies are equal and have the same hash, so that the model
/// checker treats states as equal that differ only in their counters.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Tally(u64);

impl Tally {
    pub(crate) fn add(&mut self) {
        self.0 += 1;
    }

    pub(crate) fn add_many(&mut self, count: u64) {
        self.0 += count;
    }

    pub(crate) fn count(self) -> u64 {
        self.0
    }
}

impl PartialEq for Tally {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Tally {}

impl Hash for Tally {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}
