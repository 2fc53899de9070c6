//! The state of this agent and of the nodes that it knows, for clients and for probes.

mod absences;
pub(crate) mod examine;
pub(crate) mod fitness;
mod majority;
pub(crate) mod order_wait;
mod replacements;
pub(crate) mod roster;

use crate::{
    archive::Archive,
    group::GroupState,
    locks::{drain::Drain, holds::MemberHolds},
    message_log::MessageLog,
};
use order_wait::order_wait;
use roster::{Roster, is_connected};
use roundelay::{Node, NodeId, Time, core::stack};
use roundelay_agent_core::readiness::{Need, Readiness, Reason};
use roundelay_client::{
    api::{
        obstacle::{INIT_REMEDY, unconfirmed},
        v1,
    },
    boot,
};
use roundelay_program::output::OtherGroup;
use roundelay_program::{Shutdown, files::Peer};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::timeout;

/// How long the node may take to respond to a probe.
const NODE_TIMEOUT: Duration = Duration::from_secs(2);

/// Reads the state of the agent and of its group.
pub(crate) struct StatusSource {
    pub(crate) node: Node,
    pub(crate) roster: Roster,
    pub(crate) group: Arc<GroupState>,
    pub(crate) drain: Arc<Drain>,
    pub(crate) holds: Arc<MemberHolds>,
    pub(crate) log: Arc<MessageLog>,
    pub(crate) archive: Arc<Archive>,
    pub(crate) shutdown: Shutdown,
    /// The addresses of `--join`.
    pub(crate) joins: Vec<String>,
    /// The peers in the file of a classic program. Empty for an agent.
    pub(crate) peers: Vec<Peer>,
}

/// Completes a list that is sorted by name. A group does not know the peers that it has started without.
fn add_absent(known: &mut Vec<v1::Member>, peers: &[Peer]) {
    for peer in peers {
        let name = peer.name.to_string();
        if let Err(index) = known.binary_search_by(|node| node.name.cmp(&name)) {
            let address = peer.address.to_string();
            let state = v1::member::State::Down.into();
            known.insert(index, v1::Member { name, state, address, ..<_>::default() });
        }
    }
}

impl StatusSource {
    /// All nodes that this agent knows.
    pub(crate) async fn members(&self) -> v1::MembersResponse {
        let mut list = self.roster.list().await;
        add_absent(&mut list.members, &self.peers);
        list
    }

    /// The state of this agent.
    pub(crate) async fn agent(&self) -> v1::StatusResponse {
        self.group.route.upstream().refreshed().await;
        let mut status = self.known_here().await;

        if !status.observer {
            let awaited = self.node.awaited_members().await;
            status.awaited_members = awaited.into_iter().map(|id| self.node.name_of(id)).collect();
            status.awaited_members.sort_unstable();
        }
        status
    }

    /// Like [`Self::agent`], but an observer does not ask its member.
    pub(crate) async fn known_here(&self) -> v1::StatusResponse {
        let node = &self.node;
        self.group.refresh().await;
        let awaits_init = self.group.init.is_awaited().await;
        let last = node.last_view().await;
        let status = node.brief_status().await;

        // Nothing may wait between this and the view. An observer that found its member meanwhile would report the
        // majority of that member together with its own, empty holds.
        let member = self.group.route.upstream().current();
        let position = member.as_ref().map_or(0, |it| it.status.position).max(self.log.reached());
        let readiness = self.group.describe(position);
        let provisional = self.group.read(Readiness::is_searching);
        let (view, quorum) = self.view(&status);

        let missing = self.missing(&status);
        // A former member still has the id of its old group, although it may observe one that `force` has created.
        let group = status.founding.as_ref().filter(|_| !node.observes()).and_then(|it| it.run);
        let changing = view > 0 && status.change.as_ref().is_some_and(|change| change.wedged);
        let awaited = if view == 0 { awaited(&status) } else { &[] };
        let unanswered = if view == 0 { self.unanswered(&status) } else { node.unanswered_joins() };
        let order = status.order.as_ref().filter(|_| view > 0);
        let send_ids = node.view().is_some();
        let late = status.change.iter().filter(|_| !node.observes()).flat_map(|it| &it.late);

        let own = v1::StatusResponse {
            node: node.name().to_string(),
            listen: node.listen_addr().to_string(),
            version: env!("CARGO_PKG_VERSION").into(),
            view,
            quorum,
            waiting_for: awaited.iter().map(|id| node.name_of(*id)).collect(),
            position: self.log.reached(),
            group: group.unwrap_or_default(),
            origin: node.origin(),
            stable: status.order.as_ref().map_or(0, |order| order.stable),
            through: String::new(),
            clock_ns: boot::nanos(boot::now()),
            missing,
            order_wait: order.and_then(|order| order_wait(node, order)),
            changing,
            draining: self.drain.status(),
            joins_other: self.group.stray.other_group(),
            strays: self.group.stray.callers(),
            holds: Some(self.holds.status().await),
            observer: node.observes(),
            promotion: self.roster.own_promotion().await.into(),
            size: node.plan().and_then(|plan| plan.size).unwrap_or(0) as u32,
            unfit: fitness::unfitness(node),
            provisional,
            features: Some(v1::Features { send_ids }),
            unanswered,
            readiness: Some(readiness),
            lease_ms: self.group.lease().as_millis() as u64,
            majority: None,
            awaited_members: Vec::new(),
            awaits_init: awaits_init && view == 0,
            full_members: node.full_members().iter().map(ToString::to_string).collect(),
            history: self.archive.status(),
            is_alone: !is_connected(&status),
            late_members: late.map(|id| node.name_of(*id)).collect(),
        };

        if let Some(member) = member {
            return observed_through(member.status, own);
        }
        let majority = last.and_then(|last| majority::describe(&own, &last, &status));
        v1::StatusResponse { majority, ..own }
    }

    /// The view number, and whether there is a quorum. An observer reports those of its member.
    pub(crate) fn view(&self, status: &stack::Status) -> (u64, bool) {
        if let Some(upstream) = self.group.route.upstream_if_observing() {
            let last_known = || (self.roster.voters().map_or(0, |voters| voters.view), false);
            return upstream
                .current()
                .map_or_else(last_known, |member| (member.status.view, member.status.quorum));
        }

        let quorum = status.change.as_ref().is_some_and(|change| change.quorum);
        self.node.view().map_or((0, false), |view| (view.number, quorum))
    }

    /// Checks that the node runs and responds.
    pub(crate) async fn is_alive(&self) -> Result<(), &'static str> {
        // A stopped node answers at once, with an empty status.
        match timeout(NODE_TIMEOUT, self.node.brief_status()).await {
            Ok(status) if status.gossip.is_some() || status.order.is_some() => Ok(()),
            Ok(_) => Err("the agent has stopped"),
            Err(_) => Err("the agent does not respond"),
        }
    }

    /// Checks that locks and messages can make progress through this agent, and that it has the values of its group.
    pub(crate) async fn is_ready(&self) -> Result<(), String> {
        if self.shutdown.is_requested() {
            return Err("leaving the group".into());
        }
        if self.drain.is_active() {
            return Err("draining: exiting when the running commands have ended".into());
        }

        self.group.route.upstream().refreshed().await;
        timeout(NODE_TIMEOUT, self.group.refresh())
            .await
            .map_err(|_| "the agent does not respond")?;
        match self.group.check(Need::Serve) {
            Ok(()) => Ok(()),
            Err(doubt) => Err(self.explain(doubt.reason).await),
        }
    }

    /// Says why the agent is not ready.
    async fn explain(&self, reason: Reason) -> String {
        let status = self.known_here().await;
        let absent =
            self.node.brief_status().await.founding.is_some_and(|it| !it.absent.is_empty());

        match reason {
            Reason::Stray if let Some(other) = status.joins_other => {
                OtherGroup::from(other)
                    .stops(if status.observer { &status.through } else { &status.node })
                    .text
            }
            // A refusal also explains why a new address of `--join` has not answered.
            Reason::Refused | Reason::Searching
                if let Some(link) = self.group.refusing_members().next() =>
            {
                format!(
                    "alone in a group, because it cannot join {}: {}",
                    link.address, link.reason
                )
            }
            Reason::Outside if status.awaits_init => format!("not in a group; {INIT_REMEDY}"),
            Reason::Outside if status.observer => "cannot reach any member of the group".into(),
            Reason::Outside if absent => {
                format!(
                    "the group starts when these members are running: {}",
                    status.waiting_for.join(", ")
                )
            }
            Reason::NoMajority => "cannot reach a majority of the group".into(),
            Reason::Searching if let Some(problem) = unconfirmed(&status) => problem.text,
            Reason::Searching if self.joins.is_empty() => {
                "starting: a former group may still find this agent".into()
            }
            Reason::Searching => "checking that --join leads to the group of this agent".into(),
            Reason::Forgotten => {
                "starting: locks from before the start have to expire first".into()
            }
            Reason::Behind => "fetching the values of the group".into(),
            _ => "not in a group".into(),
        }
    }

    /// The addresses of `--join`, unless a node has connected or has refused the agent.
    fn unanswered(&self, status: &stack::Status) -> Vec<String> {
        if is_connected(status) || !self.node.failed_links().is_empty() {
            return Vec::new();
        }
        self.joins.clone()
    }

    /// The nodes that the group lacks, sorted by name.
    fn missing(&self, status: &stack::Status) -> Vec<v1::MissingMember> {
        let node = &self.node;
        let members = self.roster.voters().map_or_default(|voters| voters.ids);
        let last_heard: BTreeMap<NodeId, Time> = status.silent.iter().copied().collect();
        let silent = |id| Some(node.now().since(*last_heard.get(&id)?).as_millis() as u64);

        let missing = self.roster.missing(status).into_iter().map(|id| v1::MissingMember {
            name: self.roster.name_of(id),
            member: members.contains(&id),
            silent_ms: silent(id),
        });
        let mut missing: Vec<v1::MissingMember> = missing.collect();
        missing.sort_by(|a, b| a.name.cmp(&b.name));
        missing
    }
}

/// An observer reports the state of the group as its member sees it.
fn observed_through(member: v1::StatusResponse, own: v1::StatusResponse) -> v1::StatusResponse {
    v1::StatusResponse {
        holds: member.holds,
        through: member.node,
        group: member.group,
        origin: member.origin,
        stable: member.stable,
        missing: member.missing,
        majority: member.majority,
        awaited_members: member.awaited_members,
        full_members: member.full_members,
        history: member.history.map(|history| v1::History {
            lacks_room: false,
            untaken: 0,
            ..history
        }),
        order_wait: member.order_wait,
        changing: member.changing,
        provisional: member.provisional,
        unanswered: member.unanswered,
        features: member.features,
        joins_other: member.joins_other,
        strays: if own.strays.is_empty() { member.strays } else { own.strays },
        ..own
    }
}

/// The members that an agent without a view waits for.
fn awaited(status: &stack::Status) -> &[NodeId] {
    match (&status.founding, &status.change) {
        (Some(bootstrap), _) if !bootstrap.absent.is_empty() => &bootstrap.absent,
        // A previous group may need all of its members.
        (_, Some(change)) => &change.unheard,
        (_, None) => &[],
    }
}
