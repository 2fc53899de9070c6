//! The clocks of the machine. For an interval within one process, use Tokio's `Instant`.

use std::{
    sync::LazyLock,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tokio::time::Instant;

/// Reads the time of day, which can jump.
pub fn wall_time() -> SystemTime {
    return_if_simulated!(process => process.wall_time());
    SystemTime::now()
}

/// Reads the time of day as the time since 1970.
pub fn since_epoch() -> Duration {
    wall_time().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Reads the time of day in milliseconds since 1970.
pub fn wall_ms() -> u64 {
    u64::try_from(since_epoch().as_millis()).unwrap_or(u64::MAX)
}

/// Returns an early time that is the same in the whole process.
pub fn started() -> Instant {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);

    return_if_simulated!(process => process.started());
    *START
}

/// Reads a clock that continues while the machine sleeps, as a lease does. All processes of a machine share it.
///
/// After a sleep, a clock that had stopped would show a lease as valid that has long ended. The time of day is no
/// substitute: setting it forward would free a lock whose holder still works.
#[cfg(unix)]
pub fn boot_time() -> Duration {
    use rustix::time::{ClockId, clock_gettime};

    const CLOCK: ClockId = cfg_select! {
        any(target_os = "linux", target_os = "android", target_os = "openbsd") => ClockId::Boottime,
        // macOS and FreeBSD document that this clock counts sleep. The clock of `Instant` stops on macOS.
        _ => ClockId::Monotonic,
    };

    return_if_simulated!(process => process.boot_time());
    Duration::try_from(clock_gettime(CLOCK)).expect("the time since boot is not negative")
}

/// Reads a clock that continues while the machine sleeps, as a lease does.
#[cfg(windows)]
pub fn boot_time() -> Duration {
    // `Instant` uses the performance counter here, which counts sleep.
    started().elapsed()
}
