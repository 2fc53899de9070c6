//! Lets the driver skip idle sources. Polling one would cost more than handling most messages.

use crate::bounded_queue::DriverWaker;
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Wake, Waker},
};

/// Whether a source may have something new.
pub(crate) struct ReadyFlag {
    state: Arc<State>,
    /// Sets the flag and wakes the driver.
    waker: Waker,
}

struct State {
    is_set: AtomicBool,
    driver: DriverWaker,
}

impl ReadyFlag {
    /// Creates a flag that is set, because the source has not been polled yet.
    pub(crate) fn new(driver: &DriverWaker) -> Self {
        let state = State { is_set: AtomicBool::new(true), driver: Arc::clone(driver) };
        let state = Arc::new(state);
        Self { waker: Arc::clone(&state).into(), state }
    }

    /// Polls the source if the flag is set. The driver has to register its waker first.
    pub(crate) fn poll<T>(&self, poll: impl FnOnce(&mut Context<'_>) -> Poll<T>) -> Poll<T> {
        if !self.take() {
            return Poll::Pending;
        }

        let polled = poll(&mut Context::from_waker(&self.waker));
        if polled.is_ready() {
            // There may be more.
            self.set();
        }
        polled
    }

    pub(crate) fn set(&self) {
        self.state.is_set.store(true, Ordering::Release);
    }

    /// Clears the flag, and returns whether it was set.
    fn take(&self) -> bool {
        let is_set = &self.state.is_set;
        // The load avoids a write for most sources.
        is_set.load(Ordering::Relaxed) && is_set.swap(false, Ordering::AcqRel)
    }
}

impl Wake for State {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.is_set.store(true, Ordering::Release);
        self.driver.wake();
    }
}
