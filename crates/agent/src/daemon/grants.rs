//! The locks that clients of this agent hold.

use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use roundelay::{Access, LockName};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::{AtomicU64, Ordering},
    time::UNIX_EPOCH,
};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::Instant,
};
use tonic::Status;

/// All locks that clients hold, by the tickets of their grants.
#[derive(Debug)]
pub(super) struct Grants {
    held: watch::Sender<BTreeMap<u64, Held>>,
    /// The first ticket, and the next one.
    first: u64,
    next: AtomicU64,
    pub(super) times: LockTimes,
}

/// A lock that a client holds.
#[derive(Clone, Debug)]
struct Held {
    lock: LockName,
    fence: u64,
    since: Instant,
    release: mpsc::Sender<Release>,
}

/// A request to release a lock.
#[derive(Debug)]
pub(super) struct Release {
    /// The result of the job, if the lock has one.
    pub(super) exit_code: Option<u32>,
    /// Learns that the next client can have the lock, and whether the result is recorded.
    pub(super) done: oneshot::Sender<Result<(), Status>>,
}

/// How long clients of this agent wait for locks and hold them, and how long a release takes.
#[derive(Debug)]
pub(super) struct LockTimes {
    pub(super) waits: Histogram,
    pub(super) holds: Histogram,
    pub(super) releases: Histogram,
}

impl Grants {
    pub(super) fn new() -> Self {
        // Tickets of an earlier instance of this agent must not release the locks of this one. So the tickets of each
        // instance begin at its start time, in microseconds.
        let began = UNIX_EPOCH.elapsed().unwrap_or_default().as_micros();
        let first = u64::try_from(began).unwrap_or_default();
        // From 0.1 ms to half an hour: a hand-over, and a backup.
        let buckets = || Histogram::new(exponential_buckets(0.0001, 4.0, 13));
        // From 10 µs, a turn of the node, to 40 s.
        let releases = Histogram::new(exponential_buckets(0.00001, 4.0, 12));
        let times = LockTimes { waits: buckets(), holds: buckets(), releases };
        Self { held: watch::Sender::default(), first, next: AtomicU64::new(first), times }
    }

    /// Adds a lock that a client holds `since`. Returns its ticket, and the requests to release it.
    pub(super) fn add(
        &self,
        lock: LockName,
        fence: u64,
        since: Instant,
    ) -> (u64, mpsc::Receiver<Release>) {
        let ticket = self.next.fetch_add(1, Ordering::Relaxed);
        let (release, releases) = mpsc::channel(1);
        let held = Held { lock, fence, since, release };
        self.held.send_modify(|all| drop(all.insert(ticket, held)));
        (ticket, releases)
    }

    /// Removes a lock that was released.
    pub(super) fn remove(&self, ticket: u64) {
        self.held.send_modify(|all| drop(all.remove(&ticket)));
    }

    /// Releases the lock with this ticket. Returns None if there is no such lock.
    pub(super) async fn release(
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
    pub(super) fn names(&self) -> BTreeSet<LockName> {
        self.held.borrow().values().map(|held| held.lock.clone()).collect()
    }

    /// Waits until clients hold no locks.
    pub(super) async fn all_released(&self) {
        let mut held = self.held.subscribe();
        // An error would say that the sender is gone, which this keeps.
        let _ = held.wait_for(BTreeMap::is_empty).await;
    }

    /// How many locks clients have acquired so far.
    pub(super) fn count(&self) -> u64 {
        self.next.load(Ordering::Relaxed) - self.first
    }

    /// For how many milliseconds clients have held their locks, by lock and fencing token.
    pub(super) fn ages(&self) -> BTreeMap<(LockName, u64), u64> {
        let age = |held: &Held| {
            ((held.lock.clone(), held.fence), held.since.elapsed().as_millis() as u64)
        };
        self.held.borrow().values().map(age).collect()
    }
}

/// The number of a permit, if the lock has several.
pub(super) fn slot(access: Access, slot: u16) -> Option<u32> {
    matches!(access, Access::Counted(_)).then_some(slot.into())
}
