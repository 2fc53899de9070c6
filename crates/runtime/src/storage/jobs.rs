//! Keeps the records of jobs in the data directory (J14).
//!
//! A thread appends the changed records to a journal, with one `fdatasync` for all that have arrived meanwhile. Some
//! seconds later, and at the end, it writes a snapshot of all records and empties the journal. Records merge in any order,
//! so a crash between those two steps does no harm.

use super::{
    Result,
    batch_writer::{BatchWriter, Store},
    checksum::{seal, unseal},
    dir_check::DirCheck,
    failed, set_damaged_aside,
};
use crate::{
    file,
    host::disk,
    wire::{
        jobs::{from_jobs, to_jobs},
        v1,
    },
};
use prost::Message as _;
use roundelay_core::{
    jobs::JOBS_MAX,
    scheduler::{Job, Message},
    tokenring::LockName,
};
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{self, Write as _},
    iter, mem,
    path::{Path, PathBuf},
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{
    sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel},
    time::Instant,
};

/// Names the data in log lines.
const CONTENT: &str = "the job records";
/// The snapshot.
pub(super) const FILE: &str = "jobs";
/// Each entry has its length in four bytes, and then the format of the snapshot.
pub(super) const JOURNAL: &str = "jobs.journal";

const SNAPSHOT_DELAY: Duration = Duration::from_secs(5);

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
    dir: PathBuf,
    dir_check: DirCheck,
    /// None until the first snapshot, and after an error, because the journal may then end with a part of an entry.
    journal: Option<File>,
    last: Save,
    snapshot_due: Option<Instant>,
    report: UnboundedSender<(u64, bool)>,
}

impl JobFile {
    pub(crate) fn open(dir: &Path, dir_check: DirCheck) -> Result<Self> {
        let saved = load(dir)?;
        let (report, results) = unbounded_channel();
        let writer = Writer {
            dir: dir.into(),
            dir_check,
            journal: None,
            last: Save::default(),
            snapshot_due: None,
            report,
        };

        let writer = BatchWriter::start("roundelay-jobs", writer).map_err(failed("write", dir))?;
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
        CONTENT
    }

    fn add(&mut self, mut save: Save) {
        save.changed.append(&mut self.last.changed);
        self.last = save;
    }

    fn write(&mut self, is_last: bool) -> Result<()> {
        if self.last.changed.is_empty() && self.snapshot_due.is_none() {
            return Ok(());
        }

        let is_due = is_last || self.snapshot_due.is_some_and(|due| due <= Instant::now());
        let journal = match self.journal.take().filter(|_| !is_due) {
            Some(journal) => self.append(journal)?,
            None => self.write_snapshot()?,
        };

        self.dir_check.check()?;
        self.journal = Some(journal);
        self.last.changed.clear();
        Ok(())
    }

    fn report(&mut self, written: &Result<()>) {
        // An error means that the node has stopped.
        let _ = self.report.send((self.last.number, written.is_ok()));
    }

    fn due(&self) -> Option<Instant> {
        self.snapshot_due
    }
}

impl Writer {
    fn append(&mut self, mut journal: File) -> Result<File> {
        let Save { changed, jobs, .. } = &self.last;
        let changed = jobs.iter().filter(|job| changed.contains(&job.name));
        let entries = journal_entries(&changed.cloned().collect::<Vec<_>>());

        let written = journal.write_all(&entries).and_then(|()| disk::sync_data(&journal));
        written.map_err(failed("write", &self.dir.join(JOURNAL)))?;

        self.snapshot_due.get_or_insert_with(|| Instant::now() + SNAPSHOT_DELAY);
        Ok(journal)
    }

    /// Returns the new journal.
    fn write_snapshot(&mut self) -> Result<File> {
        let jobs = &self.last.jobs;
        let path = self.dir.join(JOURNAL);

        // A snapshot has at most `JOBS_MAX` records. The journal then has all records, before any leaves the snapshot.
        let fits = jobs.len() <= JOBS_MAX;
        if !fits {
            file::replace(&path, &journal_entries(jobs)).map_err(failed("write", &path))?;
        }

        let snapshot = self.dir.join(FILE);
        let first = jobs.iter().take(JOBS_MAX).cloned().collect();
        file::replace(&snapshot, &encode(&message(first))).map_err(failed("write", &snapshot))?;

        let opened =
            if fits { file::create(&path) } else { file::options().append(true).open(&path) };
        let journal = opened.map_err(failed("create", &path))?;
        file::sync_name(&path).map_err(failed("create", &path))?;

        self.snapshot_due = None;
        Ok(journal)
    }
}

fn journal_entries(jobs: &[Arc<Job>]) -> Vec<u8> {
    let mut entries = Vec::new();
    for jobs in jobs.chunks(JOBS_MAX) {
        let body = encode(&message(jobs.to_vec()));
        entries.extend((body.len() as u32).to_be_bytes());
        entries.extend(body);
    }
    entries
}

fn load(dir: &Path) -> Result<Vec<Arc<Job>>> {
    // A journal without a snapshot belongs to a group that an earlier version has set aside.
    let path = dir.join(FILE);
    let Some(snapshot) = read(&path)? else { return Ok(Vec::new()) };

    let snapshot = decode(&snapshot);
    if snapshot.is_none() {
        set_damaged_aside(&path, CONTENT, "their checksum is wrong")?;
    }

    // A crash can leave a part of an entry at the end. That one was never confirmed.
    let journal = read(&dir.join(JOURNAL))?.unwrap_or_default();
    let mut rest = &journal[..];
    let entries = iter::from_fn(|| {
        let (length, tail) = rest.split_first_chunk()?;
        let (entry, tail) = tail.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        rest = tail;
        decode(entry)
    });
    Ok(snapshot.into_iter().chain(entries).flatten().collect())
}

fn read(path: &Path) -> Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        bytes => bytes.map(Some).map_err(failed("read", path)),
    }
}

/// The file contains the same message that members use to exchange records.
fn message(records: Vec<Arc<Job>>) -> Message {
    Message::new(0, 0, false, records)
}

fn encode(message: &Message) -> Vec<u8> {
    seal(&from_jobs(message))
}

fn decode(bytes: &[u8]) -> Option<Vec<Arc<Job>>> {
    let jobs = v1::Jobs::decode(unseal(bytes)?).ok()?;
    let message = to_jobs(jobs).ok()?;
    Some(message.jobs)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::tests::random::check;
    use roundelay_core::jobs::Record;

    #[test]
    fn fuzz_damaged_file_yields_no_other_records() {
        check(1_000, |random| {
            let records = random.jobs().jobs;
            let bytes = encode(&message(records.clone()));
            assert_eq!(decode(&bytes).as_ref(), Some(&records));

            // An empty list lets the records of the other members take over, as no file does.
            let found = decode(&random.corrupt(&bytes)).unwrap_or_default();
            assert!(found.is_empty() || found == records, "{found:?}");
        });
    }

    #[test]
    fn fuzz_accepted_records_can_be_saved_again() {
        check(1_000, |random| {
            let bytes = encode(&message(random.jobs().jobs));
            let body = random.corrupt(unseal(&bytes).unwrap());
            let resealed = [&crc32fast::hash(&body).to_be_bytes()[..], &body].concat();

            if let Some(records) = decode(&resealed) {
                assert_eq!(decode(&encode(&message(records.clone()))), Some(records));
            }
        });
    }

    fn opened(dir: &Path) -> JobFile {
        JobFile::open(dir, DirCheck::new(dir, false)).unwrap()
    }

    fn job(name: &str, forgotten: u64) -> Arc<Job> {
        Arc::new(Record { forgotten, ..Record::new(LockName::new(name).unwrap()) }.into())
    }

    /// Changes one of two jobs, and returns whether that is saved.
    fn change(file: &mut JobFile, number: u64) -> bool {
        let jobs = [job("a", number), job("b", 1)];
        file.note_changed(vec![jobs[0].name.clone()]);
        file.flush(number, jobs.iter());
        iter::from_fn(|| file.results.blocking_recv()).find(|it| it.0 == number).unwrap().1
    }

    #[test]
    fn confirmed_change_survives_a_crash_and_reaches_the_snapshot() {
        let dir = tempfile::tempdir().unwrap();
        let mut file = opened(dir.path());
        assert!(change(&mut file, 1) && change(&mut file, 2));

        let mut journal = File::options().append(true).open(dir.path().join(JOURNAL)).unwrap();
        journal.write_all(&[0, 0, 0, 9, 1]).unwrap();
        assert_eq!(load(dir.path()).unwrap(), [job("a", 1), job("b", 1), job("a", 2)]);

        drop(file);
        assert_eq!(load(dir.path()).unwrap(), [job("a", 2), job("b", 1)]);
    }

    #[test]
    fn records_beyond_the_limit_stay_in_the_journal() {
        let dir = tempfile::tempdir().unwrap();
        let jobs: Vec<_> = (0..=JOBS_MAX).map(|number| job(&format!("{number:04}"), 1)).collect();

        let mut file = opened(dir.path());
        file.note_changed(vec![jobs[0].name.clone()]);
        file.flush(1, jobs.iter());
        drop(file);

        assert_eq!(load(dir.path()).unwrap(), [&jobs[..JOBS_MAX], &jobs].concat());
    }

    #[test]
    fn failed_save_is_reported_and_repeated() {
        let dir = tempfile::tempdir().unwrap();
        let mut file = opened(dir.path());
        let obstacle = dir.path().join("jobs.new");
        fs::create_dir(&obstacle).unwrap();
        assert!(!change(&mut file, 1));

        fs::remove_dir(obstacle).unwrap();
        while file.results.blocking_recv().unwrap() != (1, true) {}
        assert_eq!(load(dir.path()).unwrap().len(), 2);
    }

    #[test]
    fn damaged_file_is_set_aside() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(FILE), "no records").unwrap();

        assert_eq!(opened(dir.path()).take_saved(), []);
        assert!(dir.path().join("jobs.damaged").exists());
    }
}
