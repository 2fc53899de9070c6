//! The state that the handles of a node share with its driver.

use crate::{
    bounded_queue::DriverWaker,
    clock::Clock,
    delivered::Unread,
    error::Failure,
    event::Event,
    job_watchers::JobWatchers,
    lease::Lease,
    limits::Limits,
    mailbox::Subscribers,
    mismatch::Mismatches,
    plan::{Neighbors, Plan},
    progress::ProgressWatch,
    retired::Retired,
    rumor::RumorItem,
    security::tls::Tls,
    storage::dir_check::DirCheck,
    stray::Strays,
    traffic::Counters,
    transport::{failed::FailedLinks, refusals::Refusals},
};
use roundelay_core::{Name, NodeId, View, fitness::Unfitness, gossip::MEMBERS_MAX, roles};
use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc, OnceLock, PoisonError, RwLock,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{runtime::Handle, sync::watch, task::JoinSet, time::sleep};

/// The maximum number of remembered names. Those of the current view are always available.
const NAMES_MAX: usize = 2 * MEMBERS_MAX;

pub(crate) struct Shared {
    pub(crate) name: Name,
    pub(crate) listen: SocketAddr,
    pub(crate) limits: Limits,
    pub(crate) services: Services,
    /// The addresses of members, if this node only joins and never creates a group.
    pub(crate) joins: Option<Vec<String>>,
    pub(crate) events: Subscribers<Event>,
    pub(crate) rumors: Subscribers<RumorItem>,
    /// Subscribers that need the rumors of each node in FIFO order.
    pub(crate) fifo_rumors: Subscribers<RumorItem>,
    /// Whether there may be FIFO subscribers. Reading this is cheaper than asking their list.
    pub(crate) wants_fifo: AtomicBool,
    /// Neighbors have confirmed the own rumors below this number.
    pub(crate) kept_end: watch::Sender<u64>,
    /// From this number on, they have done so with receipts.
    pub(crate) receipts_from: AtomicU64,
    /// The number of the last change of a value.
    pub(crate) values_end: watch::Sender<u64>,
    /// The ticket of the last finished exchange of values.
    pub(crate) exchanged: watch::Sender<u64>,
    /// The ticket of the last read for which the values are current.
    pub(crate) current: watch::Sender<u64>,
    pub(crate) progress: ProgressWatch,
    pub(crate) job_watchers: JobWatchers,
    /// Whether the table of holds had an entry at the last timer.
    pub(crate) has_holds: watch::Sender<bool>,
    /// Why the node was unfit to vote at the last timer.
    pub(crate) unfitness: watch::Sender<Option<Unfitness>>,
    /// The members with full disks that the group keeps.
    pub(crate) full_members: watch::Sender<Vec<Name>>,
    /// Whether the node was close to giving up its place as unfit at the last timer.
    pub(crate) may_yield: watch::Sender<bool>,
    pub(crate) unread: Unread,
    pub(crate) driver: DriverWaker,
    /// The lease on which all guards depend.
    pub(crate) lease: Lease,
    /// The current view, while this node is a member of it.
    pub(crate) installed: watch::Sender<Option<View>>,
    /// Whether this node refuses locks and ordered messages, because the members are other nodes.
    pub(crate) observes: watch::Sender<bool>,
    /// Whether the node has handed over its place, or has given that up.
    pub(crate) is_handed_over: watch::Sender<bool>,
    /// The newest plan of the group.
    pub(crate) plan: watch::Sender<Option<Arc<roles::Plan>>>,
    /// The first group in the history of the current one, or 0.
    pub(crate) origin: AtomicU64,
    pub(crate) stopped: watch::Sender<bool>,
    /// The view that still lists this node, if its leave has run out of time.
    pub(crate) abandoned_view: OnceLock<u64>,
    /// The reason, if the node has stopped by itself.
    pub(crate) failure: OnceLock<Failure>,
    /// The files of the data directory, if there is one.
    pub(crate) dir_check: Option<DirCheck>,
    pub(crate) tls: Option<Arc<Tls>>,
    pub(crate) traffic: Arc<Counters>,
    pub(crate) failed: Arc<FailedLinks>,
    pub(crate) refusals: Arc<Refusals>,
    pub(crate) strays: Arc<Strays>,
    pub(crate) mismatches: Arc<Mismatches>,
    pub(crate) retired: Arc<Retired>,
    runtime: Handle,
    tickets: AtomicU64,
    names: RwLock<BTreeMap<NodeId, Name>>,
}

/// The protocols that a node takes part in.
#[derive(Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "each protocol is on or off")]
pub(crate) struct Services {
    pub(crate) lock: bool,
    pub(crate) order: bool,
    pub(crate) gossip: bool,
    pub(crate) values: bool,
}

impl Shared {
    pub(crate) fn new(
        plan: &Plan,
        listen: SocketAddr,
        clock: Clock,
        dir_check: Option<DirCheck>,
        tls: Option<Arc<Tls>>,
        driver: DriverWaker,
    ) -> Self {
        let shared = Self {
            name: plan.name.clone(),
            listen,
            limits: plan.options.limits.clone(),
            services: Services {
                lock: plan.group.as_ref().is_some_and(|group| group.options.lock),
                order: plan.group.as_ref().is_some_and(|group| group.options.order),
                gossip: plan.gossip.is_some(),
                values: matches!(plan.gossip, Some((Neighbors::Joined(_), _))),
            },
            joins: plan.group.as_ref().and_then(|group| group.joins.clone()),
            events: Subscribers::new(),
            rumors: Subscribers::new(),
            fifo_rumors: Subscribers::new(),
            wants_fifo: AtomicBool::new(false),
            kept_end: watch::Sender::new(0),
            receipts_from: AtomicU64::new(0),
            values_end: watch::Sender::new(0),
            exchanged: watch::Sender::new(0),
            current: watch::Sender::new(0),
            progress: ProgressWatch::default(),
            job_watchers: JobWatchers::default(),
            has_holds: watch::Sender::default(),
            unfitness: watch::Sender::default(),
            full_members: watch::Sender::default(),
            may_yield: watch::Sender::default(),
            unread: Unread::new(&plan.options.limits, DriverWaker::clone(&driver)),
            driver,
            lease: Lease::new(clock),
            installed: watch::Sender::new(None),
            is_handed_over: watch::Sender::new(false),
            observes: watch::Sender::new(plan.group.is_none()),
            plan: watch::Sender::new(None),
            origin: AtomicU64::new(0),
            stopped: watch::Sender::new(false),
            abandoned_view: OnceLock::new(),
            failure: OnceLock::new(),
            dir_check,
            tls,
            traffic: Arc::default(),
            failed: Arc::default(),
            refusals: Arc::default(),
            strays: Arc::default(),
            mismatches: Arc::default(),
            retired: Arc::default(),
            runtime: Handle::current(),
            tickets: AtomicU64::new(1),
            names: RwLock::new(plan.names()),
        };

        for mailbox in &plan.options.event_mailboxes {
            shared.events.adopt(mailbox, None);
        }
        for mailbox in &plan.options.rumor_mailboxes {
            shared.rumors.adopt(mailbox, None);
        }

        shared
    }

    /// Sleeps on the runtime of the node, because that of the caller may have no timers. Returns early if the runtime ends.
    pub(crate) async fn sleep(&self, duration: Duration) {
        // Dropping the set cancels the task.
        let mut timer = JoinSet::new();
        timer.spawn_on(async move { sleep(duration).await }, &self.runtime);
        timer.join_next().await;
    }

    /// Returns a number that identifies a request of this instance.
    pub(crate) fn ticket(&self) -> u64 {
        self.tickets.fetch_add(1, Ordering::Relaxed)
    }

    /// Returns the name of a node, or its id in text form if the name is unknown.
    pub(crate) fn name_of(&self, id: NodeId) -> String {
        match self.find(id) {
            Some(name) => name.to_string(),
            None => id.to_string(),
        }
    }

    /// Returns the name of a node, if it is known.
    pub(crate) fn find(&self, id: NodeId) -> Option<Name> {
        let names = self.names.read().unwrap_or_else(PoisonError::into_inner);
        if let Some(name) = names.get(&id) {
            return Some(name.clone());
        }

        let installed = self.installed.borrow();
        let view = installed.as_ref()?;
        Some(view.members[view.position(id)?].name.clone())
    }

    pub(crate) fn learn(&self, name: &Name) {
        let id = name.id();
        let mut names = self.names.write().unwrap_or_else(PoisonError::into_inner);
        if names.len() < NAMES_MAX {
            names.entry(id).or_insert_with(|| name.clone());
        }
    }

    /// Returns whether there are FIFO subscribers, and updates the flag. A concurrent subscriber
    /// sets the flag again.
    pub(crate) fn has_fifo_subscribers(&self) -> bool {
        self.wants_fifo.store(false, Ordering::SeqCst);

        let is_wanted = !self.fifo_rumors.is_empty();
        if is_wanted {
            self.wants_fifo.store(true, Ordering::SeqCst);
        }
        is_wanted
    }

    /// Notes why the node stops. Only the first failure is kept.
    pub(crate) fn set_failure(&self, failure: Failure) {
        let _ = self.failure.set(failure);
    }

    /// Ends all streams, and releases all callers that wait.
    pub(crate) fn stop(&self) {
        self.lease.stop();
        self.installed.send_replace(None);

        self.events.close();
        self.rumors.close();
        self.fifo_rumors.close();
        self.unread.close();

        self.stopped.send_replace(true);
    }
}
