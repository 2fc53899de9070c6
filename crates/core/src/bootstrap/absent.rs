//! Starting a group without members that are not running (V8, rule 9).
//!
//! One absent member would otherwise stop all others. A person decides, since no protocol can tell a member that is
//! off from one that is cut off. The walk then passes all other members, which must be a strict majority of the list.

use super::{
    Refusal, Step,
    discovery::has_passed,
    state::{Active, Bootstrap, Cx, State},
};
use crate::{
    id::{Name, NodeId},
    view::positions::{all, contains, each, select},
    view::{EPOCH_VIEWS, Member, View},
};

impl Bootstrap {
    /// Starts without these members, even if a start of this node already waits for them. If the
    /// others are no majority, the start waits for all.
    pub(super) fn on_start_without(&mut self, names: &[Name], cx: &mut Cx<'_>) {
        let named = select(all(self.ids.len()), |p| names.contains(&self.config.list[p]));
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
        let n = self.ids.len();
        let are_listed = absent & !all(n) == 0;
        let gone = absent.count_ones() as usize;

        are_listed && !contains(absent, self.me.into()) && 2 * (n - gone) > n
    }

    /// Returns those of the listed `members` that are connected to this node.
    pub(super) fn running(&self, members: u64) -> u64 {
        select(members & all(self.ids.len()), |p| self.connected.contains(&self.ids[p]))
    }

    /// Returns the reason to refuse a walk without these members, if there is one.
    pub(super) fn check_absent(&self, absent: u64) -> Option<Refusal> {
        let needed = if self.absent.allowed { self.running(absent) } else { absent };
        if needed == 0 {
            return None;
        }

        Some(Refusal::LeftOut(each(needed).map(|p| p as u16).collect()))
    }

    /// Gives up the current walk if it leaves out a member that has just connected.
    pub(super) fn on_absent_up(&mut self, peer: NodeId, cx: &mut Cx<'_>) {
        let State::Tentative(start) = self.state else { return };
        if each(self.absent.agreed).any(|p| self.ids[p] == peer) {
            self.take_back_yes(cx);
            self.wants_start |= start.index == self.me;
        }
    }

    /// Stops leaving out the members that a refusal names. Returns whether there were any.
    pub(super) fn stop_leaving_out(&mut self, reason: &Refusal) -> bool {
        let Refusal::LeftOut(positions) = reason else { return false };
        let running = select(self.absent.named, |p| positions.contains(&(p as u16)));
        self.absent.named &= !running;
        running != 0
    }

    /// Returns the next node of a walk that skips `absent`. It is the target of the `next` pointer,
    /// or else the next listed node that the walk has not passed. After the last node, it is the
    /// starter.
    pub(super) fn next_without(&self, path: &[Step], absent: u64) -> u16 {
        let n = self.ids.len() as u16;
        let is_ahead =
            |p: &u16| *p != self.me && !has_passed(path, *p) && !contains(absent, usize::from(*p));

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
        self.ids.iter().position(|listed| *listed == id).unwrap_or(0) as u16
    }

    /// Returns how many members must be active before the first view is used. With absent members,
    /// this is a strict majority of the list, which two groups can never both have.
    pub(super) fn active_needed(&self, view: &View) -> usize {
        if self.is_partial_view(view) { self.ids.len() / 2 + 1 } else { view.majority() }
    }
}
