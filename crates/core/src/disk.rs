//! Judges the speed of the own disk, so that one slow disk does not hold up the group (V15).
//!
//! The driver times a single sync on request. The writes themselves would be no measure, because they differ in size and
//! in their number of syncs. Safety does not depend on this module.

use crate::{id::NodeId, time::Time};
use core::time::Duration;

/// A disk is slow if one sync takes this long.
pub const SLOW: Duration = Duration::from_millis(1500);
/// A disk is quick up to this time. The distance to [`SLOW`] keeps similar disks from counting as different.
const QUICK: Duration = Duration::from_millis(750);
/// A node rests until its disk has been quick for this long. Each further rest doubles the time.
const PROBATION_MIN: Duration = Duration::from_secs(10);
/// The limit of that time. A node that has needed no rest for as long starts with the minimum again.
const PROBATION_MAX: Duration = Duration::from_mins(10);

/// An event about a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Event {
    /// The driver has to time one sync, and answers with [`DiskTested`](crate::stack::Command::DiskTested).
    TestWanted,
    /// This node stays out of the view, because its disk is slow.
    Resting {
        /// The disk has to be quick for this long.
        probation: Duration,
    },
    /// The disk is quick again.
    Recovered,
    /// This member votes to remove another one, whose disk is slow.
    SlowMember(NodeId),
}

/// The speed of a disk at one heartbeat.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum Speed {
    /// The node has no disk, or no clear result since the previous heartbeat.
    #[default]
    Unknown,
    Quick,
    Slow,
}

/// The results of the tests of one disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Fitness {
    /// The duration of the last test. None without a disk, and zero before the first result.
    last: Option<Duration>,
    /// Whether that test has ended since the last heartbeat.
    is_recent: bool,
    testing_since: Option<Time>,
    is_resting: bool,
    /// The earliest end of the present rest, or the end of the last one.
    rest_until: Time,
    probation: Duration,
}

impl Fitness {
    pub(crate) fn note_exists(&mut self) {
        self.last.get_or_insert_default();
    }

    /// Whether the node has a disk.
    pub(crate) fn exists(&self) -> bool {
        self.last.is_some()
    }

    /// The duration of a sync, while the node should stay out of the view.
    pub(crate) fn if_resting(&self, now: Time) -> Option<Duration> {
        self.estimate(now).filter(|_| self.is_resting)
    }

    /// The duration of the last test, unless it was quick.
    pub(crate) fn unless_quick(&self) -> Option<Duration> {
        self.last.filter(|took| *took > QUICK)
    }

    /// Whether the running test may still make the node rest.
    pub(crate) fn is_undecided(&self) -> bool {
        self.testing_since.is_some() && !self.is_in_doubt()
    }

    /// Whether only further tests can show that the disk is quick again.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.is_resting || self.unless_quick().is_some()
    }

    /// Begins a test, unless one is running or the node has no disk.
    pub(crate) fn begin_test(&mut self, now: Time) -> Option<Event> {
        if !self.exists() || self.testing_since.is_some() {
            return None;
        }

        self.testing_since = Some(now);
        Some(Event::TestWanted)
    }

    pub(crate) fn on_tested(&mut self, took: Duration, now: Time) -> Option<Event> {
        self.last = Some(took);
        self.is_recent = true;
        self.testing_since = None;
        if !self.is_resting {
            return None;
        }

        if took > QUICK {
            self.rest_until = now + self.probation;
        }
        self.is_resting = now < self.rest_until;
        (!self.is_resting).then_some(Event::Recovered)
    }

    /// Returns the speed at this heartbeat. An older success does not count, because all disks may have slowed down since.
    pub(crate) fn on_beat(&mut self, now: Time) -> Speed {
        let is_recent = core::mem::take(&mut self.is_recent);

        if self.is_slow(now) {
            Speed::Slow
        } else if is_recent && self.last <= Some(QUICK) {
            Speed::Quick
        } else {
            Speed::Unknown
        }
    }

    /// Lets a node outside of the view begin to rest, if its disk is slow.
    pub(crate) fn rest_if_slow(&mut self, now: Time) -> Option<Event> {
        if self.is_resting || !self.is_slow(now) {
            return None;
        }

        let is_relapse = now.since(self.rest_until) < PROBATION_MAX;
        let probation = if is_relapse { 2 * self.probation } else { PROBATION_MIN };
        self.probation = probation.clamp(PROBATION_MIN, PROBATION_MAX);

        self.is_resting = true;
        self.rest_until = now + self.probation;
        Some(Event::Resting { probation: self.probation })
    }

    fn is_slow(&self, now: Time) -> bool {
        self.estimate(now) >= Some(SLOW)
    }

    /// The duration of the last test, or of the running one if that is longer.
    fn estimate(&self, now: Time) -> Option<Duration> {
        self.last.max(self.testing_since.map(|since| now.since(since)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Time {
        Time::ZERO + Duration::from_secs(seconds)
    }

    /// Returns the seconds that a node rests after one slow test.
    fn rest(disk: &mut Fitness, start: u64) -> u64 {
        disk.on_tested(SLOW, at(start));
        disk.rest_if_slow(at(start)).unwrap();
        (1..1000).find(|second| disk.on_tested(QUICK, at(start + second)).is_some()).unwrap()
    }

    #[test]
    fn relapse_doubles_the_rest() {
        let mut disk = Fitness::default();
        assert_eq!([0, 100, 200, 1000].map(|start| rest(&mut disk, start)), [10, 20, 40, 10]);
    }

    #[test]
    fn unfinished_test_counts_as_slow() {
        let mut disk = Fitness::default();
        assert_eq!(disk.begin_test(at(0)), None, "the node may have no disk");

        disk.on_tested(QUICK, at(0));
        assert_eq!(disk.begin_test(at(0)), Some(Event::TestWanted));
        let speeds = [0, 1, 2].map(|second| disk.on_beat(at(second)));
        assert_eq!(speeds, [Speed::Quick, Speed::Unknown, Speed::Slow]);
    }
}
