//! Starting a group without members that are not running (V8, rule 9).
//!
//! One absent member would otherwise stop all others. A person decides, since no protocol can tell a member that is
//! off from one that is cut off. The walk then passes all other members, which must be a strict majority of the list.

use super::{
    Message, Refusal, Start, Step,
    state::{Active, Bootstrap, Cx, State},
};
use crate::{
    id::{Name, NodeId, mix64},
    view::{EPOCH_VIEWS, Member, View},
};
use alloc::vec::Vec;

impl Bootstrap {
    /// Starts without these members, even if a start of this node already waits for them. If the
    /// others are no majority, the start waits for all.
    pub(super) fn on_start_without(&mut self, names: &[Name], cx: &mut Cx<'_>) {
        let is_named = |p: &usize| names.contains(&self.config.list[*p]);
        let named = bits((0..self.ids.len()).filter(is_named));
        let is_possible = named != 0 && self.absent.allowed && self.is_majority_without(named);
        if self.own_start().is_none() && (is_possible || !self.wants_start) {
            self.wants_start = false;
            self.absent.named = if is_possible { named } else { 0 };
        }
        self.on_command_start(cx);
    }

    /// Returns whether the remaining members include this node and are a strict majority of the
    /// list.
    pub(super) fn is_majority_without(&self, absent: u64) -> bool {
        let (n, gone) = (self.ids.len(), absent.count_ones() as usize);
        let is_inside = absent.checked_shr(n as u32).unwrap_or(0) == 0;
        is_inside && absent >> self.me & 1 == 0 && 2 * (n - gone) > n
    }

    /// Returns those of the `absent` members that are in fact connected to this node.
    pub(super) fn running(&self, absent: u64) -> u64 {
        let is_running = |p: &usize| absent >> p & 1 == 1 && self.connected.contains(&self.ids[*p]);
        bits((0..self.ids.len()).filter(is_running))
    }

    /// Returns the reason to refuse a walk without these members, if there is one.
    pub(super) fn check_absent(&self, absent: u64) -> Option<Refusal> {
        let needed = if self.absent.allowed { self.running(absent) } else { absent };
        (needed != 0).then(|| Refusal::LeftOut(positions(needed)))
    }

    /// Gives up the current walk if it leaves out a member that has just connected.
    pub(super) fn on_absent_up(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        let State::Tentative(start) = self.state else { return };
        let position = self.ids.iter().position(|id| *id == peer);
        if position.is_none_or(|position| self.absent.agreed >> position & 1 == 0) {
            return;
        }
        if start.index == self.me {
            self.withdraw(cx);
            self.wants_start = true;
        } else {
            self.abandon();
            self.refuse(start, Refusal::Forgotten, cx);
        }
    }

    /// Stops leaving out the members that a refusal names. Returns whether there were any.
    pub(super) fn stop_leaving_out(&mut self, reason: &Refusal) -> bool {
        let Refusal::LeftOut(positions) = reason else { return false };
        let running = bits(positions.iter().map(|p| usize::from(*p)));
        let has_changed = self.absent.named & running != 0;
        self.absent.named &= !running;
        has_changed
    }

    /// Returns the next node of a walk that skips `absent`. It is the target of the `next` pointer,
    /// or else the next listed node that the walk has not passed. After the last node, it is the
    /// starter.
    pub(super) fn next_without(&self, path: &[Step], absent: u64) -> u16 {
        let n = self.ids.len() as u16;
        let is_ahead = |p: &u16| {
            *p != self.me && absent >> p & 1 == 0 && path.iter().all(|step| step.position != *p)
        };
        let starter = path.first().map_or(self.me, |step| step.position);
        (0..n).map(|i| (self.next + i) % n).find(is_ahead).unwrap_or(starter)
    }

    /// Whether this can be the first view of a group that a majority of the list has started.
    pub(super) fn is_partial_view(&self, view: &View) -> bool {
        let is_listed = |member: &Member| member.incarnation == 1 && self.ids.contains(&member.id);
        !self.config.open
            && view.number == EPOCH_VIEWS
            && 2 * view.len() > self.ids.len()
            && view.members.iter().all(is_listed)
    }

    /// The position of the bootstrap leader in the list.
    pub(super) fn listed_leader(&self, active: &Active) -> u16 {
        if !self.is_partial_view(&active.view) {
            return active.leader;
        }
        let id = active.view.members[usize::from(active.leader)].id;
        self.ids.iter().position(|it| *it == id).unwrap_or(0) as u16
    }

    /// Returns how many members must be active before the first view is used. With absent members,
    /// this is a strict majority of the list, which two groups can never both have.
    pub(super) fn active_needed(&self, view: &View) -> usize {
        if self.is_partial_view(view) { self.ids.len() / 2 + 1 } else { view.majority() }
    }

    pub(super) fn send_own_walk(&self, start: Start, cx: &mut Cx<'_>) {
        let (absent, path) = (self.absent.agreed, [self.step(&[])].to_vec());
        cx.send(self.id(self.next_of(&[])), walk(start, self.digest, absent, path));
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
