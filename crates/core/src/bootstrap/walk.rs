//! Ring discovery: the walk along the `next` pointers, and its refusals.

use super::{
    Event, Message, Refusal, Start, StartError, Step, Timer, Trigger,
    absent::{digest_without, walk},
    state::{Bootstrap, FORGOTTEN_MAX, REPEAT, State},
};
use crate::{
    id::{Name, NodeId},
    mutation::Mutation,
    protocol::Context,
    view::{Member, View},
};
use alloc::{collections::BTreeSet, vec::Vec};
use core::time::Duration;

impl Bootstrap {
    /// Says yes to `start`, which leaves out `absent`. Any other walk is given up for good (V8).
    pub(super) fn say_yes(&mut self, start: Start, absent: u64, cx: &mut Context<'_, Self>) {
        self.save_yes(start.run, cx);
        self.forget();
        // Answers to earlier questions are not fresh any more.
        self.nonce = 0;
        self.state = State::Tentative(start);
        self.absent.agreed = absent;
    }

    pub(super) fn forget(&mut self) {
        if let State::Tentative(start) = self.state {
            self.forgotten.push_back(start.run);
            if self.forgotten.len() > FORGOTTEN_MAX {
                self.forgotten.pop_front();
            }
            self.nonce = 0;
            self.state = State::Idle;
        }
    }

    pub(super) fn on_walk(
        &mut self,
        from: NodeId,
        start: Start,
        (digest, absent): (u64, u64),
        path: Vec<Step>,
        cx: &mut Context<'_, Self>,
    ) {
        let run = start.run;
        let own = if absent == 0 { self.digest } else { digest_without(self.digest, absent) };
        if digest != own {
            // Positions mean nothing in another list. The node that forwarded the walk has the starter's list, and
            // returns the refusal.
            return cx.send(from, Message::Refuse { run, reason: Refusal::OtherList });
        }
        if !self.is_walk_to_me(from, start, &path) || !self.is_majority_without(absent) {
            return;
        }
        if self.forgotten.contains(&run) {
            if start.index == self.me {
                // The starter has given up this walk.
                return;
            }
            let reason = Refusal::Forgotten;
            return self.send_to(start.index, Message::Refuse { run, reason }, cx);
        }
        if self.own_walk() == Some(start) {
            return self.on_walk_back(&path, cx);
        }
        match self.judge(start, absent, &path) {
            Verdict::Yes => {}
            Verdict::Ignore => return,
            Verdict::No(reason) => {
                return self.send_to(start.index, Message::Refuse { run, reason }, cx);
            }
        }
        let keeps_own = self.own_walk().is_some() && cx.has(Mutation::YesNotKept);
        if !keeps_own && (self.wanting || self.own_walk().is_some()) {
            self.give_up(StartError::GaveWay(self.name(start.index)), cx);
            self.wanting = false;
        }
        if self.state != State::Tentative(start) && !keeps_own {
            self.say_yes(start, absent, cx);
        }
        let mut path = path;
        let next = self.next_of(&path);
        path.push(self.step(&path));
        self.send_to(next, walk(start, self.digest, absent, path), cx);
        cx.set_timer(Timer::Repeat, REPEAT);
    }

    /// Whether `from` can have forwarded this walk to this node.
    fn is_walk_to_me(&self, from: NodeId, start: Start, path: &[Step]) -> bool {
        let n = self.ids.len();
        let inside = |p: u16| usize::from(p) < n;
        let (Some(first), Some(last)) = (path.first(), path.last()) else { return false };
        let positions: BTreeSet<u16> = path.iter().map(|step| step.position).collect();
        path.iter().all(|step| inside(step.position) && inside(step.next))
            && positions.len() == path.len()
            && path.windows(2).all(|pair| pair[0].next == pair[1].position)
            && first.position == start.index
            && last.next == self.me
            && self.ids[usize::from(last.position)] == from
    }

    fn judge(&self, start: Start, absent: u64, path: &[Step]) -> Verdict {
        match &self.state {
            State::Active(active) if active.run == start.run => return Verdict::Ignore,
            State::Active(active) => {
                return Verdict::No(Refusal::AlreadyStarted { by: self.leader(active) });
            }
            // A node changes only to a smaller index, so that one of two starters succeeds.
            State::Tentative(held) if held.index < start.index => {
                return Verdict::No(Refusal::GaveWay { to: held.index });
            }
            // This node may be about to join the group, as long as any member of it is connected.
            State::Outside(group) if self.hears_of_it() => {
                return Verdict::No(Refusal::AlreadyStarted { by: self.leader(group) });
            }
            State::Tentative(_) | State::Idle | State::Outside(_) => {}
        }
        if self.leaving {
            return Verdict::Ignore;
        }
        if self.wanting && self.me < start.index {
            return Verdict::No(Refusal::GaveWay { to: self.me });
        }
        if absent != 0 {
            // The `next` pointers need not form a ring: the walk finds its way past the absent nodes.
            let is_new = path.iter().all(|step| step.position != self.me);
            let objection = self.objects_to(absent).map_or(Verdict::Yes, Verdict::No);
            return if is_new { objection } else { Verdict::Ignore };
        }
        // A node that is its own next one has two predecessors: itself and the sender.
        if self.next == self.me && start.index != self.me {
            let (first, second, next) = (path[path.len() - 1].position, self.me, self.me);
            return Verdict::No(Refusal::SharedSuccessor { first, second, next });
        }
        // A walk passes each node once. If it returns to a node that is not its starter, that node has two
        // predecessors. The starter may have forgotten the walk.
        if path.iter().any(|step| step.position == self.me) {
            return match path.iter().find(|step| step.next == self.me) {
                Some(first) if start.index != self.me && path.len() > 1 => {
                    let second = path[path.len() - 1].position;
                    let first = first.position;
                    Verdict::No(Refusal::SharedSuccessor { first, second, next: self.me })
                }
                _ => Verdict::Ignore,
            };
        }
        Verdict::Yes
    }

    /// Whether an active member of the group of this node is connected.
    fn hears_of_it(&self) -> bool {
        self.reached.iter().any(|peer| self.is_active_with(*peer))
    }

    /// The own walk has returned.
    pub(super) fn on_walk_back(&mut self, path: &[Step], cx: &mut Context<'_, Self>) {
        let absent = self.absent.agreed;
        let all = (0..self.ids.len() as u16).filter(|p| absent >> p & 1 == 0);
        let left_out: Vec<u16> =
            all.filter(|p| path.iter().all(|step| step.position != *p)).collect();
        if !left_out.is_empty() {
            return self.on_refusal(Refusal::LeftOut(left_out), cx);
        }
        let start = self.own_walk().expect("only an own walk comes back");
        if absent != 0 {
            let view = self.view_without(path);
            let me = view.position(self.ids[usize::from(self.me)]).unwrap_or(0);
            return self.activate(start.run, view, me as u16, cx);
        }
        let life = |p: usize| path.iter().find(|step| usize::from(step.position) == p);
        let member = |(p, name): (usize, &Name)| {
            let (life, incarnation) = (life(p)?.life, 1);
            Some(Member { id: name.id(), name: name.clone(), life, incarnation })
        };
        let members = self.config.list.iter().enumerate().filter_map(member);
        let first = path.iter().position(|step| step.position == 0).expect("it has passed all");
        let ring = (0..path.len()).map(|i| path[(first + i) % path.len()].position);
        let view = View {
            number: self.config.first_view,
            members: members.collect(),
            ring: ring.collect(),
            mode: self.config.mode,
            lease: self.config.lease,
        };
        self.activate(start.run, view, self.me, cx);
    }

    pub(super) fn on_refuse(&mut self, run: u64, reason: Refusal, cx: &mut Context<'_, Self>) {
        match self.state {
            State::Tentative(start) if start.run != run => {}
            State::Tentative(start) if start.index == self.me => self.on_refusal(reason, cx),
            State::Tentative(start) => {
                self.send_to(start.index, Message::Refuse { run, reason }, cx);
            }
            _ => {}
        }
    }

    fn on_refusal(&mut self, reason: Refusal, cx: &mut Context<'_, Self>) {
        if self.waits_for(&reason) {
            self.withdraw(cx);
            self.wanting = true;
            return self.start_or_wait(cx);
        }
        let names = |positions: Vec<u16>| positions.into_iter().map(|p| self.name(p)).collect();
        let error = match reason {
            Refusal::Forgotten => {
                self.withdraw(cx);
                self.wanting = true;
                return self.start_or_wait(cx);
            }
            Refusal::AlreadyStarted { by } => {
                // Active nodes know the view, and whether it lists this instance.
                self.inquiring = true;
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
        self.wanting = self.is_automatic() && !self.leaving;
    }

    /// Gives up the own start, and reports why.
    pub(super) fn give_up(&mut self, error: StartError, cx: &mut Context<'_, Self>) {
        self.withdraw(cx);
        self.absent.named = 0;
        if self.told.as_ref() != Some(&error) || !self.is_automatic() {
            self.told = Some(error.clone());
            cx.emit(Event::Refused(error));
        }
    }

    pub(super) fn withdraw(&mut self, cx: &mut Context<'_, Self>) {
        if let Some(start) = self.own_walk() {
            self.forget();
            cx.send_many(&self.others, Message::Withdraw { run: start.run });
        }
    }

    pub(super) fn is_automatic(&self) -> bool {
        self.config.trigger == Trigger::FirstOfList && self.me == 0
    }

    pub(super) fn on_withdraw(&mut self, from: NodeId, run: u64) {
        if let State::Tentative(start) = self.state
            && start.run == run
            && self.ids[usize::from(start.index)] == from
        {
            self.forget();
        }
    }
}

enum Verdict {
    Yes,
    No(Refusal),
    Ignore,
}
