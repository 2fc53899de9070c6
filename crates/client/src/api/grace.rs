//! How long a client may take to stop its work after it has lost its lock (H11).

use roundelay::Limits;
use std::time::Duration;

/// How long a leaving agent gives clients that have not asked for more.
pub const STOP_GRACE: Duration = Duration::from_secs(2);
/// The last part of that time, which is for killing a command that has not ended.
pub const KILL_TIME: Duration = Duration::from_millis(200);

/// How long a leaving agent waits for a client with this grace period.
pub fn stop_time(grace: Duration) -> Duration {
    // The event takes a moment to reach the client, perhaps through an observer.
    STOP_GRACE.max(grace + 2 * KILL_TIME)
}

/// The longest grace period that a lease allows.
///
/// The period has to begin that long before the deadline. A healthy lock may be two heartbeats short of a whole lease.
/// Half of the rest is left for delays, so that they do not stop the command.
pub fn longest(lease: Duration) -> Duration {
    (lease / 2).saturating_sub(Limits::default().heartbeat).max(lease / 4)
}

/// Refuses a grace period that the lease does not allow.
pub fn check(grace: Duration, lease: Duration) -> Result<(), String> {
    let longest = longest(lease);
    if grace <= longest {
        return Ok(());
    }

    let needed = (2 * (grace + Limits::default().heartbeat)).min(4 * grace);
    Err(format!(
        "a grace period of {grace:?} is too long, because the work has to end before the lease of {lease:?} expires; \
         use at most {longest:?}, or a group that was created with --lease {needed:?} or more"
    ))
}
