//! Notices that the data directory of a running node was moved, deleted or replaced.
//!
//! Otherwise the node would keep writing to unlinked files, which are lost when it stops.

use super::{FILE, Result, StorageError, failed, log::Log};
use crate::{bounded_queue::DriverWaker, os::identify};
use std::{
    io,
    path::{Path, PathBuf},
    thread,
    time::Duration,
};
use tokio::sync::oneshot;

/// How often a thread checks whether the data directory is still there.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

const LOST: &str = "its files were moved or deleted while the node was running; move them back if you can, and \
                    restart the node. Without them, it joins its group as a new member";

/// The identity of the files that a node has opened.
#[derive(Clone)]
pub(crate) struct DirCheck {
    dir: PathBuf,
    /// Identifies the file of the record.
    record: FileId,
    durable: bool,
}

/// Device and inode. No other file has them while this one is open.
type FileId = (u64, u64);

impl DirCheck {
    /// Remembers the files of a directory that the node has just opened.
    pub(crate) fn new(dir: &Path, durable: bool) -> Result<Self> {
        let path = dir.join(FILE);
        let record = identify(&path).map_err(failed("read", &path))?;
        Ok(Self { dir: dir.to_owned(), record, durable })
    }

    /// Checks the files on a thread, because a disk may be slow. If they are lost, the thread sends the error and
    /// wakes the driver. It ends after the receiver is dropped.
    pub(crate) fn watch(self, driver: DriverWaker) -> io::Result<oneshot::Receiver<StorageError>> {
        let (report, lost) = oneshot::channel();

        let thread = thread::Builder::new().name("roundelay-dir".into());
        thread.spawn(move || self.check_periodically(report, &driver))?;

        Ok(lost)
    }

    fn check_periodically(&self, report: oneshot::Sender<StorageError>, driver: &DriverWaker) {
        let mut was_lost = false;
        while !report.is_closed() {
            match self.check() {
                Ok(()) => was_lost = false,
                // The first failure gives the operator a moment to move the directory back.
                Err(_) if !was_lost => was_lost = true,
                Err(error) => {
                    // The send fails if the node has stopped.
                    drop(report.send(error));
                    driver.wake();
                    return;
                }
            }

            thread::sleep(CHECK_INTERVAL);
        }
    }

    /// Returns an error if the files are gone, or were replaced.
    pub(crate) fn check(&self) -> Result<()> {
        let is_there = match identify(&self.dir.join(FILE)) {
            Ok(found) => found == self.record && (!self.durable || Log::is_in(&self.dir)?),
            // Other errors may be transient. If they persist, the next write reports them.
            Err(error) => error.kind() != io::ErrorKind::NotFound,
        };
        if is_there {
            return Ok(());
        }

        let source = io::Error::new(io::ErrorKind::NotFound, LOST);
        Err(StorageError::Io { action: "use the data directory", path: self.dir.clone(), source })
    }
}
