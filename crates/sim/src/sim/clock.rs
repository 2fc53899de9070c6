//! A node's own clock, with its own epoch and an inaccurate rate.

use crate::dice::nanos;
use core::time::Duration;
use roundelay_core::time::Time;

const MILLION: u128 = 1_000_000;

/// The relation between a node's clock and true time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Clock {
    /// The time that the clock shows at the true time zero.
    pub epoch: Duration,
    /// The clock is slow by this number of parts per million. This also covers fast clocks, because
    /// only the differences between clocks matter.
    pub slow_ppm: u32,
}

impl Clock {
    /// Returns the time that the clock shows at a true time.
    pub fn shows(self, now: Time) -> Time {
        let ticks = u128::from(now.as_nanos()) * (MILLION - u128::from(self.slow_ppm)) / MILLION;
        Time::ZERO + self.epoch + Duration::from_nanos(ticks as u64)
    }

    /// Returns the true time that passes while the clock advances by `span`. It is rounded up,
    /// because timers never fire early.
    pub fn true_span(self, span: Duration) -> Duration {
        let rate = MILLION - u128::from(self.slow_ppm);
        let span = u128::from(nanos(span)) * MILLION;
        Duration::from_nanos(u64::try_from(span.div_ceil(rate) + 1).unwrap_or(u64::MAX))
    }
}

/// A clock as it was read at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reading {
    /// The time that the clock showed.
    pub shows: Time,
    /// The clock is slow by this number of parts per million.
    pub slow_ppm: u32,
}

impl Reading {
    /// Returns the true time when the clock shows `own`, or `now` if that has passed.
    pub fn when(self, now: Time, own: Time) -> Time {
        let left = own.since(self.shows);
        if left.is_zero() {
            return now;
        }
        now + Clock { epoch: Duration::ZERO, slow_ppm: self.slow_ppm }.true_span(left)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reading_converts_to_true_time() {
        let clock = Clock { epoch: Duration::from_secs(99), slow_ppm: 10_000 };
        let now = Time::from_nanos(5_000_000_000);
        let reading = Reading { shows: clock.shows(now), slow_ppm: 10_000 };
        let own = reading.shows + Duration::from_secs(1);
        let when = reading.when(now, own);
        assert!(clock.shows(when) >= own && when.since(now) < Duration::from_millis(1011));
        assert_eq!(reading.when(now, Time::ZERO), now);
    }

    #[test]
    fn timer_never_fires_early() {
        let second = Duration::from_secs(1);
        for slow_ppm in [0, 1, 333, 10_000] {
            let clock = Clock { epoch: Duration::from_secs(99), slow_ppm };
            for now in [0, 1, 999_999_999, 123_456_789_123] {
                let now = Time::from_nanos(now);
                let fires = now + clock.true_span(second);
                let passed = clock.shows(fires).since(clock.shows(now));
                assert!(passed >= second && passed < second + Duration::from_nanos(4));
            }
        }
    }
}
