//! A place between two events of a story. A time alone cannot name it, because many events happen at once.

use core::{fmt, time::Duration};
use roundelay_core::time::Time;

const MILLISECOND: Duration = Duration::from_millis(1);

/// The place after the first events of a millisecond. A script writes it like `1090ms+2`.
///
/// Each step of a node is an event, and so is each line of the script other than a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    pub(super) millisecond: Time,
    pub(super) events: usize,
}

impl Place {
    /// Returns the place before all events in the millisecond of `time`.
    pub(super) fn start_of(time: Time) -> Self {
        let millisecond = Time::ZERO + Duration::from_millis(time.as_nanos() / 1_000_000);
        Self { millisecond, events: 0 }
    }

    /// Returns the beginning of the next millisecond.
    pub(super) fn end(self) -> Time {
        self.millisecond + MILLISECOND
    }

    /// Moves past an event, and returns the place before it.
    pub(super) fn pass(&mut self, time: Time) -> Self {
        let before = (*self).max(Self::start_of(time));
        *self = Self { events: before.events + 1, ..before };
        before
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}ms+{}", self.millisecond.since(Time::ZERO).as_millis(), self.events)
    }
}
