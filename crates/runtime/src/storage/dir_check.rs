//! Notices that the data directory of a running node, or one of its files, was moved, deleted or replaced.
//!
//! Otherwise the node would keep writing to unlinked files, which are lost when it stops.
//!
//! The same thread notices a full disk, which an idle node would not.

use super::{OPEN_FILES, REPLACED_FILES, Result, StorageError, log::Log};
use crate::{
    bounded_queue::DriverWaker,
    host::{
        disk,
        worker::{Work, Worker},
    },
    os::identify,
    sync::lock,
};
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::sync::oneshot;

/// How often a thread checks whether the data directory is still there.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A disk with less free space counts as full.
const FREE_BYTES_MIN: u64 = 1 << 20;

const REMEDY: &str = "move them back if you can, and restart the program. Without the whole directory, it joins its group as a new member";

/// The identity of the files that a node has opened.
#[derive(Clone)]
pub(crate) struct DirCheck {
    dir: PathBuf,
    /// The files that the checks have found so far.
    seen: Arc<Mutex<BTreeMap<&'static str, FileId>>>,
    durable: bool,
}

/// The periodic checks, which end when this is dropped.
pub(crate) struct DirWatch {
    lost: oneshot::Receiver<StorageError>,
    is_full: Arc<AtomicBool>,
    _thread: Worker<()>,
}

/// The state of their thread.
struct Watcher {
    files: DirCheck,
    driver: DriverWaker,
    report: Option<oneshot::Sender<StorageError>>,
    was_lost: bool,
    is_full: Arc<AtomicBool>,
}

/// Device and inode. No other file has them while this one is open.
type FileId = (u64, u64);

impl DirCheck {
    pub(crate) fn new(dir: &Path, durable: bool) -> Self {
        Self { dir: dir.to_owned(), seen: Arc::default(), durable }
    }

    /// Checks the files on a thread, because a disk may be slow. If they are lost, the thread wakes the driver.
    pub(crate) fn watch(self, driver: DriverWaker) -> io::Result<DirWatch> {
        let (report, lost) = oneshot::channel();
        let is_full = Arc::default();
        let watcher = Watcher {
            files: self,
            driver,
            report: Some(report),
            was_lost: false,
            is_full: Arc::clone(&is_full),
        };
        Ok(DirWatch { lost, is_full, _thread: Worker::start("roundelay-dir", watcher)? })
    }

    /// Returns an error if a file that an earlier check has found is gone, or if an open one was replaced.
    pub(crate) fn check(&self) -> Result<()> {
        let lost =
            match OPEN_FILES.into_iter().chain(REPLACED_FILES).find(|name| self.is_lost(name)) {
                Some(name) => name,
                None if self.durable && !Log::is_in(&self.dir)? => "the log",
                None => return Ok(()),
            };

        let text = format!("its files were moved or deleted while in use ({lost}); {REMEDY}");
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

impl DirWatch {
    pub(crate) fn take_loss(&mut self) -> Option<StorageError> {
        self.lost.try_recv().ok()
    }

    pub(crate) fn is_disk_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }
}

impl Work for Watcher {
    type Job = ();

    fn turn(&mut self, _: impl Iterator<Item = ()>, is_last: bool) {
        if is_last || self.report.is_none() {
            return;
        }

        let is_full = !disk::has_room(&self.files.dir, FREE_BYTES_MIN);
        if self.is_full.swap(is_full, Ordering::Relaxed) != is_full {
            self.driver.wake();
        }

        match self.files.check() {
            Ok(()) => self.was_lost = false,
            // The first failure gives the operator a moment to move the directory back.
            Err(_) if !self.was_lost => self.was_lost = true,
            Err(error) => {
                // The send fails if the node has stopped.
                drop(self.report.take().map(|report| report.send(error)));
                self.driver.wake();
            }
        }
    }

    fn idle_time(&self) -> Duration {
        CHECK_INTERVAL
    }
}
