//! Computes the next view from the reports (V3 to V5, V17, W2, W4), without side effects.

use super::{
    completeness::{Completeness, donors},
    joiners::Joiner,
    state::Cx,
    suspects::Suspects,
    types::Report,
};
use crate::{
    branch::{self, Branch},
    id::{InstanceId, NodeId},
    multicast::{Cut, ahead_max},
    mutation::RestartMutation,
    roles::{Absent, Places, Plan, can_witness, lacks_log, storage_of},
    tokenring::{self, Placement},
    view::positions::{all, contains, each, select, set_of},
    view::{EPOCH_VIEWS, Member, Recovery, VIEWS_MAX, Value, View, quorum::Quorum},
};
use alloc::{collections::BTreeSet, vec::Vec};
use bytes::Bytes;

/// A smaller gap to a rival is closed view by view, because there are only 128 epochs to skip.
const STEPS_MAX: u64 = 32;

/// The number of the view after this one, on the way to a number above `rival` (V12). Returns
/// `None` if the group would have to skip epochs and cannot.
pub(super) fn number_towards(view: &View, rival: u64) -> Option<u64> {
    let gap = rival.saturating_sub(view.number);
    if gap < STEPS_MAX {
        return Some(view.number + 1);
    }

    let number = gap.checked_next_multiple_of(EPOCH_VIEWS)?.checked_add(view.number + 1)?;
    (number <= VIEWS_MAX).then_some(number)
}

/// The input for computing the next view.
pub(super) struct NextView<'a> {
    pub(super) group_id: u64,
    /// The instance of the proposer.
    pub(super) instance: InstanceId,
    /// The number of the next view.
    pub(super) number: u64,
    /// The value that created the current view.
    pub(super) installed: &'a Value,
    /// The position of the proposer.
    pub(super) me: usize,
    /// The reports for this ballot by position.
    pub(super) reports: Vec<Option<&'a Report>>,
    /// The instance of the witness, if it has promised this ballot.
    pub(super) witness: Option<InstanceId>,
    /// The members that can hear each other.
    pub(super) keep: u64,
    /// The members that want to leave.
    pub(super) leavers: u64,
    /// The members that call themselves unfit.
    pub(super) unfit: u64,
    /// The joiners that can be admitted.
    pub(super) joiners: Vec<&'a Joiner>,
    /// The holds with which the current view ends, in their stored form (L9).
    pub(super) holds: &'a [u8],
    pub(super) places: &'a Places,
    /// The absent members of the current view.
    pub(super) absent: &'a Absent,
    /// The suspects for the next view.
    pub(super) suspects: Suspects,
    /// Whether the proposer is the second of two members, and has all data of the first.
    pub(super) is_second_copy: bool,
    /// The nodes that the proposer reaches.
    pub(super) up: &'a BTreeSet<NodeId>,
}

impl NextView<'_> {
    /// Computes the next value, or `None` while too little is known (V5, V17).
    pub(super) fn compute(&self, cx: &Cx<'_>) -> Option<Value> {
        let survivors = self.survivors();
        let donors = donors(&self.installed.view, &self.reports, survivors, self.keep)?;

        let value = if self.has_enough_memory(0) {
            self.value(self.view(survivors, donors, cx), cx)
        } else if self.accepts_loss(cx) {
            self.value_with_loss(self.view_after_loss(cx), cx)
        } else {
            return None;
        };

        Some(self.with_history(value, cx))
    }

    /// The value of a recovery without a quorum: exactly the members that reported continue as
    /// another group (V9). What the others delivered is unknown, so this is a loss.
    pub(super) fn force(&self, recovery: Recovery, skipped_positions: u64, cx: &Cx<'_>) -> Value {
        let mut value = self.value_with_loss(self.view_after_loss(cx), cx);
        value.order.position += skipped_positions;
        self.with_history(Value { lineage: Some(recovery), ..value }, cx)
    }

    /// Computes the value that lets a former member continue alone after this position (V14).
    pub(super) fn force_alone(
        &self,
        me: Member,
        position: u64,
        recovery: Recovery,
        cx: &Cx<'_>,
    ) -> Value {
        let view = View {
            number: self.number,
            members: [me].into(),
            ring: [0].into(),
            ..self.installed.view
        };

        let mut value = self.value_with_loss(view, cx);
        value.order.position = position;
        self.with_history(Value { lineage: Some(recovery), ..value }, cx)
    }

    /// Whether the view ends with a loss, instead of waiting for absent members that may remember (V5).
    fn accepts_loss(&self, cx: &Cx<'_>) -> bool {
        let absent = self.reports.iter().filter(|report| report.is_none()).count();

        // A loss does not need the reports of all members. Suppose A and B restart without logs, and
        // C never returns. They would wait for it forever, although C's report alone could not
        // prevent the loss.
        if cx.omits(RestartMutation::LossWaitsForAll) {
            return absent == 0;
        }

        // The group waits while absent members could prevent the loss. Suppose A keeps running, B
        // restarts without a log, and C is cut off for a moment. A and C together have every
        // delivered message. If A and B went on, they would needlessly drop those that only C still
        // has.
        let is_certain = !self.has_enough_memory(absent);
        is_certain
            || self.is_restart_without_logs()
            || cx.omits(RestartMutation::LossWaitsForNobody)
    }

    /// Whether a majority has restarted and nobody else reports, in a group that does not promise durable messages.
    /// Some of them may remember, because they have a log or have saved their report. That must not cause a wait.
    /// The witness counts as restarted, since it knows nothing of the view either.
    fn is_restart_without_logs(&self) -> bool {
        let view = &self.installed.view;
        let voters = self.reports.iter().flatten().count() + usize::from(self.witness.is_some());

        voters >= view.majority()
            && (0..view.len()).all(|p| self.report(p).is_none())
            && view.members.iter().any(|member| lacks_log(member.life))
    }

    /// Whether the reports cover every message that may have been delivered (V5). Any ⌊n/2⌋+1
    /// members that may have acknowledged a message must include one that reported with its memory
    /// intact. Mute members have acknowledged nothing. `further` is added to the number of intact members.
    fn has_enough_memory(&self, further: usize) -> bool {
        let n = self.installed.view.len();
        let mute = (0..n).filter(|p| self.is_mute(*p)).count();
        let intact = (0..n).filter(|p| self.is_intact(*p)).count();

        // Suppose A delivers a message that only A and B have. Then A crashes, and B restarts
        // without a log. B and C are a quorum, but neither knows of the message. A cut from their
        // reports would silently give its position to another one.
        intact + further >= n.div_ceil(2).saturating_sub(mute).max(1)
    }

    /// Computes the value that begins with this view.
    fn value(&self, view: View, cx: &Cx<'_>) -> Value {
        let old = self.installed;
        let n = old.view.len();

        let reported = |p: usize| Some((p, self.reports[p]?.order.as_ref()?));
        let orders: Vec<_> = (0..n).filter_map(reported).collect();
        let order = Cut::of(&old.view, &old.order, &orders, &view, cx);

        let locks: Vec<_> = (0..n).map(|p| self.lock_memory(p)).collect();
        let lock = Placement::next(&old.view, &locks, &view);

        Value { view, order, lock, loss: false, lineage: None, later: Bytes::new() }
    }

    /// Adds the history of the branch, the holds, the plan and the absent members. The history forks if the decision needs
    /// an operator, a restarted member or the witness. Those may have forgotten that they have decided another value (V12).
    fn with_history(&self, mut value: Value, cx: &Cx<'_>) -> Value {
        let old = &self.installed.view;
        let running = select(all(old.len()), |p| self.report(p).is_some());
        let is_forced = value.lineage.is_some();
        let quorum = Quorum::new(old.len(), self.absent.has_witness);
        let forks = is_forced || !quorum.is_reached(running);
        let mark = forks.then(|| branch::mark(self.instance, cx.now(), is_forced));

        let branch = Branch::of(self.group_id, self.installed);
        let history = branch.next(self.number, value.order.position, mark).encode();
        let current = Plan::of(self.group_id, self.installed);
        let plan = self.places.encode(&current, &value.view);
        let absent =
            if is_forced { Absent::default() } else { self.absent(&current, &value.view, cx) };

        value.later = [&history, self.holds, &plan, &absent.encode(), &self.suspects.encode()]
            .concat()
            .into();
        value
    }

    /// Returns the absent members of the next view, and names its witness (W2).
    fn absent(&self, current: &Plan, next: &View, cx: &Cx<'_>) -> Absent {
        let old = &self.installed.view;
        if next.len() == 1 && cx.omits(RestartMutation::LastMemberForgets) {
            return Absent::default();
        }

        // A member that has reported is more likely to return than one that has failed, so it comes first.
        let mut departed: Vec<usize> =
            (0..old.len()).filter(|p| next.position(old.members[*p].id).is_none()).collect();
        departed.sort_by_key(|p| self.reports[*p].is_none());
        let departed = departed.iter().map(|p| &old.members[*p]);

        let mut absent = self.places.next_absent(current, departed, (old, next));
        let lasting = absent.candidate(next).map(|it| it.name.id());
        if let Some(witness) = lasting.or_else(|| self.running_witness(&absent, next))
            && self.has_two_copies(next, witness)
        {
            absent.name_witness(witness);
        }
        absent
    }

    /// Returns a node that gives up its place as unfit, and can keep its vote without a disk (W7).
    ///
    /// It votes only until its instance ends. Suppose it stayed the witness after that. A and B would then both be
    /// indispensable, whereas the tie rule lets A continue alone. So it counts only while it is up.
    fn running_witness(&self, absent: &Absent, next: &View) -> Option<NodeId> {
        let old = &self.installed.view;
        let is_automatic = |member: &Member| storage_of(member.life).is_some();
        if next.len() != 2 || !old.members.iter().chain(next.members.iter()).all(is_automatic) {
            return None;
        }

        let present = self.absent.witness().map(|voter| voter.name.id());
        let mut voters = each(self.unfit).map(|p| old.members[p].id).chain(present);
        voters.find(|id| self.up.contains(id) && absent.find(*id).is_some())
    }

    /// Whether two of the three voters of the next view have all job records and values.
    fn has_two_copies(&self, next: &View, witness: NodeId) -> bool {
        let old = &self.installed.view;
        let voters = next.members.iter().map(|member| member.id).chain([witness]);
        let from_old = voters.filter(|id| old.position(*id).is_some()).count();

        // Suppose A has been alone, admits B, and fails before B has fetched its values. With a witness, B
        // could go on, and would serve old ones. So the tie rule keeps A indispensable until B has them.
        let has_tie = old.len() == 2 && !self.absent.has_witness;
        from_old >= 2 && (!has_tie || self.is_second_copy)
    }

    /// The value after a loss (V5). Members that lost their memory may have delivered the remaining
    /// messages at other positions. So the cut has none, and no position is assigned twice. The
    /// survivors then share the messages that they have delivered themselves (T12).
    fn value_with_loss(&self, view: View, cx: &Cx<'_>) -> Value {
        let mut value = self.value(view, cx);
        value.loss = true;

        let order = &mut value.order;
        order.lost = true;
        order.ends.clone_from(&self.installed.order.begins);
        order.stable.clone_from(&self.installed.order.begins);

        let ceilings = self.reports.iter().flatten().map(|report| report.ceiling);
        order.position = ceilings.fold(order.position, u64::max);

        // A member that is only cut off may have delivered more than any of these. Suppose A and B
        // acknowledge messages that they cannot deliver yet, and restart. If C has delivered those
        // beyond the ceilings of A and B, the next view would use C's positions again. Each
        // reported ceiling is at least the position of its member, so the largest possible lead
        // covers that.
        let needs_margin = self.reports.contains(&None);
        if needs_margin && !cx.omits(RestartMutation::LossWithoutMargin) {
            order.position += ahead_max(self.reports.len());
        }
        value
    }

    /// The report of the listed instance, not of a later one.
    fn report(&self, position: usize) -> Option<&Report> {
        let listed = self.installed.view.members[position].life;
        self.reports[position].filter(|report| report.life == Some(listed))
    }

    /// Whether the member reported its complete memory of the total order. A restarted member may
    /// have it from disk (T9).
    fn is_intact(&self, position: usize) -> bool {
        self.reports[position].is_some_and(|report| report.order.is_some())
    }

    /// The member that continues at this position: as a new incarnation if it restarted (V6).
    fn survivor(&self, position: usize) -> Member {
        let listed = self.installed.view.members[position].clone();
        match self.reports[position].and_then(|report| report.life) {
            Some(instance) if instance != listed.life => {
                // The new instance must not pass for the old one (V7). It has forgotten its guards
                // and its pending sends, so the lock and the order have to treat it as a newcomer.
                Member { life: instance, incarnation: self.number, ..listed }
            }
            _ => listed,
        }
    }

    /// Whether the member was mute in the whole view. Either the listed instance reports no memory,
    /// or a later instance does, and its ceiling shows that no instance ever knew of the view.
    fn is_mute(&self, position: usize) -> bool {
        let Some(report) = self.reports[position] else { return false };
        let is_listed = self.report(position).is_some();
        let is_unaware = report.ceiling == self.installed.order.position;

        report.order.is_none() && (is_listed || is_unaware)
    }

    fn leaves(&self, position: usize) -> bool {
        contains(self.leavers, position) || self.reports[position].is_some_and(Report::leaves)
    }

    /// The member's state of the locks, and whether it leaves without holding one (H18).
    fn lock_memory(&self, position: usize) -> Option<(&tokenring::Report, bool)> {
        // Only the listed instance can report its locks (H3). Suppose A grants a lock and restarts
        // while its client still works. The new instance knows of no guard. If its report counted,
        // A would not be lost, and the next view would grant the lock without an embargo.
        let lock = self.report(position)?.lock.as_ref()?;
        Some((lock, self.leaves(position) && lock.guards.is_empty()))
    }

    /// The members that continue (V3.2, H18): those that reported, can be heard by all others, and
    /// stay. If all members leave, a complete one remains as the last, preferably the proposer.
    fn survivors(&self) -> u64 {
        let n = self.reports.len();
        let survivors = select(self.keep & all(n), |p| self.is_intact(p) && !self.leaves(p));
        if survivors != 0 {
            return survivors;
        }

        let candidates = [self.me].into_iter().chain(0..n).filter(|p| self.is_intact(*p));
        set_of(candidates.min_by_key(|p| self.completeness(*p)))
    }

    fn completeness(&self, position: usize) -> Completeness {
        self.reports[position].map_or(Completeness::Lacking, Report::completeness)
    }

    /// V4: the surviving members in their old order, followed by at most as many newcomers. So the
    /// survivors are a quorum of the new view. A donor without memory of the order is the first newcomer (V17).
    fn view(&self, survivors: u64, donors: u64, cx: &Cx<'_>) -> View {
        let old = &self.installed.view;
        let intact_donors = select(donors, |p| self.is_intact(p));
        let survivors: Vec<usize> = each(survivors | intact_donors).collect();

        let as_voter = |p: usize| Joiner::voter(old.members[p].name.clone(), self.survivor(p).life);
        let mut voters: Vec<Joiner> = each(donors & !intact_donors).map(as_voter).collect();
        if voters.is_empty() {
            voters.extend(self.second_voter(&survivors, cx));
        }

        let is_new = |id: NodeId| {
            survivors.iter().all(|p| old.members[*p].id != id)
                && voters.iter().all(|voter| voter.name.id() != id)
        };
        let joiners = self.joiners.iter().copied().filter(|joiner| is_new(joiner.name.id()));

        // Suppose A alone admitted B and C, and were cut off before they have caught up. B and C
        // would be a quorum that does not know the order, while A, which knows it, would have to
        // stop.
        let newcomers: Vec<&Joiner> = voters.iter().chain(joiners).take(survivors.len()).collect();

        let members = survivors.iter().map(|p| self.survivor(*p)).collect();
        self.with_newcomers(members, &survivors, &newcomers)
    }

    /// Returns another voter that stays, if only one member of a larger group would continue (W4).
    fn second_voter(&self, survivors: &[usize], cx: &Cx<'_>) -> Option<Joiner> {
        let old = &self.installed.view;
        let &[first] = survivors else { return None };
        if (old.len() <= 2 && !self.absent.has_witness) || !can_witness(self.survivor(first).life) {
            return None;
        }

        // Suppose B fails, and A ends the view with the witness. If the witness had to ask for its place
        // first, A would be alone meanwhile, and would confirm writes that only its own disk has.
        if cx.omits(RestartMutation::SecondVoterJoinsLater) {
            return None;
        }

        // One survivor admits only one newcomer. An unfit member would take that place from a joiner in every view (W6).
        let has_joiner = self.joiners.iter().any(|joiner| can_witness(joiner.instance));
        let candidates = if has_joiner { self.keep & !self.unfit } else { self.keep };

        let stays = |p: &usize| *p != first && contains(candidates, *p) && !self.leaves(*p);
        let members = (0..old.len()).filter(stays);
        let members = members.filter_map(|p| Some((&old.members[p].name, self.reports[p]?.life?)));
        let witness = self.absent.witness().map(|voter| &voter.name).zip(self.witness);

        let (name, instance) = members.chain(witness).find(|(_, it)| can_witness(*it))?;
        Some(Joiner::voter(name.clone(), instance))
    }

    /// Returns the view of these members, which had the positions `survivors`, and of the newcomers.
    fn with_newcomers(
        &self,
        mut members: Vec<Member>,
        survivors: &[usize],
        newcomers: &[&Joiner],
    ) -> View {
        members.extend(newcomers.iter().map(|joiner| Member {
            id: joiner.name.id(),
            name: joiner.name.clone(),
            life: joiner.instance,
            incarnation: self.number,
        }));

        let ring = self.ring(survivors, newcomers).into();
        View { number: self.number, members: members.into(), ring, ..self.installed.view }
    }

    /// The view after a loss: all members that reported, with new incarnations. Even a member with
    /// intact memory cannot know what the others delivered (V5).
    fn view_after_loss(&self, cx: &Cx<'_>) -> View {
        let old = &self.installed.view;
        let positions: Vec<usize> = (0..old.len()).filter(|p| self.reports[*p].is_some()).collect();

        let member = |p: &usize| Member { incarnation: self.number, ..self.survivor(*p) };
        let members = positions.iter().map(member).collect();
        let second_voter = self.second_voter(&positions, cx);
        self.with_newcomers(members, &positions, second_voter.as_ref().as_slice())
    }

    /// The old ring without the lost members. A newcomer is inserted before the member that it
    /// names, or at the end.
    fn ring(&self, survivors: &[usize], newcomers: &[&Joiner]) -> Vec<u16> {
        let old = &self.installed.view;
        let new_position = |old: &u16| survivors.iter().position(|p| *p == usize::from(*old));
        let mut ring: Vec<u16> =
            old.ring.iter().filter_map(new_position).map(|p| p as u16).collect();

        for (i, joiner) in newcomers.iter().enumerate() {
            let position = (survivors.len() + i) as u16;
            let next = joiner.next.as_ref().and_then(|next| {
                let next = survivors.iter().position(|p| old.members[*p].name == *next)?;
                ring.iter().position(|p| usize::from(*p) == next)
            });
            ring.insert(next.unwrap_or(ring.len()), position);
        }

        let first = ring.iter().position(|p| *p == 0).expect("a view has a first member");
        ring.rotate_left(first);
        ring
    }
}
