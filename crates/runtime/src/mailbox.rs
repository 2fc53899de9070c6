//! Bounded queues from the driver to the subscribers of events and rumors.

use crate::{rumor::Lagged, sync::lock};
use futures_util::task::AtomicWaker;
use std::{
    collections::VecDeque,
    fmt,
    sync::{
        Arc, Mutex, Weak,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Poll},
};

/// The maximum total size of the mailboxes of one [`Subscribers`], in bytes. Beyond it, mailboxes
/// that exceed their share lose their oldest items.
const LOAD_MAX: usize = 256 << 20;
/// The shared limit always leaves a mailbox this many items, up to `RESERVED_BYTES`.
const RESERVED_ITEMS: usize = 16;
const RESERVED_BYTES: usize = 16 << 20;
/// The approximate overhead of an item, in bytes.
const ITEM_BYTES: usize = 256;

/// A bounded queue with one reader. When it is full, the oldest items are dropped and counted.
pub(crate) struct Mailbox<T> {
    state: Mutex<State<T>>,
    reader: AtomicWaker,
    items_max: usize,
    bytes_max: usize,
    /// The size of all mailboxes that share a limit with this one, in bytes.
    load: Option<Arc<AtomicUsize>>,
}

struct State<T> {
    items: VecDeque<Queued<T>>,
    bytes: usize,
    missed: u64,
    closed: bool,
}

struct Queued<T> {
    item: T,
    bytes: usize,
    /// How many messages the reader misses with it.
    count: u64,
}

impl<T> Mailbox<T> {
    /// Creates a mailbox for at most `items_max` items of `bytes_max` bytes together.
    pub(crate) fn new(items_max: usize, bytes_max: usize) -> Self {
        let state = State { items: VecDeque::new(), bytes: 0, missed: 0, closed: false };
        Self {
            state: Mutex::new(state),
            reader: AtomicWaker::new(),
            items_max,
            bytes_max,
            load: None,
        }
    }

    /// Adds an item, and drops the oldest ones if there are too many. Does not wake the reader.
    fn push(&self, item: T, bytes: usize, count: u64) {
        let mut state = lock(&self.state);
        if state.closed {
            return;
        }

        state.items.push_back(Queued { item, bytes, count });
        state.bytes = state.bytes.saturating_add(bytes);
        if let Some(load) = &self.load {
            load.fetch_add(bytes, Ordering::Relaxed);
        }

        while self.is_overfull(&state) {
            state.missed += self.pop(&mut state).map_or(0, |dropped| dropped.count);
        }
    }

    /// Returns whether the oldest item has to be dropped. The newest one always fits.
    fn is_overfull(&self, state: &State<T>) -> bool {
        let items = state.items.len();
        if items > self.items_max {
            return true;
        }

        items > 1 && (state.bytes > self.bytes_max || self.exceeds_share(state))
    }

    /// Returns whether all mailboxes together are too large, and this one has more than its share.
    fn exceeds_share(&self, state: &State<T>) -> bool {
        let Some(load) = &self.load else { return false };
        if state.items.len() <= RESERVED_ITEMS && state.bytes <= RESERVED_BYTES {
            return false;
        }

        let share = LOAD_MAX / Arc::strong_count(load);
        state.bytes > share && load.load(Ordering::Relaxed) > LOAD_MAX
    }

    fn pop(&self, state: &mut State<T>) -> Option<Queued<T>> {
        let queued = state.items.pop_front()?;
        state.bytes -= queued.bytes;
        if let Some(load) = &self.load {
            load.fetch_sub(queued.bytes, Ordering::Relaxed);
        }
        Some(queued)
    }

    /// Ends the stream after the remaining items.
    fn close(&self) {
        lock(&self.state).closed = true;
        self.reader.wake();
    }

    /// Takes the next item. Returns `None` after the end of the stream.
    pub(crate) fn poll(&self, cx: &mut Context<'_>) -> Poll<Option<Result<T, Lagged>>> {
        let mut state = lock(&self.state);
        if state.missed > 0 {
            let missed = std::mem::take(&mut state.missed);
            return Poll::Ready(Some(Err(Lagged(missed))));
        }

        match self.pop(&mut state) {
            Some(queued) => Poll::Ready(Some(Ok(queued.item))),
            None if state.closed => Poll::Ready(None),
            None => {
                // Registered under the mutex, so that no item can arrive unnoticed.
                self.reader.register(cx.waker());
                Poll::Pending
            }
        }
    }
}

impl<T> Drop for Mailbox<T> {
    fn drop(&mut self) {
        if let Some(load) = &self.load {
            load.fetch_sub(lock(&self.state).bytes, Ordering::Relaxed);
        }
    }
}

impl<T> fmt::Debug for Mailbox<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Mailbox").finish_non_exhaustive()
    }
}

/// The mailboxes of all subscribers.
pub(crate) struct Subscribers<T> {
    mailboxes: Mutex<Mailboxes<T>>,
    /// The size of all mailboxes together, in bytes.
    load: Arc<AtomicUsize>,
}

/// Selects the items that a subscriber wants.
pub(crate) type Wanted<T> = Box<dyn Fn(&T) -> bool + Send>;

struct Mailboxes<T> {
    open: Vec<Reader<T>>,
    closed: bool,
}

struct Reader<T> {
    mailbox: Weak<Mailbox<T>>,
    /// `None` selects all items.
    wanted: Option<Wanted<T>>,
}

impl<T> Reader<T> {
    fn wants(&self, item: &T) -> bool {
        self.wanted.as_ref().is_none_or(|wanted| wanted(item))
    }

    fn is_dropped(&self) -> bool {
        self.mailbox.strong_count() == 0
    }
}

impl<T: Clone> Subscribers<T> {
    pub(crate) fn new() -> Self {
        let mailboxes = Mutex::new(Mailboxes { open: Vec::new(), closed: false });
        Self { mailboxes, load: Arc::default() }
    }

    /// Creates a mailbox for all further items, or for those that are `wanted`. Dropping it ends the subscription.
    pub(crate) fn subscribe(
        &self,
        items_max: usize,
        bytes_max: usize,
        wanted: Option<Wanted<T>>,
    ) -> Arc<Mailbox<T>> {
        let mut mailbox = Mailbox::new(items_max, bytes_max);
        mailbox.load = Some(Arc::clone(&self.load));

        let mailbox = Arc::new(mailbox);
        self.adopt(&mailbox, wanted);
        mailbox
    }

    /// Adds an existing mailbox.
    pub(crate) fn adopt(&self, mailbox: &Arc<Mailbox<T>>, wanted: Option<Wanted<T>>) {
        let mut mailboxes = lock(&self.mailboxes);
        if mailboxes.closed {
            mailbox.close();
            return;
        }

        if mailboxes.open.len() == mailboxes.open.capacity() {
            // `push` also removes dropped mailboxes, but may never be called.
            mailboxes.open.retain(|reader| !reader.is_dropped());
        }
        mailboxes.open.push(Reader { mailbox: Arc::downgrade(mailbox), wanted });
    }

    /// Adds an item to all mailboxes that want it. They share its size.
    pub(crate) fn push(&self, item: &T, bytes: usize) {
        self.push_block(item, bytes, 1);
    }

    /// Like [`Self::push`], for an item that has `count` messages.
    pub(crate) fn push_block(&self, item: &T, bytes: usize, count: u64) {
        let mut mailboxes = lock(&self.mailboxes);
        let readers = mailboxes.open.iter().filter(|reader| reader.wants(item)).count();
        let bytes = ITEM_BYTES + bytes / readers.max(1);

        // The same pass removes the mailboxes that were dropped.
        mailboxes.open.retain(|reader| {
            let Some(mailbox) = reader.mailbox.upgrade() else { return false };
            if reader.wants(item) {
                mailbox.push(item.clone(), bytes, count);
            }
            true
        });
    }

    pub(crate) fn is_empty(&self) -> bool {
        lock(&self.mailboxes).open.iter().all(Reader::is_dropped)
    }

    pub(crate) fn wake(&self) {
        let mailboxes = lock(&self.mailboxes);
        for mailbox in mailboxes.open.iter().filter_map(|reader| reader.mailbox.upgrade()) {
            mailbox.reader.wake();
        }
    }

    /// Ends all streams after their remaining items.
    pub(crate) fn close(&self) {
        let mut mailboxes = lock(&self.mailboxes);
        mailboxes.closed = true;

        for mailbox in mailboxes.open.drain(..).filter_map(|reader| reader.mailbox.upgrade()) {
            mailbox.close();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::Waker;

    fn take<T>(mailbox: &Mailbox<T>) -> Poll<Option<Result<T, Lagged>>> {
        mailbox.poll(&mut Context::from_waker(Waker::noop()))
    }

    /// Takes all waiting items.
    fn drain<T>(mailbox: &Mailbox<T>) -> Vec<Result<T, Lagged>> {
        let next = || if let Poll::Ready(item) = take(mailbox) { item } else { None };
        std::iter::from_fn(next).collect()
    }

    #[test]
    fn slow_reader_learns_what_it_missed() {
        let mailbox = Mailbox::new(3, 100);
        (0..5).for_each(|n| mailbox.push(n, 1, 1));
        assert_eq!(drain(&mailbox), [Err(Lagged(2)), Ok(2), Ok(3), Ok(4)]);
        assert_eq!(take(&mailbox), Poll::Pending);
    }

    #[test]
    fn one_item_always_fits() {
        let mailbox = Mailbox::new(100, 10);
        mailbox.push('a', 6, 1);
        mailbox.push('b', 6, 5);
        assert_eq!(take(&mailbox), Poll::Ready(Some(Err(Lagged(1)))));

        mailbox.push('c', 60, 1);
        assert_eq!(drain(&mailbox), [Err(Lagged(5)), Ok('c')]);
    }

    #[test]
    fn subscriber_gets_only_wanted_items() {
        let subscribers = Subscribers::new();
        let even = subscribers.subscribe(1, 1000, Some(Box::new(|n| n % 2 == 0)));

        // An unwanted item takes no space.
        (2..4).for_each(|n| subscribers.push(&n, 1));
        assert_eq!(lock(&even.state).bytes, ITEM_BYTES + 1);
        assert_eq!(drain(&even), [Ok(2)]);
    }

    #[test]
    fn dropped_subscribers_are_removed() {
        let subscribers = Subscribers::<u8>::new();
        (0..1000).for_each(|_| drop(subscribers.subscribe(1, 1, None)));
        assert!(lock(&subscribers.mailboxes).open.capacity() < 10);
    }

    /// An application may open a thousand subscriptions and read none of them.
    #[test]
    fn idle_subscribers_share_one_limit() {
        let subscribers = Subscribers::new();
        let subscribe = |kind: usize| {
            subscribers.subscribe(1000, usize::MAX, Some(Box::new(move |n| n % 4 == kind)))
        };
        let mailboxes = [0, 1, 2, 3].map(subscribe);

        // The last subscriber gets little, and loses nothing although the others do not read.
        let items = (0..800).filter(|n| n % 4 < 3 || *n < 80);
        items.for_each(|n| subscribers.push(&n, LOAD_MAX / 200));

        let unread = |mailbox: &Mailbox<usize>| lock(&mailbox.state).items.len();
        let [first, second, third, last] = mailboxes.each_ref().map(|mailbox| unread(mailbox));
        assert!([first, second, third].iter().all(|unread| (RESERVED_ITEMS..=90).contains(unread)));
        assert_eq!(last, 20);
        assert!(drain(&mailboxes[0])[0].is_err());

        drop(mailboxes);
        assert_eq!(subscribers.load.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn closed_stream_delivers_the_rest() {
        let subscribers = Subscribers::new();
        let mailbox = subscribers.subscribe(10, 1000, None);

        subscribers.push(&1, 1);
        subscribers.close();
        subscribers.push(&2, 1);

        assert_eq!(drain(&mailbox), [Ok(1)]);
        assert_eq!(take(&mailbox), Poll::Ready(None));
        assert_eq!(take(&subscribers.subscribe(10, 100, None)), Poll::Ready(None));
    }
}
