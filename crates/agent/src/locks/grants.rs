//! The locks that clients of this agent hold.

use super::{
    call::{FirstGrant, LockCall},
    owner::Owner,
};
use prometheus_client::metrics::{
    gauge::Gauge,
    histogram::{Histogram, exponential_buckets},
};
use roundelay::{Access, Guard, LockName, Time, holds::Note, host::clock::since_epoch};
use roundelay_client::api::v1;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::{Instant, timeout_at},
};
use tonic::Status;

/// The locks that clients hold. Each has a ticket, which releases it.
pub(crate) struct Grants {
    all: watch::Sender<All>,
    first_ticket: u64,
    next_ticket: AtomicU64,
    pub(crate) wait_times: Histogram,
    pub(crate) hold_times: Histogram,
    pub(crate) release_times: Histogram,
    /// The clients that wait for the lock of a job.
    pub(crate) job_waiters: Gauge,
}

#[derive(Default)]
struct All {
    locks: BTreeMap<u64, LockName>,
    /// By lock and ticket.
    clients: BTreeMap<(LockName, u64), Held>,
    /// The tickets of the locks that are not holds.
    ordinary: BTreeSet<u64>,
    /// The clients that have a guard but no session yet, because their job begins. By lock and fencing token.
    beginning: BTreeMap<(LockName, u64), Owner>,
    /// The processes that keep a lock after its command has ended, by ticket.
    leftovers: BTreeMap<u64, Note>,
    /// The clients that have begun to stop by themselves, by ticket, with the end of their time to stop.
    stopping: BTreeMap<u64, Instant>,
}

#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
struct Held {
    owner: Owner,
    /// The fencing token that the client knows.
    fence: u64,
    /// The fencing token of the ordinary lock, which is larger if that has replaced a hold. Otherwise `fence`.
    group_fence: u64,
    /// The guard, if this member has granted the lock and it is not a hold.
    guard: Weak<Guard>,
    is_broken: bool,
    /// Whether the client is on an observer.
    is_relayed: bool,
    is_job: bool,
    /// Whether the client has started its work, and may not have stopped it yet.
    is_in_use: bool,
    since: Instant,
    /// The last deadline of the client on the boot clock. It is zero before the start and after the end of its work.
    deadline: Time,
    /// How long a leaving agent waits for the client.
    stop_time: Duration,
    orders: mpsc::Sender<Order>,
}

/// A request to the session that holds a lock.
pub(crate) enum Order {
    Release(Release),
    Break { by: String },
}

/// A request to release a lock.
pub(crate) struct Release {
    pub(crate) work: Work,
    /// Notified once the next client can have the lock. An error means that the result of the job
    /// may not be recorded.
    pub(crate) done: oneshot::Sender<Result<(), Status>>,
}

/// What a client has done under its lock.
pub(crate) enum Work {
    /// The client has not started.
    Declined,
    /// The result counts only if the lock has a job.
    Ended { result: Option<RunResult>, parting: Parting },
}

/// How the run of a job has ended.
#[derive(Clone)]
pub(crate) struct RunResult {
    pub(crate) exit_code: u32,
    pub(crate) failure: Option<v1::RunFailure>,
}

/// How a client leaves its lock.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Parting {
    Orderly,
    /// The release is orderly, and processes that know the grant go on.
    LeavesProcesses,
    Lost,
}

impl Work {
    pub(crate) fn of(request: v1::UnlockRequest) -> Self {
        let parting = if request.is_lost {
            Parting::Lost
        } else if request.leaves_processes {
            Parting::LeavesProcesses
        } else {
            Parting::Orderly
        };

        let failure = request.failure;
        let result = request.exit_code.map(|exit_code| RunResult { exit_code, failure });
        Self::Ended { result, parting }
    }
}

// For the sessions.
impl Grants {
    pub(crate) fn new() -> Self {
        // Tickets begin at the start time, so that those of an earlier instance release no lock.
        let first_ticket = since_epoch().as_micros() as u64;
        // From 0.1 ms, a hand-over, to half an hour, a backup.
        let buckets = || Histogram::new(exponential_buckets(0.0001, 4.0, 13));

        Self {
            all: watch::Sender::default(),
            first_ticket,
            next_ticket: first_ticket.into(),
            wait_times: buckets(),
            hold_times: buckets(),
            // From 10 µs, one iteration of the event loop, to 40 s.
            release_times: Histogram::new(exponential_buckets(0.00001, 4.0, 12)),
            job_waiters: Gauge::default(),
        }
    }

    /// Registers a lock, as a hold until [`Self::note_ordinary`]. Returns its ticket, and a receiver for requests about it.
    pub(super) fn add(
        &self,
        call: &LockCall,
        FirstGrant { fence, since }: FirstGrant,
    ) -> (u64, mpsc::Receiver<Order>) {
        let ticket = self.next_ticket.fetch_add(1, Ordering::Relaxed);
        let (orders, received) = mpsc::channel(1);
        let held = Held {
            owner: call.owner.clone(),
            fence,
            group_fence: fence,
            guard: Weak::new(),
            is_broken: false,
            is_relayed: call.request.relayed,
            is_job: call.job.is_some(),
            is_in_use: false,
            since,
            deadline: Time::ZERO,
            stop_time: call.stop_time(),
            orders,
        };

        self.all.send_modify(|all| {
            all.locks.insert(ticket, call.lock.clone());
            all.clients.insert((call.lock.clone(), ticket), held);
        });
        (ticket, received)
    }

    /// Notes that a lock depends on a guard, with this fencing token.
    pub(super) fn note_ordinary(&self, ticket: u64, group_fence: u64, guard: Weak<Guard>) {
        self.all.send_modify(|all| {
            let held = all.of_session(ticket);
            held.group_fence = group_fence;
            held.guard = guard;
            all.ordinary.insert(ticket);
        });
    }

    /// Notes that a lock is only a hold.
    pub(super) fn note_hold(&self, ticket: u64) {
        self.all.send_modify(|all| {
            let held = all.of_session(ticket);
            held.group_fence = held.fence;
            held.guard = Weak::new();
            all.ordinary.remove(&ticket);
        });
    }

    pub(super) fn note_use(&self, ticket: u64, is_in_use: bool) {
        self.all.send_if_modified(|all| {
            all.of_session(ticket).is_in_use = is_in_use;
            // Nobody waits for this.
            false
        });
    }

    pub(super) fn note_deadline(&self, ticket: u64, deadline: Time) {
        self.all.send_if_modified(|all| {
            all.of_session(ticket).deadline = deadline;
            // Nobody waits for this.
            false
        });
    }

    pub(super) fn remove(&self, ticket: u64) {
        self.all.send_modify(|all| {
            let lock = all.locks.remove(&ticket).expect("a session ends once");
            all.clients.remove(&(lock, ticket));
            all.ordinary.remove(&ticket);
            all.leftovers.remove(&ticket);
            all.stopping.remove(&ticket);
        });
    }

    /// Notes the client of a guard while its job begins, or the end of that.
    pub(super) fn note_beginning(&self, call: &LockCall, fence: u64, is_beginning: bool) {
        let key = (call.lock.clone(), fence);
        self.all.send_modify(|all| {
            if is_beginning {
                all.beginning.insert(key, call.owner.clone());
            } else {
                all.beginning.remove(&key);
            }
        });
    }

    /// Whether a client may still work under an ordinary lock.
    pub(super) fn has_working_client(&self) -> bool {
        let all = self.all.borrow();
        all.ordinary.iter().filter_map(|ticket| all.get(*ticket)).any(|held| held.is_in_use)
    }

    /// Whether a client of an observer has an ordinary lock here.
    pub(super) fn has_relayed(&self) -> bool {
        let all = self.all.borrow();
        all.ordinary.iter().filter_map(|ticket| all.get(*ticket)).any(|held| held.is_relayed)
    }
}

// For other calls, and for the agent itself.
impl Grants {
    /// Releases the lock with this ticket. Returns None if there is no such lock.
    pub(crate) async fn release(&self, ticket: u64, work: Work) -> Option<Result<(), Status>> {
        let orders = self.all.borrow().get(ticket)?.orders.clone();
        let (done, released) = oneshot::channel();
        orders.send(Order::Release(Release { work, done })).await.ok()?;
        released.await.ok()
    }

    /// Notes that the client with this ticket has begun to stop its work.
    pub(crate) fn note_stopping(&self, ticket: u64) {
        self.all.send_modify(|all| {
            let Some(held) = all.get(ticket) else { return };
            all.stopping.insert(ticket, Instant::now() + held.stop_time);
        });
    }

    /// Returns the deadline of the client on this machine that has this fencing token.
    pub(super) fn deadline(&self, lock: &LockName, fence: u64) -> Option<Time> {
        let all = self.all.borrow();
        let clients = all.clients.range(keys_of(lock)).map(|(_, held)| held);
        clients
            .filter(|held| held.fence == fence && !held.is_relayed)
            .map(|held| held.deadline)
            .max()
    }

    /// Returns the guard with this ticket and its client, unless the lock was broken.
    pub(super) fn guard(&self, ticket: u64) -> Option<(Arc<Guard>, Owner)> {
        let all = self.all.borrow();
        let held = all.get(ticket).filter(|held| !held.is_broken)?;
        Some((held.guard.upgrade()?, held.owner.clone()))
    }

    /// Tells the clients to stop whose locks the group knows by these fencing tokens, and describes them.
    pub(super) fn break_clients(
        &self,
        lock: &LockName,
        fences: &[u64],
        by: &str,
    ) -> Vec<v1::LockHolder> {
        let fences: BTreeSet<u64> = fences.iter().copied().collect();
        let mut broken = Vec::new();

        self.all.send_modify(|all| {
            let clients = all.clients.range_mut(keys_of(lock));
            for (_, held) in clients.filter(|(_, held)| fences.contains(&held.group_fence)) {
                held.is_broken = true;
                // A full queue has a release or a break already.
                let _ = held.orders.try_send(Order::Break { by: by.into() });
                broken.push(held.describe());
            }
        });
        broken
    }

    /// Describes the clients of a lock, by the fencing tokens that the group knows.
    pub(super) fn clients_of(&self, lock: &LockName) -> BTreeMap<u64, v1::LockHolder> {
        let all = self.all.borrow();
        let clients = all.clients.range(keys_of(lock));
        let clients = clients.map(|(_, held)| (held.group_fence, held.describe()));

        let beginning = all.beginning.range(keys_of(lock));
        let beginning =
            beginning.map(|((_, fence), owner)| (*fence, owner.describe(*fence, Duration::ZERO)));
        clients.chain(beginning).collect()
    }

    /// Notes a process that keeps the lock of a client. Returns false for a job, whose record has that instead.
    pub(crate) fn note_leftover(&self, lock: &LockName, fence: u64, process: Note) -> bool {
        self.all.send_if_modified(|all| {
            let mut clients = all.clients.range(keys_of(lock));
            let found =
                clients.find(|(_, held)| held.fence == fence && !held.is_job && !held.is_relayed);
            let Some(((_, ticket), _)) = found else { return false };

            all.leftovers.insert(*ticket, process);
            true
        })
    }

    pub(super) fn leftovers(&self) -> Vec<(LockName, Note)> {
        let all = self.all.borrow();
        all.leftovers
            .iter()
            .map(|(ticket, process)| (all.locks[ticket].clone(), process.clone()))
            .collect()
    }

    /// The locks that clients hold, or only those that are not holds.
    pub(crate) fn names(&self, only_ordinary: bool) -> BTreeSet<LockName> {
        let all = self.all.borrow();
        let wanted =
            all.locks.iter().filter(|(ticket, _)| !only_ordinary || all.ordinary.contains(ticket));
        wanted.map(|(_, lock)| lock.clone()).collect()
    }

    /// The number of clients that have a hold.
    pub(crate) fn holds(&self) -> usize {
        let all = self.all.borrow();
        all.locks.len() - all.ordinary.len()
    }

    /// How long the slowest client may take to stop its work.
    pub(crate) fn stop_time(&self) -> Duration {
        self.all.borrow().clients.values().map(|held| held.stop_time).max().unwrap_or_default()
    }

    pub(super) fn changes(&self) -> watch::Receiver<impl Send + Sync + use<>> {
        self.all.subscribe()
    }

    /// Waits until clients hold no locks.
    pub(crate) async fn all_released(&self) {
        let _ = self.all.subscribe().wait_for(|all| all.locks.is_empty()).await;
    }

    /// Waits until all locks that clients still have are holds.
    pub(crate) async fn ordinary_released(&self) {
        let _ = self.all.subscribe().wait_for(|all| all.ordinary.is_empty()).await;
    }

    /// Waits until each client that has begun to stop has released its lock, or has used up its time to stop.
    pub(super) async fn stopping_released(&self) {
        let mut changes = self.all.subscribe();
        loop {
            let Some((ticket, end)) = changes.borrow().next_stopping() else { return };
            let released = changes.wait_for(|all| !all.locks.contains_key(&ticket));
            drop(timeout_at(end, released).await);
        }
    }

    /// How many locks clients have acquired so far.
    pub(crate) fn count(&self) -> u64 {
        self.next_ticket.load(Ordering::Relaxed) - self.first_ticket
    }
}

impl All {
    /// Returns the ticket of a stopping client that has time left, and the end of that time.
    fn next_stopping(&self) -> Option<(u64, Instant)> {
        let now = Instant::now();
        self.stopping.iter().map(|(ticket, end)| (*ticket, *end)).find(|(_, end)| now < *end)
    }

    fn get(&self, ticket: u64) -> Option<&Held> {
        self.clients.get(&(self.locks.get(&ticket)?.clone(), ticket))
    }

    fn of_session(&mut self, ticket: u64) -> &mut Held {
        let lock = self.locks.get(&ticket).expect("a ticket lasts as long as its session");
        self.clients.get_mut(&(lock.clone(), ticket)).expect("each ticket has a client")
    }
}

impl Held {
    fn describe(&self) -> v1::LockHolder {
        let group_fence = (self.group_fence != self.fence).then_some(self.group_fence);
        v1::LockHolder { group_fence, ..self.owner.describe(self.fence, self.since.elapsed()) }
    }
}

/// The keys of one lock in a map whose keys are a lock and a number.
fn keys_of(lock: &LockName) -> RangeInclusive<(LockName, u64)> {
    (lock.clone(), 0)..=(lock.clone(), u64::MAX)
}

/// The number of a permit, if the lock has several.
pub(crate) fn slot(access: Access, slot: u16) -> Option<u32> {
    matches!(access, Access::Counted(_)).then_some(slot.into())
}
