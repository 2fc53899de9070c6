//! Saves the latest value of something on a thread, because a disk may be slow. A failed save is repeated.

use crate::{
    host::worker::{Work, Worker},
    sync::lock,
};
use std::{
    io,
    sync::{Arc, Mutex},
    time::Duration,
};

const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Controls the thread. Dropping it waits for a last attempt to save an unsaved value.
pub(super) struct Saver<T> {
    /// The latest value, until the thread takes it.
    latest: Arc<Mutex<Option<T>>>,
    /// None while the saver is dropped.
    thread: Option<Worker<()>>,
}

/// The state of the thread.
struct Saving<T, W> {
    what: String,
    write: W,
    latest: Arc<Mutex<Option<T>>>,
    /// The value of a failed attempt.
    unsaved: Option<T>,
}

impl<T: Send + 'static> Saver<T> {
    /// Starts the thread. `what` names the values in the log.
    pub(super) fn start(
        what: String,
        write: impl Fn(&T) -> io::Result<()> + Send + 'static,
    ) -> io::Result<Self> {
        let latest = Arc::new(Mutex::new(None));
        let saving = Saving { what, write, latest: Arc::clone(&latest), unsaved: None };
        Ok(Self { latest, thread: Some(Worker::start("roundelay-saver", saving)?) })
    }

    /// Saves this value instead of any earlier one that is still unsaved.
    pub(super) fn save(&self, value: T) {
        let is_woken = lock(&self.latest).replace(value).is_some();
        if !is_woken && let Some(thread) = &self.thread {
            thread.send(());
        }
    }
}

impl<T> Drop for Saver<T> {
    fn drop(&mut self) {
        if let Some(thread) = self.thread.take() {
            thread.finish();
        }
    }
}

impl<T: Send + 'static, W: Fn(&T) -> io::Result<()> + Send + 'static> Work for Saving<T, W> {
    type Job = ();

    fn turn(&mut self, wake_ups: impl Iterator<Item = ()>, is_last: bool) {
        wake_ups.for_each(drop);
        let what = &self.what;
        let has_failed = self.unsaved.is_some();

        // A newer value replaces the unsaved one.
        let Some(value) = lock(&self.latest).take().or(self.unsaved.take()) else { return };

        match (self.write)(&value) {
            Ok(()) if has_failed => tracing::info!("saved {what}"),
            Ok(()) => {}
            Err(error) if is_last => {
                tracing::warn!(%error, "cannot save {what} before stopping");
            }
            Err(error) => {
                if !has_failed {
                    tracing::warn!(%error, "cannot save {what}; trying again every second");
                }
                self.unsaved = Some(value);
            }
        }
    }

    fn idle_time(&self) -> Duration {
        if self.unsaved.is_some() { RETRY_DELAY } else { Duration::MAX }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::{self, Receiver};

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
