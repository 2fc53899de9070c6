//! The times at which `lock --repeat` and `cron` call a job. All times are in milliseconds since 1970.

use roundelay::{
    LockName, Name,
    calendar::{Calendar, Zone},
    jobs::HISTORY_MAX,
};
use std::{iter, time::Duration};

/// The longest sleep. The clock may be set, or the machine suspended, meanwhile.
pub(super) const POLL: Duration = Duration::from_secs(1);

pub(super) struct Times {
    calendar: Calendar,
    called_ms: u64,
    /// The scheduled time of the last call.
    served_ms: u64,
    /// The first time after the last call. A search for it each second would cost too much with many jobs.
    next_ms: Option<u64>,
}

impl Times {
    /// Begins with the first time after this one.
    pub(super) fn new(calendar: Calendar, now_ms: u64) -> Self {
        let next_ms = calendar.next_after(now_ms);
        Self { calendar, called_ms: now_ms, served_ms: now_ms, next_ms }
    }

    pub(super) fn zone(&self) -> &Zone {
        self.calendar.zone()
    }

    pub(super) fn next_ms(&self) -> Option<u64> {
        self.next_ms
    }

    /// Notes a call that catches up. It stands for all times up to this one.
    pub(super) fn restart(&mut self, now_ms: u64) {
        self.served_ms = now_ms;
        self.wait_from(now_ms);
    }

    /// Like [`Self::restart`], and returns the first times that have had no call.
    pub(super) fn catch_up(&mut self, now_ms: u64) -> Vec<u64> {
        let passed = self.passed_before(self.calendar.latest(now_ms).unwrap_or(now_ms));
        self.restart(now_ms);
        passed
    }

    /// Moves the schedule to the time zone that the job has. Returns whether that is another one.
    pub(super) fn follow(&mut self, zone: &str) -> bool {
        zone != self.zone().name().as_str() && self.use_zone(zone)
    }

    /// An update of the system may have changed the rules of the zone, and each call reads the new ones.
    pub(super) fn reread_zone(&mut self) {
        let zone = self.zone().name().clone();
        self.use_zone(zone.as_str());
    }

    /// Returns how long to sleep before asking again, or zero if a call is due. Returns None if no time is left.
    pub(super) fn pause(&mut self, now_ms: u64) -> Option<Duration> {
        // The clock may have been set back.
        if now_ms < self.called_ms {
            self.wait_from(now_ms);
        }

        let left_ms = self.next_ms?.saturating_sub(now_ms);
        Some(POLL.min(Duration::from_millis(left_ms)))
    }

    /// Notes a call. Returns the first times that have had none, as during a long run or while the machine was suspended.
    pub(super) fn call(&mut self, now_ms: u64) -> Vec<u64> {
        let own_ms = self.time_of_call(now_ms);
        let passed = self.passed_before(own_ms);

        self.served_ms = own_ms;
        self.wait_from(now_ms);
        passed
    }

    fn passed_before(&self, own_ms: u64) -> Vec<u64> {
        let after = |time_ms: &u64| self.calendar.next_after(*time_ms);
        let times = iter::successors(after(&self.served_ms), after);
        times.take_while(|time_ms| *time_ms < own_ms).take(HISTORY_MAX).collect()
    }

    /// Returns the time that a call belongs to. Shortly before a time, it leaves out the latest one.
    fn time_of_call(&self, called_ms: u64) -> u64 {
        let machine = Name::new("caller").expect("a short name");
        let call = self.calendar.request(LockName::default_lock(), machine, called_ms, false);
        call.and_then(|call| call.scheduled_ms()).unwrap_or(called_ms)
    }

    /// Returns whether this machine knows the zone.
    fn use_zone(&mut self, name: &str) -> bool {
        let expression = self.calendar.schedule().expression.as_str();
        let moved = Zone::new(name).and_then(|zone| Calendar::new(expression, zone));
        let Ok(moved) = moved else { return false };

        self.calendar = moved;
        self.wait_from(self.called_ms);
        true
    }

    fn wait_from(&mut self, called_ms: u64) {
        self.called_ms = called_ms;
        self.next_ms = self.calendar.next_after(called_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: u64 = 60_000;
    const START: u64 = 1_798_761_600_000;

    fn hourly() -> Times {
        Times::new(Calendar::new("@hourly", Zone::utc()).unwrap(), START)
    }

    #[test]
    fn every_time_without_a_call_is_named() {
        for (minute, expected) in [(60, &[][..]), (110, &[]), (118, &[60]), (190, &[60, 120])] {
            let times = hourly().call(START + minute * MINUTE);
            let minutes: Vec<u64> = times.into_iter().map(|it| (it - START) / MINUTE).collect();
            assert_eq!(minutes, expected);
        }
    }

    #[test]
    fn wait_follows_the_clock_in_both_directions() {
        let mut times = hourly();
        assert_eq!(times.pause(START + 60 * MINUTE - 20), Some(Duration::from_millis(20)));
        assert_eq!(times.pause(START + 600 * MINUTE), Some(Duration::ZERO));

        times.call(START + 600 * MINUTE);
        assert_eq!(times.pause(START + MINUTE), Some(POLL));
        assert_eq!(times.next_ms(), Some(START + 60 * MINUTE));
    }

    #[test]
    fn next_time_moves_with_the_zone() {
        let mut times = hourly();
        assert!(!times.follow("UTC") && !times.follow("Mars"));

        assert!(times.follow("Asia/Kolkata"));
        assert_eq!(times.next_ms(), Some(START + 30 * MINUTE));
    }
}
