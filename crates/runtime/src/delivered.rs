//! What the total order delivers, and the queue between the driver and the application.

use crate::{
    backlog::Backlog, bounded_queue::DriverWaker, error::SnapshotError, event::Installed,
    label::Facts, limits::Limits, sync::lock,
};
use bytes::Bytes;
use futures_util::task::AtomicWaker;
use roundelay_core::multicast::{Delivery, SNAPSHOT_BYTES_MAX};
use std::{
    collections::VecDeque,
    mem,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    task::{Context, Poll},
};
use tokio::sync::oneshot;

/// An item of the total order. See [`Node::deliveries`](crate::Node::deliveries).
#[derive(Debug)]
pub enum Delivered {
    /// The next message.
    Message(Delivery),
    /// A view begins. All earlier messages belong to earlier views.
    ///
    /// View 1 begins a new group, and positions start again from 1. If the application has a state from an earlier
    /// group, it has to discard that state: no other member has it.
    View(Arc<Installed>),
    /// These messages were delivered while this node was not in the group, and no member retains them.
    Missed {
        /// The first position.
        from: u64,
        /// The last position.
        to: u64,
    },
    /// The state of the application on another member. It replaces all messages up to this position. Only with
    /// [`Builder::snapshots`](crate::Builder::snapshots).
    Restored {
        /// The position of the last message that the state contains.
        position: u64,
        /// The state that was passed to [`SnapshotRequest::answer`].
        state: Bytes,
    },
    /// Another member needs the current state of this application. Only with
    /// [`Builder::snapshots`](crate::Builder::snapshots).
    Snapshot(SnapshotRequest),
}

impl Delivered {
    /// Returns the message, if this is one.
    pub fn message(self) -> Option<Delivery> {
        match self {
            Self::Message(delivery) => Some(delivery),
            _ => None,
        }
    }
}

/// A request for the state of this application. Another member has missed messages that are no
/// longer retained.
///
/// Drop the request if the application itself has missed messages and not restored a state since. Another member is
/// asked then, and also if there is no answer within 10 seconds. If no application answers, the other member gets
/// [`Delivered::Missed`].
#[derive(Debug)]
#[must_use = "dropping the request refuses it"]
pub struct SnapshotRequest {
    position: u64,
    reply: oneshot::Sender<Bytes>,
}

impl SnapshotRequest {
    pub(crate) fn new(position: u64) -> (Self, oneshot::Receiver<Bytes>) {
        let (reply, answer) = oneshot::channel();
        (Self { position, reply }, answer)
    }

    /// Returns the position of the last message that the state has to contain. It must not contain later ones.
    pub fn position(&self) -> u64 {
        self.position
    }

    /// Provides the state, in a form that the application can read from [`Delivered::Restored`]. Another task may
    /// call this while the application continues to read. A late answer has no effect.
    ///
    /// # Errors
    ///
    /// The state is larger than [`SNAPSHOT_BYTES_MAX`].
    pub fn answer(self, state: impl Into<Bytes>) -> Result<(), SnapshotError> {
        let state = state.into();
        if state.len() > SNAPSHOT_BYTES_MAX {
            return Err(SnapshotError::TooLarge { bytes: state.len() });
        }

        // The send fails if the state is no longer needed.
        let _ = self.reply.send(state);
        Ok(())
    }
}

/// A delivered item on its way to the application.
pub(crate) struct Item {
    pub(crate) delivered: Delivered,
    /// The size, or 0 if the core already counts the item as read.
    pub(crate) bytes: usize,
    pub(crate) facts: Facts,
}

pub(crate) type Items = VecDeque<Item>;

/// Delivered items that the application has not read.
#[derive(Default)]
pub(crate) struct Unread {
    queue: Mutex<Queue>,
    reader: AtomicWaker,
    pub(crate) backlog: Backlog,
    readers: AtomicUsize,
    /// Bytes that were read, and not yet reported to the core.
    read: AtomicUsize,
    /// The reader wakes the driver after this many bytes, and when it has read everything.
    report_after: usize,
    /// The position after the last message that was read.
    next: AtomicU64,
    last_view: AtomicU64,
    /// Whether the driver has to call [`Unread::take_read`].
    changed: AtomicBool,
    driver: DriverWaker,
}

/// Needs no limit, because the core limits the unread bytes.
#[derive(Default)]
struct Queue {
    items: Items,
    closed: bool,
}

impl Unread {
    pub(crate) fn new(limits: &Limits, driver: DriverWaker) -> Self {
        Self {
            backlog: Backlog::new(limits.unread_bytes_max),
            report_after: (limits.unread_bytes_max / 4).min(256 * 1024),
            next: AtomicU64::new(1),
            driver,
            ..Self::default()
        }
    }

    /// Moves a batch of items into the queue, and wakes the reader.
    pub(crate) fn append(&self, items: &mut Items) {
        self.backlog.add(items.iter().map(|item| item.bytes).sum());

        let mut queue = lock(&self.queue);
        if queue.items.is_empty() {
            mem::swap(&mut queue.items, items);
        } else {
            queue.items.append(items);
        }
        drop(queue);

        self.reader.wake();
    }

    /// Returns whether there is a reader, and items that it has not taken yet.
    pub(crate) fn has_untaken(&self) -> bool {
        self.has_reader() && !lock(&self.queue).items.is_empty()
    }

    pub(crate) fn has_reader(&self) -> bool {
        self.readers.load(Ordering::Acquire) > 0
    }

    pub(crate) fn add_reader(&self) {
        self.backlog.note_reader();
        self.readers.fetch_add(1, Ordering::AcqRel);
        self.wake_driver();
    }

    /// Removes a reader, which puts back the items that it has not read.
    pub(crate) fn remove_reader(&self, taken: &mut Items) {
        let mut queue = lock(&self.queue);
        taken.append(&mut queue.items);
        mem::swap(&mut queue.items, taken);
        drop(queue);

        // Without a reader, deliveries count as read. Otherwise senders would have to wait.
        self.readers.fetch_sub(1, Ordering::AcqRel);
        self.wake_driver();
    }

    pub(crate) fn next(&self) -> u64 {
        self.next.load(Ordering::Acquire)
    }

    pub(crate) fn last_view(&self) -> u64 {
        self.last_view.load(Ordering::Acquire)
    }

    /// Drops all items. Returns how many bytes to report to the core as read.
    pub(crate) fn clear(&self) -> usize {
        let bytes = lock(&self.queue).items.drain(..).map(|item| item.bytes).sum();
        self.backlog.remove(bytes)
    }

    /// Returns how many bytes were read since the last call, or `None` if nothing has changed.
    pub(crate) fn take_read(&self) -> Option<usize> {
        // The load avoids a write while nothing changes.
        let has_changed =
            self.changed.load(Ordering::Acquire) && self.changed.swap(false, Ordering::AcqRel);
        if !has_changed {
            return None;
        }

        let read = self.read.swap(0, Ordering::AcqRel);
        Some(self.backlog.remove(read))
    }

    /// Ends the stream after the remaining items.
    pub(crate) fn close(&self) {
        lock(&self.queue).closed = true;
        self.reader.wake();
    }

    /// Moves all items into the empty `taken`, which stays empty after the end of the stream.
    pub(crate) fn poll_all(&self, taken: &mut Items, cx: &mut Context<'_>) -> Poll<()> {
        self.backlog.note_reader();

        let mut queue = lock(&self.queue);
        if queue.items.is_empty() && !queue.closed {
            // Registered under the mutex, so that no item can arrive unnoticed.
            self.reader.register(cx.waker());
            return Poll::Pending;
        }

        mem::swap(&mut queue.items, taken);
        Poll::Ready(())
    }

    /// Notes that the application has read an item. `is_last` is true for the last item of a batch.
    pub(crate) fn note_read(&self, delivered: &Delivered, bytes: usize, is_last: bool) {
        self.advance_past(delivered);

        let read = self.read.fetch_add(bytes, Ordering::AcqRel) + bytes;
        if read > 0 && (read >= self.report_after || is_last) {
            self.wake_driver();
        }
    }

    pub(crate) fn wake_driver(&self) {
        self.changed.store(true, Ordering::Release);
        self.driver.wake();
    }

    /// Moves the place where the next reader continues.
    fn advance_past(&self, delivered: &Delivered) {
        match delivered {
            Delivered::Message(Delivery { position, .. })
            | Delivered::Missed { to: position, .. }
            | Delivered::Restored { position, .. } => {
                self.next.store(position + 1, Ordering::Release);
            }
            Delivered::View(installed) => {
                if installed.view.number == 1 {
                    self.next.store(1, Ordering::Release);
                }
                self.last_view.store(installed.view.number, Ordering::Release);
            }
            Delivered::Snapshot(_) => {}
        }
    }
}
