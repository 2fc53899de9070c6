//! The locks that clients of this agent hold.

use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use roundelay::{Access, LockName};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::{AtomicU64, Ordering},
    time::{Duration, UNIX_EPOCH},
};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::Instant,
};
use tonic::Status;

/// The locks that clients hold, indexed by the ticket that releases them.
pub(crate) struct Grants {
    held: watch::Sender<BTreeMap<u64, Held>>,
    first_ticket: u64,
    next_ticket: AtomicU64,
    pub(crate) wait_times: Histogram,
    pub(crate) hold_times: Histogram,
    pub(crate) release_times: Histogram,
}

struct Held {
    lock: LockName,
    fence: u64,
    since: Instant,
    /// How long a leaving agent waits for the client.
    stop_time: Duration,
    release: mpsc::Sender<Release>,
}

/// A request to release a lock.
pub(crate) struct Release {
    /// The result of the job, if the lock has one.
    pub(crate) exit_code: Option<u32>,
    /// Notified once the next client can have the lock. An error means that the result of the job
    /// may not be recorded.
    pub(crate) done: oneshot::Sender<Result<(), Status>>,
}

impl Grants {
    pub(crate) fn new() -> Self {
        // Tickets begin at the start time, so that those of an earlier instance release no lock.
        let first_ticket = UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64;
        // From 0.1 ms, a hand-over, to half an hour, a backup.
        let buckets = || Histogram::new(exponential_buckets(0.0001, 4.0, 13));

        Self {
            held: watch::Sender::default(),
            first_ticket,
            next_ticket: first_ticket.into(),
            wait_times: buckets(),
            hold_times: buckets(),
            // From 10 µs, one iteration of the event loop, to 40 s.
            release_times: Histogram::new(exponential_buckets(0.00001, 4.0, 12)),
        }
    }

    /// Registers a held lock. Returns its ticket, and a receiver for requests to release it.
    pub(crate) fn add(
        &self,
        lock: LockName,
        fence: u64,
        since: Instant,
        stop_time: Duration,
    ) -> (u64, mpsc::Receiver<Release>) {
        let ticket = self.next_ticket.fetch_add(1, Ordering::Relaxed);
        let (release, releases) = mpsc::channel(1);

        let held = Held { lock, fence, since, stop_time, release };
        self.held.send_modify(|all| drop(all.insert(ticket, held)));
        (ticket, releases)
    }

    pub(crate) fn remove(&self, ticket: u64) {
        self.held.send_modify(|all| drop(all.remove(&ticket)));
    }

    /// Releases the lock with this ticket. Returns None if there is no such lock.
    pub(crate) async fn release(
        &self,
        ticket: u64,
        exit_code: Option<u32>,
    ) -> Option<Result<(), Status>> {
        let release = self.held.borrow().get(&ticket)?.release.clone();
        let (done, released) = oneshot::channel();
        release.send(Release { exit_code, done }).await.ok()?;
        released.await.ok()
    }

    /// The locks that clients hold.
    pub(crate) fn names(&self) -> BTreeSet<LockName> {
        self.held.borrow().values().map(|held| held.lock.clone()).collect()
    }

    /// How long the slowest client may take to stop its work.
    pub(crate) fn stop_time(&self) -> Duration {
        self.held.borrow().values().map(|held| held.stop_time).max().unwrap_or_default()
    }

    /// Waits until clients hold no locks.
    pub(crate) async fn all_released(&self) {
        let _ = self.held.subscribe().wait_for(BTreeMap::is_empty).await;
    }

    /// How many locks clients have acquired so far.
    pub(crate) fn count(&self) -> u64 {
        self.next_ticket.load(Ordering::Relaxed) - self.first_ticket
    }

    /// For how many milliseconds clients have held their locks, by lock and fencing token.
    pub(crate) fn ages(&self) -> BTreeMap<(LockName, u64), u64> {
        let age = |held: &Held| {
            ((held.lock.clone(), held.fence), held.since.elapsed().as_millis() as u64)
        };
        self.held.borrow().values().map(age).collect()
    }
}

/// The number of a permit, if the lock has several.
pub(crate) fn slot(access: Access, slot: u16) -> Option<u32> {
    matches!(access, Access::Counted(_)).then_some(slot.into())
}
