//! How long a client may take to stop its work after it has lost its lock (H11).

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
