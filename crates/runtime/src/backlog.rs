//! Keeps a send from blocking its own reader.
//!
//! The core stops delivering while too many bytes are unread, and then every sender of the group
//! waits. A task that both reads and sends would wait for itself. Its send therefore *overdraws*:
//! it reports the backlog to the core as read, although the backlog stays in memory. Later reads
//! repay the overdraft, and are not reported again.

use crate::sync::lock;
use std::{
    mem,
    sync::Mutex,
    thread::{self, ThreadId},
};
use tokio::{sync::Notify, task};

/// The limit of the overdraft, as a multiple of the limit of unread bytes.
const OVERDRAFT_FACTOR: usize = 16;

/// Counts the bytes that were delivered and not read.
#[derive(Default)]
pub(crate) struct Backlog {
    state: Mutex<State>,
    bytes_max: usize,
    filled: Notify,
}

#[derive(Default)]
struct State {
    /// The unread bytes that count against the limit.
    counted: usize,
    /// The unread bytes that count as read.
    overdraft: usize,
    /// The part of the overdraft that has not been reported to the core yet.
    unreported: usize,
    reader: Option<Caller>,
}

/// Identifies a Tokio task, or the thread for other futures, such as that of `main`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Caller {
    Task(task::Id),
    Thread(ThreadId),
}

impl Caller {
    fn current() -> Self {
        match task::try_id() {
            Some(id) => Self::Task(id),
            None => Self::Thread(thread::current().id()),
        }
    }
}

impl Backlog {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { bytes_max, ..Self::default() }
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
        let repaid = bytes.min(state.overdraft);
        state.overdraft -= repaid;

        let newly_read = bytes - repaid;
        state.counted = state.counted.saturating_sub(newly_read);
        newly_read + mem::take(&mut state.unreported)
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

    /// Moves all unread bytes to the overdraft. Returns false if that has reached its limit.
    pub(crate) fn overdraw(&self) -> bool {
        let mut state = lock(&self.state);
        if state.overdraft > self.bytes_max.saturating_mul(OVERDRAFT_FACTOR) {
            return false;
        }

        let bytes = mem::take(&mut state.counted);
        state.overdraft += bytes;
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
        assert!(backlog.is_full() && backlog.overdraw() && !backlog.is_full());
        assert_eq!(backlog.remove(0), 150);

        backlog.add(40);
        assert_eq!(backlog.remove(100), 0);
        assert_eq!(backlog.remove(90), 40);
    }
}
