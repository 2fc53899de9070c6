//! Tells a process that stalls again and again from one that has paused.

use crate::{disk::SLOW, time::Time};
use core::time::Duration;

/// This many long stalls in a row make a node unfit.
const FREQUENT: u32 = 3;
/// The row ends when the process has run for this long without a long stall.
const CALM: Duration = Duration::from_secs(10);
/// A member endorses no removal for this long after any stall. If a load hits all members and then ends, none of them
/// may feel fit while another one still feels unfit. So this is well above [`CALM`].
const RECENT: Duration = Duration::from_secs(20);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Stalls {
    /// The length of the last stall.
    last: Duration,
    recent_until: Time,
    /// The number of long stalls in the last row.
    in_row: u32,
    /// A long stall that begins before this time continues the row.
    row_until: Time,
}

impl Stalls {
    /// Notes a stall that has just ended. Returns whether the stalls have become frequent with it.
    pub(super) fn add(&mut self, took: Duration, now: Time) -> bool {
        self.last = took;
        self.recent_until = now + RECENT;
        if took < SLOW {
            return false;
        }

        let continues_row = now < self.row_until + took;
        self.in_row = if continues_row { self.in_row.saturating_add(1) } else { 1 };
        self.row_until = now + CALM;
        self.in_row == FREQUENT
    }

    pub(super) fn are_frequent(&self, now: Time) -> bool {
        self.in_row >= FREQUENT && now < self.row_until
    }

    pub(super) fn last(&self) -> Duration {
        self.last
    }

    /// The length of the last stall, if that is recent.
    pub(super) fn recent(&self, now: Time) -> Option<Duration> {
        (now < self.recent_until).then_some(self.last)
    }
}
