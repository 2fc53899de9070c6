//! The texts about agents that were told to join a group, but have one of their own.

use crate::text::escape;
use serde::Serialize;
use std::fmt;

/// A node of another group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OtherGroup {
    pub name: Option<String>,
    pub address: String,
}

impl OtherGroup {
    /// Explains why the agent `stray`, whose `--join` leads to this node, does not work.
    pub fn stops(&self, stray: &str) -> String {
        let stray = escape(stray);
        format!(
            "{stray} has a group of its own, but its --join leads to a different group ({self}), so it grants no \
             locks and sends no messages. If the other group is the one to keep, run this on {stray}: roundelay \
             join. Otherwise remove that address from --join, and restart the agent"
        )
    }

    /// Explains that this node tries to join through an agent of the own group.
    pub fn calls(&self) -> String {
        let name = self.name.as_deref().map_or_else(|| "that machine".into(), escape);
        format!(
            "{self} is in a different group, although its --join leads to this one. If this group is the one to \
             keep, run this on {name}: roundelay join"
        )
    }
}

impl fmt::Display for OtherGroup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.name.as_deref().map_or_else(|| "a node".into(), escape);
        write!(f, "{name} at {}", escape(&self.address))
    }
}
