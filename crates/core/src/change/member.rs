//! The basic steps of a member: queries of its state, saving the record, and sending beats.

use super::{
    attachment::Attachment,
    connectivity::Connectivity,
    joiners::Joiners,
    next_view::NextView,
    pace::Paces,
    paxos::{Paxos, Proposer},
    state::{Cx, Ending, Local, MemberState},
    suspects::{Suspects, keeps_suspects},
    types::{Body, Event, Message},
};
use crate::{
    id::NodeId,
    mutation::{Mutation, RestartMutation},
    roles::Absent,
    time::Time,
    view::{
        MEMBERS_MAX, POSITIONS_AHEAD, Record, Value, View,
        positions::{all, contains, each, select},
        quorum::{Quorum, WITNESS},
    },
};
use alloc::{collections::BTreeSet, sync::Arc, vec::Vec};

/// How long members wait for a newcomer to catch up, as a multiple of the patience (V4).
const CATCH_UP_WAIT: u32 = 16;

impl MemberState {
    /// Begins a view. The other members count as reachable for the time of the patience.
    pub(super) fn new(installed: Value, me: usize, node: &mut Local, now: Time) -> Self {
        let view = &installed.view;
        let patience = node.config.patience;
        let peers = view.peers(node.id);
        node.links.expect(&peers, now + patience);
        let suspects = keeps_suspects(node.config.life).then(|| Suspects::of(&installed));

        let mut connectivity = Connectivity::new(view, me, now + patience);
        connectivity.set_late(me, node.is_late);

        Self {
            group_id: node.group_id,
            me,
            peers,
            absent: Absent::of(&installed),
            suspects: suspects.unwrap_or_default(),
            is_second_copy: false,
            mute: false,
            ceiling: installed.order.position + POSITIONS_AHEAD,
            silent: installed.order.position == 0,
            stopped: None,
            catch_up_until: now + patience * CATCH_UP_WAIT,
            paxos: Paxos::default(),
            connectivity,
            paces: Paces::new(view),
            joiners: Joiners::new(view, me),
            ending: Ending::default(),
            attachment: Attachment::default(),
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

    /// The member or the witness at a position.
    pub(super) fn id(&self, position: usize) -> NodeId {
        match self.witness() {
            Some(witness) if position == WITNESS => witness,
            _ => self.view().members[position].id,
        }
    }

    pub(super) fn witness(&self) -> Option<NodeId> {
        self.absent.witness().map(|witness| witness.name.id())
    }

    pub(super) fn quorum(&self) -> Quorum {
        Quorum::new(self.view().len(), self.absent.has_witness)
    }

    /// The set with the witness, or the empty one if the view has none.
    pub(super) fn witness_set(&self) -> u64 {
        u64::from(self.absent.has_witness) << WITNESS
    }

    /// The set with the witness, if it has answered recently. A link is not enough: a node with a new disk never votes.
    pub(super) fn heard_witness(&self) -> u64 {
        self.witness_set() & self.connectivity.recent()
    }

    /// Whether the witness is out of reach, and could not vote after a restart (W7).
    pub(super) fn has_lost_witness(&self, node: &Local) -> bool {
        self.witness().is_some_and(|witness| !node.links.trusted.contains(&witness))
            && self.heard_witness() == 0
            && self.absent.candidate(self.view()).is_none()
    }

    /// The set with the witness, if the ballot of this member may need it. Otherwise it is spared the saves, which would
    /// delay a witness that is about to join, and block one with a slow disk. A recovery always waits for its promise.
    pub(super) fn asked_witness(&self, node: &Local) -> u64 {
        let both_stay = self.keep(node) & !self.ending.leavers == self.all();
        let is_overdue = self.paxos.proposer.as_ref().is_some_and(|proposer| proposer.is_overdue);

        let is_needless = both_stay && !is_overdue && self.ending.failures == 0;
        if is_needless && self.ending.forcing.is_none() { 0 } else { self.witness_set() }
    }

    /// The other voters that get the requests of this member's ballot.
    pub(super) fn asked(&self, node: &Local) -> u64 {
        (self.all() | self.asked_witness(node)) & !(1 << self.me)
    }

    pub(super) fn ids(&self, positions: u64) -> Arc<[NodeId]> {
        each(positions).map(|position| self.id(position)).collect()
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
    pub(super) fn has_caught_up(&self) -> bool {
        self.caught_up() == self.all()
    }

    /// The members that have reported that.
    pub(super) fn caught_up(&self) -> u64 {
        select(self.all() & !self.paces.behind(), |p| self.connectivity.reported[p].is_some())
    }

    /// Whether these voters can decide the end of the view.
    pub(super) fn decides(&self, voters: u64, cx: &Cx<'_>) -> bool {
        // Any two quorums must share a member (V1). If any half could decide, a partition of four
        // members would let A and B install one successor, and C and D another. Only one half
        // contains the first member, so that half may decide.
        let is_half = 2 * voters.count_ones() as usize >= self.view().len();

        // A witness ends that rule (W1). Otherwise A could decide alone, while B decides with the witness.
        let wins_tie = self.view().is_quorum(voters & self.all());
        self.quorum().is_reached(voters)
            || (is_half && cx.has(Mutation::HalfDecides))
            || (wins_tie && cx.omits(RestartMutation::DecidesWithoutWitness))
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
        // Suppose A stands still for five seconds. When it wakes, the beats in its queue say that B
        // does not hear it. That has just ended, but A would remove the healthy B.
        if node.waking_until.is_some() {
            return self.all();
        }

        // If the two members miss each other, each of them asks the witness. The better connected one is quicker.
        let heard = self.heard(node);
        if self.absent.has_witness {
            return self.connectivity.mutual(heard) & !self.displaced(node);
        }

        let without_slow = self.fully_connected(heard, self.all() & !slow, node);
        if slow == 0 || self.view().is_quorum(without_slow) {
            without_slow
        } else {
            self.fully_connected(heard, self.all(), node)
        }
    }

    /// Selects members that can all hear each other. Late members and suspects go first, unless that costs the majority.
    fn fully_connected(&self, heard: u64, among: u64, node: &Local) -> u64 {
        // Suppose A loses packets, and its link to B stalls. Without this, the later end would go, and that is the healthy B.
        let late = self.connectivity.late;
        let suspects = self.suspects.positions(self.view());

        let select =
            |(late, suspects)| self.connectivity.fully_connected(heard, among, late, suspects);
        let has_majority = |keep: &u64| keep.count_ones() as usize >= self.view().majority();

        let mut preferred = [(late, suspects), (0, suspects)].into_iter().map(select);
        let keep = preferred.find(has_majority).unwrap_or_else(|| select((0, 0)));

        // The next view lists a complete member anyway (V17), and would end at once if that one lacked a link.
        let incomplete = self.incomplete(node);
        let has_complete = |keep: &u64| keep & !incomplete != 0;
        if has_complete(&keep) {
            return keep;
        }
        Some(select((incomplete, 0))).filter(has_complete).filter(has_majority).unwrap_or(keep)
    }

    /// Returns the suspects for a next view that keeps these members.
    pub(super) fn next_suspects(&self, keep: u64, node: &Local) -> Suspects {
        let broken = self.connectivity.broken_link(self.heard(node), keep);

        match broken.filter(|_| keeps_suspects(node.config.life)) {
            Some(ends) => self.suspects.after(ends.map(|position| self.id(position))),
            None => self.suspects.clone(),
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
            witness: None,
            keep: self.all(),
            leavers: 0,
            unfit: 0,
            joiners: Vec::new(),
            holds: self.next_table(proposer),
            places: &node.places,
            absent: &self.absent,
            suspects: Suspects::default(),
            is_second_copy: self.is_second_copy,
            up: &node.links.trusted,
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
        let own_lateness = self.connectivity.late & 1 << self.me;

        self.message(Body::Beat {
            hears: self.heard(node) & !own_lateness,
            joiners: self.joiners.asking.values().map(|joiner| joiner.instance).collect(),
            wedged: self.is_wedged().then(|| self.paxos.promised.unwrap_or_default()),
            pace: self.paces.reported[self.me].with_incomplete(!node.is_complete()),
        })
    }

    /// Sends a beat to all voters. Without a quorum, it also goes to all other reachable nodes:
    /// the group may have continued with them (V10).
    pub(super) fn send_beats(&mut self, node: &Local, cx: &mut Cx<'_>) {
        self.connectivity.reported[self.me] = Some(self.heard(node));
        cx.send_many(&self.peers, self.beat(node));
        if let Some(witness) = self.witness() {
            cx.send(witness, self.beat(node));
        }

        if !node.quorum || self.mute {
            let votes = |peer: &NodeId| self.peers.contains(peer) || self.witness() == Some(*peer);
            let others = node.links.trusted.iter().filter(|peer| !votes(peer));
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

        let votes = self.view().position(from).is_some() || self.witness() == Some(from);
        if view < self.view().number {
            cx.send(from, node.decided(&self.installed));
            // The peer will want to rejoin, unless it is leaving itself.
            if !node.last_leavers.contains(&from) {
                node.await_return(from, cx.now());
            }
        } else if votes && view > self.view().number {
            cx.send(from, self.message(Body::Ask));
        } else if votes && self.is_wedged() {
            cx.send(from, self.beat(node));
        }
    }
}
