//! Saves the latest value of something on a thread, because a disk may be slow. A failed save is repeated.

use super::batch_writer::{BatchWriter, Store};
use crate::sync::lock;
use std::{
    io,
    sync::{Arc, Mutex},
};

/// Controls the thread. Dropping it waits for a last attempt to save an unsaved value.
pub(super) struct Saver<T> {
    /// The latest value, until the thread takes it. So a disk that hangs causes no queue.
    latest: Arc<Mutex<Option<T>>>,
    thread: BatchWriter<()>,
}

/// The state of the thread.
struct Saving<T, W> {
    content: String,
    write: W,
    latest: Arc<Mutex<Option<T>>>,
    unsaved: Option<T>,
}

impl<T: Send + 'static> Saver<T> {
    /// Starts the thread. `content` names the values in the log.
    pub(super) fn start(
        content: String,
        write: impl Fn(&T) -> io::Result<()> + Send + 'static,
    ) -> io::Result<Self> {
        let latest = Arc::new(Mutex::new(None));
        let saving = Saving { content, write, latest: Arc::clone(&latest), unsaved: None };
        Ok(Self { latest, thread: BatchWriter::start("roundelay-saver", saving)? })
    }

    /// Saves this value instead of any earlier one that is still unsaved.
    pub(super) fn save(&self, value: T) {
        if lock(&self.latest).replace(value).is_none() {
            self.thread.send(());
        }
    }
}

impl<T: Send + 'static, W: Fn(&T) -> io::Result<()> + Send + 'static> Store for Saving<T, W> {
    type Change = ();
    type Error = io::Error;

    fn content(&self) -> &str {
        &self.content
    }

    fn add(&mut self, (): ()) {
        self.unsaved = lock(&self.latest).take();
    }

    fn write(&mut self, _is_last: bool) -> io::Result<()> {
        self.unsaved.as_ref().map(&self.write).transpose()?;
        self.unsaved = None;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        sync::mpsc::{self, Receiver},
        time::Duration,
    };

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
