//! The group as this agent sees it.

mod clock;
mod gate;
mod hand_over;
mod init;
pub(crate) mod observer;
pub(crate) mod probe;
pub(crate) mod recovery;
pub(crate) mod route;
mod second_group;
mod stakes;
pub(crate) mod stray;

use crate::{event_log::EventLog, message_log::MessageLog, options::Options};
use anyhow::Context as _;
use init::InitGate;
use observer::Upstream;
use roundelay::{
    FailedLink, Installed, Name, Node, NodeId, PeerState, View,
    core::{stack::Status, time::longest_elsewhere, tokenring::is_home},
    host::clock::wall_time,
};
use roundelay_agent_core::readiness::Readiness;
use roundelay_client::{
    api::v1,
    connection::{Agent, MemberTarget},
    fault::{Fault, WorkError as _},
};
use route::{Dialed, Route};
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::{Duration, SystemTime},
};
use stray::StrayGate;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

/// How long a member may take to answer.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause before the next member is asked.
const ASK_AGAIN: Duration = Duration::from_millis(100);

pub(crate) struct GroupState {
    node: Node,
    pub(crate) init: InitGate,
    pub(crate) stray: StrayGate,
    pub(crate) route: Route,
    pub(crate) events: Arc<EventLog>,
    readiness: watch::Sender<Readiness>,
    refreshing: tokio::sync::Mutex<()>,
    lock_queue: tokio::sync::Mutex<()>,
    /// The number of attempts to leave that are under way.
    hand_overs: Mutex<usize>,
    /// When the leases of the members that the last view has removed end, for people.
    leases_end: watch::Sender<SystemTime>,
}

impl GroupState {
    pub(crate) fn new(node: Node, options: &Options, log: Arc<MessageLog>) -> Self {
        let readiness = watch::Sender::new(Readiness::new(
            node.now(),
            options.creates_alone,
            options.is_stateless,
        ));
        let upstream = Upstream::new(node.clone(), options.joins.clone(), log, readiness.clone());

        Self {
            init: InitGate::new(node.clone(), options.needs_init),
            stray: StrayGate::new(node.clone(), options.list.clone()),
            route: Route::new(node.clone(), upstream, options.relays.clone()),
            node,
            readiness,
            events: Arc::default(),
            refreshing: <_>::default(),
            lock_queue: <_>::default(),
            hand_overs: Mutex::new(0),
            leases_end: watch::Sender::new(SystemTime::UNIX_EPOCH),
        }
    }

    pub(crate) fn note_view(self: &Arc<Self>, installed: &Installed) {
        let view = &installed.view;
        self.leases_end.send_replace(wall_time() + longest_elsewhere(view.lease));

        let group_id =
            self.node.plan().filter(|plan| plan.view == view.number).map(|plan| plan.group_id);
        let is_first = !self.readiness.borrow().has_joined();
        let mut asks = false;
        self.readiness.send_modify(|it| {
            asks = it.on_view(view.number, view.lease, installed.joins, group_id, self.node.now());
        });

        let follows_older = is_first && installed.joins && !is_home(view, self.node.name().id());
        if asks || follows_older {
            let left = self.forgotten_for().unwrap_or_default().max(view.lease);
            tokio::spawn(timeout(left, Arc::clone(self).ask_earlier_members(view.clone())));
        }
    }

    pub(crate) fn note_quorum(&self, regained: bool) {
        self.readiness.send_modify(|readiness| readiness.on_quorum(regained));
    }

    /// Gives up the group that this agent has created alone, if it `is_unused`. No call passes its check meanwhile.
    pub(crate) fn give_up(&self, is_unused: impl FnOnce() -> bool) -> bool {
        self.readiness.send_if_modified(|readiness| is_unused() && readiness.give_up())
    }

    pub(crate) fn is_given_up(&self) -> bool {
        self.readiness.borrow().is_given_up()
    }

    /// The lease of the group, or zero while that is unknown.
    pub(crate) fn lease(&self) -> Duration {
        let of_member =
            || Some(Duration::from_millis(self.route.upstream().current()?.status.lease_ms));
        self.node.view().map(|view| view.lease).or_else(of_member).unwrap_or_default()
    }

    /// Waits for the first view.
    pub(crate) async fn joined(&self) {
        let _ = self.changes().wait_for(Readiness::has_joined).await;
    }

    /// The time until the leases of lost members end, and that moment on the wall clock. None if
    /// they have ended.
    pub(crate) fn leases_end(&self) -> Option<(Duration, SystemTime)> {
        let left = self.readiness.borrow().leases_left(self.node.now())?;
        Some((left, *self.leases_end.borrow()))
    }

    /// The time until the clients of a forgotten group have stopped. None until the first view is noted.
    pub(crate) fn forgotten_for(&self) -> Option<Duration> {
        self.readiness.borrow().forgotten_for(self.node.now())
    }

    /// Whether a lock that the group refuses has a holder.
    pub(crate) async fn grants_free_locks(&self) -> bool {
        let change = self.node.brief_status().await.change.unwrap_or_default();
        self.readiness.borrow().grants_free_locks(&change, self.node.now())
    }

    /// Connects to a member. Returns None for one on another machine, if the agents have no key to call each other.
    pub(crate) async fn dial(&self, member: &Name) -> anyhow::Result<Option<Box<Dialed>>> {
        let known = self.node.members().await.into_iter().find(|known| known.name == *member);

        match self.route.dial(known.context("its address is unknown")?.address).await {
            Err(error)
                if self.node.credentials().is_none()
                    && matches!(error.fault(), Some(Fault::Misconfigured | Fault::NeedsKey)) =>
            {
                Ok(None)
            }
            dialed => dialed.map(Some),
        }
    }

    /// A newcomer waits for the holders of earlier locks only as long as the earlier members, which is usually not at all.
    async fn ask_earlier_members(self: Arc<Self>, view: View) {
        let own = view.position(self.node.name().id()).map_or(0, |at| view.members[at].incarnation);
        let earlier: Vec<_> =
            view.members.iter().filter(|member| member.incarnation < own).collect();

        for member in earlier.iter().cycle() {
            if let Ok(Some(waits)) = timeout(ASK_TIMEOUT, self.waits_of(&member.name)).await {
                return self.readiness.send_modify(|it| {
                    it.on_wait_of_member(waits.forgotten, self.node.now());
                    if !is_home(&view, self.node.name().id()) {
                        it.on_start_of_member(waits.start, self.node.now());
                    }
                });
            }
            sleep(ASK_AGAIN).await;
        }
    }

    /// Asks a member how long it still waits.
    async fn waits_of(&self, member: &Name) -> Option<Waits> {
        // Without a key, every restart would have to wait.
        let Some(member) = self.dial(member).await.ok()? else { return Some(Waits::default()) };

        let status = &member.status.answer;
        let forgotten = status.holds.as_ref().map_or(Some(0), |holds| holds.wait_ms)?;
        Some(Waits { forgotten: Duration::from_millis(forgotten), start: start_wait(status) })
    }

    /// The members that refuse this agent's connections, while it is alone and tries to join them.
    pub(crate) fn refusing_members(&self) -> impl Iterator<Item = FailedLink> {
        let is_alone = !self.node.observes() && self.node.view().is_none_or(|view| view.len() == 1);
        let failed = if is_alone { self.node.failed_links() } else { Vec::new() };
        failed.into_iter().filter(|link| link.peer.is_none() && link.is_refused)
    }
}

/// The time that is left of the waits of another member.
#[derive(Default)]
struct Waits {
    /// For the clients of a forgotten group.
    forgotten: Duration,
    /// Until it is ready.
    start: Duration,
}

/// The time that is left of the waits at the start of a member.
fn start_wait(status: &v1::StatusResponse) -> Duration {
    let doubt = status.readiness.as_ref().and_then(|readiness| readiness.service);
    Duration::from_millis(doubt.and_then(|doubt| doubt.wait_ms).unwrap_or(0))
}

/// Reads the status of an agent that may be in any group. The caller sets the time limit.
pub(crate) async fn status_at(target: &MemberTarget) -> anyhow::Result<v1::StatusResponse> {
    let mut calls = Box::pin(Agent::reach_member(target)).await?.calls;
    Ok(calls.status(v1::StatusRequest::default()).await?.into_inner())
}

/// The nodes that do not respond, whether or not they are still members. All messages about them
/// use this list.
pub(crate) fn missing_nodes(status: &Status, view: Option<&View>) -> BTreeSet<NodeId> {
    if view.is_none() {
        return BTreeSet::new();
    }

    let down = status.peers.iter().filter(|(_, state)| *state == PeerState::Down);
    let unheard = status.change.iter().flat_map(|change| &change.unheard);
    down.map(|(id, _)| id).chain(unheard).copied().collect()
}
