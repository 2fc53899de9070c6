//! Judges whether this node is fit to vote, so that one bad machine does not hold up the group (V15).
//!
//! The driver times one small write on request. The ordinary writes would be no measure, because they differ in size and
//! in their number of syncs. The driver also reports each stall of its process. Safety does not depend on this module.

mod stalls;
#[cfg(test)]
mod tests;

use crate::{
    disk::{Event, SLOW},
    time::Time,
};
use core::{mem::take, time::Duration};
use stalls::Stalls;

/// A sync or a stall of up to this time is harmless. The distance to [`SLOW`] keeps similar machines from counting as
/// different.
pub const QUICK: Duration = Duration::from_millis(750);
/// A node rests until it has been fit for this long. Each further rest doubles the time.
const PROBATION_MIN: Duration = Duration::from_secs(10);
/// The limit of that time. A node that has needed no rest for as long starts with the minimum again.
const PROBATION_MAX: Duration = Duration::from_mins(10);
/// An observer that wins a place tests its disk first, unless its last result is younger than this.
const RESULT_LIFETIME: Duration = Duration::from_secs(1);
/// A slow save beside stalls counts for this long. The next test may be quicker by chance, and end with the first stall.
const SLOW_SAVE_LIFETIME: Duration = Duration::from_secs(20);

/// The reason why a node is unfit to vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Cause {
    /// One sync takes [`SLOW`] or longer.
    SlowDisk,
    /// Its saves fail.
    CannotSave,
    /// Its process stands still for [`SLOW`] or longer, again and again.
    Stalls,
    /// Its disk is full. It can still save views, holds and some messages, in the room that it has reserved.
    FullDisk,
}

/// The state of a node that is unfit, or still rests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Unfitness {
    /// The reason.
    pub cause: Cause,
    /// Whether the cause has ended, and only the rest goes on.
    pub is_past: bool,
}

/// A weakness of a machine, which need not make it unfit yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Handicap {
    pub(crate) cause: Cause,
    /// The duration of a sync or of a stall. Zero if the node cannot save.
    pub(crate) delay: Duration,
}

/// What a member says about itself with one heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The node has a handicap, or no result since the previous heartbeat.
    Unknown,
    Fit,
    Unfit,
}

/// The measurements of one node, and its rest.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Fitness {
    /// The duration of the last test. None without a disk, and zero before the first result.
    last: Option<Duration>,
    /// The reason why that test has failed.
    failure: Option<Cause>,
    /// Whether it has ended since the last heartbeat.
    is_recent: bool,
    tested_at: Time,
    running: Option<Test>,
    stalls: Stalls,
    /// The last test that has outlasted a stall by [`SLOW`]: its whole duration, and its end.
    outlasting: Option<(Duration, Time)>,
    /// The reason for the present rest.
    rest: Option<Cause>,
    /// The earliest end of the present rest, or the end of the last one.
    rest_until: Time,
    probation: Duration,
}

/// A test of the disk that is under way.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Test {
    began: Time,
    /// The sum of the stalls since the test began. While the test runs, this time does not count against the disk.
    stalled: Duration,
    /// The two longest of them, the shorter one first.
    longest: [Duration; 2],
}

impl Test {
    fn add_stall(&mut self, took: Duration) {
        self.stalled = self.stalled.saturating_add(took);
        self.longest[0] = self.longest[0].max(took);
        self.longest.sort_unstable();
    }

    /// The part of the result that does not count against the disk. One stall can delay the write, and one its end. The
    /// disk keeps working during all others.
    fn allowance(self) -> Duration {
        self.longest[0].saturating_add(self.longest[1])
    }
}

impl Handicap {
    pub(crate) const CANNOT_SAVE: Self = Self { cause: Cause::CannotSave, delay: Duration::ZERO };
    pub(crate) const FULL_DISK: Self = Self { cause: Cause::FullDisk, delay: Duration::ZERO };

    /// Whether a machine with the other handicap is about as bad a member, or worse. The margin lets equal machines match
    /// although their measurements vary, so it only applies to the same cause.
    pub(crate) fn is_matched_by(self, other: Self) -> bool {
        let fails = |cause| matches!(cause, Cause::CannotSave | Cause::FullDisk);
        if fails(self.cause) {
            return fails(other.cause);
        }

        let least = if other.cause == self.cause { self.delay / 2 } else { self.delay };
        other.delay >= least
    }
}

// The measurements.
impl Fitness {
    pub(crate) fn note_disk(&mut self) {
        self.last.get_or_insert_default();
    }

    pub(crate) fn has_disk(&self) -> bool {
        self.last.is_some()
    }

    /// Begins a test, unless one is running or the node has no disk.
    pub(crate) fn begin_test(&mut self, now: Time) -> Option<Event> {
        if !self.has_disk() || self.running.is_some() {
            return None;
        }

        self.running = Some(Test { began: now, ..Test::default() });
        Some(Event::TestWanted)
    }

    /// Takes the result of a test. A node that rests keeps testing, so this also ends the rest.
    pub(crate) fn on_tested(
        &mut self,
        took: Duration,
        failure: Option<Cause>,
        now: Time,
    ) -> Option<Event> {
        self.outlasting.take_if(|(_, end)| now.since(*end) >= SLOW_SAVE_LIFETIME);
        if self.outlasts_stall(took, now) {
            self.outlasting = Some((took, now));
        }

        let stalled = self.running.take().map_or(Duration::ZERO, Test::allowance);
        let took = took.saturating_sub(stalled);

        self.last = Some(took);
        self.failure = failure;

        if took > QUICK || failure.is_some() {
            self.prolong_rest(now);
        }
        self.end_test(now)
    }

    /// Ends a test. A node without a disk has nothing to write, so it calls only this.
    pub(crate) fn end_test(&mut self, now: Time) -> Option<Event> {
        self.is_recent = true;
        self.tested_at = now;
        self.rest.take_if(|_| self.rest_until <= now).map(|_| Event::Recovered)
    }

    /// Takes a stall that has just ended.
    pub(crate) fn on_stalled(&mut self, took: Duration, now: Time) -> Option<Event> {
        if took <= QUICK {
            return None;
        }

        if let Some(test) = &mut self.running {
            test.add_stall(took);
        }
        self.prolong_rest(now);
        self.stalls.add(took, now).then_some(Event::Stalling)
    }
}

// The judgements.
impl Fitness {
    /// Returns all reasons why the node is unfit now. Stalls come first, because one that falls into a save makes the disk
    /// look slow.
    pub(crate) fn causes(&self, now: Time) -> impl Iterator<Item = Cause> + use<> {
        let stalls = self.stalls.are_frequent(now).then_some(Cause::Stalls);
        let disk = (self.sync_time(now) >= SLOW).then_some(Cause::SlowDisk);

        [stalls, disk, self.failure].into_iter().flatten()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.failure == Some(Cause::FullDisk)
    }

    pub(crate) fn unfitness(&self, now: Time) -> Option<Unfitness> {
        let present = self.causes(now).next();
        Some(Unfitness { cause: present.or(self.rest)?, is_past: present.is_none() })
    }

    /// Returns the greatest weakness that the node has shown lately. A full disk comes first, because the senders have to know of it.
    pub(crate) fn handicap(&self, now: Time) -> Option<Handicap> {
        if self.is_full() {
            return Some(Handicap::FULL_DISK);
        }

        // A long stall must not vanish behind the disk, because it puts the lease at risk (L17).
        let slow_save = self.slow_save(now);
        let disk_wait = slow_save.filter(|_| self.stalls.last() < SLOW);
        let sync = self.last.filter(|took| *took > QUICK).map(|took| disk_wait.unwrap_or(took));
        let disk = sync.map(|delay| Handicap { cause: Cause::SlowDisk, delay });
        let wait = slow_save.filter(|_| self.stalls.are_frequent(now)).or(self.stalls.recent(now));
        let stall = wait.map(|delay| Handicap { cause: Cause::Stalls, delay });
        let failure = self.failure.map(|_| Handicap::CANNOT_SAVE);

        [disk, stall, failure].into_iter().flatten().max_by_key(|handicap| handicap.delay)
    }

    /// Returns the verdict for this heartbeat. An older test does not count, because all disks may have slowed down since.
    ///
    /// The `cause` is the first one that counts in this group. Stalls and a full disk make a member unfit only if it `can_go`:
    /// unlike a slow disk, they leave it the time to finish its locks.
    pub(crate) fn on_beat(&mut self, cause: Option<Cause>, can_go: bool, now: Time) -> Verdict {
        let is_recent = take(&mut self.is_recent);

        match cause {
            Some(Cause::SlowDisk) => Verdict::Unfit,
            Some(Cause::Stalls | Cause::FullDisk) if can_go => Verdict::Unfit,
            _ if is_recent && self.handicap(now).is_none() => Verdict::Fit,
            _ => Verdict::Unknown,
        }
    }

    /// Whether the process has stalled recently, even once.
    pub(crate) fn has_stalled(&self, now: Time) -> bool {
        self.stalls.recent(now).is_some()
    }

    /// Whether the running test may still make the node rest.
    pub(crate) fn is_undecided(&self) -> bool {
        self.running.is_some() && !self.is_in_doubt()
    }

    /// Whether only further tests can show that the node is fit again.
    pub(crate) fn is_in_doubt(&self) -> bool {
        let is_slow = self.last > Some(QUICK) || self.outlasting.is_some();
        self.rest.is_some() || self.failure.is_some() || is_slow
    }

    /// Whether the last test is too old to tell that the node can save.
    pub(crate) fn is_outdated(&self, now: Time) -> bool {
        now.since(self.tested_at) >= RESULT_LIFETIME
    }

    /// The duration of the last test, or of the running one if that is longer.
    fn sync_time(&self, now: Time) -> Duration {
        let running = self.running.map(|test| now.since(test.began).saturating_sub(test.stalled));
        self.last.max(running).unwrap_or_default()
    }

    /// Returns how long other members wait for a save of this node, if that is much longer than one stall.
    ///
    /// Suppose a process stalls for 2 s at a time, and its disk needs 4 s. Without two stalls, its test looks quick. It
    /// would join members that only stall, and taking a hold would then outlast its time to live.
    fn slow_save(&self, now: Time) -> Option<Duration> {
        let running = self.running.map(|test| now.since(test.began));
        let ended = self.outlasting.map(|(took, _)| took);

        running.filter(|took| self.outlasts_stall(*took, now)).max(ended)
    }

    fn outlasts_stall(&self, took: Duration, now: Time) -> bool {
        self.stalls.recent(now).is_some_and(|stall| took >= stall.saturating_add(SLOW))
    }
}

// The rest.
impl Fitness {
    /// Lets a node outside of the view rest, because it is unfit for this reason.
    pub(crate) fn rest(&mut self, cause: Cause, now: Time) -> Option<Event> {
        if self.rest.replace(cause).is_some() {
            return None;
        }

        let is_relapse = now.since(self.rest_until) < PROBATION_MAX;
        let probation = if is_relapse { 2 * self.probation } else { PROBATION_MIN };
        self.probation = probation.clamp(PROBATION_MIN, PROBATION_MAX);

        self.rest_until = now + self.probation;
        Some(Event::Resting { probation: self.probation })
    }

    /// Returns the reason for the present rest, with its last measurement.
    pub(crate) fn if_resting(&self, now: Time) -> Option<Handicap> {
        let cause = self.rest?;
        let delay = match cause {
            Cause::SlowDisk => self.slow_save(now).unwrap_or_else(|| self.sync_time(now)),
            Cause::CannotSave | Cause::FullDisk => Duration::ZERO,
            Cause::Stalls => self.slow_save(now).unwrap_or_else(|| self.stalls.last()),
        };
        Some(Handicap { cause, delay })
    }

    fn prolong_rest(&mut self, now: Time) {
        if self.rest.is_some() {
            self.rest_until = now + self.probation;
        }
    }
}
