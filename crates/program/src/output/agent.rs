//! The texts that both an agent and its commands print: about other groups, drains and holders.

use crate::text::{escape, lasting};
use roundelay_client::api::v1;
use serde::Serialize;
use std::fmt;

/// The most holders that a message names.
const HOLDERS_MAX: usize = 3;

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

impl From<v1::OtherGroup> for OtherGroup {
    fn from(v1::OtherGroup { name, address }: v1::OtherGroup) -> Self {
        Self { name: Some(name).filter(|name| !name.is_empty()), address }
    }
}

/// The locks that an agent waits for before it leaves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct DrainLine {
    pub locks: Vec<String>,
    /// The time until the agent stops the commands.
    pub left_ms: Option<u64>,
}

impl fmt::Display for DrainLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let locks = escape(&self.locks.join(", "));
        match self.left_ms {
            _ if locks.is_empty() => write!(f, "draining: all locks are released"),
            None => write!(f, "draining: waiting for the commands that hold {locks}"),
            Some(0) => {
                write!(f, "draining: the time is over; stopping the commands that hold {locks}")
            }
            Some(ms) => {
                let left = lasting(ms.next_multiple_of(1000));
                write!(f, "draining: waiting up to {left} for the commands that hold {locks}")
            }
        }
    }
}

impl From<v1::Draining> for DrainLine {
    fn from(v1::Draining { locks, left_ms }: v1::Draining) -> Self {
        Self { locks, left_ms: Some(left_ms) }
    }
}

/// Describes the holders, if there are any: "held by web2 for 3 min; 1 other client waits".
pub fn describe_holders(answer: &v1::HoldersResponse) -> Option<String> {
    let v1::HoldersResponse { holders, waiting, .. } = answer;
    if holders.is_empty() {
        return None;
    }

    let describe =
        |holder: &v1::LockHolder| format!("by {} for {}", holder.member, lasting(holder.held_ms()));
    let mut parts: Vec<String> = holders.iter().take(HOLDERS_MAX).map(describe).collect();
    if holders.len() > HOLDERS_MAX {
        parts.push(format!("and by {} more", holders.len() - HOLDERS_MAX));
    }

    let waiting = match waiting {
        0 => String::new(),
        1 => "; 1 other client waits".into(),
        many => format!("; {many} other clients wait"),
    };
    Some(format!("held {}{waiting}", parts.join(", ")))
}
