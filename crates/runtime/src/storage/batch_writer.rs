//! A thread that writes changes in batches, and repeats a failed write instead of stopping the node.

use crate::host::worker::{Work, Worker};
use std::{fmt::Display, io, time::Duration};
use tokio::time::Instant;

const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The files of one thread, and the changes that are not on disk yet.
pub(super) trait Store: Send + 'static {
    type Change: Send;
    type Error: Display;

    /// Names the data in log lines.
    fn content(&self) -> &str;

    fn add(&mut self, change: Self::Change);

    /// Writes all changes so far. After an error, it keeps them for the next call.
    fn write(&mut self, is_last: bool) -> Result<(), Self::Error>;

    /// Tells the node the result of a write.
    fn report(&mut self, _: &Result<(), Self::Error>) {}

    /// Returns when a write is due even without a change.
    fn due(&self) -> Option<Instant> {
        None
    }
}

/// The handle of the thread. Dropping it waits until the last change is written.
pub(super) struct BatchWriter<C>(Option<Worker<C>>);

/// The state of the thread. The changes that arrive during one write form the next batch.
struct Batching<S> {
    store: S,
    has_failed: bool,
}

impl<C: Send + 'static> BatchWriter<C> {
    pub(super) fn start(name: &str, store: impl Store<Change = C>) -> io::Result<Self> {
        Ok(Self(Some(Worker::start(name, Batching { store, has_failed: false })?)))
    }

    pub(super) fn send(&self, change: C) {
        if let Some(thread) = &self.0 {
            thread.send(change);
        }
    }
}

impl<C> Drop for BatchWriter<C> {
    fn drop(&mut self) {
        if let Some(thread) = self.0.take() {
            thread.finish();
        }
    }
}

impl<S: Store> Work for Batching<S> {
    type Job = S::Change;

    fn turn(&mut self, changes: impl Iterator<Item = S::Change>, is_last: bool) {
        changes.for_each(|change| self.store.add(change));

        let written = self.store.write(is_last);
        let content = self.store.content();
        match &written {
            Ok(()) if self.has_failed => tracing::info!("saved {content}"),
            Err(error) if is_last => {
                tracing::warn!("cannot save {content} before stopping: {error}");
            }
            Err(error) if !self.has_failed => {
                tracing::warn!("cannot save {content}: {error}; trying again every second");
            }
            Ok(()) | Err(_) => {}
        }

        self.has_failed = written.is_err();
        self.store.report(&written);
    }

    fn idle_time(&self) -> Duration {
        if self.has_failed {
            return RETRY_DELAY;
        }
        self.store.due().map_or(Duration::MAX, |due| due.duration_since(Instant::now()))
    }
}
