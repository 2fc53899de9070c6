//! The state of a granted lock, which its task shares with the work.

use crate::boot;
use std::{
    sync::{
        OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::sync::Notify;

const OVERDUE: &str = "it was not renewed in time";

/// Says whether a lock is still held.
#[derive(Debug)]
pub struct Status {
    /// The work has to begin to stop at these nanoseconds of the boot clock.
    stop_at: AtomicU64,
    loss: OnceLock<String>,
    lost: Notify,
    stopping: Notify,
}

impl Status {
    /// Describes a lock whose work has to stop at this time, or that is already lost.
    pub fn new(stop_at: Duration, loss: Option<String>) -> Self {
        Self {
            stop_at: boot::nanos(stop_at).into(),
            loss: loss.map_or_default(OnceLock::from),
            lost: Notify::new(),
            stopping: Notify::new(),
        }
    }

    /// Returns the time of the boot clock at which the lock counts as lost, unless it is renewed.
    pub fn stop_at(&self) -> Duration {
        Duration::from_nanos(self.stop_at.load(Ordering::Acquire))
    }

    /// Whether that time has come, but the lock does not count as lost yet. A renewal may be waiting to be read.
    pub fn is_overdue(&self) -> bool {
        self.loss.get().is_none() && boot::now() >= self.stop_at()
    }

    /// Returns the reason if the lock is lost. That never changes back.
    pub fn check(&self) -> Option<&str> {
        // The task may not have run since the deadline.
        if self.is_overdue() {
            self.lose(OVERDUE);
        }
        self.loss.get().map(String::as_str)
    }

    /// Like [`Self::check`], without an effect. This takes no mutex, so a forked child may call it.
    pub fn peek(&self) -> Option<&str> {
        self.loss.get().map(String::as_str).or_else(|| self.is_overdue().then_some(OVERDUE))
    }

    /// Waits until the lock is lost, and returns the reason.
    pub async fn lost(&self) -> &str {
        loop {
            let lost = self.lost.notified();
            if let Some(reason) = self.check() {
                return reason;
            }
            lost.await;
        }
    }

    /// Makes the task tell the agent that the work has begun to stop.
    pub fn begin_stop(&self) {
        self.stopping.notify_one();
    }

    pub(super) async fn stopping(&self) {
        self.stopping.notified().await;
    }

    pub(super) fn renew(&self, stop_at: Duration) {
        self.stop_at.store(boot::nanos(stop_at), Ordering::Release);
    }

    pub(super) fn lose(&self, reason: &str) {
        self.loss.get_or_init(|| reason.into());
        self.lost.notify_waiters();
    }
}
