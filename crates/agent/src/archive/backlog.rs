//! The batches from the disk and from members that wait for their clients. Their memory has one limit for all readers.
//!
//! Nothing polls the stream of a client that does not read. So a task does each read, and gives up a batch whose memory
//! another reader needs. The reader then reads that part again.

use prost::Message as _;
use roundelay_client::api::v1;
use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, oneshot},
    task::JoinSet,
    time::sleep,
};

/// The size of all waiting batches.
const BYTES_MAX: usize = 48 << 20;
/// One batch counts with at most this size, so a read waits only while less than this is free.
const BATCH_BYTES_MAX: usize = 16 << 20;
/// The reads under way. Their size is unknown until they end.
const DISK_READS_MAX: usize = 2;
const MEMBER_READS_MAX: usize = 4;
/// A client has at least this long to take a batch.
const PATIENCE: Duration = Duration::from_secs(1);

/// The limits that all readers share.
pub(super) struct Limits {
    bytes: Arc<Semaphore>,
    disk_reads: Arc<Semaphore>,
    member_reads: Arc<Semaphore>,
}

/// The blocks that wait for one client.
#[derive(Default)]
pub(super) struct Backlog {
    blocks: Arc<Mutex<VecDeque<v1::Delivery>>>,
    task: JoinSet<()>,
}

/// The permission for one read. It lasts until the batch counts by its size.
pub(super) type Turn = OwnedSemaphorePermit;

impl Limits {
    pub(super) fn new() -> Self {
        Self {
            bytes: Arc::new(Semaphore::new(BYTES_MAX)),
            disk_reads: Arc::new(Semaphore::new(DISK_READS_MAX)),
            member_reads: Arc::new(Semaphore::new(MEMBER_READS_MAX)),
        }
    }

    pub(super) async fn disk_turn(&self) -> Turn {
        acquire(&self.disk_reads, 1).await
    }

    pub(super) async fn member_turn(&self) -> Turn {
        acquire(&self.member_reads, 1).await
    }
}

impl Backlog {
    pub(super) fn pop(&self) -> Option<v1::Delivery> {
        lock(&self.blocks).pop_front()
    }

    /// Replaces the blocks with those of `read`, and returns its other result. None if the agent is shutting down.
    pub(super) async fn fill<T: Send + 'static>(
        &mut self,
        limits: &Limits,
        read: impl Future<Output = (Vec<v1::Delivery>, Turn, T)> + Send + 'static,
    ) -> Option<T> {
        *self = Self::default();
        let blocks = Arc::clone(&self.blocks);
        let bytes = Arc::clone(&limits.bytes);
        let (report, result) = oneshot::channel();

        self.task.spawn(async move {
            let (found, turn, rest) = read.await;
            let size: usize = found.iter().map(v1::Delivery::encoded_len).sum();
            let _room = acquire(&bytes, size.min(BATCH_BYTES_MAX)).await;
            drop(turn);

            *lock(&blocks) = found.into();
            drop(report.send(rest));

            sleep(PATIENCE).await;
            while bytes.available_permits() >= BATCH_BYTES_MAX && !lock(&blocks).is_empty() {
                sleep(PATIENCE).await;
            }
            *lock(&blocks) = VecDeque::new();
        });
        result.await.ok()
    }
}

async fn acquire(permits: &Arc<Semaphore>, count: usize) -> OwnedSemaphorePermit {
    Arc::clone(permits).acquire_many_owned(count as u32).await.expect("nothing closes it")
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use roundelay_client::api::v1::delivery::Kind;

    #[tokio::test(start_paused = true)]
    async fn idle_clients_give_up_their_memory_only_to_others() {
        let limits = Limits::new();
        let payload = Bytes::from(vec![0; BATCH_BYTES_MAX]);
        let kind = Some(Kind::Message(v1::Message { payload, ..<_>::default() }));
        let block = v1::Delivery { kind, ..<_>::default() };

        let mut backlogs = Vec::new();
        for count in 1..=20 {
            let batch = (vec![block.clone()], limits.disk_turn().await, ());
            let mut backlog = Backlog::default();
            backlog.fill(&limits, async { batch }).await.unwrap();
            backlogs.push(backlog);

            if count == 2 {
                sleep(10 * PATIENCE).await;
            }
            let waiting = backlogs.iter().filter(|it| !lock(&it.blocks).is_empty()).count();
            assert!(waiting <= 3 && (count > 3 || waiting == count), "{waiting} of {count}");
        }
    }
}
