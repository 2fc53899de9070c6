//! Which duplicates may remove links from the tree.

use crate::{gossip::Origin, id::mix64, time::Time};
use core::time::Duration;

/// About how long a rumor takes through the network.
const TRAVERSAL: Duration = Duration::from_millis(100);

/// Selects about one of the rumors that are in flight at the same time.
///
/// Duplicates of one rumor leave a tree: they prune all links that did not deliver it first.
/// Duplicates of two rumors may split the network, and a busy network would never settle. All nodes
/// select the same rumor: the one whose hash ends in enough zeros.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct PruningSample {
    /// The number of the current interval of [`TRAVERSAL`].
    interval: u64,
    rumors: u64,
    rumors_before: u64,
}

impl PruningSample {
    /// Counts a new rumor.
    pub(super) fn count(&mut self, now: Time) {
        self.advance(now);
        self.rumors += 1;
    }

    /// Whether a duplicate of this rumor prunes the link that it came by.
    pub(super) fn contains(&mut self, origin: Origin, sequence: u64, now: Time) -> bool {
        self.advance(now);

        let in_flight = self.rumors.max(self.rumors_before).max(1).next_power_of_two();
        mix64(mix64(origin.node.raw()) ^ sequence) & (in_flight - 1) == 0
    }

    fn advance(&mut self, now: Time) {
        let interval = now.as_nanos() / TRAVERSAL.as_nanos() as u64;
        if interval == self.interval {
            return;
        }

        self.rumors_before = if interval == self.interval + 1 { self.rumors } else { 0 };
        self.rumors = 0;
        self.interval = interval;
    }
}
