//! When a command under a lock gets SIGTERM and SIGKILL (H11). All times are on the boot clock.

use crate::api::grace::{KILL_TIME, STOP_GRACE};
use std::time::Duration;

/// Without `--grace`, SIGTERM is sent this fraction of a lease before the deadline.
const NOTICE_DIVISOR: u32 = 5;
/// SIGKILL is sent this fraction of a lease before the deadline. The margin suffices even if all
/// locks of an agent are lost at once.
const MARGIN_DIVISOR: u32 = 25;

/// The time that a command has left under its lock.
#[derive(Debug)]
pub struct Deadline {
    /// After this time, somebody else may hold the lock.
    expires: Duration,
    /// An earlier limit, such as that of a leaving agent.
    wanted: Duration,
    /// The start of the grace period.
    stopping_since: Option<Duration>,
    lease: Duration,
    margin: Duration,
    /// SIGTERM is due this long before the lock expires.
    notice: Duration,
    grace: Option<Duration>,
}

impl Deadline {
    pub fn new(expires: Duration, lease: Duration, grace: Option<Duration>) -> Self {
        let margin = lease / MARGIN_DIVISOR;
        // A quarter of the margin more, so that a late timer does not shorten the grace period.
        let notice = grace.map_or(lease / NOTICE_DIVISOR, |grace| grace + margin + margin / 4);
        Self { expires, wanted: Duration::MAX, stopping_since: None, lease, margin, notice, grace }
    }

    pub fn renew(&mut self, expires: Duration) {
        self.expires = self.expires.max(expires);
    }

    pub fn expires(&self) -> Duration {
        self.expires
    }

    /// Gives up the time that a hold has beyond a lease, so that a lost one ends like any other lock.
    pub fn end_within_lease(&mut self, now: Duration) {
        self.expires = self.expires.min(now + self.lease);
    }

    /// Asks for the command to be gone by this time, although the lock may last longer.
    pub fn end_by(&mut self, time: Duration) {
        self.wanted = self.wanted.min(time);
    }

    /// Gives the command as long as a leaving agent would.
    pub fn end_soon(&mut self, now: Duration) {
        if self.grace.is_none() {
            self.end_by(now + STOP_GRACE);
        }
    }

    /// Returns when SIGTERM is due, unless the lock is renewed before.
    pub fn term_at(&self) -> Duration {
        self.expires.saturating_sub(self.notice)
    }

    /// Starts the grace period with the first call, and returns when it ends.
    pub fn kill_at(&mut self, now: Duration) -> Duration {
        let since = *self.stopping_since.get_or_insert(now);
        // If the stop begins late, the command and the kill share the time that is left.
        let before = |end: Duration, margin: Duration| {
            end.saturating_sub(margin.min(end.saturating_sub(since) / 2))
        };

        let by_lock = before(self.expires, self.margin);
        // The lock outlasts this limit, so the margin need not grow with the lease.
        let by_request = before(self.wanted, self.margin.min(KILL_TIME));
        let by_grace = self.grace.map_or(Duration::MAX, |grace| since + grace);
        by_lock.min(by_request).min(by_grace)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::grace::stop_time;
    use roundelay_agent_core::timing::longest_grace;

    const NOW: Duration = Duration::from_hours(1);
    const LEASES: [u64; 7] = [1, 3, 5, 50, 60, 3600, 30 * 86_400];

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn leave_gives_time_with_every_lease() {
        for lease in LEASES.map(Duration::from_secs) {
            let mut deadline = Deadline::new(NOW + lease, lease, None);
            deadline.end_by(NOW + STOP_GRACE);

            let kill = deadline.kill_at(NOW);
            let end = NOW + lease.min(STOP_GRACE);
            assert!(end.saturating_sub(KILL_TIME) <= kill && kill < end, "{lease:?}");
        }
    }

    #[test]
    fn longest_grace_is_kept_in_full() {
        for lease in LEASES.map(Duration::from_secs) {
            let grace = longest_grace(lease);
            let margin = lease / MARGIN_DIVISOR;
            let new = || Deadline::new(NOW + lease, lease, Some(grace));

            let mut leaving = new();
            leaving.end_by(NOW + stop_time(grace));
            assert_eq!(leaving.kill_at(NOW), NOW + grace, "{lease:?}");

            let term = new().term_at();
            assert_eq!(new().kill_at(term), term + grace, "{lease:?}");
            assert!(term + grace + margin <= NOW + lease, "{lease:?}");
        }
    }

    #[test]
    fn lost_hold_keeps_only_a_lease() {
        let mut deadline = Deadline::new(NOW + ms(600_000), ms(5000), None);
        deadline.end_within_lease(NOW);
        assert_eq!(deadline.kill_at(NOW), NOW + ms(4800));
    }

    #[test]
    fn late_stop_shares_the_rest() {
        for grace in [None, Some(ms(20_000))] {
            let new = || Deadline::new(NOW + ms(1000), ms(60_000), grace);
            let mut deadline = new();
            assert_eq!(deadline.kill_at(NOW), NOW + ms(500));
            assert_eq!(deadline.kill_at(NOW + ms(400)), NOW + ms(500), "later calls add no time");
            assert!(new().kill_at(NOW + ms(1001)) <= NOW + ms(1000));
        }
    }
}
