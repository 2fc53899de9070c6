//! Ends the lease after a pause of the whole machine.
//!
//! The clock of a paused virtual machine stands still, so its lease seems valid when it resumes.
//! Only the wall clock shows the pause, once the system has corrected it.

use super::Driver;
use crate::error::Loss;
use roundelay_core::Time;
use std::time::{Duration, SystemTime};

/// The last readings of the node's clock and of the wall clock.
#[derive(Default)]
pub(super) struct Pauses(Option<(Time, SystemTime)>);

impl Pauses {
    /// Returns how much further the wall clock has moved than the node's clock since the last call.
    fn measure(&mut self, now: Time, wall: SystemTime) -> Duration {
        let (before, wall_before) = self.0.replace((now, wall)).unwrap_or((now, wall));
        wall.duration_since(wall_before).unwrap_or_default().saturating_sub(now.since(before))
    }
}

impl Driver {
    /// After a pause that was longer than the lease, no guard is valid until a quorum renews the lease.
    pub(super) fn check_for_pause(&mut self) {
        let pause = self.pauses.measure(self.clock.now(), SystemTime::now());
        let Some((view, lock)) = self.node.view().zip(self.node.lock()) else { return };
        // An endless lease is safe: without this node, the others have no quorum.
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
        let measured = readings.map(|(now, wall)| {
            let [now, wall] = [now, wall].map(Duration::from_secs);
            pauses.measure(Time::ZERO + now, SystemTime::UNIX_EPOCH + wall).as_secs()
        });
        assert_eq!(measured, [0, 0, 30, 0, 0]);
    }
}
