//! Accuses the members that are unfit to vote (V15). Their removal is that of any slow member (V11).
//!
//! An unfit member accuses itself, which counts for no quorum. The others join in once they have proved to be fit.

use super::{
    paxos::Purpose,
    state::{Cx, Local, MemberState, Role, ViewChange},
};
use crate::{
    fitness::Verdict,
    id::NodeId,
    view::positions::{contains, each},
};
use alloc::vec::Vec;
use core::mem::replace;

impl ViewChange {
    /// Takes the verdict about this node for the next beat. Returns the other members that this one begins to accuse.
    pub(crate) fn set_verdict(&mut self, verdict: Verdict) -> Vec<NodeId> {
        let Self { node, role: Role::Member(member) } = self else { return Vec::new() };

        let accused = match verdict {
            Verdict::Unfit => 1 << member.me,
            Verdict::Fit => member.dispensable_unfit(node),
            Verdict::Unknown => 0,
        };
        let before = replace(&mut member.paces.accused_unfit, accused);
        each(accused & !before & !(1 << member.me)).map(|p| member.id(p)).collect()
    }

    pub(crate) fn hears_of_unfit_member(&self) -> bool {
        self.member().is_some_and(|member| member.other_unfit(&self.node) != 0)
    }

    /// Whether the last beat of any member that this one hears has accused it, including its own.
    pub(crate) fn is_accused(&self) -> bool {
        self.member().is_some_and(|member| {
            let accuses = |other: usize| contains(member.paces.reported[other].accused, member.me);
            each(member.heard(&self.node)).any(accuses)
        })
    }

    /// Whether this node is one of two members, or represents an earlier instance that was.
    pub(crate) fn is_one_of_two(&self) -> bool {
        self.member().is_some_and(|member| member.view().len() == 2)
    }

    /// Whether this member waits for the messages of a value that it does not propose itself.
    pub(crate) fn gathers_for_another(&self) -> bool {
        let Some(member) = self.member() else { return false };
        matches!(member.paxos.gathering, Some((Purpose::Accept(_) | Purpose::Install, _)))
    }

    /// Sets whether this node holds back its requests to join.
    pub(crate) fn postpone_join(&mut self, waits: bool, cx: &mut Cx<'_>) {
        let has_waited = replace(&mut self.node.awaits_fitness, waits);
        if has_waited && let Role::Outside(outside) = &self.role {
            outside.ask_to_join(None, &self.node, cx);
        }
    }
}

impl MemberState {
    /// Whether the others are removing this member as unfit, and can do without its vote. Saving that vote would
    /// block the node, and with it the clients that are moving to another member.
    pub(super) fn abstains(&self, node: &Local) -> bool {
        if !contains(self.paces.accused_unfit, self.me) {
            return false;
        }

        let slow = self.paces.too_slow(self.view(), self.heard(node));
        contains(slow, self.me) && !contains(self.keep_without(slow, node), self.me)
    }

    /// The other one of two members, if it is unfit, and only its missing link keeps the witness out (W6).
    ///
    /// Suppose the disk of B is full, and B cannot reach the witness C. C could never join, so A could never save a job,
    /// although A and C are a healthy majority.
    pub(super) fn displaced(&self, node: &Local) -> u64 {
        let Some(joiner) = self.witness().and_then(|id| self.joiners.asking.get(&id)) else {
            return 0;
        };
        let fits = |keep| self.joiners.missing_link(self.view(), keep, joiner).is_none();
        let has_waited = joiner.last.since(joiner.first) >= node.config.patience;
        let is_kept_out = has_waited && fits(1 << self.me) && !fits(self.all());

        let unable =
            self.paces.unfit() | self.paces.behind() | self.incomplete(node) | self.ending.leavers;
        let can_go_on = !contains(unable, self.me) && self.heard_witness() != 0;
        if is_kept_out && can_go_on { self.other_unfit(node) } else { 0 }
    }

    /// The other unfit members, if more than half of the view can work without them.
    fn dispensable_unfit(&self, node: &Local) -> u64 {
        let unfit = self.other_unfit(node);
        let unable = unfit | self.paces.behind() | self.ending.leavers | self.ending.restarted;

        let able = self.heard(node) & !unable;
        let has_majority = able.count_ones() as usize >= self.view().majority();
        if has_majority && able & !self.incomplete(node) != 0 { unfit } else { 0 }
    }

    fn other_unfit(&self, node: &Local) -> u64 {
        self.paces.unfit() & self.heard(node) & !(1 << self.me)
    }
}
