//! Ring discovery: the walk along the `next` pointers, and its refusals.

use super::{
    Config, Event, Message, Refusal, Start, StartError, Step, Timer, Trigger,
    state::{ABANDONED_MAX, Bootstrap, Cx, REPEAT, State},
};
use crate::{
    id::{NodeId, mix64},
    mutation::Mutation,
    view::positions::{all, each},
    view::{EPOCH_VIEWS, Member, View},
};
use alloc::{collections::BTreeSet, vec::Vec};
use core::time::Duration;

impl Bootstrap {
    /// Says yes to `start`, which leaves out `absent`. Any other walk is given up for good (V8).
    pub(super) fn say_yes(&mut self, start: Start, absent: u64, cx: &mut Cx<'_>) {
        self.save_yes(start, cx);
        self.abandon();

        // Answers to earlier questions are not fresh any more.
        self.nonce = 0;
        self.state = State::Tentative(start);
        self.absent.agreed = absent;
    }

    /// Gives up the current yes for good.
    pub(super) fn abandon(&mut self) {
        let State::Tentative(start) = self.state else { return };

        self.abandoned.push_back(start.run);
        if self.abandoned.len() > ABANDONED_MAX {
            self.abandoned.pop_front();
        }

        self.nonce = 0;
        self.state = State::Idle;
    }

    pub(super) fn on_walk(
        &mut self,
        from: NodeId,
        start: Start,
        digest: u64,
        absent: u64,
        path: Vec<Step>,
        cx: &mut Cx<'_>,
    ) {
        if digest != self.digest_without(absent) {
            // Positions mean nothing in another list. The node that forwarded the walk has the starter's list, and
            // returns the refusal.
            return cx.send(from, Message::Refuse { run: start.run, reason: Refusal::OtherList });
        }
        if !self.is_valid_walk(from, start, &path) || !self.is_majority_without(absent) {
            return;
        }
        if self.abandoned.contains(&start.run) {
            if start.index != self.me {
                self.refuse(start, Refusal::Forgotten, cx);
            }
            return;
        }

        if self.own_start() == Some(start) {
            return self.on_walk_returned(&path, cx);
        }

        match self.judge(start, absent, &path) {
            Verdict::Yes => {}
            Verdict::Ignore => return,
            Verdict::No(reason) => return self.refuse(start, reason, cx),
        }

        // A yes to another walk gives up the own one (V8, S3). Suppose B's walk has passed A and is
        // delayed on its last hop. A restarts and begins a walk, to which B says yes. If B kept its
        // own, both walks would return, and A and B would each create a first view. A walk needs
        // the yes of every other starter, so two running starters never both complete.
        let keeps_own = self.own_start().is_some() && cx.has(Mutation::YesNotKept);
        if !keeps_own && (self.wants_start || self.own_start().is_some()) {
            self.give_up(StartError::GaveWay(self.name(start.index)), cx);
            self.wants_start = false;
        }
        if self.state != State::Tentative(start) && !keeps_own {
            self.say_yes(start, absent, cx);
        }

        self.send_walk(start, absent, path, cx);
        cx.set_timer(Timer::Repeat, REPEAT);
    }

    /// Adds this node to a walk, and sends the walk to the next node.
    pub(super) fn send_walk(
        &self,
        start: Start,
        absent: u64,
        mut path: Vec<Step>,
        cx: &mut Cx<'_>,
    ) {
        let step = self.step(&path);
        path.push(step);

        let digest = self.digest_without(absent);
        let walk = match absent {
            0 => Message::Walk { start, digest, path },
            _ => Message::WalkWithout { start, digest, absent, path },
        };
        cx.send(self.id(step.next), walk);
    }

    /// The step that this node adds to the walk that it has agreed to.
    pub(super) fn step(&self, path: &[Step]) -> Step {
        let absent = self.absent.agreed;
        let next = if absent == 0 { self.next } else { self.next_without(path, absent) };
        Step { position: self.me, life: self.config.life, next }
    }

    /// The hash of the list and of the members that a walk leaves out.
    fn digest_without(&self, absent: u64) -> u64 {
        if absent == 0 { self.digest } else { mix64(self.digest ^ mix64(absent)) }
    }

    /// Whether `from` can have forwarded this walk to this node.
    fn is_valid_walk(&self, from: NodeId, start: Start, path: &[Step]) -> bool {
        let n = self.ids.len();
        let inside = |p: u16| usize::from(p) < n;
        let Some(first) = path.first() else { return false };
        let Some(last) = path.last() else { return false };
        let positions: BTreeSet<u16> = path.iter().map(|step| step.position).collect();

        path.iter().all(|step| inside(step.position) && inside(step.next))
            && positions.len() == path.len()
            && path.windows(2).all(|pair| pair[0].next == pair[1].position)
            && first.position == start.index
            && last.next == self.me
            && self.id(last.position) == from
    }

    /// Decides whether this node says yes to a walk.
    fn judge(&self, start: Start, absent: u64, path: &[Step]) -> Verdict {
        match &self.state {
            State::Active(active) if active.group_id == start.run => return Verdict::Ignore,
            State::Active(active) => {
                return Verdict::No(Refusal::AlreadyStarted { by: self.listed_leader(active) });
            }
            // A node changes only to a smaller index, so that one of two starters succeeds.
            State::Tentative(held) if held.index < start.index => {
                return Verdict::No(Refusal::GaveWay { to: held.index });
            }
            // This node may be about to join the group, as long as any member of it is connected.
            State::Outside(group) if self.reaches_own_group() => {
                return Verdict::No(Refusal::AlreadyStarted { by: self.listed_leader(group) });
            }
            State::Tentative(_) | State::Idle | State::Outside(_) => {}
        }

        if self.leaving {
            return Verdict::Ignore;
        }
        if self.wants_start && self.me < start.index {
            return Verdict::No(Refusal::GaveWay { to: self.me });
        }

        if absent == 0 {
            self.judge_ring(start, path)
        } else if has_passed(path, self.me) {
            Verdict::Ignore
        } else {
            // The `next` pointers need not form a ring: the walk skips the absent nodes.
            self.check_absent(absent).map_or(Verdict::Yes, Verdict::No)
        }
    }

    /// Decides whether the `next` pointers along a walk can form a ring.
    fn judge_ring(&self, start: Start, path: &[Step]) -> Verdict {
        let sender = path[path.len() - 1].position;
        let shared =
            |first, second| Verdict::No(Refusal::SharedSuccessor { first, second, next: self.me });

        // A node that is its own next one has two predecessors: itself and the sender.
        if self.next == self.me && start.index != self.me {
            return shared(sender, self.me);
        }
        if !has_passed(path, self.me) {
            return Verdict::Yes;
        }

        // A walk passes each node once. If it returns to a node that is not its starter, that node has two
        // predecessors. The starter may have forgotten the walk.
        match path.iter().find(|step| step.next == self.me) {
            Some(step) if start.index != self.me && path.len() > 1 => shared(step.position, sender),
            _ => Verdict::Ignore,
        }
    }

    /// Whether an active member of the group of this node is connected.
    fn reaches_own_group(&self) -> bool {
        self.connected.iter().any(|peer| self.is_active_with(*peer))
    }

    /// Creates the first view after the walk of this node has returned, unless it has missed a
    /// node.
    pub(super) fn on_walk_returned(&mut self, path: &[Step], cx: &mut Cx<'_>) {
        let needed = each(all(self.ids.len()) & !self.absent.agreed).map(|p| p as u16);
        let left_out: Vec<u16> = needed.filter(|position| !has_passed(path, *position)).collect();
        if !left_out.is_empty() {
            return self.on_refusal(Refusal::LeftOut(left_out), cx);
        }

        let start = self.own_start().expect("the caller has checked that the walk is ours");
        let view = self.first_view(path);
        let me = view.position(self.id(self.me)).unwrap_or(0);
        self.activate(start.run, view, me as u16, cx);
    }

    /// Returns the view of the nodes that a walk has passed: the members in the order of the list,
    /// and the ring in the order of the walk.
    fn first_view(&self, path: &[Step]) -> View {
        let mut steps = path.to_vec();
        steps.sort_by_key(|step| step.position);
        let member = |step: &Step| {
            let name = self.name(step.position);
            Member { id: name.id(), name, life: step.life, incarnation: 1 }
        };

        let position_in_view =
            |step| steps.iter().position(|other| other == step).map(|p| p as u16);
        let mut ring: Vec<u16> = path.iter().filter_map(position_in_view).collect();
        let first = ring.iter().position(|p| *p == 0).unwrap_or(0);
        ring.rotate_left(first);

        // A start without some members begins a recovery epoch, so its fences exceed those of every
        // group that all members have started (rule 9).
        let number = if self.absent.agreed == 0 { self.config.first_view } else { EPOCH_VIEWS };
        let Config { mode, lease, .. } = self.config;
        View { number, members: steps.iter().map(member).collect(), ring: ring.into(), mode, lease }
    }

    pub(super) fn on_refuse(&mut self, walk_id: u64, reason: Refusal, cx: &mut Cx<'_>) {
        match self.state {
            State::Tentative(start) if start.run != walk_id => {}
            State::Tentative(start) if start.index == self.me => self.on_refusal(reason, cx),
            State::Tentative(start) => self.refuse(start, reason, cx),
            _ => {}
        }
    }

    fn on_refusal(&mut self, reason: Refusal, cx: &mut Cx<'_>) {
        if self.stop_leaving_out(&reason) {
            return self.start_again(cx);
        }

        let names = |positions: Vec<u16>| positions.into_iter().map(|p| self.name(p)).collect();
        let error = match reason {
            Refusal::Forgotten => return self.start_again(cx),
            Refusal::AlreadyStarted { by } => {
                // Active nodes know the view, and whether it lists this instance.
                self.is_asking = true;
                cx.set_timer(Timer::Repeat, Duration::ZERO);
                StartError::AlreadyStarted(self.name(by))
            }
            Refusal::GaveWay { to } => StartError::GaveWay(self.name(to)),
            Refusal::OtherList => StartError::OtherList,
            Refusal::SharedSuccessor { first, second, next } => {
                StartError::SharedSuccessor(self.name(first), self.name(second), self.name(next))
            }
            Refusal::LeftOut(positions) => StartError::LeftOut(names(positions)),
        };

        self.give_up(error, cx);
        // An automatic start tries again when something has changed.
        self.wants_start = self.is_automatic() && !self.leaving;
    }

    /// Gives up the start of this node, and reports why.
    pub(super) fn give_up(&mut self, error: StartError, cx: &mut Cx<'_>) {
        self.withdraw(cx);
        self.absent.named = 0;

        if self.reported.as_ref() != Some(&error) || !self.is_automatic() {
            self.reported = Some(error.clone());
            cx.emit(Event::Refused(error));
        }
    }

    /// Gives up the walk of this node, if it is under way, and tells the others.
    pub(super) fn withdraw(&mut self, cx: &mut Cx<'_>) {
        if let Some(start) = self.own_start() {
            self.abandon();
            cx.send_many(&self.others, Message::Withdraw { run: start.run });
        }
    }

    /// Withdraws the walk of this node, or tells the starter of another one that the yes is void.
    pub(super) fn take_back_yes(&mut self, cx: &mut Cx<'_>) {
        self.withdraw(cx);
        if let State::Tentative(start) = self.state {
            self.abandon();
            self.refuse(start, Refusal::Forgotten, cx);
        }
    }

    /// Whether this node starts the group without a command.
    pub(super) fn is_automatic(&self) -> bool {
        self.config.trigger == Trigger::FirstOfList && self.me == 0
    }

    pub(super) fn on_withdraw(&mut self, from: NodeId, walk_id: u64) {
        if let State::Tentative(start) = self.state
            && start.run == walk_id
            && self.id(start.index) == from
        {
            self.abandon();
        }
    }
}

/// The answer of a node to a walk.
enum Verdict {
    Yes,
    No(Refusal),
    Ignore,
}

/// Whether a walk has passed the node at this position of the list.
pub(super) fn has_passed(path: &[Step], position: u16) -> bool {
    path.iter().any(|step| step.position == position)
}
