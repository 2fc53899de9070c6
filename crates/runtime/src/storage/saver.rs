//! Saves the latest value of something on a thread, because a disk may be slow. A failed save is repeated.

use crate::sync::lock;
use std::{
    io,
    sync::{
        Arc, Mutex,
        mpsc::{self, Receiver, RecvTimeoutError, SyncSender},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Controls the thread. Dropping it waits for a last attempt to save an unsaved value.
pub(super) struct Saver<T> {
    /// The latest value, until the thread takes it.
    latest: Arc<Mutex<Option<T>>>,
    /// The thread, and the channel that wakes it. None while the saver is dropped.
    thread: Option<(JoinHandle<()>, SyncSender<()>)>,
}

impl<T: Send + 'static> Saver<T> {
    /// Starts the thread. `what` names the values in the log.
    pub(super) fn start(
        what: String,
        write: impl Fn(&T) -> io::Result<()> + Send + 'static,
    ) -> io::Result<Self> {
        let latest = Arc::new(Mutex::new(None));
        let (wake, changes) = mpsc::sync_channel(1);

        let shared = Arc::clone(&latest);
        let thread = thread::Builder::new().name("roundelay-saver".into());
        let thread = thread.spawn(move || run(&what, &shared, &changes, write))?;
        Ok(Self { latest, thread: Some((thread, wake)) })
    }

    /// Saves this value instead of any earlier one that is still unsaved.
    pub(super) fn save(&self, value: T) {
        *lock(&self.latest) = Some(value);

        if let Some((_, wake)) = &self.thread {
            // If the channel is full, the thread wakes up anyway.
            let _ = wake.try_send(());
        }
    }
}

impl<T> Drop for Saver<T> {
    fn drop(&mut self) {
        if let Some((thread, wake)) = self.thread.take() {
            drop(wake);
            // The thread has reported its own panic.
            let _ = thread.join();
        }
    }
}

fn run<T>(
    what: &str,
    latest: &Mutex<Option<T>>,
    changes: &Receiver<()>,
    write: impl Fn(&T) -> io::Result<()>,
) {
    let mut unsaved: Option<T> = None;
    let mut is_open = true;
    while is_open {
        let has_failed = unsaved.is_some();
        let wait = if has_failed { RETRY_DELAY } else { Duration::MAX };
        is_open = changes.recv_timeout(wait) != Err(RecvTimeoutError::Disconnected);

        // A newer value replaces the unsaved one.
        let Some(value) = lock(latest).take().or(unsaved.take()) else { continue };

        match write(&value) {
            Ok(()) if has_failed => tracing::info!("saved {what}"),
            Ok(()) => {}
            Err(error) if !is_open => {
                tracing::warn!(%error, "cannot save {what} before the node stops");
            }
            Err(error) => {
                if !has_failed {
                    tracing::warn!(%error, "cannot save {what}; trying again every second");
                }
                unsaved = Some(value);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Starts a saver whose first attempts fail. The receiver gets the value of each attempt.
    fn failing(failures: usize) -> (Saver<u32>, Receiver<u32>) {
        let (report, attempts) = mpsc::channel();
        let left = Mutex::new(0..failures);
        let saver = Saver::start("a number".into(), move |value| {
            report.send(*value).unwrap();
            lock(&left).next().map_or(Ok(()), |_| Err(io::ErrorKind::StorageFull.into()))
        });

        (saver.unwrap(), attempts)
    }

    #[test]
    fn failed_save_is_repeated_until_it_succeeds() {
        let (saver, attempts) = failing(1);
        saver.save(7);
        for _ in 0..2 {
            assert_eq!(attempts.recv_timeout(Duration::from_mins(1)), Ok(7));
        }

        drop(saver);
        assert_eq!(attempts.iter().count(), 0);
    }

    #[test]
    fn stop_tries_once_more_and_gives_up() {
        let (saver, attempts) = failing(usize::MAX);
        saver.save(7);
        assert_eq!(attempts.recv(), Ok(7));

        drop(saver);
        assert_eq!(attempts.iter().last(), Some(7));
    }

    #[test]
    fn new_value_replaces_an_unsaved_one() {
        let (saver, attempts) = failing(1);
        saver.save(7);
        assert_eq!(attempts.recv(), Ok(7));
        saver.save(8);

        drop(saver);
        assert_eq!(attempts.iter().last(), Some(8));
    }
}
