//! Brings the witness back after a view of one (W2).

use super::{Cx, Stack};
use crate::{change::ViewChange, multicast::Multicast, scheduler::Scheduler, values::Values};

impl Stack {
    /// Ends a view of two that could have a witness, once this second member has all data of the first.
    pub(super) fn ask_for_witness(&mut self, cx: &mut Cx<'_>) {
        let change = self.group.as_ref().map(|group| &group.change.machine);
        if !change.is_some_and(|change| change.is_settled() && change.awaits_second_copy()) {
            return;
        }

        self.show_view_to_values(cx);
        if let Some(values) = &mut self.values {
            values.step(cx, Values::request_copy);
        }

        let has_values = self.values().is_none_or(Values::has_copy);
        let has_jobs = self.scheduler().is_none_or(Scheduler::has_all);
        let has_order = !self.order().is_some_and(Multicast::is_behind);
        if let Some(group) = self.group.as_mut().filter(|_| has_values && has_jobs && has_order) {
            group.change.step(cx, ViewChange::ask_for_witness);
        }
    }
}
