//! Keeps a member with all confirmed values and job records in every view (V17).
//!
//! A change of those is confirmed once all members have it, and each read asks all members. So one complete member is
//! enough, and the others fetch from it. The view change only has to know who is complete.

use super::{
    state::{Cx, Local, MemberState, Role, ViewChange},
    types::{Event, Flags, Report},
};
use crate::{
    mutation::RestartMutation,
    roles::lacks_disk,
    view::{
        Value, View, is_successor,
        positions::{all, each, select, set_of},
    },
};

/// Whether a node has all values and job records that were confirmed up to its last view as a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Completeness {
    /// It has them, on its disk if it has one.
    #[default]
    Complete,
    /// It has them, unless another member of that view has more. Its last write is unreadable, which a power cut can
    /// cause, or an operator has accepted the loss of the rest.
    Doubtful,
    /// It may lack any of them, because it is new or has lost a file.
    Lacking,
}

/// Returns the members that the next view has to list beside its `survivors`, or `None` if it has to wait for others.
pub(super) fn donors(
    view: &View,
    reports: &[Option<&Report>],
    survivors: u64,
    keep: u64,
) -> Option<u64> {
    let members = all(view.len());
    let with = |state| select(members, |p| reports[p].is_some_and(|it| it.completeness() == state));

    let complete = with(Completeness::Complete);
    if complete & survivors != 0 {
        return Some(0);
    }
    if complete != 0 {
        let best = if complete & keep == 0 { complete } else { complete & keep };
        return Some(set_of(each(best).next()));
    }

    // Suppose A and B confirm a value, and A restarts with a damaged file while B is off. If A went on with the
    // witness, both would serve the value before it, and a second swap of that version would win.
    let may_have_more = |p: usize| reports[p].is_none() && !lacks_disk(view.members[p].life);
    let doubtful = with(Completeness::Doubtful);
    (doubtful != 0 && select(members, may_have_more) == 0).then_some(doubtful & !survivors)
}

impl ViewChange {
    /// Takes the state of the disk. A restarted member has not sent its report yet, because it has no link.
    pub(crate) fn restore_completeness(&mut self, completeness: Completeness, cx: &mut Cx<'_>) {
        if cx.omits(RestartMutation::VouchesBlindly) {
            return;
        }
        self.node.completeness = completeness;

        if let Some(report) = self.role.member_mut().and_then(|it| it.ending.report.as_mut()) {
            let flags = Flags::new(report.leaves(), completeness);
            report.flags = flags.renewed_ahead(report.has_renewed_ahead());
        }
    }

    /// Notes that this node keeps values, so that it has to fetch them whenever it joins.
    pub(crate) fn keep_data(&mut self) {
        self.node.keeps_data = true;
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.node.is_complete()
    }

    /// Whether this member is incomplete, and works in a view, so that it can fetch the data of the others.
    pub(crate) fn can_fetch_data(&self) -> bool {
        !self.is_complete() && self.member().is_some_and(|member| !member.is_wedged())
    }

    /// Whether all members are known to be complete.
    pub(crate) fn are_all_complete(&self) -> bool {
        self.member().is_some_and(|member| member.incomplete(&self.node) == 0)
    }

    /// Notes that this member has fetched and saved the data of all others.
    pub(crate) fn on_data_fetched(&mut self, cx: &mut Cx<'_>) {
        let Self { node, role: Role::Member(member) } = self else { return };

        node.set_completeness(Completeness::Complete, cx);
        member.save(node, cx);
        member.send_beats(node, cx);
        member.check_view(node, cx);
        self.install_successor(cx);
    }
}

impl Local {
    pub(super) fn is_complete(&self) -> bool {
        self.completeness == Completeness::Complete
    }

    /// Updates the completeness for a view that lists this node, before its record is saved.
    pub(super) fn enter_view(&mut self, value: &Value, cx: &mut Cx<'_>) {
        if !self.keeps_data || cx.omits(RestartMutation::VouchesBlindly) {
            return;
        }

        let view = &value.view;
        let last = self.saved.as_deref().filter(|record| !record.is_blank());
        let last = last.map(|record| &record.installed.view);
        let precedes = |last: &View| match value.lineage {
            Some(recovery) => recovery.after == last.number,
            None => is_successor(last.number, view.number),
        };

        // Nothing is confirmed without a member, so a node that stays from one view to the next misses nothing.
        let stays = last.is_some_and(|last| last.position(self.id).is_some() && precedes(last));
        let is_first_view = value.lineage.is_none() && (view.number == 1 || view.len() == 1);
        let mut completeness = match (stays, is_first_view) {
            (true, _) => self.completeness,
            (false, true) => Completeness::Complete,
            (false, false) => Completeness::Lacking,
        };

        if value.lineage.is_some() {
            completeness = completeness.min(Completeness::Doubtful);
        }
        self.set_completeness(completeness, cx);
    }

    fn set_completeness(&mut self, completeness: Completeness, cx: &mut Cx<'_>) {
        if self.completeness != completeness {
            self.completeness = completeness;
            cx.emit(Event::Completeness(completeness));
        }
    }
}

impl MemberState {
    /// The members that are not known to be complete.
    pub(super) fn incomplete(&self, node: &Local) -> u64 {
        select(self.all(), |position| match self.connectivity.reported[position] {
            _ if position == self.me => !node.is_complete(),
            Some(_) => self.paces.reported[position].is_incomplete(),
            None => node.keeps_data,
        })
    }

    /// Whether a quorum wants to end the view, and has nobody who vouches for the data.
    pub(super) fn awaits_data(&self, node: &Local) -> bool {
        let heard = self.heard(node);
        let has_reported = select(heard, |p| self.connectivity.reported[p].is_some()) == heard;
        let settles_doubt = node.completeness == Completeness::Doubtful && heard == self.all();

        let lacks_donor = has_reported && heard & !self.incomplete(node) == 0 && !settles_doubt;
        self.is_wedged() && node.quorum && lacks_donor
    }
}
