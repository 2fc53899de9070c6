//! The basic steps of a member: queries of its state, saving the record, and sending beats.

use super::{
    attachment::Attachment,
    connectivity::Connectivity,
    joiners::Joiners,
    next_view::NextView,
    pace::Paces,
    paxos::{Paxos, Proposer},
    state::{Cx, Ending, Local, MemberState},
    types::{Body, Event, Message},
};
use crate::{
    id::NodeId,
    mutation::Mutation,
    time::Time,
    view::{
        MEMBERS_MAX, POSITIONS_AHEAD, Record, Value, View,
        positions::{all, contains, each},
    },
};
use alloc::{collections::BTreeSet, vec::Vec};

/// How long members wait for a newcomer to catch up, as a multiple of the patience (V4).
const CATCH_UP_WAIT: u32 = 16;

impl MemberState {
    /// Begins a view. The other members count as reachable for the time of the patience.
    pub(super) fn new(installed: Value, me: usize, node: &mut Local, now: Time) -> Self {
        let view = &installed.view;
        let patience = node.config.patience;
        let peers = view.peers(node.id);
        node.links.expect(&peers, now + patience);

        Self {
            group_id: node.group_id,
            me,
            peers,
            mute: false,
            ceiling: installed.order.position + POSITIONS_AHEAD,
            silent: installed.order.position == 0,
            stopped: None,
            catch_up_until: now + patience * CATCH_UP_WAIT,
            paxos: Paxos::default(),
            connectivity: Connectivity::new(view, me, now + patience),
            paces: Paces::new(view),
            joiners: Joiners::new(view, me),
            ending: Ending::default(),
            attachment: Attachment::default(),
            excludes_old_nodes: false,
            notified: BTreeSet::new(),
            installed,
        }
    }

    pub(super) fn view(&self) -> &View {
        &self.installed.view
    }

    pub(super) fn all(&self) -> u64 {
        all(self.view().len())
    }

    pub(super) fn id(&self, position: usize) -> NodeId {
        self.view().members[position].id
    }

    /// The position of another member.
    pub(super) fn peer_position(&self, peer: NodeId) -> Option<usize> {
        self.view().position(peer).filter(|position| *position != self.me)
    }

    /// Whether the lock and the total order are frozen (V2).
    pub(super) fn is_wedged(&self) -> bool {
        self.mute || self.paxos.promised.is_some() || self.paxos.decided().is_some()
    }

    /// Whether this instance replaces an earlier one that stored the total order (T9).
    pub(super) fn has_stored_order(&self) -> bool {
        self.mute && self.ending.report.as_ref().is_some_and(|report| report.order.is_some())
    }

    /// Whether every member has reported in this view that it has caught up (V4).
    pub(super) fn is_complete(&self) -> bool {
        self.paces.behind() == 0 && !self.connectivity.reported.contains(&None)
    }

    /// Whether these members can decide the end of the view.
    pub(super) fn decides(&self, members: u64, cx: &Cx<'_>) -> bool {
        // Any two quorums must share a member (V1). If any half could decide, a partition of four
        // members would let A and B install one successor, and C and D another. Only one half
        // contains the first member, so that half may decide.
        let is_half = 2 * members.count_ones() as usize >= self.view().len();
        self.view().is_quorum(members) || (is_half && cx.has(Mutation::HalfDecides))
    }

    /// The reachable members, including this one.
    pub(super) fn heard(&self, node: &Local) -> u64 {
        self.connectivity.heard(self.view(), &node.links)
    }

    /// Whether this member stays, and there is one that none of those who stay can hear.
    pub(super) fn has_lost_member(&self, node: &Local) -> bool {
        let keep = self.keep(node);
        let reports = each(keep & !(1 << self.me)).map(|p| self.connectivity.reported[p]);
        let heard = reports.flatten().fold(self.heard(node), |heard, hears| heard | hears);

        contains(keep, self.me) && self.all() & !heard != 0
    }

    /// The members to keep in the next view: those that can hear each other. Slow ones are left out
    /// if the rest is a quorum (V11).
    pub(super) fn keep(&self, node: &Local) -> u64 {
        self.keep_without(self.paces.slow, node)
    }

    pub(super) fn keep_without(&self, slow: u64, node: &Local) -> u64 {
        let heard = self.heard(node);
        let without_slow = self.connectivity.fully_connected(heard, self.all() & !slow);

        if slow == 0 || self.view().is_quorum(without_slow) {
            without_slow
        } else {
            self.connectivity.fully_connected(heard, self.all())
        }
    }

    /// Returns the input for computing view `number`, without joiners and leavers.
    pub(super) fn next_view<'a>(
        &'a self,
        proposer: &'a Proposer,
        number: u64,
        node: &'a Local,
    ) -> NextView<'a> {
        NextView {
            group_id: self.group_id,
            instance: node.config.life,
            number,
            installed: &self.installed,
            me: self.me,
            reports: proposer.reports(self.view()),
            keep: self.all(),
            leavers: 0,
            joiners: Vec::new(),
            holds: &self.attachment.table,
            places: &node.places,
        }
    }

    /// A message about this view.
    pub(super) fn message(&self, body: Body) -> Message {
        Message { cluster: self.group_id, view: self.view().number, body }
    }

    pub(super) fn send(&self, to: usize, body: Body, cx: &mut Cx<'_>) {
        cx.send(self.id(to), self.message(body));
    }

    pub(super) fn save(&self, node: &mut Local, cx: &mut Cx<'_>) {
        let record = Record {
            cluster: self.group_id,
            lives: node.instances(),
            installed: self.installed.clone(),
            promised: self.paxos.promised,
            accepted: self.paxos.accepted.clone(),
            ceiling: if self.silent { 0 } else { self.ceiling },
            stopped: self.stopped.clone(),
        };

        cx.save(record.clone());
        node.saved = Some(record.into());
    }

    /// Saves a higher ceiling before the current one is reached (V5).
    pub(super) fn on_raise(&mut self, position: u64, node: &mut Local, cx: &mut Cx<'_>) {
        self.ceiling = self.ceiling.max(position + POSITIONS_AHEAD);
        self.silent = false;
        self.save(node, cx);
    }

    /// Stops the last member. Saves the state of the total order, so a restart loses nothing (V5).
    pub(super) fn stop(&mut self, node: &mut Local, cx: &mut Cx<'_>) {
        // `Command::Report` answers the event immediately.
        let Some(report) = &self.ending.report else { return cx.emit(Event::Wedged) };

        self.stopped = report.order.clone();
        self.save(node, cx);
        node.finish_leaving(cx);
    }

    pub(super) fn beat(&self, node: &Local) -> Message {
        self.message(Body::Beat {
            hears: self.heard(node),
            joiners: self.joiners.asking.values().map(|joiner| joiner.instance).collect(),
            wedged: self.is_wedged().then(|| self.paxos.promised.unwrap_or_default()),
            pace: self.paces.reported[self.me],
        })
    }

    /// Sends a beat to all members. Without a quorum, it also goes to all other reachable nodes:
    /// the group may have continued with them (V10).
    pub(super) fn send_beats(&mut self, node: &Local, cx: &mut Cx<'_>) {
        self.connectivity.reported[self.me] = Some(self.heard(node));
        cx.send_many(&self.peers, self.beat(node));

        if !node.quorum || self.mute {
            let others = node.links.trusted.iter().filter(|peer| !self.peers.contains(peer));
            cx.send_many(&others.copied().collect(), self.beat(node));
        }
    }

    /// Handles a message of another view, or of this one while this member is wedged (V1, V10).
    pub(super) fn on_view_mismatch(
        &mut self,
        from: NodeId,
        view: u64,
        node: &mut Local,
        cx: &mut Cx<'_>,
    ) {
        // Each peer gets at most one answer between two beats.
        if self.notified.len() >= 2 * MEMBERS_MAX || !self.notified.insert(from) {
            return;
        }

        let is_member = self.view().position(from).is_some();
        if view < self.view().number {
            cx.send(from, node.decided(&self.installed));
            // The peer will want to rejoin, unless it is leaving itself.
            if !node.last_leavers.contains(&from) {
                node.await_return(from, cx.now());
            }
        } else if is_member && view > self.view().number {
            cx.send(from, self.message(Body::Ask));
        } else if is_member && self.is_wedged() {
            cx.send(from, self.beat(node));
        }
    }
}
