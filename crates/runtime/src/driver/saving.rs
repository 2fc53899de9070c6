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
        log::{self, Batch, Log},
        members::{Known, Members, Place},
        presence::Presence,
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
use tokio::time::timeout;

/// How many seconds a write may take. Other members wait for this node.
const PATIENCE: u32 = 30;
/// The unit of that limit. While the process is stopped, at most one unit is counted.
const SECOND: Duration = Duration::from_secs(1);

/// The data directory of a node, if it has one.
#[derive(Debug, Default)]
pub(super) struct Saving {
    storage: Option<Storage>,
    /// The state at the end of the last instance, until the node starts with it.
    found: Option<Saved>,
    /// Whether writing has failed. The node has stopped then.
    failed: bool,
    journal: Option<Journal>,
    members: Option<Members>,
    presence: Option<Presence>,
}

#[derive(Debug)]
struct Journal {
    batch: Batch,
    state: State,
    writer: Writer,
    /// How many seconds a write may take.
    patience: u32,
}

#[derive(Debug)]
enum State {
    Idle(Log, Batch),
    /// How many seconds the write has taken, and when the next second ends.
    Writing(u32, Time),
    Broken,
    /// The disk does not respond.
    Hanging,
}

impl Saving {
    pub(super) fn open(plan: &Plan, driver: &DriverWaker) -> Result<Self, StartError> {
        let Some(dir) = &plan.data_dir else { return Ok(Self::default()) };
        let storage = Storage::open(dir, &plan.name)?;
        let record = storage.load()?;
        let (mut journal, mut log) = (None, Vec::new());
        if plan.durable {
            let began = record.as_ref().filter(|record| !record.is_blank());
            let (opened, entries) = Log::open(dir, began.is_some())?;
            if let Some(record) = began {
                log::check_record(record, &entries, storage.path())?;
            }
            let state = State::Idle(opened.locked(storage.lock()), Batch::default());
            let writer = Writer::start(format!("roundelay-{}-log", plan.name));
            let writer = writer.map_err(StartError::System)?;
            let batch = Batch::default();
            journal = Some(Journal { batch, state, writer, patience: PATIENCE });
            log = entries;
        } else if Log::is_in(dir)? {
            return Err(StorageError::HasLog { dir: dir.clone() }.into());
        }
        let found = record.map(|record| Saved { record, log });
        let presence = Presence::new(dir, plan.durable)?;
        let members = Members::open(dir, presence.clone(), DriverWaker::clone(driver));
        let (members, presence) = (Some(members.map_err(StartError::System)?), Some(presence));
        Ok(Self { storage: Some(storage), found, failed: false, journal, members, presence })
    }

    /// The addresses of the other members when the last instance ended.
    pub(super) fn places(&self) -> &[Place] {
        self.known_members().map_or(&[], |known| &known.places)
    }

    /// The members as they were last saved, if there is a data directory.
    pub(super) fn known_members(&self) -> Option<&Known> {
        self.members.as_ref().map(Members::known)
    }

    pub(super) fn save_members(&mut self, known: Known) {
        if let Some(members) = &mut self.members {
            members.save(known);
        }
    }

    pub(super) fn presence(&self) -> Option<Presence> {
        self.presence.clone()
    }

    pub(super) fn take_found(&mut self) -> Option<Saved> {
        self.found.take()
    }

    pub(super) fn has_failed(&self) -> bool {
        self.failed
    }

    pub(super) fn fail(&mut self) {
        self.failed = true;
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
        let Some(journal) = self.journal.as_mut().filter(|journal| !journal.batch.is_empty())
        else {
            return;
        };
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
        if let Some(lost) = self.members.as_mut().and_then(Members::take_lost) {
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
            if *seconds >= journal.patience {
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
            match timeout(PATIENCE * SECOND, written).await {
                Ok(written) => written?,
                Err(_) => return self.journal.as_mut().map_or(Ok(()), |hung| Err(hung.hang())),
            };
        }
    }

    /// Closes the files. If the disk hangs, a thread does this, and the directory stays locked until then.
    pub(super) fn close(&mut self) {
        let hung = |journal: &Journal| matches!(journal.state, State::Hanging);
        if self.journal.as_ref().is_some_and(hung) {
            let saving = std::mem::take(self);
            // An error says that there is no thread. Then the files are closed here.
            drop(thread::Builder::new().spawn(move || drop(saving)));
        }
    }

    /// Keeps the record and the log in a new subdirectory, and returns it.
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
        let reason = format!("the disk did not respond for {} s", self.patience);
        StorageError::Unwritten(io::Error::new(io::ErrorKind::TimedOut, reason))
    }
}

#[cfg(test)]
mod tests {
    use super::{SECOND, State, Time, Writer};
    use crate::{
        Event, Group, Limits, Node,
        builder::Builder,
        driver::start::{Prepared, prepare},
        storage::tests::{disk::Power, stored_until},
    };
    use roundelay_core::multicast::{Line, LogEntry};
    use std::time::Duration;
    use tempfile::tempdir;
    use tokio::time::timeout;

    /// Runs a group of one on a disk that fails after this number of writes. Returns its events.
    async fn events_until(writes: u64) -> (Vec<Event>, Node) {
        let mut builder: Builder =
            Node::builder("p1").listen("127.0.0.1:0").group(Group::of(["p1"]));
        let mut events = builder.events();
        let Prepared { node, mut driver, ending, stops } =
            prepare(builder.check().unwrap()).await.unwrap();
        driver.saving.storage = Some(stored_until(Power::Until(writes)));
        let run = async move {
            Box::pin(driver.run(ending)).await;
            drop(stops);
        };
        let read = async {
            let mut seen = Vec::new();
            while let Some(event) = events.next().await {
                let founded = matches!(event, Event::View(_));
                seen.push(event);
                if founded {
                    break;
                }
            }
            seen
        };
        let running = tokio::spawn(run);
        let seen = timeout(Duration::from_secs(20), read).await.unwrap();
        let stopper = node.clone();
        timeout(Duration::from_secs(20), stopper.leave()).await.unwrap();
        running.await.unwrap();
        (seen, node)
    }

    #[tokio::test]
    async fn node_stops_when_saving_fails() {
        let (events, node) = events_until(u64::MAX).await;
        assert!(events.iter().any(|event| matches!(event, Event::View(_))), "{events:?}");
        assert!(node.failure().is_none());

        let (events, node) = events_until(1).await;
        assert!(!events.iter().any(|event| matches!(event, Event::View(_))), "{events:?}");
        let failure = node.failure().unwrap().to_string();
        assert!(failure.contains("cannot write view.redb: "), "{failure}");
        let refused = node.try_lock(crate::LockName::default_lock()).await.unwrap_err();
        assert_eq!(refused, crate::LockError::Stopped);
    }

    async fn durable(dir: &std::path::Path) -> Prepared {
        durable_with(dir, Limits::default(), Duration::from_secs(5)).await
    }

    async fn durable_with(dir: &std::path::Path, limits: Limits, lease: Duration) -> Prepared {
        let group = Group::of(["p1"]).lease(lease);
        let builder = Node::builder("p1").listen("127.0.0.1:0").group(group);
        let builder = builder.data_dir(dir).durable(true).limits(limits);
        prepare(builder.check().unwrap()).await.unwrap()
    }

    /// Returns why a node has failed that answers no message.
    async fn failure_of(Prepared { node, driver, ending, stops }: Prepared) -> String {
        let running = tokio::spawn(Box::pin(driver.run(ending)));
        let sent = timeout(Duration::from_secs(20), node.multicast().send("x")).await.unwrap();
        assert!(sent.is_err(), "{sent:?}");
        timeout(Duration::from_secs(20), running).await.unwrap().unwrap();
        drop(stops);
        node.failure().unwrap().to_string()
    }

    fn entry(number: u64) -> LogEntry {
        LogEntry { number, line: Line::Unlogged }
    }

    /// The disk wakes the driver, although no timer and no peer does.
    #[tokio::test]
    async fn disk_wakes_the_driver() {
        let dir = tempdir().unwrap();
        let minute = Duration::from_mins(1);
        let limits = Limits {
            heartbeat: minute,
            suspect_min: 2 * minute,
            multicast_heartbeat: minute,
            ..Limits::default()
        };
        let Prepared { node, driver, ending, stops } =
            durable_with(dir.path(), limits, 10 * minute).await;
        let running = tokio::spawn(Box::pin(driver.run(ending)));
        for text in ["x", "y"] {
            let sent = timeout(Duration::from_secs(5), node.multicast().send(text)).await;
            assert!(sent.expect("it is woken").is_ok());
        }
        drop(node);
        timeout(Duration::from_secs(20), running).await.unwrap().unwrap();
        drop(stops);
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn node_stops_when_its_log_fails() {
        let dir = tempdir().unwrap();
        let Prepared { node, mut driver, ending, stops } = durable(dir.path()).await;
        match &mut driver.saving.journal.as_mut().unwrap().state {
            State::Idle(log, _) => log.fill(),
            state => panic!("{state:?}"),
        }
        let failure = failure_of(Prepared { node, driver, ending, stops }).await;
        assert!(failure.contains("order-") && failure.contains("free some space"), "{failure}");
    }

    #[tokio::test]
    async fn node_stops_when_its_disk_hangs() {
        let dir = tempdir().unwrap();
        let Prepared { node, mut driver, ending, stops } = durable(dir.path()).await;
        let journal = driver.saving.journal.as_mut().unwrap();
        (journal.writer, journal.patience) = (Writer::hanging(), 2);
        let failure = failure_of(Prepared { node, driver, ending, stops }).await;
        assert!(failure.contains("the disk did not respond for 2 s"), "{failure}");
    }

    #[tokio::test(start_paused = true)]
    async fn stop_waits_30_s_for_a_hanging_disk() {
        let dir = tempdir().unwrap();
        let Prepared { mut driver, .. } = durable(dir.path()).await;
        driver.saving.journal.as_mut().unwrap().writer = Writer::hanging();
        driver.saving.append(&entry(1));
        let failure = driver.saving.finish(Time::ZERO).await.unwrap_err().to_string();
        assert!(failure.contains("the disk did not respond for 30 s"), "{failure}");
    }

    #[tokio::test]
    async fn suspended_time_is_no_disk_time() {
        let dir = tempdir().unwrap();
        let Prepared { mut driver, .. } = durable(dir.path()).await;
        driver.saving.journal.as_mut().unwrap().writer = Writer::hanging();
        driver.saving.append(&entry(1));
        assert_eq!(driver.saving.deadline(), None);
        driver.saving.flush(Time::ZERO);
        for hour in 1..30 {
            let now = Time::ZERO + Duration::from_hours(hour);
            assert!(driver.saving.check(now).is_ok());
            assert!(driver.saving.check(now).is_ok());
            assert_eq!(driver.saving.deadline(), Some(now + SECOND));
        }
        assert!(driver.saving.check(Time::ZERO + Duration::from_hours(30)).is_err());
    }

    #[tokio::test]
    async fn stop_writes_the_last_batch() {
        let dir = tempdir().unwrap();
        let Prepared { mut driver, .. } = durable(dir.path()).await;
        for number in 1..=3 {
            driver.saving.append(&entry(number));
            // The first write is in progress when the other entries arrive.
            driver.saving.flush(Time::ZERO);
        }
        driver.saving.finish(Time::ZERO).await.unwrap();
        let (_, entries) = crate::storage::log::Log::open(dir.path(), true).unwrap();
        assert_eq!(entries.iter().map(|entry| entry.number).collect::<Vec<_>>(), [1, 2, 3]);
        drop(driver);
    }
}
