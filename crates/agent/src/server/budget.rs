//! Limits the memory of large messages on their way to and from clients. Clients wait for their turn.

use std::{sync::Arc, time::Duration};
use tokio::{
    sync::{Mutex, OwnedMutexGuard, OwnedSemaphorePermit, Semaphore},
    time::sleep,
};

/// A message of up to this size needs no turn. The batches of a pipe with short lines are smaller.
pub(super) const SMALL_BYTES: usize = 128 << 10;
/// A client loses its turn if it moves no data for this long, and others wait.
pub(super) const IDLE_MAX: Duration = Duration::from_secs(3);
/// The most requests that wait for one budget.
const REQUESTS_MAX: usize = 256;

/// The budgets of an agent. Each kind of call has its own, so that it waits neither for the machines nor for the clients
/// that hold up another kind.
pub(super) struct Budgets {
    pub(super) publish: Budget,
    pub(super) send: Budget,
    pub(super) set: Budget,
    pub(super) get: Budget,
    pub(super) readers: Budget,
    pub(super) agents: Budget,
}

/// The memory for one kind of message. A larger message takes all of it. Clones share it.
#[derive(Clone)]
pub(super) struct Budget {
    bytes: usize,
    free: Arc<Semaphore>,
    /// The first client in the queue holds this lock. Tokio's locks are fair.
    front: Arc<Mutex<()>>,
    /// The free places for requests in the queue.
    places: Arc<Semaphore>,
}

/// The first place in the queue.
pub(super) struct Front {
    budget: Budget,
    _guard: OwnedMutexGuard<()>,
}

/// The memory of one message, until this is dropped.
pub(super) type Room = OwnedSemaphorePermit;

impl Default for Budgets {
    fn default() -> Self {
        Self {
            publish: Budget::new(16 << 20),
            send: Budget::new(16 << 20),
            set: Budget::new(8 << 20),
            get: Budget::new(8 << 20),
            readers: Budget::new(64 << 20),
            agents: Budget::new(40 << 20),
        }
    }
}

impl Budget {
    pub(super) fn new(bytes: usize) -> Self {
        Self {
            bytes,
            free: Arc::new(Semaphore::new(bytes)),
            front: Arc::default(),
            places: Arc::new(Semaphore::new(REQUESTS_MAX)),
        }
    }

    /// Waits until all earlier clients have their memory.
    pub(super) async fn queue(&self) -> Front {
        Front { _guard: Arc::clone(&self.front).lock_owned().await, budget: self.clone() }
    }

    /// Waits for the memory of a request. Returns None if the queue is full, because each request in it buffers its beginning.
    pub(super) async fn admit(&self, bytes: usize) -> Option<Room> {
        let _place = self.places.try_acquire().ok()?;
        Some(self.queue().await.take(bytes).await)
    }

    /// Runs one step of a client that has memory. Returns None if the client has to give it up.
    pub(super) async fn unless_idle<T>(&self, step: impl Future<Output = T>) -> Option<T> {
        let others_wait = async {
            sleep(IDLE_MAX).await;
            // The first client in the queue collects all memory that is free.
            while self.front.try_lock().is_ok() || self.free.available_permits() > 0 {
                sleep(IDLE_MAX / 5).await;
            }
        };

        tokio::select! {
            biased;
            done = step => Some(done),
            () = others_wait => None,
        }
    }
}

impl Front {
    /// Waits for the memory of a message.
    pub(super) async fn take(self, bytes: usize) -> Room {
        let bytes = bytes.min(self.budget.bytes) as u32;
        let room = Arc::clone(&self.budget.free).acquire_many_owned(bytes).await;
        room.expect("the semaphore stays open")
    }
}
