//! Notices a disk that does not respond.

use roundelay_core::Time;
use std::{io, time::Duration};

/// How many seconds a write may take. Other members wait for this node.
pub(super) const TIMEOUT_SECONDS: u32 = 30;
pub(super) const SECOND: Duration = Duration::from_secs(1);

/// The duration of a write. It is counted in ticks, so that a suspension of the process is one tick at most.
pub(super) struct Stopwatch {
    seconds: u32,
    next_tick: Time,
}

impl Stopwatch {
    pub(super) fn start(now: Time) -> Self {
        Self { seconds: 0, next_tick: now + SECOND }
    }

    /// Returns when [`Self::seconds`] has to be called next.
    pub(super) fn next_tick(&self) -> Time {
        self.next_tick
    }

    /// Counts a tick if one is due, and returns the number of ticks.
    pub(super) fn seconds(&mut self, now: Time) -> u32 {
        if self.next_tick <= now {
            self.seconds += 1;
            self.next_tick = now + SECOND;
        }
        self.seconds
    }
}

/// Returns the error for a write that has taken this long.
pub(super) fn timed_out(seconds: u32) -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, format!("the disk did not respond for {seconds} s"))
}
