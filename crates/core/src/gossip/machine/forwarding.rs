//! How rumors are forwarded: along a tree, to random neighbours, or by their origin alone.

use super::{Cx, Gossip, arm, send};
use crate::{
    gossip::{
        Message, Origin, Rumor, Strategy, Timer, missing::Overdue, neighbors::NeighborTable,
        store::Store, types::fraction,
    },
    id::NodeId,
    mutation::Mutation,
};
use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;

/// How long new rumors are collected before they are announced on lazy links. This delays only
/// repairs. By then, most rumors have arrived from both ends of a link and need no announcement.
const ANNOUNCE_AFTER: Duration = Duration::from_millis(20);

impl Gossip {
    /// Forwards a rumor that is new here, or was published here.
    pub(super) fn forward(&mut self, rumor: &Rumor, level: u8, cx: &mut Cx<'_>) {
        let is_record = rumor.sequence == 0;
        match self.config.strategy {
            Strategy::Tree if self.members.is_some() => self.delegate(rumor, level, cx),
            Strategy::Tree => {
                if !is_record {
                    self.pruning.count(cx.now());
                }
                self.push(rumor, cx);
                self.announce(rumor.origin, false, cx);
            }
            // A record is sent ahead of each rumor that needs it, so it is never hot.
            Strategy::Rumor { .. } if is_record => self.announce(rumor.origin, true, cx),
            Strategy::Rumor { .. } => {
                self.hot.add(rumor.origin, rumor.sequence, &mut self.store);
                self.arm_round(cx);
            }
            Strategy::Direct if rumor.origin == self.own => self.push(rumor, cx),
            Strategy::Direct => {}
        }
    }

    pub(super) fn on_duplicate(&mut self, from: NodeId, rumor: &Rumor, level: u8, cx: &mut Cx<'_>) {
        self.duplicates.add();
        let (origin, sequence) = (rumor.origin, rumor.sequence);
        let retained = self.store.get_mut(origin, sequence);
        if let Some(retained) = retained.filter(|retained| level < retained.level) {
            // The first copy came by repair or a wrong table, and covered fewer members.
            retained.level = level;
            return self.forward(rumor, level, cx);
        }
        let retained = self.store.get(origin, sequence);
        if retained.is_some_and(|retained| retained.asked.contains(&from)) {
            if self.missing.on_answer(from, None, rumor.payload_bytes(), cx.now()) {
                self.arm_want(cx);
            }
            if self.config.strategy == Strategy::Tree {
                return; // A requested copy says nothing about the tree.
            }
        }
        match self.config.strategy {
            Strategy::Tree if self.members.is_some() => {}
            Strategy::Tree => self.on_second_push(from, origin, sequence, cx),
            Strategy::Rumor { .. } if sequence == 0 => {} // Records are never hot.
            // Even if it was requested: the neighbour may be pushing it as well.
            Strategy::Rumor { .. } => cx.send(from, Message::Known { origin, sequence }),
            Strategy::Direct => {}
        }
    }

    /// Whether the links of this node form a tree.
    pub(super) fn has_tree(&self) -> bool {
        self.config.strategy == Strategy::Tree && self.members.is_none()
    }

    pub(super) fn set_eager(&mut self, peer: NodeId, is_eager: bool) {
        let has_tree = self.has_tree();
        if let Some(neighbor) = self.neighbors.get_mut(peer).filter(|_| has_tree) {
            neighbor.is_eager = is_eager;
        }
    }

    /// A second copy shows a cycle, so its link leaves the tree (Plumtree, algorithm 1). The
    /// conditions keep nodes from cutting one cycle in several places when there are many senders.
    fn on_second_push(&mut self, from: NodeId, origin: Origin, sequence: u64, cx: &mut Cx<'_>) {
        let Some(retained) = self.store.get_mut(origin, sequence) else { return };
        if let Some(overdue) = retained.overdue.take() {
            // The first copy was requested too early. This one came by the tree.
            retained.from = Some(from);
            return self.on_late_push(overdue, from, cx);
        }
        // The network has duplicated the message, or it is a record, which spreads by repair.
        let first = retained.from;
        if first == Some(from) || sequence == 0 {
            return;
        }
        // If the link of the first copy has left the tree, this one is needed.
        let is_eager = |peer| self.neighbors.get(peer).is_some_and(|neighbor| neighbor.is_eager);
        if self.pruning.contains(origin, sequence, cx.now()) && first.is_none_or(is_eager) {
            self.prune(from, cx);
        }
    }

    /// An overdue rumor has arrived over the tree after all. The timeout was too short, so it
    /// grows. The link that was grafted for the rumor would form a cycle, so it is pruned.
    pub(super) fn on_late_push(&mut self, overdue: Overdue, from: NodeId, cx: &mut Cx<'_>) {
        self.missing.measure_push(cx.now().since(overdue.since));
        if let Some(grafted) = overdue.grafted.filter(|grafted| *grafted != from) {
            self.prune(grafted, cx);
        }
    }

    fn prune(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        if self.neighbors.is_active(peer) {
            self.set_eager(peer, false);
            cx.send(peer, Message::Prune);
        }
    }

    /// Sends a rumor to all eager neighbours that may not have it.
    fn push(&mut self, rumor: &Rumor, cx: &mut Cx<'_>) {
        let eager = self.neighbors.active().filter(|(_, neighbor)| neighbor.is_eager);
        let to = eager.filter(|(_, neighbor)| !neighbor.has_rumor(rumor.origin, rumor.sequence));
        let to: Vec<NodeId> = to.map(|(peer, _)| peer).collect();
        send_record(&to, rumor.origin, &mut self.neighbors, &self.store, cx);
        if rumor.sequence > 0 {
            send(&to, Message::Rumor(rumor.forwarded()), cx);
        }
    }

    /// Pushes the hot rumors to a random neighbour.
    pub(super) fn on_round(&mut self, cx: &mut Cx<'_>) {
        self.is_round_set = false;
        let Strategy::Rumor { k } = self.config.strategy else { return };
        let active: Vec<NodeId> = self.neighbors.active_ids().collect();
        if active.is_empty() {
            return; // The next neighbour sets the timer again.
        }
        let peer = active[cx.random_below(active.len() as u64) as usize];
        self.hot.push_round(k, &mut self.store, |rumor, store| {
            send_record(&[peer], rumor.origin, &mut self.neighbors, store, cx);
            cx.send(peer, Message::Rumor(rumor.forwarded()));
        });
        self.arm_round(cx);
    }

    pub(super) fn arm_round(&mut self, cx: &mut Cx<'_>) {
        if !self.hot.is_empty() && !self.is_round_set && !self.neighbors.is_alone() {
            self.is_round_set = true;
            cx.set_timer(Timer::Round, self.config.round);
        }
    }

    /// The neighbour already knew a pushed rumor. This node stops pushing it with probability 1/k
    /// (Demers et al. 1987, section 1.4, "feedback" and "coin").
    pub(super) fn on_known(
        &mut self,
        from: NodeId,
        origin: Origin,
        sequence: u64,
        cx: &mut Cx<'_>,
    ) {
        if !self.store.knows(origin, sequence) {
            return self.ignored.add();
        }
        self.note_has(from, origin, sequence);
        let Strategy::Rumor { k } = self.config.strategy else { return };
        let (numerator, denominator) = fraction(k);
        if cx.random_below(numerator.into()) < denominator.into() {
            self.store.cool_off(origin, sequence);
        }
    }

    /// Schedules an announcement. Repaired rumors are announced to all neighbours, not pushed: most
    /// that miss them are requesting them elsewhere, so a push would create duplicates.
    pub(super) fn announce(&mut self, origin: Origin, is_repaired: bool, cx: &mut Cx<'_>) {
        *self.news.entry(origin).or_default() |= is_repaired;
        let after = if is_repaired { Duration::ZERO } else { ANNOUNCE_AFTER };
        arm(Timer::Flush, &mut self.flush_at, cx.now() + after, cx);
    }

    /// Sends the announcements to the neighbours that may not have the rumors.
    pub(super) fn on_flush(&mut self, cx: &mut Cx<'_>) {
        self.flush_at = None;
        let news = core::mem::take(&mut self.news);
        // Neighbours that get the same announcements share one message.
        let mut digests: BTreeMap<Vec<Origin>, Vec<NodeId>> = BTreeMap::new();
        for (peer, neighbor) in self.neighbors.active() {
            let is_behind = |origin| {
                self.store.known(origin).is_some_and(|known| !neighbor.has_all(origin, known))
            };
            let needed = news.iter().filter(|(origin, is_repaired)| {
                (**is_repaired || !neighbor.is_eager) && is_behind(**origin)
            });
            digests.entry(needed.map(|(origin, _)| *origin).collect()).or_default().push(peer);
        }
        for (origins, peers) in digests {
            let stream = |origin| Some((origin, self.store.known(origin)?));
            Self::send_digest(&peers, origins.into_iter().filter_map(stream), false, cx);
        }
    }
}

/// Sends the record of a stream to the peers that may not have it, ahead of a rumor. They cannot
/// deliver the rumor without the record, and the origin may be gone when they ask for it.
fn send_record(
    to: &[NodeId],
    origin: Origin,
    neighbors: &mut NeighborTable,
    store: &Store,
    cx: &mut Cx<'_>,
) {
    let needs_it = |peer: &NodeId| neighbors.get(*peer).is_some_and(|it| it.needs_record(origin));
    let to: Vec<NodeId> = to.iter().copied().filter(needs_it).collect();
    if to.is_empty() || cx.has(Mutation::RecordsStayAtHome) {
        return;
    }
    let Some(record) = store.get(origin, 0) else { return };
    for peer in &to {
        neighbors.get_mut(*peer).expect("it was just found").records_sent.insert(origin);
    }
    send(&to, Message::Rumor(record.rumor.forwarded()), cx);
}
