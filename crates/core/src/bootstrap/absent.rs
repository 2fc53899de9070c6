//! Starting a group without members that are not running (V8, rule 9).
//!
//! One absent member would otherwise stop all others. A person decides, since no protocol can tell a member that is
//! off from one that is cut off. The walk then passes all other members, which must be a strict majority of the list.

use super::{
    Message, Refusal, Start, Step,
    state::{Active, Bootstrap, State},
};
use crate::{
    id::{Name, NodeId, mix64},
    protocol::Context,
    view::{EPOCH_VIEWS, Member, View},
};
use alloc::vec::Vec;

impl Bootstrap {
    /// Starts without these members, also if a start of this node waits for them. If too few are left, it waits for all.
    pub(super) fn on_start_without(&mut self, names: &[Name], cx: &mut Context<'_, Self>) {
        let is_named = |p: &usize| names.contains(&self.config.list[*p]);
        let named = bits((0..self.ids.len()).filter(is_named));
        let is_possible = named != 0 && self.absent.allowed && self.is_majority_without(named);
        if self.own_walk().is_none() && (is_possible || !self.wanting) {
            self.wanting = false;
            self.absent.named = if is_possible { named } else { 0 };
        }
        self.on_command_start(cx);
    }

    /// Whether those that are left are a strict majority of the list, with this node.
    pub(super) fn is_majority_without(&self, absent: u64) -> bool {
        let (n, gone) = (self.ids.len(), absent.count_ones() as usize);
        let is_inside = absent.checked_shr(n as u32).unwrap_or(0) == 0;
        is_inside && absent >> self.me & 1 == 0 && 2 * (n - gone) > n
    }

    /// The members among these that have a link to this node: they are running.
    pub(super) fn running(&self, absent: u64) -> u64 {
        let is_running = |p: &usize| absent >> p & 1 == 1 && self.reached.contains(&self.ids[*p]);
        bits((0..self.ids.len()).filter(is_running))
    }

    /// Why this node does not agree to a walk without these members.
    pub(super) fn objects_to(&self, absent: u64) -> Option<Refusal> {
        let needed = if self.absent.allowed { self.running(absent) } else { absent };
        (needed != 0).then(|| Refusal::LeftOut(positions(needed)))
    }

    /// A member that the walk under way leaves out is running after all: nobody has to do without it.
    pub(super) fn on_absent_up(&mut self, peer: NodeId, cx: &mut Context<'_, Self>) {
        let State::Tentative(start) = self.state else { return };
        let position = self.ids.iter().position(|id| *id == peer);
        if position.is_none_or(|position| self.absent.agreed >> position & 1 == 0) {
            return;
        }
        if start.index == self.me {
            self.withdraw(cx);
            self.wanting = true;
        } else {
            self.forget();
            let reason = Refusal::Forgotten;
            self.send_to(start.index, Message::Refuse { run: start.run, reason }, cx);
        }
    }

    /// Whether a refusal names members that the own start leaves out. Then it waits for them.
    pub(super) fn waits_for(&mut self, reason: &Refusal) -> bool {
        let Refusal::LeftOut(positions) = reason else { return false };
        let running = bits(positions.iter().map(|p| usize::from(*p)));
        let is_news = self.absent.named & running != 0;
        self.absent.named &= !running;
        is_news
    }

    /// The next node of a walk that has come so far: that of the `next` pointer, or else the next one of the list that
    /// the walk has not passed. After the last one, it returns to its starter.
    pub(super) fn next_without(&self, path: &[Step], absent: u64) -> u16 {
        let n = self.ids.len() as u16;
        let is_ahead = |p: &u16| {
            *p != self.me && absent >> p & 1 == 0 && path.iter().all(|step| step.position != *p)
        };
        let starter = path.first().map_or(self.me, |step| step.position);
        (0..n).map(|i| (self.next + i) % n).find(is_ahead).unwrap_or(starter)
    }

    /// The first view after such a walk. It begins a recovery epoch, so its fences are larger than those of all
    /// groups that all members have started.
    pub(super) fn view_without(&self, path: &[Step]) -> View {
        let mut steps: Vec<&Step> = path.iter().collect();
        steps.sort_by_key(|step| step.position);
        let member = |step: &&Step| {
            let name = self.config.list[usize::from(step.position)].clone();
            Member { id: name.id(), name, life: step.life, incarnation: 1 }
        };
        let place = |step: &Step| steps.iter().position(|it| it.position == step.position);
        let ring: Vec<u16> = path.iter().filter_map(place).map(|p| p as u16).collect();
        let first = ring.iter().position(|p| *p == 0).unwrap_or(0);
        View {
            number: EPOCH_VIEWS,
            members: steps.iter().map(member).collect(),
            ring: ring[first..].iter().chain(&ring[..first]).copied().collect(),
            mode: self.config.mode,
            lease: self.config.lease,
        }
    }

    /// Whether this can be the first view of a group that a majority of the list has started.
    pub(super) fn is_view_without(&self, view: &View) -> bool {
        let is_founder = |member: &Member| member.incarnation == 1 && self.ids.contains(&member.id);
        !self.config.open
            && view.number == EPOCH_VIEWS
            && 2 * view.len() > self.ids.len()
            && view.members.iter().all(is_founder)
    }

    /// The position of the bootstrap leader in the list.
    pub(super) fn leader(&self, active: &Active) -> u16 {
        if !self.is_view_without(&active.view) {
            return active.founder;
        }
        let id = active.view.members[usize::from(active.founder)].id;
        self.ids.iter().position(|it| *it == id).unwrap_or(0) as u16
    }

    /// How many members have to be active before the first view is used. With absent members, this is a strict majority
    /// of the list: two groups can never both have one.
    pub(super) fn enough(&self, view: &View) -> usize {
        let is_partial = self.is_view_without(view);
        if is_partial { self.ids.len() / 2 + 1 } else { view.majority() }
    }

    pub(super) fn send_own_walk(&self, start: Start, cx: &mut Context<'_, Self>) {
        let (absent, path) = (self.absent.agreed, [self.step(&[])].to_vec());
        self.send_to(self.next_of(&[]), walk(start, self.digest, absent, path), cx);
    }

    /// The next node of the walk that this node has agreed to.
    pub(super) fn next_of(&self, path: &[Step]) -> u16 {
        match self.absent.agreed {
            0 => self.next,
            absent => self.next_without(path, absent),
        }
    }
}

/// The message of a walk with or without absent members. `digest` is that of the list.
pub(super) fn walk(start: Start, digest: u64, absent: u64, path: Vec<Step>) -> Message {
    match absent {
        0 => Message::Walk { start, digest, path },
        _ => Message::WalkWithout { start, digest: digest_without(digest, absent), absent, path },
    }
}

pub(super) fn digest_without(digest: u64, absent: u64) -> u64 {
    mix64(digest ^ mix64(absent))
}

fn bits(positions: impl Iterator<Item = usize>) -> u64 {
    positions.fold(0, |bits, p| bits | 1 << p)
}

fn positions(bits: u64) -> Vec<u16> {
    (0..u64::BITS as u16).filter(|p| bits >> p & 1 == 1).collect()
}
