//! The parts of a run that only a fleet has.
//!
//! * This file starts its machines, and acts for the operator during the faults.
//! * `goals` says when the roles are right.
//! * `incidents` come one at a time after the faults, and the group must overcome each of them.
//! * `shutdown` stops machines one by one, or all at once.

mod goals;
mod incidents;
mod shutdown;

use super::{Control, Run};
use crate::{
    dice::ms,
    invariant::Instance,
    scenario::{Intervention, Machine},
    system::SystemUnderTest,
};
use roundelay_core::{id::NodeId, roles, stack::Command, time::Time};

impl<P: SystemUnderTest> Run<'_, P> {
    pub(super) fn plan_fleet(&mut self) {
        let Some(fleet) = &self.scenario.fleet else { return };

        for node in &self.scenario.nodes {
            self.configure(node.id(), node.start);
            if node.config.group.is_none() {
                self.invariants.add_observer(node.id());
            }
        }
        for spare in self.scenario.spares() {
            self.sim.stop(spare.id());
        }
        for (at, intervention) in &fleet.interventions {
            self.control(*at, Control::Intervene(*intervention));
        }
    }

    /// Passes the settings of roles to an instance that starts at this time.
    pub(super) fn configure(&mut self, node: NodeId, start: Time) {
        let Some(fleet) = &self.scenario.fleet else { return };

        let zone = fleet.zones.get(&node).cloned();
        let command = roles::Command::Configure { zone, expected: fleet.expected() };
        self.sim.command_at(start, node, Command::Roles(command));
    }

    pub(super) fn intervene(&mut self, intervention: Intervention) {
        if self.members().is_empty() {
            // The operator tries again, until the period of faults ends.
            let next = self.sim.now() + ms(500);
            if next < Time::ZERO + self.scenario.fault_time {
                self.control(next, Control::Intervene(intervention));
            }
            return;
        }

        match intervention {
            Intervention::Resize(size) => self.resize(size),
            Intervention::Departure => {
                // A group ends with its last machine, and those that return would create another one.
                let members = self.members();
                let is_observer = |who: &Instance| !members.contains(&who.node) && self.stays(*who);
                let has_observer = self.running().iter().any(is_observer);

                for node in members.into_iter().skip(usize::from(!has_observer)) {
                    self.leave(node);
                }
            }
        }
    }

    /// Asks any member that knows roles for this size.
    fn resize(&mut self, size: usize) {
        let mut members = self.members();
        members.retain(|node| self.scenario.machine(*node) != Machine::Old);

        if let Some(first) = members.first() {
            let node = self.dice_of(*first).pick(&members);
            self.sim.command(node, Command::Roles(roles::Command::Resize(size)));
        }
    }

    fn leave(&mut self, node: NodeId) {
        self.leavers.insert(self.instances[&node]);
        self.sim.command(node, Command::Leave);
    }

    /// Returns the running members of the newest view.
    fn members(&self) -> Vec<NodeId> {
        let listed = self.newest_view().into_iter().flat_map(|view| view.members.iter());
        listed.map(Instance::of).filter(|who| self.is_alive(*who)).map(|who| who.node).collect()
    }
}
