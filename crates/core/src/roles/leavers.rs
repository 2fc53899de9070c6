//! The members that are about to stop (R10), or that never return (W2).

use super::plan::Plan;
use crate::{id::InstanceId, view::MEMBERS_MAX};
use alloc::collections::VecDeque;

/// The last instances whose departure was announced.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Leavers(VecDeque<InstanceId>);

impl Leavers {
    pub(super) fn contains(&self, instance: InstanceId) -> bool {
        self.0.contains(&instance)
    }

    /// Returns the plan without the members that are about to stop.
    pub(super) fn staying(&self, plan: &Plan) -> Plan {
        let voters = plan.voters.iter().filter(|voter| !self.contains(voter.instance));
        plan.with_voters(voters.cloned().collect())
    }

    pub(super) fn retain(&mut self, keeps: impl Fn(InstanceId) -> bool) {
        self.0.retain(|instance| keeps(*instance));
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
