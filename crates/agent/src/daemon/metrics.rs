//! `/metrics`: the state of this agent, for Prometheus. Only the times of locks are collected for it; everything else is
//! read from the node at each request.

use super::{
    admission::Admission, examine::free_bytes, feed::Source, grants::Grants, health::Health, jobs,
    message_log::MessageLog,
};
use prometheus_client::{
    encoding::{EncodeLabelSet, text::encode},
    metrics::{counter::ConstCounter, family::Family, gauge::ConstGauge, gauge::Gauge, info::Info},
    registry::{Registry, Unit},
};
use roundelay::{LinkStatus, Name, Node, PeerState, RefusedCalls, Traffic, core::node::Status};
use std::{
    path::PathBuf,
    sync::{Arc, atomic::AtomicU64},
    time::{SystemTime, UNIX_EPOCH},
};

/// The parts of the agent that the metrics describe.
#[derive(Debug)]
pub(super) struct Metrics {
    pub(super) node: Node,
    pub(super) health: Arc<Health>,
    pub(super) grants: Arc<Grants>,
    pub(super) log: Arc<MessageLog>,
    pub(super) feed: Arc<Source>,
    pub(super) admission: Arc<Admission>,
    pub(super) data_dir: Option<PathBuf>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Agent {
    node: String,
    version: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Peer {
    peer: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Kind {
    kind: &'static str,
}

/// Everything, in the text format of Prometheus.
pub(super) async fn text(metrics: &Metrics) -> String {
    let status = metrics.node.status().await;
    let mut registry = Registry::with_prefix("roundelay");
    group(&mut registry, metrics, &status);
    lock(&mut registry, metrics, &status);
    jobs::register(&mut registry, &metrics.node.jobs().await);
    order(&mut registry, metrics, &status);
    gossip(&mut registry, &status);
    links(&mut registry, metrics, metrics.node.links().await);
    sent(&mut registry, metrics.node.traffic());
    refused(&mut registry, metrics, &status);
    if let Some(free) = free_bytes(metrics.data_dir.clone()).await {
        let help = "Free space in the file system of the data directory";
        let free = ConstGauge::new(i64::try_from(free).unwrap_or(i64::MAX));
        registry.register_with_unit("data_dir_free", help, Unit::Bytes, free);
    }
    let mut text = String::new();
    encode(&mut text, &registry).expect("a string takes everything");
    text
}

/// The metrics that identify this agent (see `web.rs`), for the time before its node runs.
pub(super) fn introduction(node: &Name) -> String {
    let mut registry = Registry::with_prefix("roundelay");
    agent(&mut registry, node, 0);
    let mut text = String::new();
    encode(&mut text, &registry).expect("a string takes everything");
    text
}

fn agent(registry: &mut Registry, node: &Name, view: u64) {
    let (node, version) = (node.to_string(), env!("CARGO_PKG_VERSION"));
    registry.register("agent", "Name and version of the agent", Info::new(Agent { node, version }));
    gauge(registry, "view_number", "Number of the current view, or 0 outside a group", view);
    let time = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let (help, time) = ("Wall clock of the machine", ConstGauge::new(time.as_secs_f64()));
    registry.register_with_unit("time", help, Unit::Seconds, time);
}

fn group(registry: &mut Registry, metrics: &Metrics, status: &Status) {
    let (view, quorum) = metrics.health.view(status);
    let members = metrics.node.view().map_or(0, |view| view.members.len());
    agent(registry, metrics.node.name(), view);
    gauge(registry, "members", "Members in the current view", members);
    gauge(
        registry,
        "quorum",
        "1 if the agent can reach a majority of the members, else 0",
        u8::from(quorum),
    );
    let help = "1 while the agent waits for commands to end before it leaves, else 0";
    gauge(registry, "draining", help, u8::from(metrics.health.drain.is_on()));
    let links = Family::<Peer, Gauge>::default();
    // A peer that has left properly is not missing.
    let expected = status.peers.iter().filter(|(_, state)| *state != PeerState::Left);
    for (peer, state) in expected {
        let peer = Peer { peer: metrics.node.name_of(*peer) };
        links.get_or_create(&peer).set(i64::from(*state == PeerState::Up));
    }
    registry.register("link_up", "1 if this peer is connected and responds, else 0", links);
    gauge(registry, "watchers", "Open dashboard connections", metrics.feed.watching());
}

fn lock(registry: &mut Registry, metrics: &Metrics, status: &Status) {
    let times = &metrics.grants.times;
    let (waits, holds, releases) =
        (times.waits.clone(), times.holds.clone(), times.releases.clone());
    let help = "Time that clients of this agent waited for a lock before they acquired it";
    registry.register_with_unit("lock_wait", help, Unit::Seconds, waits);
    let help = "Time that clients of this agent held a lock";
    registry.register_with_unit("lock_hold", help, Unit::Seconds, holds);
    let help = "Time from the release of a lock until the next local client had it or the token was sent to another member";
    registry.register_with_unit("lock_release", help, Unit::Seconds, releases);
    let Some(lock) = &status.lock else { return };
    let taken = lock.locks.iter().filter(|lock| lock.fence.is_some()).count();
    let waiters: usize = lock.locks.iter().map(|lock| lock.waiters).sum();
    gauge(registry, "locks_known", "Locks that this member knows", lock.locks.len());
    gauge(registry, "locks_held", "Locks held by clients of this member", taken);
    gauge(registry, "lock_waiters", "Clients of this member that wait for a lock", waiters);
}

fn order(registry: &mut Registry, metrics: &Metrics, status: &Status) {
    let delivered = ConstCounter::new(metrics.log.count());
    registry.register(
        "order_delivered_messages",
        "Ordered messages delivered at this member",
        delivered,
    );
    let Some(order) = &status.order else { return };
    gauge(
        registry,
        "order_position",
        "Position of the last ordered message delivered at this member",
        order.position,
    );
    gauge(registry, "order_clock", "Lamport clock of this member", order.clock);
    let help = "Ordered messages received but not yet delivered";
    gauge(registry, "order_queue_messages", help, order.queue.len());
    let help = "Bytes sent by this member that not all members have yet";
    gauge(registry, "order_unstable_bytes", help, order.unstable_bytes);
    let lag = Family::<Peer, Gauge>::default();
    for (peer, clock) in &order.clocks {
        let behind = order.clock.saturating_sub(*clock);
        let peer = Peer { peer: metrics.node.name_of(*peer) };
        lag.get_or_create(&peer).set(i64::try_from(behind).unwrap_or(i64::MAX));
    }
    let help = "How far the last known Lamport clock of this peer is behind, which is what it has not acknowledged";
    registry.register("order_clock_lag", help, lag);
    let waited = order.head.as_ref().map(|head| metrics.node.now().since(head.since).as_secs_f64());
    let (help, waited) = (
        "Time that the next ordered message has waited for delivery",
        ConstGauge::new(waited.unwrap_or(0.0)),
    );
    registry.register_with_unit("order_wait", help, Unit::Seconds, waited);
    let resent = ConstCounter::new(order.resent);
    registry.register("order_resent_messages", "Ordered messages sent again", resent);
}

fn gossip(registry: &mut Registry, status: &Status) {
    let Some(gossip) = &status.gossip else { return };
    gauge(registry, "gossip_neighbors", "Connected gossip neighbors", gossip.neighbors.len());
    gauge(
        registry,
        "gossip_retained_rumors",
        "Published messages kept for nodes that missed them",
        gossip.retained,
    );
    gauge(
        registry,
        "gossip_retained_bytes",
        "Bytes of the published messages kept for nodes that missed them",
        gossip.retained_bytes,
    );
    let help = "Published messages that a neighbor has and this node still lacks";
    gauge(registry, "gossip_missing_rumors", help, gossip.missing);
    let help = "Published messages received for the first time";
    registry.register("gossip_received_rumors", help, ConstCounter::new(gossip.received));
    let help = "Published messages received again";
    registry.register("gossip_duplicate_rumors", help, ConstCounter::new(gossip.duplicates));
    let help = "Published messages that this node missed at first and then fetched";
    registry.register("gossip_repaired_rumors", help, ConstCounter::new(gossip.repaired));
}

fn links(registry: &mut Registry, metrics: &Metrics, links: Vec<LinkStatus>) {
    let waiting = Family::<Peer, Gauge>::default();
    let round_trips = Family::<Peer, Gauge<f64, AtomicU64>>::default();
    for LinkStatus { peer, waiting_bytes, round_trip } in links {
        let peer = Peer { peer: metrics.node.name_of(peer) };
        let bytes = i64::try_from(waiting_bytes).unwrap_or(i64::MAX);
        waiting.get_or_create(&peer).set(bytes);
        if let Some(round_trip) = round_trip {
            round_trips.get_or_create(&peer).set(round_trip.as_secs_f64());
        }
    }
    let help = "Bytes waiting to be sent to this peer";
    registry.register_with_unit("link_queue", help, Unit::Bytes, waiting);
    let help = "Shortest recent round trip to this peer";
    registry.register_with_unit("link_round_trip", help, Unit::Seconds, round_trips);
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
    by_kind(registry, "sent_messages", "Messages sent to peers, by purpose", &counts);
}

/// Refused connections and invalid messages.
fn refused(registry: &mut Registry, metrics: &Metrics, status: &Status) {
    let RefusedCalls { refused, silent, garbage } = metrics.node.refused_calls();
    let here = &metrics.admission.turned_away;
    let calls = [
        ("refused", refused + here.refused.get()),
        ("silent", silent + here.silent.get()),
        ("crowded", here.crowded.get()),
        ("garbage", garbage),
    ];
    by_kind(registry, "refused_calls", "Connections refused, by reason", &calls);
    let order = status.order.as_ref().map_or(0, |order| order.ignored);
    let gossip = status.gossip.as_ref().map_or(0, |gossip| gossip.ignored);
    let help = "Invalid messages received from peers";
    by_kind(registry, "ignored_messages", help, &[("order", order), ("gossip", gossip)]);
}

fn by_kind(registry: &mut Registry, name: &str, help: &str, counts: &[(&'static str, u64)]) {
    let family = Family::<Kind, prometheus_client::metrics::counter::Counter>::default();
    for (kind, count) in counts {
        family.get_or_create(&Kind { kind }).inc_by(*count);
    }
    registry.register(name, help, family);
}

fn gauge(registry: &mut Registry, name: &str, help: &str, value: impl TryInto<i64>) {
    registry.register(name, help, ConstGauge::new(value.try_into().unwrap_or(i64::MAX)));
}
