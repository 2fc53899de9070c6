//! Reads a crontab again when it has changed.
//!
//! A thread looks at the path once a second. That follows links and renames, and works on every file system. A file
//! system that hangs delays no job.

use super::{crontab::Crontab, table::Remark};
use std::{
    fs::{self, File},
    io, mem,
    os::unix::fs::{FileExt as _, MetadataExt as _},
    path::{Path, PathBuf},
    sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel},
    thread,
    time::Duration,
};
use tokio::sync::mpsc;

const POLL: Duration = Duration::from_secs(1);
/// A file that does not end with a line break has to stay the same for so many polls. Its writer may not be done, as
/// after the `>` of a shell has emptied it.
const UNFINISHED_POLLS: u32 = 10;
/// The number of polls between retries of a failed read. The error may be transient.
const RETRY_POLLS: u32 = 5;

type Read = Result<Crontab, Vec<Remark>>;

pub(super) struct Watcher {
    requests: SyncSender<()>,
    reads: mpsc::Receiver<Read>,
}

/// A path, and the versions that it has had.
pub(super) struct Source {
    path: PathBuf,
    /// The version that was read last.
    read: Option<Version>,
    /// The errors of that read.
    errors: Vec<Remark>,
    /// The version at the last poll, and the number of polls since it has appeared.
    seen: Option<Version>,
    calm_polls: u32,
}

/// Tells the contents of a path apart without reading them.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Version {
    file: (u64, u64),
    bytes: u64,
    /// Unlike the time of the last modification, this one cannot be set.
    changed: (i64, i64),
}

impl Watcher {
    pub(super) fn start(mut source: Source) -> io::Result<Self> {
        let (requests, requested) = sync_channel(1);
        let (results, reads) = mpsc::channel(1);

        thread::Builder::new().name("watcher".into()).spawn(move || {
            loop {
                let request = requested.recv_timeout(POLL);
                if request == Err(RecvTimeoutError::Disconnected) {
                    return;
                }
                if let Some(read) = source.poll(request.is_ok()) {
                    // An error means that the program is exiting.
                    let _ = results.blocking_send(read);
                }
            }
        })?;
        Ok(Self { requests, reads })
    }

    /// Has the file read now, whether or not it has changed.
    pub(super) fn request(&self) {
        // An error means that an earlier request still waits.
        let _ = self.requests.try_send(());
    }

    /// Waits for the next version of the file. This is cancel safe.
    pub(super) async fn next(&mut self) -> Option<Read> {
        self.reads.recv().await
    }
}

impl Source {
    /// Call this before the first read, so that no change is missed.
    pub(super) fn new(path: &Path) -> Self {
        let version = Version::of(path);
        Self { path: path.into(), read: version, errors: Vec::new(), seen: version, calm_polls: 0 }
    }

    /// Reads each version when it has stopped changing, and again until that succeeds. Returns each result once.
    fn poll(&mut self, is_requested: bool) -> Option<Read> {
        let version = Version::of(&self.path);
        let is_calm = mem::replace(&mut self.seen, version) == version;
        self.calm_polls = if is_calm { self.calm_polls.saturating_add(1) } else { 0 };

        let is_ready = is_calm && version != self.read && self.looks_finished();
        let has_failed = version == self.read && !self.errors.is_empty();
        let is_retry = has_failed && self.calm_polls.is_multiple_of(RETRY_POLLS);
        if !is_ready && !is_requested && !is_retry {
            return None;
        }

        // A pipe would be empty by now, and that would retire all jobs.
        let read = if version.is_some() {
            Crontab::read(&self.path)
        } else {
            Err(vec![Remark::of_file("the file is missing, or is no regular file; restore it")])
        };
        if Version::of(&self.path) != version {
            return None;
        }

        let errors = read.as_ref().err().cloned().unwrap_or_default();
        let is_news = is_ready || is_requested || errors != self.errors;
        self.read = version;
        self.errors = errors;
        is_news.then_some(read)
    }

    fn looks_finished(&self) -> bool {
        let ends_with_break = |version: Version| {
            let mut last = [0];
            let at = version.bytes.saturating_sub(1);
            let read = File::open(&self.path).and_then(|file| file.read_exact_at(&mut last, at));
            read.is_ok() && last == *b"\n"
        };
        self.calm_polls >= UNFINISHED_POLLS || self.seen.is_none_or(ends_with_break)
    }
}

impl Version {
    /// Returns None unless the path leads to a regular file.
    fn of(path: &Path) -> Option<Self> {
        let file = fs::metadata(path).ok().filter(fs::Metadata::is_file)?;
        let changed = (file.ctime(), file.ctime_nsec());
        Some(Self { file: (file.dev(), file.ino()), bytes: file.len(), changed })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;
    use tempfile::TempDir;

    /// A directory whose `crontab` is a link to the file `first`.
    fn linked() -> (TempDir, Source) {
        let dir = TempDir::new().unwrap();
        fs::write(dir.path().join("first"), "@daily true\n").unwrap();
        symlink("first", dir.path().join("crontab")).unwrap();

        let source = Source::new(&dir.path().join("crontab"));
        (dir, source)
    }

    /// Returns the polls that have read the file, each with the number of jobs if it was valid.
    fn reads(source: &mut Source) -> Vec<(u32, Option<usize>)> {
        let count = |read: Read| read.ok().map(|crontab| crontab.entries.len());
        let polls = 0..2 * UNFINISHED_POLLS;
        polls.filter_map(|poll| Some((poll, count(source.poll(false)?)))).collect()
    }

    #[test]
    fn each_version_is_read_once() {
        let (dir, mut source) = linked();
        assert!(reads(&mut source).is_empty());
        assert!(source.poll(true).is_some());

        fs::write(dir.path().join("second"), "@daily true\n@hourly true\n").unwrap();
        symlink("second", dir.path().join("new")).unwrap();
        fs::rename(dir.path().join("new"), dir.path().join("crontab")).unwrap();
        assert_eq!(reads(&mut source), [(1, Some(2))]);

        fs::write(dir.path().join("second"), "wrong\n").unwrap();
        assert_eq!(reads(&mut source), [(1, None)]);

        dir.close().unwrap();
        assert_eq!(reads(&mut source), [(1, None)]);
    }

    #[test]
    fn failed_read_is_repeated_without_a_change() {
        let (_dir, mut source) = linked();
        source.errors = vec![Remark::of_file("cannot read the file")];

        assert_eq!(reads(&mut source), [(RETRY_POLLS - 1, Some(1))]);
    }

    #[test]
    fn file_that_may_be_half_written_waits_longer() {
        let (dir, mut source) = linked();

        for (text, jobs) in [("", 0), ("@daily echo half", 1)] {
            fs::write(dir.path().join("first"), text).unwrap();
            assert_eq!(reads(&mut source), [(UNFINISHED_POLLS, Some(jobs))], "{text:?}");
        }
    }
}
