//! Saves the state of a node in its data directory.
//!
//! **Record:** A save blocks the driver until the record is on disk. It has to be durable before any later message
//! leaves the node. Saves are rare: a view change needs a few, and the total order one per half a million positions.
//!
//! **Durable log:** A thread writes batches of entries, with one `fdatasync` each. The driver continues, and
//! learns how far the log is on disk.
//!
//! **Holds:** Another thread writes them to the file of the record, whose save may therefore wait for one transaction.
//!
//! **Full disk:** The file of the record and the log have reserved room. An agent also tells the core, which keeps further
//! messages away, and repeats a batch that does not fit. Any other node stops then, because its group would wait for it.

mod holds;
mod speed;
mod stopwatch;

use crate::{
    bounded_queue::DriverWaker,
    error::StartError,
    host::{disk, thread::drop_in_background},
    label::Label,
    plan::Plan,
    storage::{
        Storage, StorageError,
        dir_check::{DirCheck, DirWatch},
        jobs::JobFile,
        log::{self, Batch, Log},
        members::{Members, Roster},
        values::ValueFile,
        writer::Writer,
    },
};
use holds::HoldSaver;
use roundelay_core::{
    Time,
    change::Completeness,
    holds::{Save, Saved as SavedHolds},
    multicast::LogEntry,
    stack::Command,
    view::{Record, Saved},
};
use speed::SpeedTest;
use std::{
    future::poll_fn,
    io, mem,
    path::{Path, PathBuf},
    sync::Arc,
    task::{self, Poll, ready},
};
use stopwatch::{SECOND, Stopwatch, TIMEOUT_SECONDS, timed_out};
use tokio::time::timeout;

/// The data directory of a node, if it has one.
#[derive(Default)]
pub(super) struct DataDir {
    // Declared before the storage, so that their last saves end while the directory is locked.
    members: Option<Members>,
    values: Option<ValueFile>,
    jobs: Option<JobFile>,
    storage: Option<Arc<Storage>>,
    holds: Option<HoldSaver>,
    /// The state that the previous instance has saved. The driver takes it when it starts.
    saved: Option<Saved>,
    saved_holds: Option<SavedHolds>,
    /// The number of a save of holds that a throwaway node has yet to confirm.
    discarded_holds: Option<u64>,
    /// Whether writing has failed. The node has stopped then.
    has_failed: bool,
    journal: Option<Journal>,
    dir_check: Option<DirCheck>,
    dir_watch: Option<DirWatch>,
    speed: Option<SpeedTest>,
    waits_for_room: bool,
    /// The last result of [`Self::lacks_room`].
    lacked_room: bool,
}

/// The durable log, and the thread that writes it.
struct Journal {
    /// The entries for the next write.
    batch: Batch,
    state: State,
    /// The thread owns the log and the batch during a write.
    writer: Writer<(Log, Batch), Written>,
    timeout_seconds: u32,
    /// Whether a batch that does not fit is repeated.
    waits_for_room: bool,
    /// Whether the disk was too full at the last write.
    lacks_room: bool,
    /// When the log looks for room again.
    retry_at: Time,
}

struct Written {
    log: Log,
    /// The batch, which is empty unless the disk was too full.
    batch: Batch,
    /// The number of the last durable entry.
    until: Result<u64, StorageError>,
}

enum State {
    /// Nothing is being written. The batch is an empty spare, or has to be repeated.
    Idle(Log, Batch),
    Writing(Stopwatch),
    /// A write has failed.
    Broken,
    /// The disk does not respond.
    Hanging,
}

impl DataDir {
    pub(super) fn open(plan: &Plan, driver: &DriverWaker) -> Result<Self, StartError> {
        let Some(dir) = &plan.options.data_dir else {
            let saved_holds = plan.options.is_throwaway.then(SavedHolds::default);
            return Ok(Self { saved_holds, ..Self::default() });
        };
        let storage = Arc::new(Storage::open(dir, &plan.name)?);
        let record = storage.load()?;
        let saved_holds = storage.load_holds()?;
        // A node without a group changes neither its record nor its log, so a former member may observe.
        if plan.group.is_some() && !plan.options.durable && Log::is_in(dir)? {
            return Err(StorageError::HasLog { dir: dir.clone() }.into());
        }

        storage.raise_format()?;

        let (journal, log) = if plan.options.durable {
            let (journal, log) = Journal::open(dir, plan, &storage, record.as_ref())?;
            (Some(journal), log)
        } else {
            (None, Vec::new())
        };

        let dir_check = DirCheck::new(dir, plan.options.durable);
        let values = ValueFile::open(&storage, dir_check.clone())?;
        let jobs = JobFile::open(&storage, dir_check.clone())?;
        // Damaged files have been set aside by now.
        dir_check.check()?;

        let dir_watch = dir_check.clone().watch(DriverWaker::clone(driver));
        let holds = HoldSaver::start(Arc::clone(&storage), &plan.name);

        Ok(Self {
            members: Some(Members::open(dir).map_err(StartError::System)?),
            values: Some(values),
            jobs: Some(jobs),
            storage: Some(storage),
            holds: Some(holds.map_err(StartError::System)?),
            saved: record.map(|record| Saved { record, log }),
            saved_holds: Some(saved_holds),
            discarded_holds: None,
            has_failed: false,
            journal,
            speed: Some(SpeedTest::start(dir).map_err(StartError::System)?),
            dir_check: Some(dir_check),
            dir_watch: Some(dir_watch.map_err(StartError::System)?),
            waits_for_room: plan.options.waits_for_room,
            lacked_room: false,
        })
    }

    pub(super) fn saved(&self) -> Option<&Saved> {
        self.saved.as_ref()
    }

    pub(super) fn take_saved(&mut self) -> Option<Saved> {
        self.saved.take()
    }

    /// Returns the labels of the messages in the durable log. Call this before the first write.
    pub(super) fn take_labels(&mut self) -> Vec<Label> {
        match &mut self.journal {
            Some(Journal { state: State::Idle(log, _), .. }) => log.take_labels(),
            _ => Vec::new(),
        }
    }

    /// Returns the holds that the previous instance has saved, or `None` if the node has no data directory.
    pub(super) fn take_holds(&mut self) -> Option<SavedHolds> {
        self.saved_holds.take()
    }

    pub(super) fn values(&mut self) -> Option<&mut ValueFile> {
        self.values.as_mut()
    }

    pub(super) fn jobs(&mut self) -> Option<&mut JobFile> {
        self.jobs.as_mut()
    }

    /// Begins to time a sync. [`Self::poll_speed`] has the result.
    pub(super) fn test_speed(&self) {
        if let Some(speed) = &self.speed {
            speed.begin();
        }
    }

    pub(super) fn can_test_speed(&self) -> bool {
        self.speed.is_some()
    }

    /// Returns the result of a test, as a command for the core. Begins a test when the disk fills.
    pub(super) fn poll_speed(&mut self, cx: &mut task::Context<'_>) -> Poll<Command> {
        let lacks_room = self.lacks_room();
        let Some(speed) = &mut self.speed else { return Poll::Pending };
        if mem::replace(&mut self.lacked_room, lacks_room) != lacks_room {
            speed.begin();
        }

        let (took, written) = ready!(speed.poll(cx));
        let is_full = lacks_room || written.as_ref().is_err_and(disk::is_full);
        // A value may need more space than the test.
        let fails = written.is_err() || self.values.as_ref().is_some_and(ValueFile::is_failing);

        Poll::Ready(if is_full && self.waits_for_room {
            Command::DiskFull(took)
        } else if fails {
            Command::DiskFailed(took)
        } else {
            Command::DiskTested(took)
        })
    }

    fn lacks_room(&self) -> bool {
        self.dir_watch.as_ref().is_some_and(DirWatch::is_disk_full)
            || self.journal.as_ref().is_some_and(|journal| journal.lacks_room)
    }

    pub(super) fn dir_check(&self) -> Option<&DirCheck> {
        self.dir_check.as_ref()
    }

    pub(super) fn has_failed(&self) -> bool {
        self.has_failed
    }

    pub(super) fn mark_failed(&mut self) {
        self.has_failed = true;
    }

    /// Returns the saved names and addresses of members, if the node has a data directory.
    pub(super) fn roster(&self) -> Option<&Roster> {
        self.members.as_ref().map(Members::known)
    }

    pub(super) fn save_roster(&mut self, roster: Roster) {
        if let Some(members) = &mut self.members {
            members.save(roster);
        }
    }

    /// Replaces the record, and returns when it is on disk.
    pub(super) fn save(&mut self, record: &Record) -> Result<(), StorageError> {
        let Some(storage) = &self.storage else { return Ok(()) };
        storage.save(record)
    }

    /// Queues a change of the holds. [`Self::poll_holds_saved`] reports when it is on disk.
    pub(super) fn save_holds(&mut self, save: Save) {
        match &mut self.holds {
            Some(holds) => holds.push(save),
            None => self.discarded_holds = Some(save.number),
        }
    }

    pub(super) fn completeness(&self) -> Completeness {
        self.storage.as_deref().map_or_default(Storage::completeness)
    }

    /// Sets the completeness that the next record is saved with.
    pub(super) fn set_completeness(&self, completeness: Completeness) {
        if let Some(storage) = &self.storage {
            storage.set_completeness(completeness);
        }
    }

    /// Copies the data of a node that is about to stop to a new subdirectory, and returns its path.
    pub(super) fn set_aside(&mut self) -> Result<Option<PathBuf>, StorageError> {
        // Their threads finish the last write, so that the copies are whole.
        self.values = None;
        self.jobs = None;

        self.storage.as_deref().map(Storage::set_aside).transpose()
    }

    pub(super) fn note_observed(&self) -> Result<(), StorageError> {
        self.storage.as_deref().map_or(Ok(()), Storage::note_observed)
    }

    pub(super) fn append(&mut self, entry: &LogEntry, labels: &[Label]) {
        if let Some(journal) = &mut self.journal {
            journal.batch.push_labeled(entry, labels);
        }
    }

    pub(super) fn trim(&mut self, number: u64) {
        if let Some(journal) = &mut self.journal {
            journal.batch.trim(number);
        }
    }

    /// Starts to write the next batch, unless the last one is still being written.
    pub(super) fn flush(&mut self, now: Time) {
        if let Some(journal) = &mut self.journal {
            journal.flush(now);
        }
        if let Some(holds) = &mut self.holds {
            holds.flush(now);
        }
    }

    /// Returns the number of the last durable save of holds when it changes.
    pub(super) fn poll_holds_saved(
        &mut self,
        cx: &mut task::Context<'_>,
    ) -> Poll<Result<u64, StorageError>> {
        if let Some(number) = self.discarded_holds.take() {
            return Poll::Ready(Ok(number));
        }
        self.holds.as_mut().map_or(Poll::Pending, |holds| holds.poll_saved(cx))
    }

    /// Returns the last durable entry when it changes, or an error of the data directory. Registers the waker
    /// even if nothing is being written, because a write may begin before the next call.
    pub(super) fn poll_appended(
        &mut self,
        cx: &mut task::Context<'_>,
    ) -> Poll<Result<u64, StorageError>> {
        if let Some(error) = self.dir_watch.as_mut().and_then(DirWatch::take_loss) {
            return Poll::Ready(Err(error));
        }

        match &mut self.journal {
            Some(journal) => journal.poll_written(cx),
            None => Poll::Pending,
        }
    }

    /// Returns when [`Self::check`] has to be called next.
    pub(super) fn deadline(&self) -> Option<Time> {
        let of_journal = self.journal.as_ref().and_then(Journal::deadline);
        let of_holds = self.holds.as_ref().and_then(HoldSaver::deadline);
        of_journal.into_iter().chain(of_holds).min()
    }

    /// Fails if a write has taken too long.
    pub(super) fn check(&mut self, now: Time) -> Result<(), StorageError> {
        if let Some(journal) = &mut self.journal {
            journal.check(now)?;
        }
        self.holds.as_mut().map_or(Ok(()), |holds| holds.check(now))
    }

    /// Waits until all entries and holds are on disk, so that the next instance finds them.
    pub(super) async fn finish(&mut self, now: Time) -> Result<(), StorageError> {
        self.finish_log(now).await?;

        // A disk that has failed may also hang, and no member waits for the remaining saves.
        match &mut self.holds {
            Some(holds) if !self.has_failed => holds.finish(now).await,
            _ => Ok(()),
        }
    }

    async fn finish_log(&mut self, now: Time) -> Result<(), StorageError> {
        loop {
            self.flush(now);
            if !self.journal.as_ref().is_some_and(Journal::is_writing) {
                return Ok(());
            }

            let written = poll_fn(|cx| self.poll_appended(cx));
            let Ok(written) = timeout(TIMEOUT_SECONDS * SECOND, written).await else {
                let journal = self.journal.as_mut().expect("the journal is writing");
                return Err(journal.give_up());
            };
            written?;
        }
    }

    /// Closes the files. If the disk hangs, a thread does this, and the directory stays locked until then.
    pub(super) fn close(&mut self) {
        if let Some(Journal { state: State::Hanging, .. }) = self.journal {
            drop_in_background(mem::take(self));
        }
    }
}

impl Journal {
    /// Opens the log that belongs to this record, and returns its entries as well.
    fn open(
        dir: &Path,
        plan: &Plan,
        storage: &Storage,
        record: Option<&Record>,
    ) -> Result<(Self, Vec<LogEntry>), StartError> {
        let in_group = record.filter(|record| !record.is_blank());
        let (log, entries) = Log::open(dir, in_group.is_some())?;
        if let Some(record) = in_group {
            log::check_record(record, &entries, &storage.path)?;
        }

        let lacks_room = log.lacks_room();
        let state = State::Idle(log.locked(storage.lock.clone()), Batch::default());
        let writer = Writer::start(format!("roundelay-{}-log", plan.name), Self::write);
        let writer = writer.map_err(StartError::System)?;
        let journal = Self {
            batch: Batch::default(),
            state,
            writer,
            timeout_seconds: TIMEOUT_SECONDS,
            waits_for_room: plan.options.waits_for_room,
            lacks_room,
            retry_at: Time::ZERO,
        };
        Ok((journal, entries))
    }

    /// Runs on the thread of the writer.
    fn write((mut log, mut batch): (Log, Batch)) -> Written {
        let until = log.write(&mut batch);
        Written { log, batch, until }
    }

    fn is_writing(&self) -> bool {
        matches!(self.state, State::Writing(_))
    }

    fn deadline(&self) -> Option<Time> {
        match &self.state {
            State::Writing(stopwatch) => Some(stopwatch.next_tick()),
            State::Idle(..) if self.lacks_room => Some(self.retry_at),
            _ => None,
        }
    }

    fn flush(&mut self, now: Time) {
        let State::Idle(_, last) = &self.state else { return };
        let has_next = last.is_empty() && !self.batch.is_empty();
        let is_retry_due = self.lacks_room && self.retry_at <= now;
        if !has_next && !is_retry_due {
            return;
        }

        let writing = State::Writing(Stopwatch::start(now));
        if let State::Idle(log, last) = mem::replace(&mut self.state, writing) {
            let batch = if has_next { mem::replace(&mut self.batch, last) } else { last };
            self.retry_at = now + SECOND;
            self.writer.write((log, batch));
        }
    }

    fn poll_written(&mut self, cx: &mut task::Context<'_>) -> Poll<Result<u64, StorageError>> {
        if matches!(self.state, State::Broken | State::Hanging) {
            return Poll::Pending;
        }

        let error = match ready!(self.writer.poll(cx)) {
            Some(Written { log, batch, until: Ok(_) })
                if !batch.is_empty() && !self.waits_for_room =>
            {
                log.full_error()
            }
            Some(Written { log, batch, until: Ok(number) }) => {
                self.lacks_room = log.lacks_room();
                self.state = State::Idle(log, batch);
                return Poll::Ready(Ok(number));
            }
            Some(Written { until: Err(error), .. }) => error,
            None => StorageError::Unwritten(io::Error::other("its thread panicked")),
        };

        // A defective disk may have lost earlier data, too.
        self.state = State::Broken;
        Poll::Ready(Err(error))
    }

    fn check(&mut self, now: Time) -> Result<(), StorageError> {
        let State::Writing(stopwatch) = &mut self.state else { return Ok(()) };
        if stopwatch.seconds(now) >= self.timeout_seconds {
            return Err(self.give_up());
        }
        Ok(())
    }

    /// Stops waiting for a disk that does not respond, and returns the error.
    fn give_up(&mut self) -> StorageError {
        self.state = State::Hanging;
        StorageError::Unwritten(timed_out(self.timeout_seconds))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Builder, Event, Group, Limits, LockError, Node,
        driver::start::{Task, prepare},
        storage::tests::{disk::Power, stored_until},
        testing::{local, soon},
    };
    use roundelay_core::multicast::Line;
    use std::time::Duration;
    use tempfile::{TempDir, tempdir};

    fn builder() -> Builder {
        local("p1").group(Group::of(["p1"]))
    }

    async fn durable(builder: Builder) -> (TempDir, Node, Task) {
        let dir = tempdir().unwrap();
        let plan = builder.data_dir(dir.path()).durable(true).check().unwrap();
        let (node, task) = prepare(plan).await.unwrap();
        (dir, node, task)
    }

    fn journal(task: &mut Task) -> &mut Journal {
        task.driver.executor.data_dir().journal.as_mut().unwrap()
    }

    /// Runs a group of one on a disk that fails after this number of writes. Returns the stopped
    /// node, and whether it has installed a view.
    async fn run_until(writes: usize) -> (Node, bool) {
        let mut builder = builder();
        let mut events = builder.events();
        let (node, mut task) = prepare(builder.check().unwrap()).await.unwrap();
        task.driver.executor.data_dir().storage = Some(stored_until(Power::Until(writes)).into());
        tokio::spawn(task.run());

        let mut has_view = false;
        while !has_view && let Some(event) = soon("an event", events.next()).await {
            has_view = matches!(event, Event::View(_));
        }

        soon("the node stops", node.leave()).await;
        (node, has_view)
    }

    #[tokio::test]
    async fn node_stops_when_saving_fails() {
        let (node, has_view) = Box::pin(run_until(usize::MAX)).await;
        assert!(has_view && node.failure().is_none());

        let (node, has_view) = Box::pin(run_until(1)).await;
        assert!(!has_view);
        let failure = node.failure().unwrap().to_string();
        assert!(failure.contains("cannot write view.redb: "), "{failure}");
        assert_eq!(node.try_lock("lock").await.unwrap_err(), LockError::Stopped);
    }

    /// Runs a node that cannot write its first message, and returns its failure.
    async fn failure_of(node: Node, task: Task) -> String {
        let running = tokio::spawn(task.run());
        soon("the answer", node.multicast().send("x")).await.unwrap_err();
        soon("the node stops", running).await.unwrap();
        node.failure().unwrap().to_string()
    }

    fn entry(number: u64) -> LogEntry {
        LogEntry { number, line: Line::Unlogged }
    }

    /// With these intervals, no timer wakes the driver during the test.
    #[tokio::test]
    async fn disk_wakes_the_driver() {
        let hour = Duration::from_hours(1);
        let limits = Limits {
            multicast_heartbeat: hour,
            heartbeat: hour,
            suspect_min: 2 * hour,
            ..Limits::default()
        };
        let group = Group::of(["p1"]).lease(10 * hour);
        let (_dir, node, task) = durable(builder().group(group).limits(limits)).await;
        let running = tokio::spawn(task.run());

        for text in ["x", "y"] {
            soon("the driver is woken", node.multicast().send(text)).await.unwrap();
        }

        drop(node);
        soon("the node stops", running).await.unwrap();
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn node_stops_when_its_log_fails() {
        let (_dir, node, mut task) = durable(builder()).await;
        let State::Idle(log, _) = &mut journal(&mut task).state else { panic!("not idle") };
        log.fill();

        let failure = Box::pin(failure_of(node, task)).await;
        assert!(failure.contains("order-") && failure.contains("free some space"), "{failure}");
    }

    #[tokio::test]
    async fn node_stops_when_its_disk_hangs() {
        let (_dir, node, mut task) = durable(builder()).await;
        let journal = journal(&mut task);
        journal.writer = Writer::hanging();
        journal.timeout_seconds = 2;

        let failure = Box::pin(failure_of(node, task)).await;
        assert!(failure.contains("the disk did not respond for 2 s"), "{failure}");
    }

    #[tokio::test(start_paused = true)]
    async fn stop_waits_30_s_for_a_hanging_disk() {
        let (_dir, _node, mut task) = durable(builder()).await;
        journal(&mut task).writer = Writer::hanging();
        let data_dir = task.driver.executor.data_dir();
        data_dir.append(&entry(1), &[]);

        let failure = data_dir.finish(Time::ZERO).await.unwrap_err().to_string();
        assert!(failure.contains("the disk did not respond for 30 s"), "{failure}");
    }

    #[tokio::test]
    async fn suspension_counts_as_one_second() {
        let (_dir, _node, mut task) = durable(builder()).await;
        journal(&mut task).writer = Writer::hanging();
        let data_dir = task.driver.executor.data_dir();
        data_dir.append(&entry(1), &[]);
        assert_eq!(data_dir.deadline(), None);

        data_dir.flush(Time::ZERO);
        for hour in 1..30 {
            let now = Time::ZERO + Duration::from_hours(hour);
            assert!(data_dir.check(now).is_ok());
            assert!(data_dir.check(now).is_ok());
            assert_eq!(data_dir.deadline(), Some(now + SECOND));
        }

        assert!(data_dir.check(Time::ZERO + Duration::from_hours(30)).is_err());
    }

    #[tokio::test]
    async fn stop_writes_the_last_batch() {
        let (dir, _node, mut task) = durable(builder()).await;
        let data_dir = task.driver.executor.data_dir();

        for number in 1..=3 {
            data_dir.append(&entry(number), &[]);
            // The first write is in progress when the other entries arrive.
            data_dir.flush(Time::ZERO);
        }
        data_dir.finish(Time::ZERO).await.unwrap();

        let (_, entries) = Log::open(dir.path(), true).unwrap();
        assert_eq!(entries.iter().map(|entry| entry.number).collect::<Vec<_>>(), [1, 2, 3]);
    }
}
