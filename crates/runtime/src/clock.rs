//! The clock of a node. On Linux it keeps running while the machine is suspended, as leases require
//! (§4). On other systems it may stop.

use roundelay_core::Time;
use std::time::{Duration, Instant};

/// A clock that starts at zero. Copies show the same time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    zero: Duration,
}

impl Clock {
    pub(crate) fn new() -> Self {
        Self { zero: system_clock() }
    }

    pub(crate) fn now(self) -> Time {
        let nanos = system_clock().saturating_sub(self.zero).as_nanos();
        Time::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }
}

#[cfg(target_os = "linux")]
fn system_clock() -> Duration {
    use rustix::time::{ClockId, clock_gettime};
    Duration::try_from(clock_gettime(ClockId::Boottime))
        .expect("the time since boot is not negative")
}

#[cfg(not(target_os = "linux"))]
fn system_clock() -> Duration {
    static START: std::sync::LazyLock<Instant> = std::sync::LazyLock::new(Instant::now);
    START.elapsed()
}

/// Converts times of a [`Clock`] to instants for Tokio's timers. Their clock stops while the
/// machine is suspended, so the conversion corrects for the drift.
#[derive(Debug)]
pub(crate) struct TimeConverter {
    clock: Clock,
    /// When the clock was at zero.
    epoch: Instant,
}

/// The largest drift that is not corrected.
const DRIFT_MAX: Duration = Duration::from_millis(1);

impl TimeConverter {
    pub(crate) fn new(clock: Clock) -> Self {
        // The first conversion corrects this.
        Self { clock, epoch: Instant::now() }
    }

    /// Returns when the clock will show `time`, unless the machine sleeps meanwhile.
    pub(crate) fn instant(&mut self, time: Time) -> Instant {
        let now = Instant::now();
        let drift = self.clock.now().since(Time::ZERO).saturating_sub(now - self.epoch);
        if drift > DRIFT_MAX {
            self.epoch -= drift;
        }
        self.epoch + time.since(Time::ZERO)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_of_a_clock_agree() {
        let clock = Clock::new();
        let copy = clock;
        let first = clock.now();
        std::thread::sleep(Duration::from_millis(2));
        let second = copy.now();
        assert!(second.since(first) >= Duration::from_millis(2), "{first:?} {second:?}");
        assert!(clock.now() >= second);
    }

    #[test]
    fn timers_catch_up_after_sleep() {
        let clock = Clock::new();
        let mut converter = TimeConverter::new(clock);
        let at = converter.instant(Time::ZERO);
        assert_eq!(converter.instant(Time::ZERO), at, "the same instant for the same time");
        std::thread::sleep(Duration::from_millis(60));
        // Simulates that the machine slept for most of this time.
        converter.epoch += Duration::from_millis(50);
        let soon = converter.instant(clock.now() + Duration::from_millis(5));
        assert!(soon <= Instant::now() + Duration::from_millis(6));
    }
}
