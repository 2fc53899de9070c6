//! Tracks whether the agent has a quorum, and until when unknown clients may still hold locks.

pub(crate) mod list;
pub(crate) mod membership;
pub(crate) mod observer;
pub(crate) mod recovery;
pub(crate) mod route;
mod second_group;
pub(crate) mod stray;

use crate::{messages::message_log::MessageLog, options::Options};
use observer::Upstream;
use roundelay::{
    FailedLink, Name, Node, NodeId, PeerState, Standing, View,
    core::{node::Status, time::longest_elsewhere},
    holds::default_ttl,
};
use roundelay_client::{
    api::v1,
    connection::{Agent, MemberTarget, Misconfigured},
};
use route::Route;
use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant, SystemTime},
};
use stray::StrayGate;
use tokio::{
    sync::watch,
    time::{sleep, sleep_until, timeout, timeout_at},
};

/// A previous group finds this agent within this time, because it dials absent members every two
/// seconds. Until then the agent grants nothing, or a lock could have two holders.
pub(crate) const DISCOVERY_TIME: Duration = Duration::from_secs(3);
/// How long a member may take to answer.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause before the next member is asked.
const ASK_AGAIN: Duration = Duration::from_millis(100);

/// The group as this agent sees it.
pub(crate) struct GroupState {
    node: Node,
    pub(crate) stray: StrayGate,
    pub(crate) route: Route,
    /// Whether too few members are reachable to know who holds a lock.
    lacks_majority: AtomicBool,
    /// Set if this agent has created its group alone. Until then, a previous group may find it.
    pub(crate) alone_until: Option<Instant>,
    /// Without a data directory, the agent cannot know which locks an earlier instance has granted.
    is_stateless: bool,
    /// The latest end of such locks and holds, if the agent is stateless and has a view. It only moves closer.
    forgotten_until: watch::Sender<Option<Instant>>,
    /// None before the first view.
    leases_end: watch::Sender<Option<LeasesEnd>>,
}

/// When the leases of the members that a view has removed end.
#[derive(Clone, Copy)]
struct LeasesEnd {
    view: u64,
    at: Instant,
    /// The same time by the wall clock, for people.
    clock: SystemTime,
}

impl GroupState {
    pub(crate) fn new(node: Node, options: &Options, log: Arc<MessageLog>) -> Self {
        let Options { creates_alone, is_stateless, .. } = *options;
        let upstream = Upstream::new(node.clone(), options.joins.clone(), log);

        Self {
            stray: StrayGate::new(node.clone(), options.list.clone()),
            route: Route::new(node.clone(), upstream),
            node,
            lacks_majority: AtomicBool::new(false),
            alone_until: creates_alone.then(|| Instant::now() + DISCOVERY_TIME),
            is_stateless,
            forgotten_until: watch::Sender::new(None),
            leases_end: watch::Sender::new(None),
        }
    }

    pub(crate) fn note_view(self: &Arc<Self>, view: &View) {
        let left = longest_elsewhere(view.lease);
        let at = Instant::now() + left;
        let clock = SystemTime::now() + left;

        if self.is_stateless && self.leases_end.borrow().is_none() {
            self.await_forgotten(view);
        }
        self.leases_end.send_replace(Some(LeasesEnd { view: view.number, at, clock }));
    }

    pub(crate) fn note_quorum(&self, regained: bool) {
        self.lacks_majority.store(!regained, Ordering::Relaxed);
    }

    /// Whether this agent cannot know who holds a lock, because it reaches no majority.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.lacks_majority.load(Ordering::Relaxed) || self.node.view().is_none()
    }

    /// Whether calls reach a majority now, through the own node or through a member.
    pub(crate) fn reaches_majority(&self) -> bool {
        match self.route.upstream_if_observing() {
            Some(upstream) => upstream.current().is_some_and(|member| member.status.quorum),
            None => !self.is_cut_off(),
        }
    }

    /// The lease of the group, or zero while that is unknown.
    pub(crate) fn lease(&self) -> Duration {
        let of_member =
            || Some(Duration::from_millis(self.route.upstream().current()?.status.lease_ms));
        self.node.view().map(|view| view.lease).or_else(of_member).unwrap_or_default()
    }

    /// Waits for the first view.
    pub(crate) async fn joined(&self) {
        let _ = self.leases_end.subscribe().wait_for(Option::is_some).await;
    }

    /// The time until the leases of lost members end, and that moment on the wall clock. None if
    /// they have ended.
    pub(crate) fn leases_end(&self) -> Option<(Duration, SystemTime)> {
        let LeasesEnd { at, clock, .. } = (*self.leases_end.borrow())?;
        Some((at.checked_duration_since(Instant::now())?, clock))
    }

    /// Whether no lock may be granted yet, because clients of an earlier instance or of a previous
    /// group may still hold it, or because the agent may be in the wrong group.
    pub(crate) fn is_embargoed(&self) -> bool {
        let is_early = self.is_stateless && self.leases_end.borrow().is_none();
        is_early || self.embargo_until().is_some() || self.node.standing() != Standing::Clear
    }

    fn embargo_until(&self) -> Option<Instant> {
        let until = self.alone_until.max(*self.forgotten_until.borrow());
        until.filter(|until| *until > Instant::now())
    }

    /// Waits until locks may be granted.
    pub(crate) async fn embargo_ended(&self) {
        if self.is_stateless {
            // A client that waits for the group learns of the view before it is noted here.
            self.joined().await;
        }

        let mut changes = self.forgotten_until.subscribe();
        while let Some(until) = self.embargo_until() {
            drop(timeout_at(until.into(), changes.changed()).await);
        }
        self.confirmed().await;
    }

    /// Whether this agent is in a group, and has no reason to expect that it belongs to another one.
    pub(crate) fn is_confirmed(&self) -> bool {
        let may_be_found = self.alone_until.is_some_and(|until| until > Instant::now());
        self.leases_end.borrow().is_some()
            && !may_be_found
            && self.node.standing() == Standing::Clear
    }

    /// Whether this agent has just started, and may still find that it belongs to another group.
    pub(crate) fn is_provisional(&self) -> bool {
        let is_alone = self.node.view().is_none_or(|view| view.len() == 1);
        let may_be_found = self.alone_until.is_some_and(|until| until > Instant::now());
        (is_alone && may_be_found) || self.node.standing() == Standing::Checking
    }

    /// Waits until this agent has no reason to expect that it belongs to another group.
    pub(crate) async fn confirmed(&self) {
        if let Some(until) = self.alone_until.filter(|until| *until > Instant::now()) {
            sleep_until(until.into()).await;
        }
        self.node.wait_standing(|standing| *standing == Standing::Clear).await;
    }

    /// The time until the clients of a forgotten group have stopped. None until the first view is noted.
    pub(crate) fn forgotten_for(&self) -> Option<Duration> {
        self.leases_end.borrow().as_ref()?;

        let until = *self.forgotten_until.borrow();
        Some(until.map_or(Duration::ZERO, |until| until.saturating_duration_since(Instant::now())))
    }

    /// Waits for the clients of a forgotten group, after the first view of a stateless agent. A newcomer waits only as
    /// long as the earlier members, which is usually not at all.
    fn await_forgotten(self: &Arc<Self>, view: &View) {
        let until = Instant::now() + longest_elsewhere(default_ttl(view.lease));

        // A promoted observer has heard the answer from its member, which may have left since.
        let plan = self.node.plan().filter(|plan| plan.view == view.number);
        if let Some(heard) = plan.and_then(|plan| self.route.upstream().embargo_of(plan.group_id)) {
            self.forgotten_until.send_replace(Some(until.min(heard)));
            return;
        }
        self.forgotten_until.send_replace(Some(until));

        let own = view.position(self.node.name().id()).map_or(0, |at| view.members[at].incarnation);
        let earlier = view.members.iter().filter(|member| member.incarnation < own);
        let earlier: Vec<Name> = earlier.map(|member| member.name.clone()).collect();

        let group = Arc::clone(self);
        tokio::spawn(timeout_at(until.into(), async move {
            for member in earlier.iter().cycle() {
                if let Ok(Some(left)) = timeout(ASK_TIMEOUT, group.wait_of(member)).await {
                    let end = until.min(Instant::now() + longest_elsewhere(left));
                    group.forgotten_until.send_replace(Some(end));
                    return;
                }
                sleep(ASK_AGAIN).await;
            }
        }));
    }

    /// Asks a member how long it still waits for the clients of a forgotten group.
    async fn wait_of(&self, member: &Name) -> Option<Duration> {
        let known = self.node.members().await.into_iter().find(|known| known.name == *member)?;
        let has_key = self.node.credentials().is_some();
        let status = match self.route.dial(known.address).await {
            Ok(member) => member.status.answer,
            // Without a key, agents on different machines cannot call each other. Every restart would have to wait.
            Err(error) if !has_key && error.is::<Misconfigured>() => return Some(Duration::ZERO),
            Err(_) => return None,
        };

        match status.holds {
            Some(holds) => holds.wait_ms.map(Duration::from_millis),
            // A group with a member of an earlier version has no holds.
            None => Some(Duration::ZERO),
        }
    }

    /// Whether the group has been stable long enough to grant all locks. If so, a refused lock is
    /// held by another client.
    pub(crate) async fn is_stable(&self) -> bool {
        let Some(change) = self.node.brief_status().await.change else { return false };
        let number = change.view.map_or(0, |view| view.number);
        let is_healthy = change.member && change.quorum && change.unheard.is_empty();

        let has_passed = |end: LeasesEnd| end.view == number && end.at <= Instant::now();
        is_healthy && !change.wedged && self.leases_end.borrow().is_some_and(has_passed)
    }

    /// The members that refuse this agent's connections, while it is alone and tries to join them.
    pub(crate) fn refusing_members(&self) -> impl Iterator<Item = FailedLink> {
        let is_alone = !self.node.observes() && self.node.view().is_none_or(|view| view.len() == 1);
        let failed = self.node.failed_links().into_iter();
        failed.filter(move |link| is_alone && link.peer.is_none() && link.is_refused)
    }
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
