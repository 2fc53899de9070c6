//! Keeps the values of topics in the data directory, for a restart of all nodes.
//!
//! A thread writes the changes. The other nodes have the same values, so this one fetches them again if its file is damaged.

use super::{
    Storage, StorageError, backend,
    batch_writer::{BatchWriter, Store},
    checksum::{seal, unseal},
    dir_check::DirCheck,
    failed,
    inventory::{Found, Kind, WriteCounter},
};
use crate::{
    file,
    request::Reply,
    wire::{
        v1,
        values::{
            from_value,
            steps::{from_batch, to_batch},
            to_value,
        },
    },
};
use prost::Message as _;
use roundelay_core::{
    gossip::Topic,
    values::{Batch, Command, Value},
};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{
    sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel},
    time::Instant,
};

/// The file exists once a topic has had a value.
pub(super) const FILE: &str = "values.redb";
/// How long changes wait for a batch or a confirmation. In a busy group, the next batch follows right after the values of
/// the last one, and would otherwise have to wait for their write.
const LINGER: Duration = Duration::from_millis(5);

/// The file of a running node. Dropping it waits until the last change is written.
pub(crate) struct ValueFile {
    /// The content that the previous instance has left, until the driver takes it.
    saved: Saved,
    /// The last mark that was set.
    marked: u64,
    /// Tells the core which marks and batches have reached the disk.
    durable: UnboundedReceiver<Command>,
    is_failing: Arc<AtomicBool>,
    writer: BatchWriter<Job>,
}

/// The content of the file.
#[derive(Default)]
pub(crate) struct Saved {
    pub(crate) values: Vec<Arc<Value>>,
    pub(crate) batch: Option<Batch>,
}

enum Job {
    /// Replaces the row of a topic, or removes it, by this time.
    Change(Topic, Option<Arc<Value>>, Instant),
    /// Replaces the last accepted batch.
    Batch(Batch),
    /// The number of the last change so far.
    Mark(u64),
    /// Answers when all earlier changes are on disk, or with the reason why they are not.
    Confirm(Reply<(), String>),
}

/// The state of the thread.
struct Writer {
    path: PathBuf,
    dir_check: DirCheck,
    counter: WriteCounter,
    /// None before the first write, and after an error.
    database: Option<backend::Database>,
    unsaved: BTreeMap<Topic, Option<Arc<Value>>>,
    /// When the oldest of those has to be written.
    due: Option<Instant>,
    /// The last batch and the last mark, until they are on disk.
    batch: Option<Batch>,
    mark: Option<u64>,
    durable: UnboundedSender<Command>,
    is_failing: Arc<AtomicBool>,
    waiting: Vec<Reply<(), String>>,
}

impl ValueFile {
    pub(crate) fn open(storage: &Arc<Storage>, dir_check: DirCheck) -> Result<Self, StorageError> {
        let path = storage.path.with_file_name(FILE);
        let (saved, found) = match load(&path) {
            Err(StorageError::Damaged { reason, .. }) => (Saved::default(), Found::Damaged(reason)),
            loaded => loaded?,
        };
        let counter = storage.take_stock(Kind::Values, &found, std::slice::from_ref(&path))?;

        let (reports, durable) = unbounded_channel();
        let is_failing = Arc::default();
        let writer = Writer {
            path: path.clone(),
            dir_check,
            counter,
            database: None,
            unsaved: BTreeMap::new(),
            due: None,
            batch: None,
            mark: None,
            durable: reports,
            is_failing: Arc::clone(&is_failing),
            waiting: Vec::new(),
        };

        let writer =
            BatchWriter::start("roundelay-values", writer).map_err(failed("write", &path))?;
        Ok(Self { saved, marked: 0, durable, is_failing, writer })
    }

    pub(crate) fn take_saved(&mut self) -> Saved {
        std::mem::take(&mut self.saved)
    }

    /// Saves a value or its removal in the background.
    pub(crate) fn save(&self, value: Arc<Value>) {
        self.writer.send(Job::Change(value.topic.clone(), Some(value), Instant::now() + LINGER));
    }

    /// Saves a batch in place of the last one, together with all earlier changes.
    pub(crate) fn save_batch(&self, batch: Batch) {
        self.writer.send(Job::Batch(batch));
    }

    pub(crate) fn forget(&self, topic: Topic) {
        self.writer.send(Job::Change(topic, None, Instant::now() + LINGER));
    }

    /// Takes the number of the last change so far.
    pub(crate) fn mark(&mut self, change: u64) {
        if std::mem::replace(&mut self.marked, change) != change {
            self.writer.send(Job::Mark(change));
        }
    }

    /// Returns the command that reports the next mark or batch that has reached the disk.
    pub(crate) fn poll_saved(&mut self, cx: &mut Context<'_>) -> Poll<Command> {
        ready!(self.durable.poll_recv(cx)).map_or(Poll::Pending, Poll::Ready)
    }

    /// Returns whether the last write has failed.
    pub(crate) fn is_failing(&self) -> bool {
        self.is_failing.load(Ordering::Relaxed)
    }

    /// Answers when all earlier changes are on disk.
    pub(crate) fn confirm(&self, reply: Reply<(), String>) {
        self.writer.send(Job::Confirm(reply));
    }
}

impl Store for Writer {
    type Change = Job;
    type Error = StorageError;

    fn content(&self) -> &str {
        Kind::Values.content()
    }

    fn add(&mut self, job: Job) {
        match job {
            Job::Change(topic, value, due) => {
                self.unsaved.insert(topic, value);
                self.due.get_or_insert(due);
            }
            Job::Batch(batch) => self.batch = Some(batch),
            Job::Mark(change) => self.mark = Some(change),
            Job::Confirm(reply) => self.waiting.push(reply),
        }
    }

    fn write(&mut self, is_last: bool) -> Result<(), StorageError> {
        // Nothing lingers once a write has failed, so the next report is that of a write, too.
        let is_awaited =
            is_last || !self.waiting.is_empty() || self.is_failing.load(Ordering::Relaxed);
        let is_due = self.due.is_some_and(|due| is_awaited || due <= Instant::now());
        if !is_due && self.batch.is_none() {
            return Ok(());
        }

        let rows = self.unsaved.iter().map(|(topic, value)| {
            (topic.as_str().as_bytes(), value.as_ref().map(|value| seal(&from_value(value))))
        });
        let batch = self.batch.as_ref().map(|batch| seal(&from_batch(batch)));

        let database = self.database.take().map_or_else(|| open(&self.path), Ok)?;
        backend::write_values(&database, &self.path, rows, batch, self.counter.next())?;
        self.database = Some(database);
        self.dir_check.check()?;
        self.counter.on_written()?;
        self.unsaved.clear();
        self.due = None;
        Ok(())
    }

    fn due(&self) -> Option<Instant> {
        self.due
    }

    fn report(&mut self, written: &Result<(), StorageError>) {
        self.is_failing.store(written.is_err(), Ordering::Relaxed);

        if written.is_ok() && self.unsaved.is_empty() {
            let batch = self.batch.take().map(|batch| Command::BatchSaved(batch.round));
            for report in batch.into_iter().chain(self.mark.take().map(Command::Saved)) {
                // An error means that the node has stopped.
                drop(self.durable.send(report));
            }
        }
        for reply in self.waiting.drain(..) {
            drop(reply.send(written.as_ref().copied().map_err(ToString::to_string)));
        }
    }
}

/// Opens the file. A new one gets its name once it is complete.
fn open(path: &Path) -> Result<backend::Database, StorageError> {
    if !path.try_exists().map_err(failed("read", path))? {
        let unfinished = path.with_added_extension("new");
        file::create(&unfinished).map_err(failed("create", &unfinished))?;

        let staged = file::Staged::new(unfinished.clone(), path);
        backend::create(&unfinished, None)?;
        staged.commit().map_err(failed("create", path))?;
    }

    backend::open(path)
}

fn load(path: &Path) -> Result<(Saved, Found), StorageError> {
    if !path.try_exists().map_err(failed("read", path))? {
        return Ok((Saved::default(), Found::Nothing));
    }

    let database = backend::open_to_read(path)?;
    let damaged =
        || StorageError::Damaged { path: path.to_owned(), reason: "a value is not valid".into() };

    let decode = |row: &[u8]| to_value(&v1::TopicValue::decode(unseal(row)?).ok()?).ok();
    let rows = backend::read_values(&database, path, decode)?;
    let values = rows.into_iter().collect::<Option<_>>().ok_or_else(damaged)?;

    let decode = |row: Vec<u8>| to_batch(&v1::ValueBatch::decode(unseal(&row)?).ok()?).ok();
    let row = backend::read_batch(&database, path)?;
    let batch = row.map(|row| decode(row).ok_or_else(damaged)).transpose()?;

    Ok((Saved { values, batch }, Found::Intact(backend::read_writes(&database, path)?)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{storage::tests::storage, testing::name};
    use roundelay_core::{
        change::Completeness,
        values::{Round, Version},
    };
    use std::fs;
    use tokio::sync::oneshot;

    fn value(topic: &str, counter: u64, payload: Option<&'static str>) -> Arc<Value> {
        let topic = Topic::new(topic).unwrap();
        let version = Version::new(counter, 1);
        Arc::new(Value::new(topic, version, name("p1"), 5, payload.map(Into::into)))
    }

    fn opened(dir: &Path) -> ValueFile {
        ValueFile::open(&storage(dir), DirCheck::new(dir, false)).unwrap()
    }

    fn confirmed(file: &ValueFile) -> Result<(), String> {
        let (reply, answer) = oneshot::channel();
        file.confirm(reply);
        answer.blocking_recv().unwrap()
    }

    #[test]
    fn last_changes_are_saved() {
        let dir = tempfile::tempdir().unwrap();
        let file = opened(dir.path());
        let last = [value("a", 2, None), value("b", 1, Some(""))];

        file.save(value("a", 1, Some("old")));
        file.save(value("c", 1, None));
        assert_eq!(confirmed(&file), Ok(()));
        last.iter().cloned().for_each(|value| file.save(value));
        file.forget(Topic::new("c").unwrap());
        drop(file);

        assert_eq!(opened(dir.path()).take_saved().values, last);
    }

    #[test]
    fn last_batch_is_saved_apart_from_the_values() {
        let dir = tempfile::tempdir().unwrap();
        let file = opened(dir.path());
        let batch = |number| Batch {
            group: 7,
            round: Round { view: 2, number },
            values: vec![value("a", number, Some("x"))],
        };

        file.save_batch(batch(1));
        assert_eq!(confirmed(&file), Ok(()));
        file.save_batch(batch(2));
        drop(file);

        let saved = opened(dir.path()).take_saved();
        assert_eq!((saved.values, saved.batch), (vec![], Some(batch(2))));
    }

    #[test]
    fn mark_is_reported_only_after_the_earlier_changes_are_written() {
        let dir = tempfile::tempdir().unwrap();
        let mut file = opened(dir.path());
        file.save(value("a", 1, Some("x")));
        file.mark(1);

        assert_eq!(file.durable.blocking_recv(), Some(Command::Saved(1)));
        assert!(dir.path().join(FILE).exists());
    }

    #[test]
    fn failed_save_is_reported_and_repeated() {
        let dir = tempfile::tempdir().unwrap();
        let file = opened(dir.path());
        let obstacle = dir.path().join("values.redb.new");
        fs::create_dir(&obstacle).unwrap();

        file.save(value("a", 1, Some("x")));
        assert!(confirmed(&file).unwrap_err().contains("cannot create"));
        fs::remove_dir(obstacle).unwrap();
        drop(file);

        assert_eq!(opened(dir.path()).take_saved().values.len(), 1);
    }

    #[test]
    fn write_to_a_deleted_file_is_not_confirmed() {
        let dir = tempfile::tempdir().unwrap();
        let file = opened(dir.path());
        file.save(value("a", 1, Some("x")));
        assert_eq!(confirmed(&file), Ok(()));

        fs::remove_file(dir.path().join(FILE)).unwrap();
        file.save(value("a", 2, Some("y")));
        assert!(confirmed(&file).unwrap_err().contains("moved or deleted"));
    }

    /// This bit of redb's header has no checksum, and selects one of the last two transactions.
    #[test]
    fn return_to_the_previous_transaction_is_noticed() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(FILE);
        let file = opened(dir.path());
        for (counter, text) in [(1, "old"), (2, "new")] {
            file.save(value("a", counter, Some(text)));
            assert_eq!(confirmed(&file), Ok(()));
        }

        let mut after_crash = fs::read(&path).unwrap();
        drop(file);
        after_crash[9] ^= 1;
        fs::write(&path, after_crash).unwrap();

        assert_eq!(opened(dir.path()).take_saved().values, [value("a", 1, Some("old"))]);
        assert_eq!(storage(dir.path()).completeness(), Completeness::Lacking);
    }

    #[test]
    fn lost_file_leaves_the_directory_incomplete() {
        let damages: [fn(&Path, &[u8]); 4] = [
            |path, _| fs::write(path, "not a database").unwrap(),
            |path, _| fs::write(path, "").unwrap(),
            |path, _| fs::remove_file(path).unwrap(),
            |path, older| fs::write(path, older).unwrap(),
        ];

        for (index, damage) in damages.into_iter().enumerate() {
            let dir = tempfile::tempdir().unwrap();
            let path = dir.path().join(FILE);
            opened(dir.path()).save(value("a", 1, Some("old")));
            let older = fs::read(&path).unwrap();

            let directory = storage(dir.path());
            let file = ValueFile::open(&directory, DirCheck::new(dir.path(), false)).unwrap();
            file.save(value("a", 2, Some("new")));
            drop(file);
            directory.save(&crate::storage::tests::any_record()).unwrap();
            assert_eq!(directory.completeness(), Completeness::Complete);
            drop(directory);

            // A new file must not hide the loss from the next start.
            damage(&path, &older);
            opened(dir.path()).save(value("b", 1, Some("later")));
            drop(opened(dir.path()));

            assert_eq!(storage(dir.path()).completeness(), Completeness::Lacking, "{index}");
            assert_eq!(dir.path().join("values.redb.damaged").exists(), index < 2);
        }
    }
}
