//! Answers questions about all nodes from the member table of gossip. The answers may be out of date.

use super::{
    places::Places,
    plan::{Plan, Voter},
    storage::storage_of,
};
use crate::{
    gossip::{Gossip, Member, MemberState},
    id::{Name, NodeId},
    time::Time,
};

/// The nodes that gossip knows.
#[derive(Clone, Copy)]
pub(crate) struct Fleet<'a>(pub(crate) &'a Gossip);

impl<'a> Fleet<'a> {
    /// Whether the member table is still on its way.
    pub(super) fn is_incomplete(self) -> bool {
        self.0.is_joining()
    }

    /// Whether news about nodes spreads slowly now.
    pub(super) fn is_under_load(self, now: Time) -> bool {
        self.0.is_under_load(now)
    }

    /// Whether the processor of this node is overloaded.
    pub(super) fn is_overloaded(self, now: Time) -> bool {
        self.0.is_overloaded(now)
    }

    /// The number of live nodes.
    pub(super) fn len(self) -> usize {
        self.0.live_count()
    }

    /// Whether the plan has a place for every automatic node.
    pub(super) fn fits(self, plan: &Plan) -> bool {
        self.unlisted(plan).nth(plan.vacancies()).is_none()
    }

    /// Whether an observer could be promoted.
    pub(super) fn has_candidate(self, plan: &Plan) -> bool {
        self.unlisted(plan).any(|member| plan.accepts(member.life))
    }

    /// Whether an observer could take the group over from its last member, if need be with less storage (R8).
    pub(super) fn has_last_resort(self, plan: &Plan, places: &Places) -> bool {
        self.unlisted(plan).any(|it| places.accepts_successor(it.life))
    }

    /// The nodes that would take the place of a member that is about to stop.
    pub(super) fn successors(
        self,
        plan: &Plan,
        places: &Places,
    ) -> impl Iterator<Item = &'a Member> {
        self.outsiders(plan, places).filter(|it| plan.accepts(it.life))
    }

    /// The nodes outside the plan that could continue the group.
    pub(super) fn outsiders(
        self,
        plan: &Plan,
        places: &Places,
    ) -> impl Iterator<Item = &'a Member> {
        self.0
            .members()
            .filter(|it| it.is_announced() && (is_automatic(it) || it.in_group))
            .filter(|it| plan.voter(&it.name).is_none() && !places.leavers.contains(it.life))
            .filter(|it| places.accepts_successor(it.life))
    }

    pub(super) fn is_running(self, name: &Name) -> bool {
        self.0
            .member(name.id())
            .is_some_and(|it| it.is_announced() && it.state == MemberState::Alive)
    }

    /// The automatic nodes that ask to join.
    pub(super) fn volunteers(self, plan: &Plan) -> impl Iterator<Item = &'a Member> {
        self.0.live_group().filter(|it| is_automatic(it) && !plan.lists(&it.name, it.life))
    }

    /// The nodes that take part in a group, apart from these.
    pub(super) fn members_but(self, listed: &[Name]) -> impl Iterator<Item = NodeId> {
        self.0
            .live_group()
            .filter(|member| !listed.contains(&member.name))
            .map(|member| member.name.id())
    }

    /// Whether a peer may need this plan, because its own view does not have it.
    pub(super) fn may_need(self, peer: NodeId, plan: &Plan) -> bool {
        let needs = |it: &Member| !plan.lists(&it.name, it.life);
        self.0.member(peer).filter(|member| member.is_announced()).is_none_or(needs)
    }

    /// Whether all instances in the plan have ended.
    pub(super) fn has_outlived(self, plan: &Plan) -> bool {
        plan.voters.iter().all(|voter| self.has_ended(voter))
    }

    /// Whether an instance in the plan is known to run. After its clock was set back, a machine has an instance with a
    /// smaller id, so a plan may be neither running nor outlived.
    pub(crate) fn has_running_member(self, plan: &Plan) -> bool {
        plan.voters.iter().any(|voter| {
            let known = self.0.member(voter.name.id());
            known.is_some_and(|it| it.life == voter.instance && it.state == MemberState::Alive)
        })
    }

    /// The live automatic nodes whose names are not in the plan.
    fn unlisted(self, plan: &Plan) -> impl Iterator<Item = &'a Member> {
        self.0.members().filter(|member| is_automatic(member) && plan.voter(&member.name).is_none())
    }

    fn has_ended(self, voter: &Voter) -> bool {
        self.0.member(voter.name.id()).is_some_and(|known| {
            let is_gone = known.life == voter.instance && known.state != MemberState::Alive;
            is_gone || known.life > voter.instance
        })
    }
}

fn is_automatic(member: &Member) -> bool {
    storage_of(member.life).is_some()
}
