//! Keeps the records of jobs in the data directory (J14).
//!
//! A thread appends the changed records to a journal, with one `fdatasync` for all that have arrived meanwhile. Some
//! seconds later, and at the end, it replaces the journal by one that has each record once. Records merge in any order.

mod format;

use super::{
    Result, Storage,
    batch_writer::{BatchWriter, Store},
    dir_check::DirCheck,
    failed,
    inventory::{Found, Kind, WriteCounter},
};
use crate::{
    file::{self, Staged},
    host::disk,
    os::identify,
};
use roundelay_core::{jobs::JOBS_MAX, scheduler::Job, tokenring::LockName};
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{self, Seek as _, Write as _},
    mem,
    path::{Path, PathBuf},
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{
    sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel},
    time::Instant,
};

pub(super) const JOURNAL: &str = "jobs.journal";
/// Releases up to 0.2 have kept the older records in this file. The first write removes it.
pub(super) const SNAPSHOT: &str = "jobs";

const REWRITE_DELAY: Duration = Duration::from_secs(5);

/// The files of a running node. Dropping them waits until the last change is written.
pub(crate) struct JobFile {
    /// The records of the previous instance, until the driver takes them.
    saved: Vec<Arc<Job>>,
    changed: BTreeSet<LockName>,
    results: UnboundedReceiver<(u64, bool)>,
    writer: BatchWriter<Save>,
}

#[derive(Default)]
struct Save {
    /// The number of the last change.
    number: u64,
    changed: BTreeSet<LockName>,
    jobs: Vec<Arc<Job>>,
}

/// The state of the thread.
struct Writer {
    storage: Arc<Storage>,
    path: PathBuf,
    dir_check: DirCheck,
    counter: WriteCounter,
    /// None until the first rewrite, and after an error, because the journal may then end with a part of an entry.
    journal: Option<File>,
    /// The device and the inode of that file.
    identity: Option<(u64, u64)>,
    last: Save,
    rewrite_due: Option<Instant>,
    report: UnboundedSender<(u64, bool)>,
}

impl JobFile {
    pub(crate) fn open(storage: &Arc<Storage>, dir_check: DirCheck) -> Result<Self> {
        let paths = [JOURNAL, SNAPSHOT].map(|name| storage.path.with_file_name(name));
        let [path, snapshot] = &paths;
        let (saved, found) = load(path, snapshot)?;
        let counter = storage.take_stock(Kind::Jobs, &found, &paths)?;

        let (report, results) = unbounded_channel();
        let writer = Writer {
            storage: Arc::clone(storage),
            path: path.clone(),
            dir_check,
            counter,
            journal: None,
            identity: None,
            last: Save::default(),
            rewrite_due: None,
            report,
        };

        let writer = BatchWriter::start("roundelay-jobs", writer).map_err(failed("write", path))?;
        Ok(Self { saved, changed: BTreeSet::new(), results, writer })
    }

    pub(crate) fn take_saved(&mut self) -> Vec<Arc<Job>> {
        mem::take(&mut self.saved)
    }

    pub(crate) fn note_changed(&mut self, names: Vec<LockName>) {
        self.changed.extend(names);
    }

    /// Saves the changes up to this number in the background, if there are any.
    pub(crate) fn flush<'a>(&mut self, number: u64, jobs: impl Iterator<Item = &'a Arc<Job>>) {
        if !self.changed.is_empty() {
            let changed = mem::take(&mut self.changed);
            self.writer.send(Save { number, changed, jobs: jobs.cloned().collect() });
        }
    }

    /// Returns the number of a save that has ended, and whether it has succeeded.
    pub(crate) fn poll_saved(&mut self, cx: &mut Context<'_>) -> Poll<(u64, bool)> {
        ready!(self.results.poll_recv(cx)).map_or(Poll::Pending, Poll::Ready)
    }
}

impl Store for Writer {
    type Change = Save;
    type Error = super::StorageError;

    fn content(&self) -> &str {
        Kind::Jobs.content()
    }

    fn add(&mut self, mut save: Save) {
        save.changed.append(&mut self.last.changed);
        self.last = save;
    }

    fn write(&mut self, is_last: bool) -> Result<()> {
        if self.last.changed.is_empty() && self.rewrite_due.is_none() {
            return Ok(());
        }

        // An append is a single entry, so that a power cut can spoil only the last one.
        let is_due = is_last
            || self.last.changed.len() > JOBS_MAX
            || self.rewrite_due.is_some_and(|due| due <= Instant::now());
        let journal = match self.journal.take().filter(|_| !is_due) {
            Some(journal) => self.append(journal)?,
            None => self.rewrite()?,
        };

        self.dir_check.check()?;
        self.counter.on_written()?;
        self.journal = Some(journal);
        self.last.changed.clear();
        Ok(())
    }

    fn report(&mut self, written: &Result<()>) {
        // The other members may confirm a record as soon as they hear of the failure.
        if let Err(error) = self.storage.note_lag(written.is_err()) {
            tracing::warn!("{error}");
        }

        // An error means that the node has stopped.
        let _ = self.report.send((self.last.number, written.is_ok()));
    }

    fn due(&self) -> Option<Instant> {
        self.rewrite_due
    }
}

impl Writer {
    fn append(&mut self, mut journal: File) -> Result<File> {
        let Save { changed, jobs, .. } = &self.last;
        let changed = jobs.iter().filter(|job| changed.contains(&job.name));
        let entry = format::encode(&changed.cloned().collect::<Vec<_>>(), self.counter.next());

        // A full table has dropped the changed records, but the file still has to count this write.
        if entry.is_empty() {
            return self.rewrite();
        }

        let end = journal.stream_position().map_err(failed("write", &self.path))?;
        if let Err(error) = journal.write_all(&entry).and_then(|()| disk::sync_data(&journal)) {
            // A part of the entry would make the next start doubt its records.
            let _ = journal.set_len(end);
            return Err(failed("write", &self.path)(error));
        }

        // Another program has replaced the file, so the entry is in none that a start would read.
        if identify(&self.path).ok() != self.identity {
            return self.rewrite();
        }

        self.rewrite_due.get_or_insert_with(|| Instant::now() + REWRITE_DELAY);
        Ok(journal)
    }

    /// Replaces the journal by one with all records, and returns that.
    fn rewrite(&mut self) -> Result<File> {
        let path = &self.path;
        let entries = format::encode(&self.last.jobs, self.counter.next());

        let unfinished = path.with_added_extension("new");
        let mut journal = file::create(&unfinished).map_err(failed("create", &unfinished))?;
        let staged = Staged::write(&mut journal, unfinished, path, &entries);
        staged.and_then(Staged::commit).map_err(failed("write", path))?;

        let snapshot = path.with_file_name(SNAPSHOT);
        if snapshot.exists() {
            fs::remove_file(&snapshot).map_err(failed("remove", &snapshot))?;
        }

        self.identity = identify(path).ok();
        self.rewrite_due = None;
        Ok(journal)
    }
}

/// Returns all records that can be read, and the state of their files.
fn load(journal: &Path, snapshot: &Path) -> Result<(Vec<Arc<Job>>, Found)> {
    let format::Content { jobs, writes, is_torn, is_damaged } =
        format::decode(&read(journal)?.unwrap_or_default());
    let snapshot = read(snapshot)?.map(|bytes| format::decode_snapshot(&bytes));

    // An earlier release has left such a journal behind when it set a group aside.
    if snapshot.is_none() && writes == 0 {
        return Ok((Vec::new(), Found::Nothing));
    }

    let found = if is_damaged || snapshot == Some(None) {
        Found::Damaged("a checksum is wrong".into())
    } else if is_torn {
        Found::Torn(writes)
    } else {
        Found::Intact(writes)
    };
    Ok(([snapshot.flatten().unwrap_or_default(), jobs].concat(), found))
}

fn read(path: &Path) -> Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        bytes => bytes.map(Some).map_err(failed("read", path)),
    }
}

#[cfg(test)]
mod tests;
