//! Measures the stalls of the process. The core judges the fitness of the node by them (V15).
//!
//! A stall shows only as a deadline that is noticed late. An idle driver has one deadline per heartbeat, which hides
//! up to a heartbeat of each stall. So after the first stall, the driver wakes more often for a while.

use roundelay_core::{Time, fitness::QUICK};
use std::time::Duration;

/// The time between those wake-ups. A stall can count as longer by this much.
const TICK: Duration = Duration::from_millis(250);
/// The wake-ups end this long after the last stall.
const WATCH: Duration = Duration::from_secs(12);

#[derive(Default)]
pub(super) struct StallWatch {
    /// When the driver last ran.
    awake: Time,
    watch_until: Time,
}

impl StallWatch {
    /// Returns when the driver has to wake, if it watches for further stalls.
    pub(super) fn deadline(&self) -> Option<Time> {
        (self.awake < self.watch_until).then(|| self.awake + TICK)
    }

    /// Notes that the driver has waited for its disk until now. That is no stall of the process.
    pub(super) fn on_saved(&mut self, now: Time) {
        self.awake = now;
    }

    /// Notes that the driver runs, and returns the length of a stall that has just ended. `due` returns the next
    /// deadline of the other parts.
    pub(super) fn on_awake(
        &mut self,
        now: Time,
        due: impl FnOnce() -> Option<Time>,
    ) -> Option<Duration> {
        let tick = self.deadline();
        let before = std::mem::replace(&mut self.awake, now);
        let absent = now.since(before);
        if absent <= QUICK {
            return None;
        }

        let due = tick.into_iter().chain(due()).min()?;
        let stalled = absent.min(now.since(due) + TICK);
        if stalled <= QUICK {
            return None;
        }

        self.watch_until = now + WATCH;
        Some(stalled)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Time {
        Time::ZERO + Duration::from_millis(ms)
    }

    fn wake(watch: &mut StallWatch, now: u64, due: u64) -> Option<u128> {
        watch.on_awake(at(now), || Some(at(due))).map(|stalled| stalled.as_millis())
    }

    #[test]
    fn sleep_is_no_stall() {
        let mut watch = StallWatch::default();
        assert_eq!(wake(&mut watch, 5_100, 5_000), None);
        assert_eq!(watch.deadline(), None);
    }

    #[test]
    fn later_stalls_are_measured_more_exactly() {
        let mut watch = StallWatch::default();
        assert_eq!(wake(&mut watch, 2_000, 1_000), Some(1_250));
        assert_eq!(watch.deadline(), Some(at(2_250)));
        assert_eq!(wake(&mut watch, 4_000, 3_000), Some(2_000));
    }

    #[test]
    fn wait_for_the_disk_is_no_stall() {
        let mut watch = StallWatch::default();
        watch.on_saved(at(6_000));
        assert_eq!(wake(&mut watch, 6_010, 1_000), None);
    }
}
