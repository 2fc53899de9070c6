//! The boot clock of the machine, which an agent and its clients share. It continues while the
//! machine sleeps, as a lease does.

use std::time::Duration;

/// How often a waiting task reads the clock. Tokio's timers stand still while the machine sleeps.
pub const POLL: Duration = Duration::from_millis(250);

/// The time since the machine was booted.
pub fn now() -> Duration {
    roundelay::host::clock::boot_time()
}

/// A time as the API represents it.
pub fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

/// Waits until the boot clock reaches `time`.
pub async fn sleep_until(time: Duration) {
    while let Some(left) = time.checked_sub(now()).filter(|left| !left.is_zero()) {
        tokio::time::sleep(left.min(POLL)).await;
    }
}
