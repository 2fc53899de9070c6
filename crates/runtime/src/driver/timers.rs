//! Named timers. Setting a timer again replaces it, and a timer of zero fires at the end of the batch.

use crate::{bounded_queue::DriverWaker, clock::Clock, host::timer, ready_flag::ReadyFlag};
use roundelay_core::Time;
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    task::Poll,
    time::Duration,
};
use tokio::time::Instant;

/// The active timers. Each name has at most one.
#[derive(Debug)]
pub(crate) struct Timers<T> {
    deadlines: BTreeMap<T, Time>,
    queue: BTreeSet<(Time, T)>,
    /// The timers that fire at the end of the batch.
    end_of_batch: Vec<T>,
}

impl<T: Copy + Ord> Timers<T> {
    pub(crate) fn new() -> Self {
        Self { deadlines: BTreeMap::new(), queue: BTreeSet::new(), end_of_batch: Vec::new() }
    }

    /// Fires `timer` once, at `now + after`.
    pub(crate) fn set(&mut self, timer: T, now: Time, after: Duration) {
        self.cancel(timer);

        if after.is_zero() {
            self.end_of_batch.push(timer);
        } else {
            self.deadlines.insert(timer, now + after);
            self.queue.insert((now + after, timer));
        }
    }

    pub(crate) fn cancel(&mut self, timer: T) {
        if let Some(deadline) = self.deadlines.remove(&timer) {
            self.queue.remove(&(deadline, timer));
        }
        self.end_of_batch.retain(|other| *other != timer);
    }

    pub(crate) fn next(&self) -> Option<Time> {
        self.queue.first().map(|(deadline, _)| *deadline)
    }

    /// Removes the timer with the earliest deadline, if that has passed.
    pub(crate) fn take_due(&mut self, now: Time) -> Option<T> {
        let (deadline, timer) = *self.queue.first()?;
        if deadline > now {
            return None;
        }

        self.cancel(timer);
        Some(timer)
    }

    pub(crate) fn has_end_of_batch(&self) -> bool {
        !self.end_of_batch.is_empty()
    }

    pub(crate) fn take_end_of_batch(&mut self) -> Vec<T> {
        let mut timers = std::mem::take(&mut self.end_of_batch);
        timers.sort_unstable();
        timers
    }
}

/// Wakes the driver at its next deadline.
pub(crate) struct Alarm {
    clock: Clock,
    timer: timer::Timer,
    is_ready: ReadyFlag,
    /// The deadline of the timer, until it has fired.
    deadline: Option<Instant>,
}

impl Alarm {
    pub(crate) fn new(clock: Clock, driver: &DriverWaker) -> io::Result<Self> {
        let timer = timer::Timer::new()?;
        Ok(Self { clock, timer, is_ready: ReadyFlag::new(driver), deadline: None })
    }

    /// Fires by `deadline`. A spurious wake-up costs less than setting the timer each time.
    pub(crate) fn set(&mut self, deadline: Time) {
        let deadline = self.clock.instant(deadline);
        if self.deadline.is_none_or(|set| deadline < set) {
            self.timer.set(deadline);
            self.deadline = Some(deadline);
            self.is_ready.set();
        }
    }

    pub(crate) fn poll(&mut self) -> Poll<()> {
        if self.deadline.is_some() && self.is_ready.poll(|cx| self.timer.poll(cx)).is_ready() {
            self.deadline = None;
            return Poll::Ready(());
        }
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(ms: u64) -> Time {
        Time::from_nanos(ms * 1_000_000)
    }

    #[test]
    fn timers_fire_once_and_in_order() {
        let mut timers = Timers::new();
        timers.set('a', ms(0), Duration::from_millis(1));
        timers.set('b', ms(0), Duration::from_millis(2));
        timers.set('c', ms(0), Duration::from_millis(3));
        timers.cancel('b');
        timers.set('a', ms(1), Duration::from_millis(9));

        assert_eq!(timers.next(), Some(ms(3)));
        assert_eq!(timers.take_due(ms(2)), None);
        assert_eq!([(); 3].map(|()| timers.take_due(ms(10))), [Some('c'), Some('a'), None]);
        assert_eq!(timers.next(), None);
    }

    #[test]
    fn zero_timer_fires_at_end_of_batch() {
        let mut timers = Timers::new();
        timers.set('a', ms(0), Duration::ZERO);
        timers.set('b', ms(0), Duration::ZERO);
        timers.set('b', ms(0), Duration::from_millis(1));

        assert_eq!(timers.take_due(ms(0)), None);
        assert_eq!(timers.take_end_of_batch(), ['a']);
        assert_eq!(timers.take_end_of_batch(), []);
        assert_eq!(timers.take_due(ms(1)), Some('b'));
    }
}
