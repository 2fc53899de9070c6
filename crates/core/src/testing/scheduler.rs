//! Virtual time, randomness and timers for the simulated networks of the tests.

use crate::{protocol::Rng, time::Time};
use alloc::collections::BTreeMap;
use core::{mem::take, time::Duration};
use rand_core::{Rng as _, SeedableRng as _};

/// A timer of a node, or another event.
pub(crate) enum Due<T, E> {
    Timer(usize, T),
    Event(E),
}

/// The future timers and events of all nodes, in the order in which they are due.
pub(crate) struct Scheduler<T, E> {
    pub(crate) now: Time,
    pub(crate) rng: Rng,
    counter: u64,
    /// Ordered by time, and then by the counter.
    queue: BTreeMap<(Time, u64), Due<T, E>>,
    /// The last key of each timer in the queue.
    timers: BTreeMap<(usize, T), (Time, u64)>,
}

impl<T: Copy + Ord, E> Scheduler<T, E> {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            now: Time::ZERO,
            rng: Rng::seed_from_u64(seed),
            counter: 0,
            queue: BTreeMap::new(),
            timers: BTreeMap::new(),
        }
    }

    /// A random number below `bound`.
    pub(crate) fn dice(&mut self, bound: usize) -> usize {
        (self.rng.next_u64() % bound as u64) as usize
    }

    /// A random duration below `bound`.
    pub(crate) fn span(&mut self, bound: Duration) -> Duration {
        Duration::from_nanos(self.rng.next_u64() % bound.as_nanos() as u64)
    }

    pub(crate) fn push(&mut self, after: Duration, event: E) {
        self.counter += 1;
        self.queue.insert((self.now + after, self.counter), Due::Event(event));
    }

    pub(crate) fn set_timer(&mut self, node: usize, timer: T, after: Duration) {
        self.cancel_timer(node, timer);

        self.counter += 1;
        let key = (self.now + after, self.counter);
        self.queue.insert(key, Due::Timer(node, timer));
        self.timers.insert((node, timer), key);
    }

    pub(crate) fn cancel_timer(&mut self, node: usize, timer: T) {
        if let Some(key) = self.timers.remove(&(node, timer)) {
            self.queue.remove(&key);
        }
    }

    /// Cancels the timers of a node that has stopped, and the events that are lost with it.
    pub(crate) fn stop(&mut self, node: usize, is_lost: impl Fn(&E) -> bool) {
        self.queue.retain(|_, due| match due {
            Due::Timer(owner, _) => *owner != node,
            Due::Event(event) => !is_lost(event),
        });
    }

    /// Lets time pass while all nodes are suspended, so that every future event is delayed.
    pub(crate) fn sleep(&mut self, span: Duration) {
        self.now = self.now + span;

        let queue = take(&mut self.queue).into_iter();
        self.queue = queue.map(|((time, number), due)| ((time + span, number), due)).collect();

        for (time, _) in self.timers.values_mut() {
            *time = *time + span;
        }
    }

    /// Advances to the next event and returns it, or advances to `end` if there is none before.
    pub(crate) fn next_until(&mut self, end: Time) -> Option<Due<T, E>> {
        let next = self.queue.first_entry().filter(|entry| entry.key().0 <= end);
        self.now = next.as_ref().map_or(end, |entry| entry.key().0);
        Some(next?.remove())
    }
}
