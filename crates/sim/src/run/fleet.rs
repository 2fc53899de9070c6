//! The parts of a run that only a fleet has.
//!
//! * This file starts its machines, and resizes the group or stops several machines during the faults.
//! * `goals` says when the roles are right.
//! * `incidents` come one at a time after the faults, and the group must overcome each of them.
//! * `shutdown` stops machines one by one, or all at once.
//! * `trio` takes one of three machines away.

mod goals;
mod incidents;
mod shutdown;
mod trio;

use super::{Control, Run};
use crate::{
    dice::ms,
    excuse::Excuse,
    invariant::Instance,
    scenario::{Intervention, Outage, Stop, Targets},
    system::SystemUnderTest,
};
use roundelay_core::{id::NodeId, roles, stack::Command, time::Time};

impl<P: SystemUnderTest> Run<'_, P> {
    pub(super) fn plan_fleet(&mut self) {
        let Some(fleet) = &self.scenario.fleet else { return };

        for spare in self.scenario.spares() {
            self.sim.stop(spare.id());
        }
        for (at, intervention) in &fleet.interventions {
            self.control(*at, Control::Intervene(*intervention));
        }
    }

    /// Passes the settings of roles to an instance that starts at this time.
    pub(super) fn configure_roles(&mut self, node: NodeId, start: Time) {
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
            } else {
                self.excuses.note(Excuse::Intervention);
            }
            return;
        }

        match intervention {
            Intervention::Resize(size) => self.resize(size),
            Intervention::Stop(stop) => self.plan_stop(stop),
        }
    }

    fn plan_stop(&mut self, Stop { targets, is_crash, spread }: Stop) {
        let members = self.members();
        let mut dice = self.dice_of(members[0]).split();

        let mut chosen = self.running();
        chosen.retain(|who| match targets {
            Targets::SomeMembers => members.contains(&who.node) && dice.chance(500),
            Targets::Members => members.contains(&who.node),
            Targets::Observers => !members.contains(&who.node),
            Targets::All => true,
        });
        if chosen.is_empty() {
            self.excuses.note(Excuse::Intervention);
        }

        for who in chosen {
            let at = self.sim.now() + dice.up_to(spread);
            let span = dice.span(ms(1), ms(6000));
            let outage = Outage { node: who.node, at, crash_point: None, span, keeps_disk: true };
            self.control(at, if is_crash { Control::Crash(outage) } else { Control::Leave(who) });
        }
    }

    /// Asks any member for this size.
    fn resize(&mut self, size: usize) {
        let members = self.members();
        let node = self.dice_of(members[0]).pick(&members);
        self.sim.command(node, Command::Roles(roles::Command::Resize(size)));
    }

    /// Returns the running members of the newest view.
    fn members(&self) -> Vec<NodeId> {
        let listed = self.newest_view().into_iter().flat_map(|view| view.members.iter());
        listed.map(Instance::of).filter(|who| self.is_alive(*who)).map(|who| who.node).collect()
    }
}
