//! Lets a simulator run thousands of stacks. With a member table each, their memory would grow with the square.

use super::{Config, Stack};
use crate::gossip::{Roster, SharedTables};
use core::time::Duration;

impl Stack {
    /// Creates a simulated stack that knows all members of its network and the latency between them from the start.
    pub fn within(config: Config, roster: &Roster, latency: Duration) -> Self {
        let mut stack = Self::new(config);
        if let Some(gossip) = &mut stack.gossip {
            gossip.machine.use_roster(roster, latency);
        }
        stack
    }

    /// Uses the member table of other simulated stacks if it is equal. The behaviour of this stack stays the same.
    pub fn share_table(&mut self, tables: &mut SharedTables) {
        if let Some(gossip) = &mut self.gossip {
            gossip.machine.share_table(tables);
        }
    }
}
