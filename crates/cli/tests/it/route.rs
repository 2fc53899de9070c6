//! Clients notice neither the role of their agent nor a change of it.

mod changes;
mod failures;
mod parity;

use crate::harness::{Group, retry, wait_until};

const DATA: &str = "--data-dir $NAME";

/// The member that an agent uses, or None if it is a member itself or has none.
fn through(group: &Group, index: usize) -> Option<String> {
    group.json(index, "status")["through"].as_str().map(Into::into)
}

/// Waits until an observer has a member, and returns its name.
fn wait_through(group: &Group, index: usize) -> String {
    retry("a connection to a member", || through(group, index))
}

/// Waits until an agent is a member with a majority.
fn wait_member(group: &Group, index: usize) {
    wait_until("a promotion", || is_member(group, index));
}

fn is_member(group: &Group, index: usize) -> bool {
    let status = group.json(index, "status");
    status["through"].is_null() && status["quorum"] == true
}
