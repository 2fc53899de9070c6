//! The members that are about to stop (R10).

use super::plan::Plan;
use crate::{id::InstanceId, view::MEMBERS_MAX};
use alloc::collections::VecDeque;

/// The last instances that have announced their departure. An instance never takes that back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Leavers(VecDeque<InstanceId>);

impl Leavers {
    pub(super) fn contains(&self, instance: InstanceId) -> bool {
        self.0.contains(&instance)
    }

    /// Returns the plan without the members that are about to stop.
    pub(super) fn staying(&self, plan: &Plan) -> Plan {
        let voters = plan.voters.iter().filter(|voter| !self.contains(voter.instance));
        Plan { voters: voters.cloned().collect(), ..*plan }
    }

    /// Returns whether the instance is new.
    pub(super) fn add(&mut self, instance: InstanceId) -> bool {
        if self.contains(instance) {
            return false;
        }

        self.0.push_front(instance);
        self.0.truncate(2 * MEMBERS_MAX);
        true
    }
}
