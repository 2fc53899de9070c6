//! The part of the view change that concerns [roles](crate::roles).

use super::{
    joiners::Joiner,
    state::{Cx, HandOver, Leaving, Local, MemberState, Outside, Role, ViewChange},
    types::{Body, JoinRefusal},
};
use crate::{
    id::{InstanceId, NodeId},
    multicast,
    roles::{Places, Plan},
    time::Time,
    view::{
        MEMBERS_MAX, Value,
        positions::{each, select},
    },
};
use alloc::vec::Vec;

impl ViewChange {
    /// The value of the view that lists this instance or an earlier one. For a member that has retired, it is the view
    /// that goes on without it: by its old plan, it would ask for its place again (R7).
    fn planned_value(&self, observes: bool) -> Option<&Value> {
        match &self.role {
            Role::Member(member) => Some(&member.installed),
            Role::Outside(outside) if observes && outside.is_released => outside.decided.as_deref(),
            Role::Outside(_) | Role::None => None,
        }
    }

    /// The group id and the number of that view.
    pub(crate) fn planned_view(&self, observes: bool) -> Option<(u64, u64)> {
        self.planned_value(observes).map(|value| (self.node.group_id, value.view.number))
    }

    /// The plan of that view.
    pub(crate) fn plan(&self, observes: bool) -> Option<Plan> {
        self.planned_value(observes).map(|value| Plan::of(self.node.group_id, value))
    }

    /// Whether the view of this member lists this peer.
    pub(crate) fn lists(&self, peer: NodeId) -> bool {
        self.member().is_some_and(|member| member.view().position(peer).is_some())
    }

    /// Whether this member hears all others, and all have caught up.
    pub(crate) fn is_settled(&self) -> bool {
        self.member().is_some_and(|member| {
            member.has_caught_up()
                && !member.is_wedged()
                && member.heard(&self.node) == member.all()
        })
    }

    /// Whether this member reaches a quorum, which would end with its exit and that of the other leavers.
    pub(crate) fn is_needed_for_quorum(&self) -> bool {
        let is_needed = |member: &MemberState| {
            let staying = member.all() & !member.ending.leavers & !(1 << member.me);
            !member.quorum().is_reached(staying)
        };
        self.reaches_quorum() && self.member().is_some_and(is_needed)
    }

    pub(crate) fn set_places(&mut self, places: &Places) {
        self.node.places.clone_from(places);

        // An old refusal would make a witness give up its next attempt at once.
        if places.wants_no_place
            && let Role::Outside(outside) = &mut self.role
        {
            outside.refusal = None;
        }
    }

    /// Asks to be left out of the next view. Unlike a leave, this has no effect on later views (R7).
    pub(crate) fn retire(&mut self, cx: &mut Cx<'_>) {
        let Role::Member(member) = &mut self.role else { return };

        cx.send_many(&member.peers, member.message(Body::Leave));
        member.on_leave(member.me, &mut self.node, cx);
        self.install_successor(cx);
    }

    /// Leaves the members without disks out of the next view, if the last ones with disks stop (R11). They ask to join
    /// again, as after any removal.
    pub(crate) fn remove_excluded(&mut self, cx: &mut Cx<'_>) {
        let Role::Member(member) = &mut self.role else { return };

        let excluded = member.excluded(&self.node) & !member.ending.leavers;
        assert_eq!(excluded & 1 << member.me, 0, "only a member with a disk excludes others");

        if excluded != 0 {
            member.ending.leavers |= excluded;
            member.check_view(&mut self.node, cx);
            self.install_successor(cx);
        }
    }

    /// Stops without leaving the view (R11). To the others this is a crash, except that the next instance can still give
    /// the report of the frozen total order.
    pub(crate) fn stop_in_view(&mut self, order: Option<multicast::Report>, cx: &mut Cx<'_>) {
        let Role::Member(member) = &mut self.role else { return };
        member.stopped = order;
        member.save(&mut self.node, cx);

        self.role = Role::Outside(Outside::default());
        self.node.finish_leaving(cx);
        self.node.leaving = Leaving::Stopped;
    }

    /// Whether this node asks for a place, but has no link with one of the members (V4).
    pub(crate) fn lacks_link(&self) -> bool {
        matches!(
            self.role,
            Role::Outside(Outside { refusal: Some(JoinRefusal::Unheard { .. }), .. })
        )
    }

    /// Stops asking for a place. The next catch-up resumes that.
    pub(crate) fn stop_joining(&mut self) {
        if let Role::Outside(outside) = &mut self.role {
            outside.ready = false;
            outside.refusal = None;
            // A node observes only after it has got the plan of a later view.
            outside.is_released = true;
        }
    }

    /// Lets this node wait for joiners if it leaves as the last member (R8).
    pub(crate) fn await_successors(&mut self, now: Time) {
        self.node.successors_until = now + self.node.config.patience;
    }

    /// Notes whether this node hands over its data, and that no member needs them for now.
    pub(crate) fn set_hand_over(&mut self, hands_over: bool, cx: &mut Cx<'_>) {
        let was_waiting = self.owes_data();
        self.node.hand_over = if hands_over { HandOver::Offered } else { HandOver::None };

        if was_waiting && let Role::Member(member) = &mut self.role {
            member.continue_leaving(&mut self.node, cx);
        }
    }

    /// Whether this member stays in the view until a newcomer has its data.
    pub(crate) fn owes_data(&self) -> bool {
        self.node.hand_over == HandOver::Owed
    }
}

impl MemberState {
    pub(super) fn plan(&self) -> Plan {
        Plan::of(self.group_id, &self.installed)
    }

    /// Returns the members that have to go, so that the view stays on disks (R11).
    pub(super) fn excluded(&self, node: &Local) -> u64 {
        select(self.all(), |p| node.places.excludes(self.view().members[p].life))
    }

    /// Returns the joiners that the next view admits beside these members (R5).
    pub(super) fn admitted(&self, keep: u64, node: &Local) -> Vec<&Joiner> {
        let joiners = self.joiners.admissible(self.view(), keep);
        if joiners.is_empty() {
            return joiners;
        }

        let plan = self.plan();
        let staying = each(keep & !self.ending.leavers)
            .map(|p| (&self.view().members[p].name, self.latest_instance(p)));
        let asking = joiners.iter().map(|joiner| (&joiner.name, joiner.instance));

        // Members that wait for their successors are still in the next view.
        let room = MEMBERS_MAX - (keep & !self.ending.leavers).count_ones() as usize;
        let admitted = node.places.admit(&plan, staying, asking).take(room);
        admitted.filter_map(|id| self.joiners.asking.get(&id)).collect()
    }

    /// The instance that would continue at this position. A restarted one keeps a place that its predecessor had offered (R10).
    fn latest_instance(&self, position: usize) -> InstanceId {
        let proposer = self.paxos.proposer.as_ref();
        let reported = proposer.and_then(|it| it.reports(self.view())[position]?.life);
        reported.unwrap_or(self.view().members[position].life)
    }
}
