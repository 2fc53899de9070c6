//! Ends the lease after a pause of the whole machine.
//!
//! A paused virtual machine resumes with the clock that it had, so its lease seems to run. Only the time of day shows
//! the pause, once the system has corrected it.

use super::Driver;
use crate::error::Loss;
use roundelay_core::Time;
use std::time::{Duration, SystemTime};

/// The last readings of the node's clock and of the time of day.
#[derive(Debug, Default)]
pub(super) struct Pauses(Option<(Time, SystemTime)>);

impl Pauses {
    /// Returns how much further the time of day has moved than the node's clock since the last call.
    fn measure(&mut self, now: Time, day: SystemTime) -> Duration {
        let (before, day_before) = self.0.replace((now, day)).unwrap_or((now, day));
        day.duration_since(day_before).unwrap_or_default().saturating_sub(now.since(before))
    }
}

impl Driver {
    /// After a pause that was longer than the lease, no guard is valid until a quorum renews the lease.
    pub(super) fn check_for_pause(&mut self) {
        let pause = self.pauses.measure(self.clock.now(), SystemTime::now());
        let Some((view, lock)) = self.node.view().zip(self.node.lock()) else { return };
        // The others cannot continue without a member whose lease has no end.
        if pause > view.lease && self.lease != Time::MAX {
            for (_, ticket, _) in lock.guards() {
                self.shared.lease.lose(ticket, Loss::LeaseEnded);
            }
            self.shared.lease.set(Time::ZERO);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_forward_jumps_count_as_pauses() {
        let mut pauses = Pauses::default();
        let readings = [(0, 1000), (60, 1060), (61, 1091), (62, 1092), (63, 500)];
        let measured = readings.map(|(now, day)| {
            let [now, day] = [now, day].map(Duration::from_secs);
            pauses.measure(Time::ZERO + now, SystemTime::UNIX_EPOCH + day).as_secs()
        });
        assert_eq!(measured, [0, 0, 30, 0, 0]);
    }
}
