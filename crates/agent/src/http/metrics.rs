//! `/metrics` for Prometheus. The times of locks are recorded continuously. All other values are
//! read from the node for each request.

mod format;

pub(crate) use format::page;

use super::feed::Source;
use crate::{
    admission::Admission,
    health::{Doctor, Facts},
    locks::{drain::Drain, grants::Grants, jobs, table::LockTable},
    message_log::MessageLog,
    status::{StatusSource, examine::free_bytes},
};
use futures_util::{
    FutureExt as _,
    future::{BoxFuture, OptionFuture},
};
use prometheus_client::{
    encoding::text::encode,
    metrics::{
        counter::{ConstCounter, Counter},
        family::Family,
        gauge::{ConstGauge, Gauge},
    },
    registry::{Registry, Unit},
};
use roundelay::{
    LinkStatus, Name, Node, NodeId, PeerState, RefusedCalls, Traffic, core::stack::Status,
    host::clock::since_epoch,
};
use roundelay_client::api::{
    spare_members,
    v1::{self, Promotion, member::State},
};
use std::{
    path::PathBuf,
    sync::{Arc, atomic::AtomicU64},
};

/// The parts of the agent that the metrics describe.
pub(crate) struct Metrics {
    pub(crate) node: Node,
    pub(crate) status: Arc<StatusSource>,
    pub(crate) grants: Arc<Grants>,
    pub(crate) table: Arc<LockTable>,
    pub(crate) drain: Arc<Drain>,
    pub(crate) log: Arc<MessageLog>,
    pub(crate) feed: Arc<Source>,
    pub(crate) admission: Arc<Admission>,
    pub(crate) data_dir: Option<PathBuf>,
    /// Reads the facts that `doctor` checks.
    pub(crate) facts: Box<dyn Fn() -> BoxFuture<'static, Facts> + Send + Sync>,
    pub(crate) doctor: Doctor,
}

/// A metric with one label.
type Labeled<M> = Family<[(&'static str, String); 1], M>;

impl Metrics {
    /// All metrics in the format `OpenMetrics`.
    pub(crate) async fn text(&self, with_findings: bool) -> String {
        let registry = &mut Registry::with_prefix("roundelay");
        if with_findings {
            self.findings(registry).await;
        }

        let status = self.node.status().await;
        // Only members list the fleet, so that the cost of all scrapes together grows linearly with it.
        let list = OptionFuture::from(self.node.view().map(|_| self.status.roster.list())).await;
        self.group(registry, &status, list.as_ref().map_or(&[], |list| &list.members));
        last_member_view(registry, self.node.last_view().await.map_or(0, |last| last.stored));
        if let Some(list) = &list {
            fleet(registry, list);
        }
        self.lock(registry, &status).await;
        self.holds(registry).await;
        // The records of a former member are no longer updated.
        let jobs =
            if self.node.observes() { Vec::new() } else { jobs::list::all(&self.table).await };
        jobs::metrics::register(registry, &jobs);
        self.order(registry, &status);
        gossip(registry, &status);
        self.links(registry, self.node.links().await);
        sent(registry, self.node.traffic());
        self.refused(registry, &status);

        if let Some(free) = free_bytes(self.data_dir.clone()).await {
            let help = "Free space in the file system of the data directory";
            let free = ConstGauge::new(clamped(free));
            registry.register_with_unit("data_dir_free", help, Unit::Bytes, free);
        }
        encoded(registry)
    }

    async fn findings(&self, registry: &mut Registry) {
        let status = self.status.known_here().await;
        self.doctor.recent(&status, (self.facts)().map(Some)).await;
        if let Some((counts, age)) = self.doctor.counts() {
            if !status.quorum {
                counts.note_no_majority();
            }
            counts.register(registry, age);
        }
    }

    fn group(&self, registry: &mut Registry, status: &Status, nodes: &[v1::Member]) {
        let (view, quorum) = self.status.view(status);
        let voters = self.status.roster.voters();
        let members = voters.as_ref().map_or(0, |voters| voters.ids.len());

        agent(registry, self.node.name(), view);
        gauge(registry, "members", "Members in the current view", members);
        let help = "1 if the agent can reach a majority of the members, else 0";
        gauge(registry, "quorum", help, quorum);
        gauge(
            registry,
            "observer",
            "1 while the agent is an observer, else 0",
            self.node.observes(),
        );
        let help = "1 while the agent waits for commands to end before it leaves, else 0";
        gauge(registry, "draining", help, self.drain.is_active());

        // A peer is not missing if it has left for good or was replaced, or if an observer needs no link to it.
        let missing = self.status.roster.missing(status);
        let is_outside = voters.is_none() && !self.node.observes();
        let is_shown = |(peer, state): &&(NodeId, PeerState)| match state {
            PeerState::Up | PeerState::Suspect => true,
            PeerState::Down => is_outside || missing.contains(peer),
            PeerState::Left => false,
        };

        let links = Labeled::<Gauge>::default();
        for (peer, state) in status.peers.iter().filter(is_shown) {
            links.get_or_create(&self.label(*peer)).set(i64::from(*state == PeerState::Up));
        }
        // The group expects an absent member back, even if it has stopped in order.
        for node in nodes.iter().filter(|node| node.absent) {
            links.get_or_create(&[("peer", node.name.clone())]).set(0);
        }
        registry.register(
            "link_up",
            "1 if the other agent is connected and responds, else 0",
            links,
        );

        gauge(registry, "watchers", "Open dashboard connections", self.feed.watching());
    }

    async fn lock(&self, registry: &mut Registry, status: &Status) {
        let Grants { wait_times, hold_times, release_times, .. } = &*self.grants;
        let help = "Time that clients of this agent waited for a lock before they acquired it";
        registry.register_with_unit("lock_wait", help, Unit::Seconds, wait_times.clone());

        let help = "Time that clients of this agent held a lock";
        registry.register_with_unit("lock_hold", help, Unit::Seconds, hold_times.clone());

        let help = "Time from the release of a lock until the next local client had it or the token was sent to another member";
        registry.register_with_unit("lock_release", help, Unit::Seconds, release_times.clone());

        let Some(lock) = &status.lock else { return };
        let held =
            lock.locks.iter().filter(|lock| lock.fence.is_some()).count() + self.grants.holds();
        let waiters: usize = lock.locks.iter().map(|lock| lock.waiters).sum();
        gauge(registry, "locks_known", "Locks that this member knows", lock.locks.len());
        gauge(registry, "locks_held", "Locks held by clients of this member", held);
        gauge(registry, "lock_waiters", "Clients of this member that wait for a lock", waiters);
        let help = "Those of the waiting clients that call a job";
        registry.register("job_waiters", help, self.grants.job_waiters.clone());
        let help = "Those of the other waiting clients that stand by for a running holder, one per machine and lock";
        gauge(registry, "lock_standbys", help, self.table.standbys().await);
    }

    /// An agent outside of its group does not know the number, nor does an observer without a member.
    async fn holds(&self, registry: &mut Registry) {
        let status = self.status.agent().await;
        if status.view > 0 && !(status.observer && status.through.is_empty()) {
            gauge(
                registry,
                "holds",
                "Holds in the whole group",
                status.holds.unwrap_or_default().count,
            );
        }
    }

    fn order(&self, registry: &mut Registry, status: &Status) {
        let help = "Ordered messages delivered at this member";
        counter(registry, "order_delivered_messages", help, self.log.count());

        // The order of an observer stands still, and would look like that of a member that lags.
        let Some(order) = status.order.as_ref().filter(|_| !self.node.observes()) else { return };
        let help = "Position of the last ordered message delivered at this member";
        gauge(registry, "order_position", help, order.position);
        gauge(registry, "order_clock", "Lamport clock of this member", order.clock);

        let help = "Ordered messages received but not yet delivered";
        gauge(registry, "order_queue_messages", help, order.queue.len());
        let help = "Bytes sent by this member that not all members have yet";
        gauge(registry, "order_unstable_bytes", help, order.unstable_bytes);

        let lag = Labeled::<Gauge>::default();
        for (peer, count) in &order.unacknowledged {
            lag.get_or_create(&self.label(*peer)).set(clamped(*count));
        }
        let help = "Ordered messages that the other member has not acknowledged";
        registry.register("order_clock_lag", help, lag);

        let waited = order.head.as_ref().map(|head| self.node.now().since(head.since));
        let waited = ConstGauge::new(waited.unwrap_or_default().as_secs_f64());
        let help = "Time that the next ordered message has waited for delivery";
        registry.register_with_unit("order_wait", help, Unit::Seconds, waited);

        counter(registry, "order_resent_messages", "Ordered messages sent again", order.resent);
    }

    fn links(&self, registry: &mut Registry, links: Vec<LinkStatus>) {
        let waiting = Labeled::<Gauge>::default();
        let round_trips = Labeled::<Gauge<f64, AtomicU64>>::default();
        for LinkStatus { peer, waiting_bytes, round_trip } in links {
            waiting.get_or_create(&self.label(peer)).set(clamped(waiting_bytes));
            if let Some(round_trip) = round_trip {
                round_trips.get_or_create(&self.label(peer)).set(round_trip.as_secs_f64());
            }
        }

        let help = "Bytes waiting to be sent to the other agent";
        registry.register_with_unit("link_queue", help, Unit::Bytes, waiting);
        let help = "Shortest recent round trip to the other agent";
        registry.register_with_unit("link_round_trip", help, Unit::Seconds, round_trips);
    }

    /// Refused connections and invalid messages.
    fn refused(&self, registry: &mut Registry, status: &Status) {
        let RefusedCalls { refused, silent, garbage } = self.node.refused_calls();
        let clients = &self.admission;
        let calls = [
            ("refused", refused + clients.refused.get()),
            ("silent", silent + clients.silent.get()),
            ("crowded", clients.crowded.get()),
            ("garbage", garbage),
        ];
        by_kind(registry, "refused_calls", "Connections refused, by reason", &calls);

        let order = status.order.as_ref().map_or(0, |order| order.ignored);
        let gossip = status.gossip.as_ref().map_or(0, |gossip| gossip.ignored);
        let help = "Invalid messages received from other agents";
        by_kind(registry, "ignored_messages", help, &[("order", order), ("gossip", gossip)]);
    }

    fn label(&self, peer: NodeId) -> [(&'static str, String); 1] {
        [("peer", self.node.name_of(peer))]
    }
}

/// The metrics of an agent whose node does not run yet.
pub(crate) fn before_start(node: &Name, knows_group: bool) -> String {
    let mut registry = Registry::with_prefix("roundelay");
    agent(&mut registry, node, 0);
    if !knows_group {
        last_member_view(&mut registry, 0);
    }
    encoded(&registry)
}

fn agent(registry: &mut Registry, node: &Name, view: u64) {
    let labels = [("node", node.to_string()), ("version", env!("CARGO_PKG_VERSION").into())];
    // The classic format lacks the type `info`.
    let info = Family::<_, Gauge>::default();
    info.get_or_create(&labels).set(1);
    registry.register("agent_info", "Name and version of the agent", info);

    gauge(registry, "view_number", "Number of the current view, or 0 without one", view);

    let time = ConstGauge::new(since_epoch().as_secs_f64());
    registry.register_with_unit("time", "Wall clock of the machine", Unit::Seconds, time);
}

fn fleet(registry: &mut Registry, list: &v1::MembersResponse) {
    let running = || list.members.iter().filter(|node| node.state() == State::Up);
    let members = list.members.iter().filter(|node| node.member).count();
    let spare = spare_members(members, running().filter(|node| node.member).count());
    let promotable = running().filter(|node| node.promotion() == Promotion::Possible).count();

    let help = "Members that may still fail without stopping the group";
    gauge(registry, "members_spare", help, spare);
    gauge(
        registry,
        "observers",
        "Running observers",
        running().filter(|node| node.observer).count(),
    );
    gauge(
        registry,
        "observers_promotable",
        "Running observers that can become members",
        promotable,
    );

    let Some(size) = list.size else { return };
    gauge(
        registry,
        "group_size",
        "Members that the group keeps, or 0 if it has no size",
        size.size,
    );
    let help = "Members that the group should have with the agents that are running";
    gauge(registry, "members_wanted", help, size.wanted);
}

fn last_member_view(registry: &mut Registry, view: u64) {
    let help = "Last view in which the agent was a member, or 0 if it has no data of one";
    gauge(registry, "last_member_view", help, view);
}

fn gossip(registry: &mut Registry, status: &Status) {
    let Some(gossip) = &status.gossip else { return };
    gauge(registry, "gossip_neighbors", "Connected gossip neighbors", gossip.neighbors.len());

    let help = "Published messages kept for agents that missed them";
    gauge(registry, "gossip_retained_rumors", help, gossip.retained);
    let help = "Bytes of the published messages kept for agents that missed them";
    gauge(registry, "gossip_retained_bytes", help, gossip.retained_bytes);
    let help = "Published messages that a neighbor has and this agent still lacks";
    gauge(registry, "gossip_missing_rumors", help, gossip.missing);

    let help = "Published messages received for the first time";
    counter(registry, "gossip_received_rumors", help, gossip.received);
    let help = "Published messages received again";
    counter(registry, "gossip_duplicate_rumors", help, gossip.duplicates);
    let help = "Published messages that this agent missed at first and then fetched";
    counter(registry, "gossip_repaired_rumors", help, gossip.repaired);
}

fn sent(registry: &mut Registry, sent: Traffic) {
    let counts = [
        ("detector", sent.detector),
        ("founding", sent.founding),
        ("change", sent.change),
        ("lock", sent.lock),
        ("lease", sent.lease),
        ("order_data", sent.order_data),
        ("order_clocks", sent.order_clocks),
        ("order_control", sent.order_control),
        ("rumors", sent.rumors),
        ("gossip_control", sent.gossip_control),
    ];
    by_kind(registry, "sent_messages", "Messages sent to other agents, by purpose", &counts);
}

fn by_kind(registry: &mut Registry, name: &str, help: &str, counts: &[(&str, u64)]) {
    let family = Labeled::<Counter>::default();
    for (kind, count) in counts {
        family.get_or_create(&[("kind", (*kind).into())]).inc_by(*count);
    }
    registry.register(name, help, family);
}

fn counter(registry: &mut Registry, name: &str, help: &str, value: u64) {
    registry.register(name, help, ConstCounter::new(value));
}

fn gauge(registry: &mut Registry, name: &str, help: &str, value: impl TryInto<i64>) {
    registry.register(name, help, ConstGauge::new(clamped(value)));
}

fn clamped(value: impl TryInto<i64>) -> i64 {
    value.try_into().unwrap_or(i64::MAX)
}

fn encoded(registry: &Registry) -> String {
    let mut text = String::new();
    encode(&mut text, registry).expect("writing to a string cannot fail");
    text
}
