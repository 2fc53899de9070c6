//! Nodes that stop, crash, leave and restart.

use super::{Control, POLL_INTERVAL, Run};
use crate::{
    dice::{Dice, ms},
    invariant::Instance,
    scenario::{Machine, Outage},
    system::SystemUnderTest,
    work::{Application, Plan},
};
use roundelay_core::{
    gossip::Neighbors, id::NodeId, protocol::Input, roles::Storage, stack, time::Time, view::View,
};

impl<P: SystemUnderTest> Run<'_, P> {
    pub(super) fn apply(&mut self, control: Control) {
        let now = self.sim.now();
        match control {
            Control::Leave(who) => {
                if self.is_alive(who) && self.may_leave(who) && !self.has_incidents {
                    self.leavers.insert(who);
                    self.sim.command(who.node, stack::Command::Leave);
                }
            }
            // The instance may have crashed in the meantime.
            Control::Stop(who) if !self.is_alive(who) => {}
            Control::Stop(Instance { node, .. }) => {
                self.sim.stop(node);
                self.on_end(node);
                // Some nodes that have left restart, and join again.
                let fault_time = self.scenario.fault_time;
                let dice = self.dice_of(node);
                let (returns, after) = (dice.chance(300), dice.span(POLL_INTERVAL, fault_time));
                if returns && !self.has_incidents {
                    let keeps_disk =
                        self.scenario.fleet.is_some() && self.dice_of(node).chance(500);
                    self.control(now + after, Control::Restart(node, keeps_disk));
                }
            }
            Control::Crash(outage) if self.may_crash(outage.node) => self.crash(outage),
            // The crash is tried again later, until the period of faults ends.
            Control::Crash(_) => {
                if now + POLL_INTERVAL < Time::ZERO + self.scenario.fault_time {
                    self.control(now + POLL_INTERVAL, control);
                }
            }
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

    /// Whether the group can continue without this node. It cannot if too few members would
    /// remember enough for a decision. While a decision is pending, nobody knows which members will
    /// make the next one, so no member may crash then.
    fn may_crash(&self, node: NodeId) -> bool {
        if !self.scenario.group {
            return true;
        }
        let Some(newest) = self.newest_view() else {
            let fleet = self.scenario.fleet.as_ref();
            let founders = fleet.map_or(self.scenario.nodes.len(), |fleet| fleet.founders);
            return self.crashed_early < (founders - 1) / 2;
        };
        let mut members = newest.members.iter().map(Instance::of);
        let is_settled = |who: Instance| {
            let status = self.sim.machine(who.node).and_then(|it| it.node().status().change);
            status.is_some_and(|status| !status.wedged && status.view.as_ref() == Some(newest))
        };
        let remains = |who: Instance| {
            who.node != node && self.is_alive(who) && !self.crashing.contains(&who.node)
        };
        members.clone().filter(|who| self.is_alive(*who)).all(is_settled)
            && self.goals.can_decide(newest, remains)
            && members.any(|other| other.node != node && self.stays(other))
    }

    /// Whether another member keeps the group, because the group ends with its last member. This
    /// does not matter if all processes go on after leaving.
    fn may_leave(&self, who: Instance) -> bool {
        if self.scenario.joined && !self.scenario.group {
            return self.running().into_iter().any(|other| other != who && self.stays(other));
        }
        let Some(newest) = self.newest_view() else { return false };
        let mut others = newest.members.iter().map(Instance::of).filter(|other| *other != who);
        self.scenario.all_leave || others.any(|other| self.stays(other))
    }

    pub(super) fn stays(&self, who: Instance) -> bool {
        self.is_alive(who) && !self.crashing.contains(&who.node) && !self.leavers.contains(&who)
    }

    fn crash(&mut self, outage: Outage) {
        let node = outage.node;
        if self.scenario.group && self.newest_view().is_none() {
            self.crashed_early += 1;
        }
        if let Some(crash_point) = outage.crash_point {
            self.crashing.insert(node);
            self.sim.plan_crash(node, crash_point);
        } else {
            self.sim.crash(node);
            self.on_crash(outage);
        }
    }

    pub(super) fn on_crash_in_step(&mut self, node: NodeId) {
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
        self.crashing.remove(&node);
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
        let has_disk = Machine::of(&config) != Machine::Automatic(Storage::Memory);
        let is_last_copy = !self.has_incidents && !self.others_know_newest(node);
        let keeps_disk = (keeps_disk && has_disk) || is_last_copy;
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
        let plan = Plan::draw_after_restart(self.dice_of(node), scenario.protocols, starts);
        self.applications.insert(node, Application::new(config.name.as_str(), plan));
        self.sim.restart_stack(config, keeps_disk);
        self.configure(node, self.sim.now());
    }

    /// Whether the disk of another node has the newest view on any disk. Otherwise, a restarted
    /// node would start another group.
    fn others_know_newest(&self, node: NodeId) -> bool {
        let number = |node| self.sim.disk(node).record().map_or(0, |r| r.installed.view.number);
        let newest = self.scenario.ids().map(number).max().unwrap_or(0);
        let stays = |id: &NodeId| !self.leavers.iter().any(|who| who.node == *id);
        self.scenario.others(node).filter(stays).any(|other| number(other) == newest)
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
