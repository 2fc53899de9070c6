//! Notices that the data directory of a running node, or one of its files, was moved, deleted or replaced.
//!
//! Otherwise the node would keep writing to unlinked files, which are lost when it stops.

use super::{OPEN_FILES, REPLACED_FILES, Result, StorageError, log::Log};
use crate::{bounded_queue::DriverWaker, os::identify, sync::lock};
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    thread,
    time::Duration,
};
use tokio::sync::oneshot;

/// How often a thread checks whether the data directory is still there.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

const REMEDY: &str = "move them back if you can, and restart the node. Without the whole directory, it joins its group as a new member";

/// The identity of the files that a node has opened.
#[derive(Clone)]
pub(crate) struct DirCheck {
    dir: PathBuf,
    /// The files that the checks have found so far.
    seen: Arc<Mutex<BTreeMap<&'static str, FileId>>>,
    durable: bool,
}

/// Device and inode. No other file has them while this one is open.
type FileId = (u64, u64);

impl DirCheck {
    pub(crate) fn new(dir: &Path, durable: bool) -> Self {
        Self { dir: dir.to_owned(), seen: Arc::default(), durable }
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

    /// Returns an error if a file that an earlier check has found is gone, or if an open one was replaced.
    pub(crate) fn check(&self) -> Result<()> {
        let lost =
            match OPEN_FILES.into_iter().chain(REPLACED_FILES).find(|name| self.is_lost(name)) {
                Some(name) => name,
                None if self.durable && !Log::is_in(&self.dir)? => "the log",
                None => return Ok(()),
            };

        let text = format!(
            "its files were moved or deleted while the node was running ({lost}); {REMEDY}"
        );
        let source = io::Error::new(io::ErrorKind::NotFound, text);
        Err(StorageError::Io { action: "use the data directory", path: self.dir.clone(), source })
    }

    fn is_lost(&self, name: &'static str) -> bool {
        let mut seen = lock(&self.seen);
        match identify(&self.dir.join(name)) {
            Ok(found) => *seen.entry(name).or_insert(found) != found && OPEN_FILES.contains(&name),
            // Other errors may be transient. If they persist, the next write reports them.
            Err(error) => error.kind() == io::ErrorKind::NotFound && seen.contains_key(name),
        }
    }
}
