//! The time-out for acknowledgements.

use crate::time::Time;
use core::time::Duration;

/// How often the time-out doubles without progress. It also limits the time-out to 2^4 = 16 times
/// the configured minimum.
const DOUBLINGS_MAX: u32 = 4;

/// The time-out for the acknowledgements of one member: the smoothed round-trip time plus four
/// times its deviation (RFC 6298), between 1 and 16 times the configured minimum.
///
/// All values are in nanoseconds, because they are updated with each acknowledgement.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct AckTimeout {
    min: u64,
    /// None before the first measurement.
    smoothed: Option<u64>,
    deviation: u64,
    /// The shortest measured round trip.
    shortest: u64,
    /// The number of time-outs without progress since.
    doublings: u32,
}

impl AckTimeout {
    pub(super) fn new(min: Duration) -> Self {
        let min = u64::try_from(min.as_nanos()).unwrap_or(u64::MAX);
        Self { min, smoothed: None, deviation: 0, shortest: u64::MAX, doublings: 0 }
    }

    pub(super) fn duration(&self) -> Duration {
        let measured = match self.smoothed {
            Some(smoothed) => smoothed.saturating_add(self.deviation.saturating_mul(4)),
            None => 0,
        };

        let doubled = measured.max(self.min).saturating_mul(1 << self.doublings);
        let max = self.min.saturating_mul(1 << DOUBLINGS_MAX);
        Duration::from_nanos(doubled.min(max))
    }

    /// Takes the round-trip time of a message that was sent at `sent` and acknowledged at `now`.
    pub(super) fn measure(&mut self, sent: Time, now: Time) {
        let time = now.as_nanos().saturating_sub(sent.as_nanos());
        self.shortest = self.shortest.min(time);

        let Some(smoothed) = self.smoothed else {
            self.smoothed = Some(time);
            self.deviation = time / 2;
            return;
        };

        // The terms are divided before they are added, so that nothing overflows.
        self.deviation = self.deviation - self.deviation / 4 + smoothed.abs_diff(time) / 4;
        self.smoothed = Some(smoothed - smoothed / 8 + time / 8);
    }

    /// Whether a round trip was measured that was shorter than `near`.
    pub(super) fn has_been_below(&self, near: Duration) -> bool {
        self.smoothed.is_some() && Duration::from_nanos(self.shortest) < near
    }

    /// Doubles the time-out after it has expired.
    pub(super) fn back_off(&mut self) {
        self.doublings = DOUBLINGS_MAX.min(self.doublings + 1);
    }

    /// Ends the doubling, because there is progress.
    pub(super) fn reset(&mut self) {
        self.doublings = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn timeout_doubles_up_to_16_times() {
        let mut timeout = AckTimeout::new(ms(100));
        for expected in [100, 200, 400, 800, 1600, 1600] {
            assert_eq!(timeout.duration(), ms(expected));
            timeout.back_off();
        }

        timeout.reset();
        assert_eq!(timeout.duration(), ms(100));
    }

    #[test]
    fn timeout_follows_round_trips() {
        let measure =
            |timeout: &mut AckTimeout, time| timeout.measure(Time::ZERO, Time::ZERO + time);
        let mut timeout = AckTimeout::new(ms(100));

        measure(&mut timeout, ms(2));
        assert_eq!(timeout.duration(), ms(100), "at least the minimum");

        for _ in 0..100 {
            measure(&mut timeout, ms(500));
        }
        let settled = timeout.duration();
        assert!(settled >= ms(499) && settled < ms(510), "{settled:?}");

        measure(&mut timeout, ms(900));
        assert!(timeout.duration() > ms(900), "includes the deviation: {:?}", timeout.duration());

        for _ in 0..100 {
            measure(&mut timeout, ms(5000));
        }
        assert_eq!(timeout.duration(), ms(1600), "at most 16 times the minimum");
    }
}
