//! Limits the connections from other machines. Unauthenticated clients can only make probes.

use crate::log::TARGET;
use std::{
    collections::VecDeque,
    fmt::Display,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

/// The most unauthenticated clients that are served at once.
const UNAUTHENTICATED_MAX: usize = 64;

/// Decides which connections from other machines are served.
pub(super) struct Admission {
    /// Whether every client that reaches the port is trusted.
    pub(super) is_open: bool,
    remote: Arc<Semaphore>,
    /// The unauthenticated clients that are being served, oldest first.
    unauthenticated: Mutex<VecDeque<oneshot::Sender<()>>>,
    /// Counts the clients without a trusted certificate.
    pub(super) refused: Count,
    /// Counts the clients that did not finish the handshake in time.
    pub(super) silent: Count,
    /// Counts the clients that came when there were too many connections.
    pub(super) crowded: Count,
}

impl Admission {
    /// Permits this many connections from other machines at once.
    pub(super) fn new(is_open: bool, remote_max: usize) -> Self {
        let remote = Arc::new(Semaphore::new(remote_max));
        let [refused, silent, crowded] = Default::default();
        Self { is_open, remote, unauthenticated: Mutex::default(), refused, silent, crowded }
    }

    /// Admits a connection from another machine until the permit is dropped. None at the limit.
    pub(super) fn admit(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.remote).try_acquire_owned().ok()
    }

    /// Admits an unauthenticated client until it drops the receiver, which completes on eviction.
    /// The oldest client is evicted first: a probe sends its request at once, so idle connections
    /// cannot block it.
    pub(super) fn admit_unauthenticated(&self) -> oneshot::Receiver<()> {
        let (slot, evicted) = oneshot::channel();
        let mut slots = self.unauthenticated.lock().unwrap_or_else(PoisonError::into_inner);
        slots.retain(|slot| !slot.is_closed());
        if slots.len() >= UNAUTHENTICATED_MAX {
            slots.pop_front();
        }
        slots.push_back(slot);
        evicted
    }
}

/// The number of connections that were refused after the node had handed them over.
#[derive(Default)]
pub(super) struct Count(AtomicU64);

impl Count {
    /// Counts a connection, and logs the reason.
    pub(super) fn add(&self, why: impl Display) {
        self.0.fetch_add(1, Ordering::Relaxed);
        tracing::debug!(target: TARGET, "refused a client: {why}");
    }

    pub(super) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_client_is_evicted() {
        let admission = Admission::new(false, 1);
        let mut all: Vec<_> =
            (0..UNAUTHENTICATED_MAX).map(|_| admission.admit_unauthenticated()).collect();
        drop(all.remove(1));
        all.push(admission.admit_unauthenticated());
        let is_served = |evicted: &mut oneshot::Receiver<()>| {
            evicted.try_recv() == Err(oneshot::error::TryRecvError::Empty)
        };
        assert!(all.iter_mut().all(is_served), "a closed connection frees its slot");
        all.push(admission.admit_unauthenticated());
        assert!(!is_served(&mut all[0]) && all[1..].iter_mut().all(is_served));
    }
}
