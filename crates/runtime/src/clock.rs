//! The clock of a node. It keeps running while the machine is suspended, as leases require (§4).

use crate::host::clock::boot_time;
use roundelay_core::Time;
use std::time::Duration;
use tokio::time::Instant;

/// A clock that starts at zero. Copies show the same time.
#[derive(Clone, Copy)]
pub(crate) struct Clock {
    zero: Duration,
}

impl Clock {
    pub(crate) fn new() -> Self {
        Self { zero: boot_time() }
    }

    pub(crate) fn now(self) -> Time {
        let nanos = boot_time().saturating_sub(self.zero).as_nanos();
        Time::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }

    /// Returns when this clock will show `time`, unless the machine is suspended meanwhile. The
    /// clock of Tokio's timers stops then, so the two have no fixed offset.
    pub(crate) fn instant(self, time: Time) -> Instant {
        // In this order, a delay between the two readings never makes the result too early.
        let left = time.since(self.now());
        Instant::now() + left
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instant_is_never_too_early() {
        let clock = Clock::new();
        let copy = clock;
        let before = Instant::now();

        let time = clock.now() + Duration::from_millis(2);
        let instant = clock.instant(time);
        assert!(instant >= before + Duration::from_millis(2));

        std::thread::sleep(instant.saturating_duration_since(Instant::now()));
        assert!(copy.now() >= time);
    }
}
