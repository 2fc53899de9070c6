//! Saves holds in the background. The saves that arrive during one transaction form the next one.

use super::stopwatch::{SECOND, Stopwatch, TIMEOUT_SECONDS, timed_out};
use crate::storage::{Storage, StorageError, holds::Saves, writer::Writer};
use roundelay_core::{Name, Time, holds::Save};
use std::{
    future::poll_fn,
    io,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tokio::time::timeout;

/// The number of the last durable save.
type Durable = Result<u64, StorageError>;

pub(super) struct HoldSaver {
    storage: Arc<Storage>,
    /// The saves for the next transaction.
    waiting: Option<Saves>,
    state: State,
    /// The thread has the storage only during a write, so that it cannot keep the directory locked after a stop.
    writer: Writer<(Arc<Storage>, Saves), Durable>,
    timeout_seconds: u32,
}

enum State {
    Idle,
    Writing(Stopwatch),
    /// A write has failed, or the disk does not respond.
    Broken,
}

impl HoldSaver {
    pub(super) fn start(storage: Arc<Storage>, name: &Name) -> io::Result<Self> {
        let writer = Writer::start(format!("roundelay-{name}-holds"), write)?;
        let timeout_seconds = TIMEOUT_SECONDS;
        Ok(Self { storage, waiting: None, state: State::Idle, writer, timeout_seconds })
    }

    pub(super) fn push(&mut self, save: Save) {
        self.waiting.get_or_insert_default().push(save);
    }

    /// Begins the next transaction, unless the last one is still being written.
    pub(super) fn flush(&mut self, now: Time) {
        if matches!(self.state, State::Idle)
            && let Some(saves) = self.waiting.take()
        {
            self.state = State::Writing(Stopwatch::start(now));
            self.writer.write((Arc::clone(&self.storage), saves));
        }
    }

    /// Polls for the end of a transaction. Registers the waker for later ones, too.
    pub(super) fn poll_saved(&mut self, cx: &mut Context<'_>) -> Poll<Durable> {
        if matches!(self.state, State::Broken) {
            return Poll::Pending;
        }

        let Some(durable) = ready!(self.writer.poll(cx)) else {
            return Poll::Ready(Err(self.give_up(io::Error::other("its thread panicked"))));
        };

        self.state = if durable.is_ok() { State::Idle } else { State::Broken };
        Poll::Ready(durable)
    }

    /// Returns when [`Self::check`] has to be called next.
    pub(super) fn deadline(&self) -> Option<Time> {
        let State::Writing(stopwatch) = &self.state else { return None };
        Some(stopwatch.next_tick())
    }

    /// Fails if a transaction has taken too long.
    pub(super) fn check(&mut self, now: Time) -> Result<(), StorageError> {
        let State::Writing(stopwatch) = &mut self.state else { return Ok(()) };
        if stopwatch.seconds(now) >= self.timeout_seconds {
            return Err(self.give_up(timed_out(self.timeout_seconds)));
        }
        Ok(())
    }

    /// Waits until all saves are on disk.
    pub(super) async fn finish(&mut self, now: Time) -> Result<(), StorageError> {
        loop {
            self.flush(now);
            if !matches!(self.state, State::Writing(_)) {
                return Ok(());
            }

            let limit = self.timeout_seconds * SECOND;
            let Ok(durable) = timeout(limit, poll_fn(|cx| self.poll_saved(cx))).await else {
                return Err(self.give_up(timed_out(self.timeout_seconds)));
            };
            durable?;
        }
    }

    fn give_up(&mut self, source: io::Error) -> StorageError {
        self.state = State::Broken;
        StorageError::Io { action: "write", path: self.storage.path.clone(), source }
    }
}

fn write((storage, saves): (Arc<Storage>, Saves)) -> Durable {
    storage.save_holds(&saves)?;
    Ok(saves.number)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Group, Node,
        driver::start::{Task, prepare},
        holds::HoldError,
        storage::tests::{disk::Power, stored_until},
        testing::{local, name, soon},
    };
    use futures_util::FutureExt as _;
    use std::{path::Path, time::Duration};
    use tempfile::tempdir;

    const TTL: Duration = Duration::from_hours(1);

    async fn prepared(dir: &Path) -> (Node, Task) {
        let plan = local("p1").group(Group::of(["p1"])).data_dir(dir).check().unwrap();
        Box::pin(prepare(plan)).await.unwrap()
    }

    /// Takes a hold on a node whose saver is defective, and returns the failure of the node.
    async fn failure_with(defect: impl FnOnce(&mut HoldSaver)) -> String {
        let dir = tempdir().unwrap();
        let (node, mut task) = prepared(dir.path()).await;
        defect(task.driver.executor.data_dir().holds.as_mut().unwrap());
        let running = tokio::spawn(task.run());

        let guard = soon("the lock", node.lock("lock")).await.unwrap();
        let taken = soon("the answer", guard.detach(node.hold_terms(TTL))).await;
        assert!(matches!(taken, Err(HoldError::Lost | HoldError::Stopped)), "{taken:?}");

        soon("the node stops", running).await.unwrap();
        node.failure().unwrap().to_string()
    }

    #[tokio::test]
    async fn node_stops_when_a_save_fails() {
        let failure = failure_with(|saver| saver.storage = stored_until(Power::Until(0)).into());
        let failure = Box::pin(failure).await;
        assert!(failure.contains("cannot write view.redb: "), "{failure}");
    }

    #[tokio::test]
    async fn node_stops_when_a_save_hangs() {
        let hang = |saver: &mut HoldSaver| {
            saver.writer = Writer::hanging();
            saver.timeout_seconds = 2;
        };

        let failure = Box::pin(failure_with(hang)).await;
        assert!(failure.contains("view.redb: the disk did not respond for 2 s"), "{failure}");
    }

    #[tokio::test]
    async fn stop_completes_the_saves() {
        let dir = tempdir().unwrap();
        let (node, task) = prepared(dir.path()).await;
        let running = tokio::spawn(task.run());

        // The driver shares this thread, so it gets the break and the stop together.
        let guard = soon("the lock", node.lock("lock")).await.unwrap();
        let hold = soon("the hold", guard.detach(node.hold_terms(TTL))).await.unwrap();
        assert!(node.break_lock("lock", "root".parse().unwrap()).now_or_never().is_none());
        drop(node);
        soon("the node stops", running).await.unwrap();

        let saved = Storage::open(dir.path(), &name("p1")).unwrap().load_holds().unwrap();
        assert_eq!(
            saved.holds[&hold.id].state,
            crate::holds::State::Broken("root".parse().unwrap())
        );
    }
}
