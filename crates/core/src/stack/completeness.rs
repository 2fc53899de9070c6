//! Lets a member fetch the values and job records that it may lack (V17), and brings the witness back once it has them (W2).

use super::{Cx, Stack, group::Group};
use crate::{change::ViewChange, multicast::Multicast, scheduler::Scheduler, values::Values};

impl Stack {
    /// Asks for the data that this member may lack, and tells the view change when all of it is on disk.
    #[cold]
    pub(super) fn fetch_missing_data(&mut self, cx: &mut Cx<'_>) {
        let Some(group) = &mut self.group else { return };
        if !group.change.machine.can_fetch_data() {
            group.last_fetched_job = None;
            return;
        }

        let has_jobs = group.has_saved_jobs();
        self.show_view_to_values(cx);
        if let Some(values) = &mut self.values {
            values.step(cx, Values::request_copy);
        }

        let has_values = self.values().is_none_or(Values::has_copy);
        if let Some(group) = self.group.as_mut().filter(|_| has_values && has_jobs) {
            group.last_fetched_job = None;
            group.change.step(cx, ViewChange::on_data_fetched);
        }
    }

    /// Ends a view of two that could have a witness, once this second member has all data of the first.
    pub(super) fn ask_for_witness(&mut self, cx: &mut Cx<'_>) {
        let has_jobs = self.scheduler().is_none_or(Scheduler::has_all);
        let has_order = !self.order().is_some_and(Multicast::is_behind);
        let Some(group) = self.group.as_mut().filter(|_| has_jobs && has_order) else { return };

        let change = &group.change.machine;
        if change.is_complete() && change.is_settled() && change.awaits_second_copy() {
            group.change.step(cx, ViewChange::ask_for_witness);
        }
    }
}

impl Group {
    /// Whether the records of all other members are on disk. Later changes do not delay that.
    fn has_saved_jobs(&mut self) -> bool {
        let scheduler = &self.scheduler.machine;
        if !scheduler.has_all() {
            self.last_fetched_job = None;
            return false;
        }

        scheduler.has_saved(*self.last_fetched_job.get_or_insert(scheduler.changes()))
    }
}
