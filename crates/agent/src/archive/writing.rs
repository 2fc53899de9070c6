//! Copies new messages from the log in memory to the store.
//!
//! The node keeps them in its durable log until the store has synced them, and delivers them again after a restart. So this
//! can wait for a large batch, and a send waits only if the store is far behind.

use super::{Archive, blocks, members::Connection, store::Store};
use crate::message_log::{Cursor, Portion};
use prost::Message as _;
use roundelay::{
    core::fitness::Cause,
    host::{clock::wall_ms, disk},
};
use roundelay_client::api::v1;
use std::{future::pending, io, sync::atomic::Ordering, time::Duration};
use tokio::{
    task::coop::consume_budget,
    time::{Instant, sleep, timeout, timeout_at},
};

/// A message waits this long for further ones to share its write, unless many arrive.
const INTERVAL: Duration = Duration::from_secs(1);
/// New messages wait at most this long for one write.
const PATIENCE: Duration = Duration::from_secs(5);
/// A write ends with the block that reaches this size.
const WRITE_BYTES: usize = 8 << 20;

impl Archive {
    /// Ends all writes, after the node has stopped. The last messages are written if the agent keeps its history.
    pub(crate) async fn close(&self, keeps_history: bool) {
        self.closing.request();

        if keeps_history && self.is_writing.load(Ordering::Relaxed) {
            // The next instance gets these messages from the durable log, or from the members.
            drop(self.write_pending().await);
        }
        if let Some(store) = &self.store {
            drop(store.lock().await);
        }
    }

    /// Waits while further messages could displace unwritten ones from the log, unless the store hangs.
    pub(crate) async fn wait_for_room(&self) {
        let mut advanced = self.advanced.subscribe();

        loop {
            let deadline = *advanced.borrow_and_update() + PATIENCE;
            let is_working = self.is_writing.load(Ordering::Relaxed) && Instant::now() < deadline;
            let unwritten = self.unwritten.load(Ordering::Relaxed);
            if !is_working || !self.log.is_half_full_from(unwritten) {
                return;
            }

            if timeout_at(deadline, advanced.changed()).await.is_err() {
                tracing::warn!(
                    "the agent cannot store ordered messages as fast as they arrive, so its history may lack some from \
                     position {unwritten} on; check the disk of its data directory"
                );
            }
        }
    }

    /// Applies the limits while the agent does not write, as on a former member. Never returns.
    pub(super) async fn keep_limits(&self) {
        self.load().await;

        loop {
            let has_work = {
                let summary = self.summary.borrow();
                !summary.held.is_empty() || summary.lacks_room
            };
            if has_work && !self.is_writing.load(Ordering::Relaxed) {
                drop(self.with_store(trim).await);
            }
            self.await_check().await;
        }
    }

    /// Waits for a view, and then writes, fetches and checks until the positions of the log start again.
    pub(super) async fn run_as_member(&self) {
        // An agent shows its messages in the status even if it never finds its group.
        self.load().await;

        self.node.wait_installed().await;
        let Some(begin) = self.log.begin().await else { return pending().await };
        if let Err(error) = self.begin_writing(begin).await {
            self.warn(&error);
            self.keep_from(None);
            return sleep(30 * INTERVAL).await;
        }

        tokio::select! {
            biased;
            () = self.keep_writing() => {}
            () = self.keep_fetching() => {}
            () = self.keep_checking() => {}
        }
        self.is_writing.store(false, Ordering::Relaxed);
    }

    /// Makes the log and the node keep the messages from this position on, within their limits of memory.
    pub(super) fn keep_from(&self, next: Option<u64>) {
        let next = next.unwrap_or(u64::MAX);
        if self.unwritten.swap(next, Ordering::Relaxed) != next {
            self.node.keep_after(next - 1);
            self.log.trim();
        }
    }

    /// Removes all that may contradict the order which this instance has joined at `begin`.
    async fn begin_writing(&self, begin: Cursor) -> io::Result<()> {
        let has_started_over = self.generation.load(Ordering::Relaxed) != begin.generation;
        self.with_store(move |store| {
            if has_started_over {
                store.truncate(1)?;
            }
            store.confirm(begin.position)
        })
        .await?;

        // The node of a new group keeps nothing until it is asked again, even for the same position.
        self.unwritten.store(0, Ordering::Relaxed);
        self.generation.store(begin.generation, Ordering::Relaxed);
        self.is_writing.store(true, Ordering::Relaxed);
        Ok(())
    }

    async fn keep_writing(&self) {
        let mut has_warned = false;
        self.log.wait_for(1).await;

        while self.has_generation_of_log() {
            let burst = self.log.next_burst();
            let generation = self.generation.load(Ordering::Relaxed);
            let next = Cursor { generation, position: self.log.last() + 1 };

            match self.write_pending().await {
                Ok(()) => {
                    has_warned = false;
                    self.await_work(next, burst).await;
                }
                Err(error) => {
                    if !has_warned {
                        self.warn(&error);
                    }
                    has_warned = true;
                    sleep(INTERVAL).await;
                }
            }
        }
    }

    /// Waits until the messages from `next` on are worth a write, the positions start again, or the limits need a check.
    async fn await_work(&self, next: Cursor, burst: impl Future<Output = ()>) {
        tokio::select! {
            biased;
            _ = self.read_memory(next, Portion::One) => {}
            () = self.await_check() => return,
        }

        // The store has had all messages until now, so the idle time does not count as a hang.
        self.advanced.send_replace(Instant::now());
        drop(timeout(INTERVAL, burst).await);
    }

    /// Waits until the limits need a check. It sets no timer, because the reports of the node wake the agent anyway.
    async fn await_check(&self) {
        let began = Instant::now();
        let mut reports = self.group.changes();

        while reports.changed().await.is_ok() {
            let unfitness = self.node.unfitness();
            let is_full = unfitness.is_some_and(|it| it.cause == Cause::FullDisk && !it.is_past);
            if self.summary.borrow().needs_check(began.elapsed(), is_full, wall_ms()) {
                return;
            }
        }
    }

    /// Writes the messages that the log has now, as far as the disk has room.
    async fn write_pending(&self) -> io::Result<()> {
        let generation = self.generation.load(Ordering::Relaxed);
        let last = self.log.last();
        let mut next = self.with_store(trim).await?;

        loop {
            self.keep_from(next);
            let Some(position) = next.filter(|next| *next <= last) else {
                self.advanced.send_replace(Instant::now());
                return Ok(());
            };

            let cursor = Cursor { generation, position };
            let Some((blocks, end)) = self.collect(cursor, last).await else { return Ok(()) };

            let write = move |store: &mut Store| {
                store.extend(blocks, end, wall_ms())?;
                trim(store)
            };
            next = self.with_store(write).await?;
            self.advanced.send_replace(Instant::now());
        }
    }

    /// Returns the blocks for one write, and the position after them. None if the log is closed or has started over.
    async fn collect(&self, mut cursor: Cursor, last: u64) -> Option<(Vec<v1::Delivery>, u64)> {
        let mut collected = Vec::new();
        let mut bytes = 0;
        let mut source: Option<Connection> = None;

        while cursor.position <= last && bytes < WRITE_BYTES {
            let (mut found, _) = self.read_memory(cursor, Portion::Blocks).await?;
            let is_gap = blocks::is_gap(&found);
            if !is_gap && let Some(better) = self.settle_doubt(cursor.position, &mut source).await {
                found = better;
            }

            let end = blocks::end(&found);
            if !is_gap {
                bytes += found.iter().map(v1::Delivery::encoded_len).sum::<usize>();
                // A loss can begin before the cursor.
                collected.extend(blocks::clip_all(found, cursor.position..end));
            }
            cursor.position = end;
            consume_budget().await;
        }

        (!self.log.is_stale(cursor)).then_some((collected, cursor.position))
    }

    fn warn(&self, error: &io::Error) {
        // A node that has given way has moved the files.
        if self.node.failure().is_none() {
            tracing::warn!(
                "cannot keep older ordered messages in the data directory: {error}; check its disk"
            );
        }
    }
}

/// Applies the limits. Returns the next position to write, unless the disk lacks room.
pub(super) fn trim(store: &mut Store) -> io::Result<Option<u64>> {
    store.trim(disk::space(store.data_dir()), wall_ms())
}
