//! Nodes that start, crash and restart.

use super::{Control, POLL_INTERVAL, Run};
use crate::{
    dice::{Dice, ms},
    excuse::Excuse,
    invariant::Instance,
    scenario::Outage,
    system::SystemUnderTest,
    work::{Application, Plan},
};
use roundelay_core::{gossip::Neighbors, id::NodeId, protocol::Input, time::Time, view::View};

impl<P: SystemUnderTest> Run<'_, P> {
    pub(super) fn apply(&mut self, control: Control) {
        match control {
            // The instance may have crashed in the meantime.
            Control::Stop(who) if !self.is_alive(who) => {}
            Control::Leave(who) if !self.is_alive(who) || self.has_incidents => {
                self.excuses.note(Excuse::Leave);
            }
            Control::Leave(who) if who.id.0.is_multiple_of(2) => self.terminate(who.node),
            Control::Leave(who) => self.leave(who.node),
            Control::Depart(who) => self.depart(who),
            Control::LimitLeave(who, until) => self.limit_leave(who, until),
            Control::Stop(who) => self.stop(who.node),
            Control::Crash(outage) => self.crash(outage),
            Control::PowerCut(number) => self.cut_power(number),
            Control::Intervene(intervention) => self.intervene(intervention),
            Control::Dial { from, to } => self.dial(from, to),
            Control::Search { node, contact } => self.search(node, contact),
            Control::Break { from, to } => self.close(from, to),
            Control::Notice { peer, gone } if self.scenario.joined => self.notice(peer, gone),
            Control::Notice { peer, gone } => {
                // If the node is back, its new link has already replaced the old one.
                if !self.sim.runs(gone) {
                    self.sim.input(peer, Input::LinkDown(gone));
                }
            }
            Control::Restart(node, _) if self.sim.runs(node) => {}
            Control::Restart(node, keeps_disk) => self.restart(node, keeps_disk),
        }
    }

    pub(super) fn is_alive(&self, who: Instance) -> bool {
        self.sim.runs(who.node) && self.instances[&who.node] == who
    }

    pub(super) fn newest_view(&self) -> Option<&View> {
        let views = self.sim.running().filter_map(|(_, machine)| machine.node().view());
        views.max_by_key(|view| view.number)
    }

    pub(super) fn kill(&mut self, node: NodeId) {
        self.sim.crash(node);
        self.on_end(node);
    }

    fn crash(&mut self, outage: Outage) {
        let node = outage.node;
        if let Some(crash_point) = outage.crash_point {
            self.missed_crashes += 1;
            self.sim.plan_crash(node, crash_point);
        } else {
            self.missed_crashes += usize::from(!self.sim.runs(node));
            self.sim.crash(node);
            self.on_crash(outage);
        }
    }

    pub(super) fn on_crash_in_step(&mut self, node: NodeId) {
        self.missed_crashes -= 1;
        let outage = self.scenario.fault_plan.outages.iter().find(|outage| outage.node == node);
        self.on_crash(*outage.expect("only an outage plans a crash"));
    }

    fn on_crash(&mut self, Outage { node, span, keeps_disk, .. }: Outage) {
        self.on_end(node);
        self.control(self.sim.now() + span, Control::Restart(node, keeps_disk));
    }

    fn cut_power(&mut self, number: usize) {
        let now = self.sim.now();
        let gone = self.sim.cut_power();
        self.missed_crashes += usize::from(gone.is_empty());

        for node in &gone {
            self.on_end(*node);
        }
        for (node, span, keeps_disk) in &self.scenario.fault_plan.power_cuts[number].returns {
            if gone.contains(node) {
                self.control(now + *span, Control::Restart(*node, *keeps_disk));
            }
        }
    }

    /// Ends an instance of a node.
    pub(super) fn on_end(&mut self, node: NodeId) {
        let now = self.sim.now();
        self.end_links(node);
        self.clients.on_end(node, now);
        self.goals.on_end(self.instances[&node]);
        // The last member of a fleet has only seconds for its successors, so it matters that a process closes its links.
        let closes_links = self.has_incidents && self.leavers.contains(&self.instances[&node]);
        for peer in self.scenario.others(node) {
            // A machine without power does not close its links, so the others notice later.
            let dice = self.dice_of(node);
            let late = ms(if closes_links { 100 } else { dice.pick(&[1, 100, 3000]) });
            let at = now + dice.up_to(late);
            self.control(at, Control::Notice { peer, gone: node });
        }
    }

    /// Starts a spare machine.
    pub(super) fn start(&mut self, node: NodeId) {
        self.sim.start_stack(node);
        self.configure(node, self.sim.now());
    }

    pub(super) fn restart(&mut self, node: NodeId, keeps_disk: bool) {
        let scenario = self.scenario;
        let mut config = scenario.draw_next_instance(node, self.dice_of(node));
        let keeps_disk = self.pass_on_disk(node, keeps_disk);
        // A data directory also lists the members of the last view.
        if let Some(record) = self.sim.disk(node).record().filter(|_| keeps_disk)
            && let Some(gossip) = &mut config.gossip
            && let Neighbors::Joined { known, .. } = &mut gossip.neighbors
        {
            let members = record.installed.view.members.iter();
            *known = members.map(|member| (member.name.clone(), member.name.to_string())).collect();
        }
        self.instances.insert(node, Instance::with(&config));
        self.restarted.insert(node);
        // A node that started the group alone joins it after a restart.
        let starts = scenario.node(node).starts() && !scenario.is_open();
        let mut plan = Plan::draw_after_restart(self.dice_of(node), scenario.protocols, starts);
        if self.values.is_some() {
            plan.draw_values(self.dice_of(node), ms(1000));
        }
        self.applications.insert(node, Application::new(config.name.as_str(), plan));
        self.sim.restart_stack(config, keeps_disk);
        self.configure(node, self.sim.now());
        self.planned_until = self.planned_until.max(self.sim.now() + POLL_INTERVAL);
    }

    /// Gives an instance that starts at this time its settings and its values.
    pub(super) fn configure(&mut self, node: NodeId, start: Time) {
        self.configure_roles(node, start);
        self.load_values(node, start);
    }

    /// Decides whether the next instance of a node gets the disk of the last one.
    fn pass_on_disk(&mut self, node: NodeId, is_planned: bool) -> bool {
        let has_view = |node| self.sim.disk(node).record().is_some_and(|it| !it.is_blank());
        let is_last_copy = has_view(node) && !self.scenario.others(node).any(has_view);
        let is_lost = !is_planned || !self.scenario.machine(node).has_disk();

        if is_lost && !is_last_copy {
            self.inherited.retain(|who| who.node != node);
            return false;
        }

        if is_lost {
            self.excuses.note(Excuse::LastDiskLoss);
        }
        self.inherited.insert(self.instances[&node]);
        true
    }

    pub(super) fn dice_of(&mut self, node: NodeId) -> &mut Dice {
        self.dice.get_mut(&node).expect("one for each node")
    }

    /// Reports the links between a node that has just started and all others.
    pub(super) fn link(&mut self, node: NodeId) {
        let now = self.sim.now();
        for peer in self.scenario.others(node) {
            // Drawn for all nodes, so that the result does not depend on which ones run.
            let dice = self.dice_of(node);
            let mut soon = || now + dice.up_to(ms(100));
            let (here, there) = (soon(), soon());
            if !self.sim.runs(peer) {
                continue;
            }
            self.report_link(here, node, Input::LinkUp(peer));
            if self.restarted.contains(&node) {
                // A peer that has not noticed the end of the old link does so now.
                self.report_link(there, peer, Input::LinkDown(node));
            }
            self.report_link(there, peer, Input::LinkUp(node));
        }
    }
}
