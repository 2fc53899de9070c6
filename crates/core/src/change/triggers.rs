//! Decides when a member starts a ballot (V10). Safety does not depend on this file.

use super::{
    joiners::Joiner,
    next_view::number_towards,
    paxos::{Phase, Proposer},
    state::{Cx, Forcing, Local, MemberState},
    types::{Body, Event, ForceError, JoinRefusal, Timer},
};
use crate::{
    id::Name,
    multicast::Pace,
    mutation::Mutation,
    time::Time,
    view::positions::{contains, each},
    view::{Ballot, MEMBERS_MAX},
};
use core::{mem::replace, time::Duration};

/// The largest number of times that the wait for the next ballot doubles.
const DOUBLINGS_MAX: u32 = 4;
/// The time limit of a recovery as a multiple of the patience. Another ballot may come first.
const FORCE_TRIES: u32 = 3;
/// A joiner is forgotten after it has missed this number of repetitions.
const JOIN_REPEATS: u32 = 8;

impl MemberState {
    /// Starts or continues a ballot if the view must end and it is this member's turn.
    pub(super) fn check_view(&mut self, node: &mut Local, cx: &mut Cx<'_>) {
        self.update_quorum(node, cx);

        if self.paxos.decided().is_some() {
            return;
        }
        if self.paxos.proposer.is_some() {
            self.check_promises(node, cx);
            return;
        }

        let keep = self.keep(node);
        self.ending.is_postponed =
            self.awaits_transfers(keep) && self.needs_change(keep, node, cx.now());

        // A wedged member starts ballots too (V10). Suppose A sends `Prepare` and crashes. B and C
        // have promised, and only a new view unfreezes them (V2). If they left the change to A, the
        // group would stop although it has a quorum.
        if !self.may_start(keep, node, cx) || (cx.has(Mutation::NobodyDrives) && self.is_wedged()) {
            self.ending.turn = None;
            return;
        }

        // The first member starts at once, unless another is proposing.
        let rank = self.rank(keep, node);
        if rank == 0 && !self.is_other_proposing(keep) && self.ending.failures == 0 {
            self.start_ballot(node, cx);
        } else if self.ending.turn.is_none() {
            self.wait_for_turn(rank, node.config.patience, cx);
        }
    }

    /// Counts the members of `keep` whose turn comes first. A running member does not count restarted ones: they
    /// wait before they propose, and no hold can be renewed meanwhile. Excluded members do not know that the view must end.
    fn rank(&self, keep: u64, node: &Local) -> u32 {
        let skipped = if self.mute { 0 } else { self.ending.restarted };
        let proposers = keep & !skipped & !self.excluded(node);

        // Late members come last (V16). Each step of their ballots could wait for a stall, or for a lost packet.
        // Suppose A becomes late after its link to B has broken. B cannot know that, and expects to be removed itself.
        // So C, which hears both, does not wait for B.
        let late = self.connectivity.late;
        let turn = |member: usize| {
            let misses_late =
                self.connectivity.reported[member].is_some_and(|hears| late & !hears != 0);
            (contains(late, member), misses_late, member)
        };
        each(proposers).filter(|member| turn(*member) < turn(self.me)).count() as u32
    }

    /// Reports when this member loses or regains its quorum.
    fn update_quorum(&mut self, node: &mut Local, cx: &mut Cx<'_>) {
        let voters = self.connectivity.update_voters(self.heard(node)) | self.heard_witness();
        let has_quorum = self.quorum().is_reached(voters);
        if node.quorum != has_quorum {
            node.quorum = has_quorum;
            cx.emit(Event::Quorum { regained: has_quorum });
        }
    }

    /// Whether the largest known ballot belongs to another one of these members.
    fn is_other_proposing(&self, keep: u64) -> bool {
        let largest = self.paxos.largest;
        let owner = usize::from(largest.by);
        largest.round > 0 && owner != self.me && contains(keep, owner)
    }

    /// Lets the member of rank i wait i times the patience. Each failed ballot doubles the wait.
    fn wait_for_turn(&mut self, rank: u32, patience: Duration, cx: &mut Cx<'_>) {
        let span = patience * rank.max(1) * (1 << self.ending.failures.min(DOUBLINGS_MAX));
        let jitter = Duration::from_nanos(cx.random_below(patience.as_nanos() as u64 / 2 + 1));

        cx.set_timer(Timer::Patience, span + jitter);
        self.ending.turn = Some(cx.now() + span + jitter);
    }

    /// Whether this member may start a ballot, given the members that would remain.
    ///
    /// A restarted member first waits for the beats of the others, even if it is a quorum by
    /// itself: its record may be an old copy (V6). It stays passive if its group was replaced (V9,
    /// V12).
    fn may_start(&self, keep: u64, node: &Local, cx: &Cx<'_>) -> bool {
        if cx.now() < node.places.keeps_view_until && self.ending.leavers == 0 {
            return false;
        }

        let is_replaced = node.replaced || node.superseded == Some(self.group_id);
        let waits = self.mute && (self.connectivity.beats_due.is_some() || is_replaced);

        let is_ready = contains(keep, self.me) && !waits && !self.awaits_transfers(keep);
        is_ready
            && self.decides(keep | self.heard_witness(), cx)
            && self.needs_change(keep, node, cx.now())
    }

    /// Whether the first ballot waits for messages in transit. The members would have to fetch them
    /// before the next view, and a wedged member cannot renew its lease (H6). A renewal against
    /// another branch does not wait: the others do not know of it, and would keep sending.
    pub(super) fn awaits_transfers(&self, keep: u64) -> bool {
        let is_first = self.paxos.largest.round == 0 && self.ending.rival_view == 0;
        is_first && self.paces.loading() & keep != 0
    }

    /// Whether the view must end. A change removes members that are behind (V4), so joiners wait
    /// for earlier newcomers to catch up, and members do not leave the group to newcomers alone.
    fn needs_change(&self, keep: u64, node: &Local, now: Time) -> bool {
        let has_lost_voter = keep != self.all() || self.has_lost_witness(node);
        if self.is_wedged() || self.ending.is_due || has_lost_voter {
            return true;
        }

        let behind = self.paces.behind();
        let incomplete = self.incomplete(node);
        let staying = keep & !self.ending.leavers;
        let heirs = if staying == 0 { keep } else { staying & !behind };
        if self.ending.leavers != 0 && heirs & !incomplete != 0 {
            return true;
        }

        // Further newcomers could form a quorum that has to wait for a complete member (V17).
        let complete = (self.all() & !incomplete).count_ones() as usize;
        let is_scarce = complete < self.view().majority() && now < self.catch_up_until;
        let awaited = if is_scarce { behind | incomplete } else { behind };

        // An unfit newcomer may never catch up (W6).
        awaited & !self.paces.unfit() == 0 && !self.admitted(keep, node).is_empty()
    }

    pub(super) fn on_patience(&mut self, node: &mut Local, cx: &mut Cx<'_>) {
        if self.peers.is_empty() {
            self.continue_leaving(node, cx);
        }

        if let Some(forcing) = self.ending.forcing {
            self.retry_force(forcing, node, cx);
        } else if let Some(proposer) = &mut self.paxos.proposer {
            if proposer.phase == Phase::Gathering {
                // The holders of the missing messages are gone. A new ballot asks the others.
                self.give_up_ballot(node, cx);
            } else {
                proposer.is_overdue = true;
                self.check_promises(node, cx);
            }
        } else if self.ending.turn.is_some_and(|turn| turn <= cx.now()) {
            self.ending.turn = None;
            if self.paxos.decided().is_none() && self.may_start(self.keep(node), node, cx) {
                self.start_ballot(node, cx);
            }
        }
    }

    /// Starts another ballot for a recovery, or refuses the recovery once its time is over.
    fn retry_force(&mut self, forcing: Forcing, node: &mut Local, cx: &mut Cx<'_>) {
        if cx.now() < forcing.deadline {
            self.start_ballot(node, cx);
        } else {
            let promised = self.paxos.proposer.as_ref().map_or(1 << self.me, Proposer::promised);
            let unanswered = self.names(!promised & !forcing.dead);
            self.refuse_force(ForceError::Unanswered(unanswered), node, cx);
        }
    }

    pub(super) fn on_refused(&mut self, promised: Ballot, node: &mut Local, cx: &mut Cx<'_>) {
        self.paxos.note(promised);
        if self.paxos.proposer.as_ref().is_some_and(|proposer| promised > proposer.ballot) {
            self.give_up_ballot(node, cx);
        }
    }

    fn give_up_ballot(&mut self, node: &mut Local, cx: &mut Cx<'_>) {
        self.paxos.abort();
        self.ending.turn = None;
        self.ending.failures += 1;

        if self.ending.forcing.is_some() {
            // The owner of the larger ballot may never return.
            self.start_ballot(node, cx);
        } else {
            self.check_view(node, cx);
        }
    }

    /// Repeats unanswered requests. Only a refusal leads to a larger ballot.
    pub(super) fn on_repeat(&self, node: &mut Local, cx: &mut Cx<'_>) {
        if let Some(proposer) = &self.paxos.proposer {
            for to in each(self.asked(node)) {
                if let Some(body) = proposer.unanswered(to) {
                    self.send(to, body, cx);
                }
            }
        }

        let leaves = node.asks_to_leave() && !self.peers.is_empty();
        if leaves {
            cx.send_many(&self.peers, self.message(Body::Leave));
        }

        if leaves || self.paxos.proposer.is_some() {
            node.repeat_later(cx);
        }
    }

    pub(super) fn on_links_changed(&mut self, node: &mut Local, cx: &mut Cx<'_>) {
        if self.connectivity.reported[self.me] != Some(self.heard(node)) {
            self.send_beats(node, cx);
        }
        self.check_view(node, cx);
    }

    pub(super) fn on_beat_due(&mut self, node: &mut Local, cx: &mut Cx<'_>) {
        self.notified.clear();
        self.connectivity.begin_interval();
        self.joiners.on_beat_due(node.config.repeat * JOIN_REPEATS, cx.now());

        // A wedged member no longer observes the others, so it keeps its last result.
        if !self.is_wedged() {
            self.paces.update(&self.installed.view, self.heard(node));
        }

        self.send_beats(node, cx);
        self.check_view(node, cx);
    }

    pub(super) fn on_beat(
        &mut self,
        from: usize,
        hears: u64,
        wedged: Option<Ballot>,
        node: &mut Local,
        cx: &mut Cx<'_>,
    ) {
        if let Some(ballot) = wedged {
            self.ending.is_due = true;
            self.paxos.note(ballot);
            if ballot.round == 0 {
                self.ending.restarted |= 1 << from;
            }
        }

        if self.connectivity.on_beat(from, hears) {
            // The peer has missed the beats before it installed the view, and needs one in time.
            cx.send(self.id(from), self.beat(node));
        }

        self.check_view(node, cx);
    }

    pub(super) fn on_pace(&mut self, mut pace: Pace, node: &mut Local, cx: &mut Cx<'_>) {
        pace.accused |= self.paces.accused_unfit;
        pace.behind &= cx.now() < self.catch_up_until;
        if self.is_wedged() {
            return;
        }

        let before = replace(&mut self.paces.reported[self.me], pace);
        if before.behind != pace.behind || before.is_loading() != pace.is_loading() {
            self.send_beats(node, cx);
            self.check_view(node, cx);
        }
    }

    /// Ends the view to get larger fences (H10), above those of `rival_view` if possible (V12).
    /// This member does not wait for its turn, because the others may not know of the need.
    pub(super) fn on_renew(&mut self, rival_view: u64, node: &mut Local, cx: &mut Cx<'_>) {
        if number_towards(self.view(), rival_view).is_none() {
            return;
        }

        self.ending.rival_view = self.ending.rival_view.max(rival_view);
        let was_due = replace(&mut self.ending.is_due, true);
        // Slow transfers may have delayed the first request. The turn of this member can be a minute away.
        let was_delayed = self.ending.rival_view == 0 && self.paxos.largest.round == 0;
        if (!was_due || was_delayed) && self.may_start(self.keep(node), node, cx) {
            self.start_ballot(node, cx);
        }
    }

    pub(super) fn on_force(
        &mut self,
        names: &[Name],
        least: u64,
        node: &mut Local,
        cx: &mut Cx<'_>,
    ) {
        match self.declared_dead(names, least, node) {
            Ok(dead) => {
                let deadline = cx.now() + node.config.patience * FORCE_TRIES;
                self.ending.forcing = Some(Forcing { dead, least, deadline });
                self.start_ballot(node, cx);
            }
            Err(error) => cx.emit(Event::ForceRefused(error)),
        }
    }

    pub(super) fn on_join(&mut self, mut joiner: Joiner, node: &mut Local, cx: &mut Cx<'_>) {
        let id = joiner.name.id();
        if self.view().position_of(id, joiner.instance).is_some() {
            // The joiner has missed the view that admitted it.
            return cx.send(id, node.decided(&self.installed));
        }

        // Before the last member leaves, it admits even a slow instance: nobody else could (V11).
        let is_last = node.leaves() && self.peers.is_empty();
        if !is_last && node.evictions.waiting(cx.now()).any(|slow| slow == joiner.instance) {
            return;
        }

        if let Some(position) = self.view().position(id) {
            // V7: a link names the instances at both ends, so the listed instance has ended. After
            // an immediate restart, no member has noticed that.
            self.connectivity.on_ended(position);
        } else if self.view().len() >= MEMBERS_MAX {
            return cx.send(id, self.message(Body::JoinRefused { reason: JoinRefusal::Full }));
        }

        let first = self.joiners.find(id, joiner.instance).map(|before| before.first);
        joiner.first = first.unwrap_or(joiner.first);
        if joiner.last.since(joiner.first) >= node.config.patience
            && let Some(reason) = self.joiners.missing_link(self.view(), self.keep(node), &joiner)
        {
            cx.send(id, self.message(Body::JoinRefused { reason }));
        }

        let is_kept = self.joiners.add(joiner);
        if is_kept && first.is_none() {
            self.send_beats(node, cx);
        }
        self.check_view(node, cx);
    }

    /// If this node leaves, asks to be left out of the next view. The last member stops instead,
    /// unless another node would be left without a group.
    pub(super) fn continue_leaving(&mut self, node: &mut Local, cx: &mut Cx<'_>) {
        if !node.asks_to_leave() {
            return;
        }

        let mut joiners = self.joiners.asking.values();
        let has_successor = joiners.any(|joiner| node.places.accepts_successor(joiner.instance));

        if !self.peers.is_empty() {
            cx.send_many(&self.peers, self.message(Body::Leave));
            node.repeat_later(cx);
            self.on_leave(self.me, node, cx);
        } else if has_successor || cx.now() < node.lingers_until() {
            cx.set_timer(Timer::Patience, node.config.patience);
        } else {
            self.stop(node, cx);
        }
    }

    pub(super) fn on_leave(&mut self, member: usize, node: &mut Local, cx: &mut Cx<'_>) {
        self.ending.leavers |= 1 << member;
        self.check_view(node, cx);
    }
}
