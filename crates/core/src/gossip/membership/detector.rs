//! Failure detection for members that fall silent while their connections stay open.
//!
//! Each member reports every second to the previous one on the ring of ids, its *watcher*, so the
//! cost per member is constant. A member whose reports stop is pinged, also through others (SWIM,
//! Das, Gupta and Motivala 2002, section 4.1), and is dead if no ping is answered. This file sends
//! the messages, and `watch` keeps the deadlines.

use super::{members::Members, watch::Watch};
use crate::{
    gossip::{Message, Timer, effects::Cx, neighbors::NeighborTable, prefix, shared::Shared},
    id::NodeId,
    time::Time,
};
use alloc::vec::Vec;
use core::time::Duration;

/// The longest interval between two reports to the watcher.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Reports to the watcher, and pings silent members. With a fixed table, it does neither.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Detector {
    /// The time between two reports.
    interval: Duration,
    watcher: Option<NodeId>,
    watch: Watch,
}

impl Detector {
    pub(super) fn new(anti_entropy: Duration) -> Self {
        let interval = REPORT_INTERVAL.min(anti_entropy / 2);
        Self { interval, watcher: None, watch: Watch::default() }
    }

    pub(super) fn start(&mut self, members: &Members, cx: &mut Cx<'_>) {
        if members.is_fixed() {
            return;
        }

        // The phase depends on the id, so that nodes do not all report at the same time.
        let phase = members.me().raw() % (self.interval.as_nanos() as u64).max(1);
        self.watch.schedule_report(cx.now() + Duration::from_nanos(phase));
        self.arm(cx);
    }

    /// Sets the timer for the next deadline.
    pub(super) fn arm(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Watch, self.watch.schedule(self.interval, cx.now()));
    }

    /// Suspects all members whose reports are late. Returns whether this node has to report.
    pub(super) fn on_timer(&mut self, now: Time) -> bool {
        self.watch.on_timer(self.interval, now)
    }

    pub(super) fn set_latency(&mut self, latency: Duration) {
        self.watch.set_latency(latency);
    }

    pub(super) fn set_patience(&mut self, patience: u32) {
        self.watch.set_patience(patience);
    }

    pub(super) fn check_invariants(&self, members: &Members) {
        assert_ne!(self.watcher, Some(members.me()), "a node is not its own watcher");
        assert!(self.watcher.is_none() || !members.is_fixed(), "a fixed table needs no watcher");
    }

    // ---- Reports of this node ----

    pub(super) fn watcher(&self) -> Option<NodeId> {
        self.watcher
    }

    /// Reports to the watcher, with the hashes of what this node knows. Neighbours on the ring thus
    /// compare every second, and any difference in the network is a difference between two of them.
    pub(super) fn report(
        &mut self,
        rumors: Option<u64>,
        members: &Members,
        neighbors: &NeighborTable,
        cx: &mut Cx<'_>,
    ) {
        self.choose_watcher(members, neighbors, cx);
        self.watch.schedule_report(cx.now() + self.interval);

        if let Some(watcher) = self.watcher {
            cx.send(watcher, members.report(rumors, true));
        }
    }

    /// Makes the previous linked member on the ring the watcher. Informs the old and the new one.
    pub(super) fn choose_watcher(
        &mut self,
        members: &Members,
        neighbors: &NeighborTable,
        cx: &mut Cx<'_>,
    ) {
        if members.is_fixed() {
            return;
        }

        let linked = members.linked(neighbors);
        let before = linked.partition_point(|id| *id < members.me());
        let watcher = linked[..before].last().or(linked.last()).copied();
        if watcher == self.watcher {
            return;
        }

        if let Some(former) = self.watcher {
            cx.send(former, members.report(None, false));
        }
        if let Some(watcher) = watcher {
            cx.send(watcher, members.report(None, true));
        }
        self.watcher = watcher;
    }

    // ---- Other members ----

    pub(super) fn expect_reports(&mut self, from: NodeId, expected: bool, now: Time) {
        self.watch.expect_reports(from, expected, now);
    }

    pub(super) fn note_alive(&mut self, id: NodeId, now: Time) {
        self.watch.note_alive(id, now);
    }

    /// Stops watching a member whose link is down.
    pub(super) fn forget(&mut self, id: NodeId) {
        self.watch.forget(id);
    }

    pub(super) fn is_unresponsive(&self, id: NodeId) -> bool {
        self.watch.is_unresponsive(id)
    }

    pub(super) fn ping_timeout(&self) -> Duration {
        self.watch.ping_timeout()
    }

    /// Pings the suspects whose round has ended again. Returns those that are dead.
    pub(super) fn ping_suspects(
        &mut self,
        width: usize,
        members: &Members,
        neighbors: &NeighborTable,
        cx: &mut Cx<'_>,
    ) -> Vec<NodeId> {
        let now = cx.now();
        let due = self.watch.due_suspects(now);
        let mut dead = Vec::new();

        for &id in &due {
            // Others may have reported it dead in the meantime.
            if !members.is_live(id) {
                self.watch.forget(id);
                continue;
            }

            let has_returned = members.get(id).is_some_and(|member| member.incarnation > 0);
            let round = self.watch.next_round(id, due.len(), has_returned, self.interval, now);
            let can_answer =
                neighbors.get(id).is_some_and(|peer| peer.is_active() && peer.has_joined());

            match round {
                Some(round) if can_answer => {
                    ping(id, round.helpers, width, members, neighbors, cx);
                    if round.is_repeated {
                        self.suspect_next(id, members, neighbors, now);
                    }
                }
                Some(_) => self.watch.forget(id),
                None => {
                    self.watch.forget(id);
                    dead.push(id);
                }
            }
        }

        dead
    }

    /// Suspects the member after a silent one on the ring: it has lost its watcher.
    pub(super) fn suspect_next(
        &mut self,
        silent: NodeId,
        members: &Members,
        neighbors: &NeighborTable,
        now: Time,
    ) {
        let linked = members.linked(neighbors);
        if let Some(next) = linked.iter().find(|next| **next > silent).or(linked.first()) {
            self.watch.suspect(*next, now);
        }
    }

    /// A member has died. If several die together, this node checks all its links.
    pub(super) fn on_death(
        &mut self,
        members: &Members,
        neighbors: &NeighborTable,
        cx: &mut Cx<'_>,
    ) {
        debug_assert!(!members.is_fixed(), "nobody dies in a fixed table");

        let now = cx.now();
        let is_wave = self.watch.on_death(members.live().len(), now);
        if !is_wave {
            return;
        }

        for id in members.linked(neighbors) {
            self.watch.suspect(id, now);
        }

        // A timer that is due fires now anyway, and measures how late it is.
        if !self.watch.is_timer_due(now) {
            self.arm(cx);
        }
    }
}

/// Pings a member, and asks this many neighbours to do the same. Neighbours that should have a link
/// to the member come first.
pub(super) fn ping(
    member: NodeId,
    helpers: usize,
    width: usize,
    members: &Members,
    neighbors: &NeighborTable,
    cx: &mut Cx<'_>,
) {
    let its_links = prefix::links(members.live(), member, |_| true, width);
    let mut others: Vec<NodeId> = neighbors.active_ids().filter(|id| *id != member).collect();
    others.sort_by_key(|id| !its_links.contains(id));

    for to in others.into_iter().take(helpers).chain([member]) {
        cx.send(to, Message::Ping { member, asker: members.me() });
    }
}

/// Answers for this node, which shows the asker that it is not cut off, and passes the ping on.
pub(crate) fn answer_ping(
    from: NodeId,
    member: NodeId,
    asker: NodeId,
    shared: &Shared,
    cx: &mut Cx<'_>,
) {
    let me = shared.own.node;
    cx.send(from, Message::Ack { member: me, asker });

    if member != me && from == asker && shared.neighbors.is_active(member) {
        cx.send(member, Message::Ping { member, asker });
    }
}

/// Passes the answer of a member on to the node that this one has pinged it for.
pub(crate) fn relay_ack(
    from: NodeId,
    member: NodeId,
    asker: NodeId,
    shared: &Shared,
    cx: &mut Cx<'_>,
) {
    if from == member && shared.neighbors.is_active(asker) {
        cx.send(asker, Message::Ack { member, asker });
    }
}
