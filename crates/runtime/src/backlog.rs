//! Keeps a send from blocking its own reader.
//!
//! The core stops delivering while too many bytes are unread, and then every sender of the group waits. A task that
//! both reads and sends would wait for itself. Its send therefore takes an *advance*: the core learns that the backlog
//! was read, although it stays in memory. Later reads pay the advance back before the core learns of them.

use crate::sync::lock;
use std::{
    mem,
    sync::Mutex,
    thread::{self, ThreadId},
};
use tokio::{sync::Notify, task};

/// The limit of the advance, as a multiple of the limit of unread bytes.
const ADVANCE_FACTOR: usize = 16;

/// Counts the bytes that were delivered and not read.
#[derive(Debug)]
pub(crate) struct Backlog {
    state: Mutex<State>,
    bytes_max: usize,
    filled: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// The unread bytes that count against the limit.
    counted: usize,
    /// The other unread bytes.
    advance: usize,
    /// Bytes of an advance that the core has not learned of.
    unreported: usize,
    reader: Option<Caller>,
}

/// A task of Tokio, or the thread for all other futures, such as that of `main`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Caller {
    Task(task::Id),
    Thread(ThreadId),
}

impl Caller {
    fn current() -> Self {
        task::try_id().map_or_else(|| Self::Thread(thread::current().id()), Self::Task)
    }
}

impl Backlog {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { state: Mutex::default(), bytes_max, filled: Notify::new() }
    }

    /// Notes that the current task reads the deliveries.
    pub(crate) fn note_reader(&self) {
        lock(&self.state).reader = Some(Caller::current());
    }

    /// Returns whether the current task reads the deliveries.
    pub(crate) fn is_reader(&self) -> bool {
        lock(&self.state).reader == Some(Caller::current())
    }

    pub(crate) fn add(&self, bytes: usize) {
        lock(&self.state).counted += bytes;
        if self.is_full() {
            self.filled.notify_waiters();
        }
    }

    /// Removes bytes that were read or dropped. Returns how many bytes to report to the core.
    pub(crate) fn remove(&self, bytes: usize) -> usize {
        let mut state = lock(&self.state);
        let repaid = bytes.min(state.advance);
        state.advance -= repaid;
        state.counted = state.counted.saturating_sub(bytes - repaid);
        bytes - repaid + mem::take(&mut state.unreported)
    }

    /// Returns whether the core has stopped delivering.
    pub(crate) fn is_full(&self) -> bool {
        lock(&self.state).counted > self.bytes_max
    }

    pub(crate) async fn wait_full(&self) {
        // Created first, so that no notification is missed.
        let filled = self.filled.notified();
        if !self.is_full() {
            filled.await;
        }
    }

    /// Takes an advance on all unread bytes. Returns false if the advance has reached its limit.
    pub(crate) fn advance(&self) -> bool {
        let mut state = lock(&self.state);
        if state.advance > self.bytes_max.saturating_mul(ADVANCE_FACTOR) {
            return false;
        }
        let bytes = mem::take(&mut state.counted);
        state.advance += bytes;
        state.unreported += bytes;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_byte_is_reported_once() {
        let backlog = Backlog::new(100);
        backlog.add(150);
        assert!(backlog.is_full() && backlog.advance() && !backlog.is_full());
        assert_eq!(backlog.remove(0), 150);
        backlog.add(40);
        assert_eq!(backlog.remove(100), 0);
        assert_eq!(backlog.remove(90), 40);
    }
}
