//! Warns of a `--lease` that has no effect, or that a later group could forget.

use crate::{args::Lease, group::GroupState, health::ignored_lease};
use roundelay_program::output::{Output, exactly};
use std::sync::Arc;

/// Waits until the agent knows the lease of its group, and prints what applies.
pub(super) async fn report(own: Lease, group: Arc<GroupState>, is_stateless: bool, output: Output) {
    tokio::select! {
        () = group.joined() => {}
        _ = group.route.upstream().connected() => {}
    }
    let lease = group.lease();
    let lease_ms = lease.as_millis() as u64;

    // An agent without a data directory may create the next group, and then waits by its own setting.
    if is_stateless && lease > Lease::DEFAULT && group.route.upstream_if_observing().is_none() {
        let lease = exactly(lease_ms);
        let text = format!(
            "warning: with --in-memory, the group forgets its lease of {lease} when all agents restart, and a \
             shorter one could let two commands hold one lock; give every agent --lease {lease}, or a data directory"
        );
        output.stderr_line(text).await;
    }
    if let Some(ignored) = ignored_lease(own.chosen_ms(), lease_ms) {
        output.stderr_line(format!("warning: {}", ignored.text)).await;
    }
}
