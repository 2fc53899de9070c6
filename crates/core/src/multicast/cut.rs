//! The end of a view's order, computed from the reports of its wedged members.

use super::types::{Cut, Report};
use crate::{
    mutation::Mutation,
    protocol::{Context, Protocol},
    view::{Member, View},
};
use alloc::vec::Vec;

impl Cut {
    /// Whether a group begins here.
    pub(super) fn is_bootstrap(&self) -> bool {
        *self == Self::bootstrap(self.begins.len())
    }

    /// The report of a member that has received nothing in the view that begins here.
    pub fn beginning(&self) -> Report {
        Report { received: self.begins.clone(), clock: self.clock }
    }

    /// Whether a view that began at `began` can end here.
    pub fn follows(&self, began: &Self) -> bool {
        let mut order = self.ends.iter().zip(&began.begins);
        let end = order.try_fold(began.position, |position, (end, begin)| {
            position.checked_add(end.checked_sub(*begin)?)
        });
        self.ends.len() == began.begins.len()
            && end.is_some_and(|position| self.lost || self.position == position)
    }

    /// The cut between the view `old`, which began at `began`, and the view `next`.
    ///
    /// `reports` contains the report of every surviving member that has its memory, with its
    /// position in `old`. A delivered message was received by a majority, so at least one of them
    /// has it, as long as at most ⌊n/2⌋ reports are missing (V5). The cut therefore ends with the
    /// *most* that any member has received (T6).
    pub fn of<P: Protocol>(
        old: &View,
        began: &Self,
        reports: &[(usize, &Report)],
        next: &View,
        cx: &Context<'_, P>,
    ) -> Self {
        assert_eq!(began.begins.len(), old.len(), "the view began at this cut");
        let of = |report: &Report, p: usize| report.received.get(p).copied().unwrap_or(0);
        let received = |p: usize| reports.iter().map(move |(_, report)| of(report, p));
        let most = |p: usize| received(p).max().unwrap_or(0).max(began.begins[p]);
        let least = |p: usize| received(p).min().unwrap_or(0).max(began.begins[p]);
        let end = |p: usize| if cx.has(Mutation::CutIsLeast) { least(p) } else { most(p) };
        let ends: Vec<u64> = (0..old.len()).map(end).collect();
        let before = |member: &Member| {
            let position = old.position(member.id);
            position.filter(|p| old.members[*p].incarnation == member.incarnation)
        };
        // A new incarnation has not sent anything (V7).
        let begin = |member: &Member| before(member).map_or(0, |p| ends[p]);
        // A surviving member without memory may be missing everything (V4).
        let has_reported = |p: usize| reports.iter().any(|(position, _)| *position == p);
        let have_all_reported = next.members.iter().filter_map(before).all(has_reported);
        let stable = |p: usize| if have_all_reported { least(p) } else { began.begins[p] };
        let clocks = reports.iter().map(|(_, report)| report.clock);
        Self {
            begins: next.members.iter().map(begin).collect(),
            stable: (0..old.len()).map(stable).collect(),
            clock: clocks.max().unwrap_or(0).max(began.clock),
            position: began.position
                + ends.iter().zip(&began.begins).map(|(end, begin)| end - begin).sum::<u64>(),
            ends,
            lost: false,
        }
    }
}
