//! A thread that writes changes in batches, and repeats a failed write instead of stopping the node.

use super::Result;
use std::{
    io,
    sync::mpsc::{self, Receiver, RecvTimeoutError, Sender},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The files of one thread, and the changes that are not on disk yet.
pub(super) trait Store: Send + 'static {
    type Change: Send;

    /// Names the data in log lines.
    const CONTENT: &str;

    fn add(&mut self, change: Self::Change);

    /// Writes all changes so far. After an error, it keeps them for the next call.
    fn write(&mut self, is_last: bool) -> Result<()>;

    /// Tells the node the result of a write.
    fn report(&mut self, written: &Result<()>);

    /// Returns when a write is due even without a change.
    fn due(&self) -> Option<Instant> {
        None
    }
}

/// The handle of the thread. Dropping it waits until the last change is written.
pub(super) struct BatchWriter<C>(Option<(JoinHandle<()>, Sender<C>)>);

impl<C: Send + 'static> BatchWriter<C> {
    pub(super) fn start(name: &str, store: impl Store<Change = C>) -> io::Result<Self> {
        let (changes, queue) = mpsc::channel();
        let thread = thread::Builder::new().name(name.into()).spawn(move || run(store, &queue))?;
        Ok(Self(Some((thread, changes))))
    }

    pub(super) fn send(&self, change: C) {
        // The thread has reported its own panic.
        let _ = self.0.as_ref().map(|(_, changes)| changes.send(change));
    }
}

impl<C> Drop for BatchWriter<C> {
    fn drop(&mut self) {
        if let Some((thread, changes)) = self.0.take() {
            drop(changes);
            let _ = thread.join();
        }
    }
}

/// The changes that arrive during one write form the next batch.
fn run<S: Store>(mut store: S, queue: &Receiver<S::Change>) {
    let mut has_failed = false;
    let mut is_last = false;

    while !is_last {
        let idle = store.due().map_or(Duration::MAX, |due| due.duration_since(Instant::now()));
        let first = queue.recv_timeout(if has_failed { RETRY_DELAY } else { idle });
        is_last = matches!(first, Err(RecvTimeoutError::Disconnected));
        first.into_iter().chain(queue.try_iter()).for_each(|change| store.add(change));

        let written = store.write(is_last);
        match &written {
            Ok(()) if has_failed => tracing::info!("saved {}", S::CONTENT),
            Err(error) if is_last => {
                tracing::warn!("cannot save {} before the node stops: {error}", S::CONTENT);
            }
            Err(error) if !has_failed => {
                tracing::warn!("cannot save {}: {error}; trying again every second", S::CONTENT);
            }
            Ok(()) | Err(_) => {}
        }

        has_failed = written.is_err();
        store.report(&written);
    }
}
