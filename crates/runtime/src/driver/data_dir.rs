//! Saves the state of a node in its data directory.
//!
//! **Record:** A save blocks the driver until the record is on disk. It has to be durable before any later message
//! leaves the node. Saves are rare: a view change needs a few, and the total order one per half a million positions.
//!
//! **Durable log:** A thread writes batches of entries, with one `fdatasync` each. The driver continues, and
//! learns how far the log is on disk.

use crate::{
    bounded_queue::DriverWaker,
    error::StartError,
    plan::Plan,
    storage::{
        Storage, StorageError,
        dir_check::DirCheck,
        log::{self, Batch, Log},
        members::Members,
        writer::{Writer, Written},
    },
};
use roundelay_core::{
    Time,
    multicast::LogEntry,
    view::{Record, Saved},
};
use std::{
    future::poll_fn,
    io,
    path::PathBuf,
    task::{self, Poll},
    thread,
    time::Duration,
};
use tokio::{sync::oneshot, time::timeout};

/// How many seconds a write may take. Other members wait for this node.
const TIMEOUT_SECONDS: u32 = 30;
/// The timeout is counted in ticks, so that a suspension of the process is one tick at most.
const SECOND: Duration = Duration::from_secs(1);

/// The data directory of a node, if it has one.
#[derive(Default)]
pub(super) struct DataDir {
    // Declared before the storage, so that its last save ends while the directory is locked.
    pub(super) members: Option<Members>,
    storage: Option<Storage>,
    /// The state that the previous instance has saved. The driver takes it when it starts.
    pub(super) found: Option<Saved>,
    /// Whether writing has failed. The node has stopped then.
    pub(super) has_failed: bool,
    journal: Option<Journal>,
    pub(super) dir_check: Option<DirCheck>,
    /// Receives the error if the directory is moved or deleted.
    lost: Option<oneshot::Receiver<StorageError>>,
}

/// The durable log, and the thread that writes it.
struct Journal {
    /// The entries for the next write.
    batch: Batch,
    state: State,
    writer: Writer,
    timeout_seconds: u32,
}

enum State {
    /// Nothing is being written. The batch is an empty spare.
    Idle(Log, Batch),
    /// How many seconds the write has taken, and when the next second ends.
    Writing(u32, Time),
    /// A write has failed.
    Broken,
    /// The disk does not respond.
    Hanging,
}

impl DataDir {
    pub(super) fn open(plan: &Plan, driver: &DriverWaker) -> Result<Self, StartError> {
        let Some(dir) = &plan.options.data_dir else { return Ok(Self::default()) };
        let storage = Storage::open(dir, &plan.name)?;
        let record = storage.load()?;
        let (mut journal, mut log) = (None, Vec::new());
        if plan.options.durable {
            let in_group = record.as_ref().filter(|record| !record.is_blank());
            let (opened, entries) = Log::open(dir, in_group.is_some())?;
            if let Some(record) = in_group {
                log::check_record(record, &entries, &storage.path)?;
            }
            let state = State::Idle(opened.locked(storage.lock.clone()), Batch::default());
            let writer = Writer::start(format!("roundelay-{}-log", plan.name));
            let writer = writer.map_err(StartError::System)?;
            let batch = Batch::default();
            journal = Some(Journal { batch, state, writer, timeout_seconds: TIMEOUT_SECONDS });
            log = entries;
        } else if Log::is_in(dir)? {
            return Err(StorageError::HasLog { dir: dir.clone() }.into());
        }
        let found = record.map(|record| Saved { record, log });
        let dir_check = DirCheck::new(dir, plan.options.durable)?;
        let lost = dir_check.clone().watch(DriverWaker::clone(driver));
        Ok(Self {
            members: Some(Members::open(dir).map_err(StartError::System)?),
            storage: Some(storage),
            found,
            has_failed: false,
            journal,
            dir_check: Some(dir_check),
            lost: Some(lost.map_err(StartError::System)?),
        })
    }

    pub(super) fn append(&mut self, entry: &LogEntry) {
        if let Some(journal) = &mut self.journal {
            journal.batch.push(entry);
        }
    }

    pub(super) fn trim(&mut self, number: u64) {
        if let Some(journal) = &mut self.journal {
            journal.batch.trim(number);
        }
    }

    /// Starts to write the next batch, unless the last one is still being written.
    pub(super) fn flush(&mut self, now: Time) {
        let Some(journal) = self.journal.as_mut().filter(|it| !it.batch.is_empty()) else { return };
        match std::mem::replace(&mut journal.state, State::Writing(0, now + SECOND)) {
            State::Idle(log, empty) => {
                let batch = std::mem::replace(&mut journal.batch, empty);
                journal.writer.write(log, batch);
            }
            state => journal.state = state,
        }
    }

    /// Returns the last durable entry when it changes, or an error of the data directory. Registers the waker
    /// even if nothing is being written, because a write may begin before the next call.
    pub(super) fn poll_appended(
        &mut self,
        cx: &mut task::Context<'_>,
    ) -> Poll<Result<u64, StorageError>> {
        if let Some(lost) = self.lost.as_mut().and_then(|lost| lost.try_recv().ok()) {
            return Poll::Ready(Err(lost));
        }
        let Some(journal) = &mut self.journal else { return Poll::Pending };
        if matches!(journal.state, State::Broken | State::Hanging) {
            return Poll::Pending;
        }
        let failed = match journal.writer.poll(cx) {
            Poll::Pending => return Poll::Pending,
            Poll::Ready(Some(Written { log, batch, until: Ok(number) })) => {
                journal.state = State::Idle(log, batch);
                return Poll::Ready(Ok(number));
            }
            Poll::Ready(Some(Written { until: Err(error), .. })) => error,
            Poll::Ready(None) => StorageError::Unwritten(io::Error::other("its thread panicked")),
        };
        // A failed write cannot be repeated, because the kernel may have dropped the data.
        journal.state = State::Broken;
        Poll::Ready(Err(failed))
    }

    /// Returns when [`Self::check`] has to be called next.
    pub(super) fn deadline(&self) -> Option<Time> {
        match self.journal.as_ref()?.state {
            State::Writing(_, next) => Some(next),
            _ => None,
        }
    }

    pub(super) fn check(&mut self, now: Time) -> Result<(), StorageError> {
        let Some(journal) = &mut self.journal else { return Ok(()) };
        if let State::Writing(seconds, next) = &mut journal.state
            && *next <= now
        {
            (*seconds, *next) = (*seconds + 1, now + SECOND);
            if *seconds >= journal.timeout_seconds {
                return Err(journal.hang());
            }
        }
        Ok(())
    }

    /// Waits until all entries are on disk, so that the next instance finds a complete log.
    pub(super) async fn finish(&mut self, now: Time) -> Result<(), StorageError> {
        loop {
            self.flush(now);
            let Some(journal) = &self.journal else { return Ok(()) };
            let State::Writing(..) = journal.state else { return Ok(()) };
            let written = poll_fn(|cx| self.poll_appended(cx));
            match timeout(TIMEOUT_SECONDS * SECOND, written).await {
                Ok(written) => written?,
                Err(_) => return self.journal.as_mut().map_or(Ok(()), |hung| Err(hung.hang())),
            };
        }
    }

    /// Closes the files. If the disk hangs, a thread does this, and the directory stays locked until then.
    pub(super) fn close(&mut self) {
        if let Some(Journal { state: State::Hanging, .. }) = self.journal {
            let data_dir = std::mem::take(self);
            // If no thread can be started, the files are closed here.
            drop(thread::Builder::new().spawn(move || drop(data_dir)));
        }
    }

    /// Copies the record and the log to a new subdirectory, and returns its path.
    pub(super) fn set_aside(&self) -> Result<Option<PathBuf>, StorageError> {
        self.storage.as_ref().map(Storage::set_aside).transpose()
    }

    pub(super) fn save(&mut self, record: &Record) -> Result<(), StorageError> {
        self.storage.as_ref().map_or(Ok(()), |storage| storage.save(record))
    }
}

impl Journal {
    fn hang(&mut self) -> StorageError {
        self.state = State::Hanging;
        let reason = format!("the disk did not respond for {} s", self.timeout_seconds);
        StorageError::Unwritten(io::Error::new(io::ErrorKind::TimedOut, reason))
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
        task.driver.data_dir.journal.as_mut().unwrap()
    }

    /// Runs a group of one on a disk that fails after this number of writes. Returns the stopped
    /// node, and whether it has installed a view.
    async fn run_until(writes: usize) -> (Node, bool) {
        let mut builder = builder();
        let mut events = builder.events();
        let (node, mut task) = prepare(builder.check().unwrap()).await.unwrap();
        task.driver.data_dir.storage = Some(stored_until(Power::Until(writes)));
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
        let (node, has_view) = run_until(usize::MAX).await;
        assert!(has_view && node.failure().is_none());

        let (node, has_view) = run_until(1).await;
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
        let (heartbeat, multicast_heartbeat, suspect_min) = (hour, hour, 2 * hour);
        let limits = Limits { multicast_heartbeat, heartbeat, suspect_min, ..Limits::default() };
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
        let failure = failure_of(node, task).await;
        assert!(failure.contains("order-") && failure.contains("free some space"), "{failure}");
    }

    #[tokio::test]
    async fn node_stops_when_its_disk_hangs() {
        let (_dir, node, mut task) = durable(builder()).await;
        let journal = journal(&mut task);
        (journal.writer, journal.timeout_seconds) = (Writer::hanging(), 2);
        let failure = failure_of(node, task).await;
        assert!(failure.contains("the disk did not respond for 2 s"), "{failure}");
    }

    #[tokio::test(start_paused = true)]
    async fn stop_waits_30_s_for_a_hanging_disk() {
        let (_dir, _node, mut task) = durable(builder()).await;
        journal(&mut task).writer = Writer::hanging();
        let data_dir = &mut task.driver.data_dir;
        data_dir.append(&entry(1));
        let failure = data_dir.finish(Time::ZERO).await.unwrap_err().to_string();
        assert!(failure.contains("the disk did not respond for 30 s"), "{failure}");
    }

    #[tokio::test]
    async fn suspension_counts_as_one_second() {
        let (_dir, _node, mut task) = durable(builder()).await;
        journal(&mut task).writer = Writer::hanging();
        let data_dir = &mut task.driver.data_dir;
        data_dir.append(&entry(1));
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
        let data_dir = &mut task.driver.data_dir;
        for number in 1..=3 {
            data_dir.append(&entry(number));
            // The first write is in progress when the other entries arrive.
            data_dir.flush(Time::ZERO);
        }
        data_dir.finish(Time::ZERO).await.unwrap();
        let (_, entries) = Log::open(dir.path(), true).unwrap();
        assert_eq!(entries.iter().map(|entry| entry.number).collect::<Vec<_>>(), [1, 2, 3]);
    }
}
