//! Reports a `--lease` that has no effect, and a `--ttl` that is too short.

use crate::args::Lease;
use roundelay::Limits;
use roundelay_agent_core::timing::renewal_pause;
use roundelay_client::description::{Description, observed};
use roundelay_program::output::exactly;
use std::time::Duration;

/// Renewals wait until the group has removed a silent member, which takes up to this many heartbeats.
const REMOVAL_HEARTBEATS: u32 = 5;

/// Says so if a command with this time to live would be stopped when another machine fails. The lease of the group is
/// zero while it is unknown.
pub fn short_ttl(ttl: Duration, grace: Option<Duration>, lease_ms: u64) -> Option<String> {
    let lease = if lease_ms == 0 { Lease::DEFAULT } else { Duration::from_millis(lease_ms) };
    let removal = REMOVAL_HEARTBEATS * Limits::default().heartbeat.min(lease / 4);

    // The failure may come just before a renewal, and SIGTERM comes before the time is over.
    let needed = |ttl: Duration| {
        (renewal_pause(ttl) + removal).saturating_add(grace.unwrap_or(lease.min(ttl) / 5))
    };
    if ttl >= needed(ttl) {
        return None;
    }

    let mut times = (needed(ttl).as_secs()..=u64::MAX).map(Duration::from_secs);
    let enough = times.find(|ttl| *ttl >= needed(*ttl))?.as_secs();
    Some(format!(
        "with this --ttl, the command can be stopped when another machine freezes or loses power; use at least {enough}s"
    ))
}

/// Says so if the `--lease` of an agent differs from the lease of its group. That is zero while it is unknown.
pub(crate) fn ignored_lease(own_ms: Option<u64>, group_ms: u64) -> Option<Description> {
    let own = exactly(own_ms.filter(|ms| *ms != group_ms && group_ms > 0)?);
    let group = exactly(group_ms);

    let observation = format!(
        "--lease {own} has no effect, because the group keeps the lease of {group} with which it was created"
    );
    let remedy =
        format!("Set it to {group}; `roundelay lock --ttl` and --grace give a command more time");
    Some(observed(observation).with_remedy(remedy))
}
