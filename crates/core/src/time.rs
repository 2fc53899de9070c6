//! Time, as measured by the driver.

use core::{fmt, ops::Add, time::Duration};

/// The largest error of a clock's speed, in percent. Time daemons slew a clock by up to 8.3 %, and Linux
/// allows 10 %.
const DRIFT: u64 = 10;

/// The resolution of a clock.
const TICK: Duration = Duration::from_nanos(1);

/// Returns the longest time that another clock can measure while this one measures `span`.
pub fn longest_elsewhere(span: Duration) -> Duration {
    scaled(span, 100 + DRIFT, 100 - DRIFT) + TICK
}

/// Returns the shortest time that another clock can measure while this one measures `span`.
pub fn shortest_elsewhere(span: Duration) -> Duration {
    scaled(span, 100 - DRIFT, 100 + DRIFT).saturating_sub(TICK)
}

/// ⌈span · times / per⌉
fn scaled(span: Duration, times: u64, per: u64) -> Duration {
    let nanos = u64::try_from(span.as_nanos()).unwrap_or(u64::MAX);
    let scaled = (u128::from(nanos) * u128::from(times)).div_ceil(u128::from(per));
    Duration::from_nanos(u64::try_from(scaled).unwrap_or(u64::MAX))
}

/// Nanoseconds since an epoch that the driver chooses. Time never goes back within an instance.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Time(u64);

impl Time {
    /// The driver's epoch.
    pub const ZERO: Self = Self(0);

    /// The latest possible time.
    pub const MAX: Self = Self(u64::MAX);

    /// The time `nanos` nanoseconds after the epoch.
    pub const fn from_nanos(nanos: u64) -> Self {
        Self(nanos)
    }

    /// Nanoseconds since the epoch.
    pub const fn as_nanos(self) -> u64 {
        self.0
    }

    /// The time since `earlier`, or zero if that is later.
    pub const fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl Add<Duration> for Time {
    type Output = Self;

    fn add(self, span: Duration) -> Self {
        Self(self.0.saturating_add(u64::try_from(span.as_nanos()).unwrap_or(u64::MAX)))
    }
}

impl fmt::Debug for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:06}s", self.0 / 1_000_000_000, self.0 / 1_000 % 1_000_000)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_include_ten_percent_of_drift() {
        let nanos = Duration::from_nanos;
        assert_eq!(longest_elsewhere(nanos(900)), nanos(1_101));
        assert_eq!(longest_elsewhere(nanos(901)), nanos(1_103), "rounded up");
        assert_eq!(shortest_elsewhere(nanos(1_100)), nanos(899));
        assert_eq!(shortest_elsewhere(nanos(1)), nanos(0));
        assert_eq!(longest_elsewhere(Duration::MAX), nanos(u64::MAX) + TICK);
    }
}
