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
        if self.ends.len() != began.begins.len() {
            return false;
        }

        self.position_after(began).is_some_and(|position| self.lost || self.position == position)
    }

    /// The position that the messages between `began` and this cut lead to. None if a sender ends
    /// before it began, or the position overflows.
    fn position_after(&self, began: &Self) -> Option<u64> {
        let mut position = began.position;
        for (end, begin) in self.ends.iter().zip(&began.begins) {
            position = position.checked_add(end.checked_sub(*begin)?)?;
        }
        Some(position)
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

        // For each sender, the most and the least that a member has received.
        let mut most = Vec::with_capacity(old.len());
        let mut least = Vec::with_capacity(old.len());
        for (sender, begin) in began.begins.iter().enumerate() {
            let received =
                reports.iter().map(|(_, report)| report.received.get(sender).copied().unwrap_or(0));
            most.push(received.clone().max().unwrap_or(0).max(*begin));
            least.push(received.min().unwrap_or(0).max(*begin));
        }

        // Suppose A and B have A's message, and A delivers it and crashes before C receives it. Of
        // the two reports, only B's contains the message. Any cut below the maximum would drop it,
        // and give its position to another message.
        let ends = if cx.has(Mutation::CutIsLeast) { least.clone() } else { most };
        let messages: u64 = ends.iter().zip(&began.begins).map(|(end, begin)| end - begin).sum();

        // A new incarnation has not sent anything (V7).
        let begin = |member| survivor_position(old, member).map_or(0, |position| ends[position]);
        let begins = next.members.iter().map(begin).collect();

        // A surviving member without memory may be missing everything (V4).
        let mut survivors = next.members.iter().filter_map(|member| survivor_position(old, member));
        let has_reported = |survivor| reports.iter().any(|(position, _)| *position == survivor);
        let stable = if survivors.all(has_reported) { least } else { began.begins.clone() };

        let clock = reports.iter().map(|(_, report)| report.clock).fold(began.clock, u64::max);
        Self { ends, stable, begins, clock, position: began.position + messages, lost: false }
    }
}

/// The position of `member` in the view `old`, if it had the same incarnation there.
fn survivor_position(old: &View, member: &Member) -> Option<usize> {
    let position = old.position(member.id)?;
    (old.members[position].incarnation == member.incarnation).then_some(position)
}
