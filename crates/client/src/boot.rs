//! The boot clock of the machine, which an agent and its clients share. It continues while the
//! machine sleeps, as a lease does.

use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;

#[cfg(target_os = "linux")]
const CLOCK: ClockId = ClockId::Boottime;
#[cfg(not(target_os = "linux"))]
const CLOCK: ClockId = ClockId::Monotonic;

/// How often a waiting task reads the clock. Tokio's timers stand still while the machine sleeps.
pub const POLL: Duration = Duration::from_millis(250);

/// The time since the machine was booted.
pub fn now() -> Duration {
    Duration::try_from(clock_gettime(CLOCK)).expect("the time since boot is not negative")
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
