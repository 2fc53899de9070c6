//! Nodes that leave. In a fleet, they take the steps of an agent, without its overall time limit.

use super::{Control, POLL_INTERVAL, Run};
use crate::{dice::ms, invariant::Instance, system::SystemUnderTest};
use core::time::Duration;
use roundelay_core::{id::NodeId, roles, stack::Command, time::Time};

impl<P: SystemUnderTest> Run<'_, P> {
    /// Lets a running node begin to stop, as after SIGTERM.
    pub(super) fn terminate(&mut self, node: NodeId) {
        if self.scenario.fleet.is_some() && self.sim.runs(node) {
            self.sim.command(node, Command::Roles(roles::Command::KeepStorage));
        }
        self.leave(node);
    }

    /// Lets a running node begin to leave for good.
    pub(super) fn leave(&mut self, node: NodeId) {
        let who = self.instances[&node];
        let Some(machine) = self.sim.machine(node) else { return };
        if !self.leavers.insert(who) {
            return;
        }

        // An agent hands over its place first. A program with the library may leave at once.
        let has_place = self.scenario.fleet.is_some() && machine.node().plan().is_some();
        if has_place && self.dice_of(node).chance(750) {
            let limit = self.deadline(node, roles::HAND_OVER_TIMEOUT);
            self.sim.command(node, Command::Roles(roles::Command::HandOver));
            self.controls.push(limit, Control::Depart(who));
        } else {
            self.depart(who);
        }
    }

    /// Ends the hand-over. Outside of a fleet, the node has no time limit, so it must complete its leave.
    pub(super) fn depart(&mut self, who: Instance) {
        if !self.is_alive(who) || !self.departed.insert(who) {
            return;
        }

        self.sim.command(who.node, Command::Leave);
        if self.scenario.fleet.is_some() {
            self.limit_leave(who, self.deadline(who.node, roles::LEAVE_PATIENCE));
        }
    }

    /// Ends a leaving node that makes no progress, or checks it again later.
    pub(super) fn limit_leave(&mut self, who: Instance, mut until: Time) {
        if !self.is_alive(who) || self.goals.has_left(who) {
            return;
        }

        if self.sim.machine(who.node).is_some_and(|it| it.node().is_leave_advancing()) {
            until = self.deadline(who.node, roles::LEAVE_PATIENCE);
        }
        let now = self.sim.now();
        if now < until {
            self.controls.push(now + POLL_INTERVAL, Control::LimitLeave(who, until));
            return;
        }

        self.sim.command(who.node, Command::Halt);
        self.control(now + ms(1), Control::Stop(who));
    }

    /// Ends a process. All machines of a fleet return, and some of the others.
    pub(super) fn stop(&mut self, node: NodeId) {
        self.sim.stop(node);
        self.on_end(node);

        let is_fleet = self.scenario.fleet.is_some();
        let longest = self.scenario.fault_time;
        let dice = self.dice_of(node);
        let returns = dice.chance(300) || is_fleet;
        let after = dice.span(POLL_INTERVAL, longest);
        let keeps_disk = is_fleet && dice.chance(900);

        if returns && !self.has_incidents {
            self.control(self.sim.now() + after, Control::Restart(node, keeps_disk));
        }
    }

    /// Returns the true time at which this span has passed on the clock of a node.
    fn deadline(&self, node: NodeId, span: Duration) -> Time {
        self.sim.now() + self.scenario.node(node).clock.true_span(span)
    }
}
