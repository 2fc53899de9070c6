//! A bounded queue from the tasks of the application to the driver.
//!
//! The driver takes all waiting items with one mutex operation, and no allocation per item.

use crate::sync::lock;
use futures_util::task::AtomicWaker;
use std::{
    collections::VecDeque,
    mem,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
};
use tokio::sync::Notify;

/// Wakes the driver, which then checks all of its sources.
pub(crate) type DriverWaker = Arc<AtomicWaker>;

/// The driver has stopped, and accepts no more items.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stopped;

/// The sending half, for the application.
pub(crate) struct Sender<T> {
    shared: Arc<Shared<T>>,
}

/// The receiving half, for the driver.
pub(crate) struct Receiver<T> {
    shared: Arc<Shared<T>>,
    /// Items that were taken from the queue, and not returned yet.
    taken: VecDeque<T>,
}

struct Shared<T> {
    state: Mutex<State<T>>,
    /// Lets the driver skip the mutex while the queue is empty.
    has_items: AtomicBool,
    /// Notifies senders that the queue has room again.
    room: Notify,
    driver: DriverWaker,
    items_max: usize,
    bytes_max: usize,
}

struct State<T> {
    items: VecDeque<T>,
    bytes: usize,
    has_blocked_sender: bool,
    closed: bool,
}

/// Creates a queue for `items_max` items of `bytes_max` bytes in total. Half of that is for the
/// batch that the driver has already taken. A single item always fits.
pub(crate) fn bounded_queue<T>(
    items_max: usize,
    bytes_max: usize,
    driver: &DriverWaker,
) -> (Sender<T>, Receiver<T>) {
    let state =
        State { items: VecDeque::new(), bytes: 0, has_blocked_sender: false, closed: false };
    let shared = Arc::new(Shared {
        state: Mutex::new(state),
        has_items: AtomicBool::new(false),
        room: Notify::new(),
        driver: Arc::clone(driver),
        items_max: items_max / 2,
        bytes_max: bytes_max / 2,
    });

    (Sender { shared: Arc::clone(&shared) }, Receiver { shared, taken: VecDeque::new() })
}

impl<T> Sender<T> {
    /// Adds items that count as `bytes`, once there is room for these bytes and one item. They enter the queue together.
    pub(crate) async fn push(
        &self,
        mut items: impl IntoIterator<Item = T>,
        bytes: usize,
    ) -> Result<(), Stopped> {
        loop {
            // Created before the attempt, so that no notification is missed.
            let room = self.shared.room.notified();
            let Some(refused) = self.try_push(items, bytes)? else { return Ok(()) };

            items = refused;
            room.await;
        }
    }

    /// Adds items, or gives them back if there is no room.
    fn try_push<I: IntoIterator<Item = T>>(
        &self,
        items: I,
        bytes: usize,
    ) -> Result<Option<I>, Stopped> {
        let mut state = lock(&self.shared.state);
        if state.closed {
            return Err(Stopped);
        }

        if !self.shared.has_room(&state, bytes) {
            state.has_blocked_sender = true;
            return Ok(Some(items));
        }

        let is_first = state.items.is_empty();
        state.bytes += bytes;
        state.items.extend(items);
        drop(state);

        if is_first {
            self.shared.has_items.store(true, Ordering::Release);
            self.shared.driver.wake();
        }
        Ok(None)
    }
}

impl<T> Receiver<T> {
    /// Returns the next item, if there is one. The queue wakes the driver when it gets items later.
    pub(crate) fn next(&mut self) -> Option<T> {
        if self.taken.is_empty() && self.shared.has_items.load(Ordering::Acquire) {
            self.take_batch();
        }
        self.taken.pop_front()
    }

    /// Returns how many further items have arrived together with the last one.
    pub(crate) fn taken(&self) -> usize {
        self.taken.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.taken.is_empty() && lock(&self.shared.state).items.is_empty()
    }

    /// Rejects further items. Those in the queue can still be taken.
    pub(crate) fn close(&self) {
        lock(&self.shared.state).closed = true;
        self.shared.room.notify_waiters();
    }

    /// Takes all waiting items, which makes room for the senders.
    fn take_batch(&mut self) {
        self.shared.has_items.store(false, Ordering::Release);

        let mut state = lock(&self.shared.state);
        mem::swap(&mut self.taken, &mut state.items);
        state.bytes = 0;
        let has_blocked_sender = mem::take(&mut state.has_blocked_sender);
        drop(state);

        if has_blocked_sender {
            self.shared.room.notify_waiters();
        }
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        self.close();
        // Dropping an item tells its sender that there is no answer.
        lock(&self.shared.state).items.clear();
    }
}

impl<T> Shared<T> {
    /// Returns whether an item of this size fits. Any item fits into an empty queue.
    fn has_room(&self, state: &State<T>, bytes: usize) -> bool {
        let is_within_limits =
            state.items.len() < self.items_max && state.bytes + bytes <= self.bytes_max;
        is_within_limits || state.items.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;

    #[test]
    fn full_queue_delays_the_sender() {
        let (sender, mut receiver) = bounded_queue(4, 100, &DriverWaker::default());
        assert_eq!(sender.push(['a'], 1).now_or_never(), Some(Ok(())));
        assert_eq!(sender.push(['b'], 1).now_or_never(), Some(Ok(())));

        let mut waiting = Box::pin(sender.push(['c'], 1));
        assert_eq!(waiting.as_mut().now_or_never(), None);

        assert_eq!(receiver.next(), Some('a'));
        assert_eq!(waiting.as_mut().now_or_never(), Some(Ok(())));
        assert_eq!([(); 3].map(|()| receiver.next()), [Some('b'), Some('c'), None]);
    }

    #[test]
    fn one_item_always_fits() {
        let (sender, mut receiver) = bounded_queue(18, 20, &DriverWaker::default());
        assert_eq!(sender.push(['a'], 99).now_or_never(), Some(Ok(())));
        assert_eq!(sender.push(['b'], 1).now_or_never(), None);

        assert_eq!(receiver.next(), Some('a'));
        assert_eq!(sender.push(['b'], 9).now_or_never(), Some(Ok(())));
        assert_eq!(sender.push(['c'], 2).now_or_never(), None);
    }

    #[test]
    fn closed_queue_releases_waiting_senders() {
        let (sender, mut receiver) = bounded_queue(2, 100, &DriverWaker::default());
        assert_eq!(sender.push(['a'], 1).now_or_never(), Some(Ok(())));
        let mut waiting = Box::pin(sender.push(['b'], 1));
        assert_eq!(waiting.as_mut().now_or_never(), None);

        receiver.close();
        assert_eq!(waiting.as_mut().now_or_never(), Some(Err(Stopped)));
        assert!(!receiver.is_empty());
        assert_eq!(receiver.next(), Some('a'));
        assert_eq!(receiver.next(), None);
    }
}
