//! Publishes the lease of the core to the guards, and ends it after a pause of the whole machine.
//!
//! The clock of a paused virtual machine stands still, so its lease seems valid when it resumes.
//! Only the wall clock shows the pause, once the system has corrected it.

use crate::{error::Loss, host::clock::wall_time, lease::Lease};
use roundelay_core::{
    Effect, EffectOf, Time,
    stack::{Event, Stack},
    tokenring,
};
use std::time::{Duration, SystemTime};

#[derive(Default)]
pub(super) struct LeaseKeeper {
    /// The end of the lease, as it was last taken from the core.
    until: Time,
    pauses: Pauses,
}

impl LeaseKeeper {
    /// Publishes the lease after an input that had these effects. Call this before any caller gets a guard that
    /// depends on it.
    pub(super) fn publish(&mut self, stack: &Stack, effects: &[EffectOf<Stack>], lease: &Lease) {
        let Some(lock) = stack.lock() else { return };
        // A node that is a quorum by itself has an endless lease.
        let until = lock.lease_until(Time::MAX);
        if until == self.until {
            return;
        }

        // Lost guards are marked first, because a renewal must not make them valid again (H7).
        for effect in effects {
            if let Effect::Emit(Event::Lock(tokenring::Event::Lost { ticket, reason, .. })) = effect
            {
                lease.lose(*ticket, Loss::from(*reason));
            }
        }

        self.until = until;
        lease.set(until);
    }

    /// After a pause that was longer than the lease, no guard is valid until a quorum renews the lease.
    pub(super) fn check_for_pause(&mut self, stack: &Stack, lease: &Lease) {
        let pause = self.pauses.measure(lease.now(), wall_time());
        let Some(view) = stack.view() else { return };
        let Some(lock) = stack.lock() else { return };

        // An endless lease is safe: without this node, the others have no quorum.
        if pause > view.lease && self.until != Time::MAX {
            for (_, ticket, _) in lock.guards() {
                lease.lose(ticket, Loss::LeaseEnded);
            }
            lease.set(Time::ZERO);
        }
    }
}

/// The last readings of the node's clock and of the wall clock.
#[derive(Default)]
struct Pauses(Option<(Time, SystemTime)>);

impl Pauses {
    /// Returns how much further the wall clock has moved than the node's clock since the last call.
    fn measure(&mut self, now: Time, wall: SystemTime) -> Duration {
        let Some((before, wall_before)) = self.0.replace((now, wall)) else {
            return Duration::ZERO;
        };

        let wall_elapsed = wall.duration_since(wall_before).unwrap_or_default();
        wall_elapsed.saturating_sub(now.since(before))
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
            let now = Time::ZERO + Duration::from_secs(now);
            let wall = SystemTime::UNIX_EPOCH + Duration::from_secs(wall);
            pauses.measure(now, wall).as_secs()
        });

        assert_eq!(measured, [0, 0, 30, 0, 0]);
    }
}
