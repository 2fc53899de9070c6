//! Recognizes waits that do not end by themselves (`docs/outages.md`).

pub use crate::under_lock::LOCK;

use crate::{api::v1::member::State, calls::members, connection::Agent};
use std::env;

/// The environment variable with the locks of all enclosing commands, one per line.
pub const LOCKS: &str = "ROUNDELAY_LOCKS";

/// Whether a command that has started this process holds this lock.
pub fn is_enclosing_lock(name: &str) -> bool {
    [LOCK, LOCKS].into_iter().flat_map(env::var).any(|locks| locks.lines().any(|it| it == name))
}

/// Returns the reason if a message waits for more nodes than its group has.
pub async fn excess_audience(agent: &Agent, nodes: u64) -> Option<String> {
    let members = members(agent).await.ok()?.members;
    let known = members.iter().filter(|it| it.state() != State::Left).count() as u64;

    (nodes > known).then(|| {
        format!("it needs {nodes} agents, but the group has only {known}, so this may wait forever")
    })
}
