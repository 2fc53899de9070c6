//! Planned stops: members hand over their places, or a whole fleet stops and a part of it starts again.

use super::incidents::Outcome;
use crate::{
    dice::{Dice, ms},
    fault::Fault,
    goal::{CONTINUES, ONE_VIEW, REDUNDANT, STOPS_TOGETHER},
    network::{Rule, Verdict},
    run::{Failure, Run},
    scenario::{Machine, Shutdown},
    system::SystemUnderTest,
};
use roundelay_core::{
    id::NodeId,
    multicast,
    roles::{Plan, Storage},
    stack::Command,
    view::View,
};

/// The applications count their tickets from 1, and never reach this one.
const LAST_TICKET: u64 = 1 << 40;

impl<P: SystemUnderTest> Run<'_, P> {
    /// Up to three members leave while as many observers can replace them. No view may be smaller than before.
    pub(super) fn hand_over(&mut self, dice: &mut Dice) -> Outcome {
        if self.has_old_machine() || !self.has_equal_storage() || self.scenario.has_snapshots() {
            return Ok(());
        }

        let first = self.view_number();
        let storage = self.newest_plan().map(Plan::storage);
        let mut leavers = dice.shuffled(self.members());
        let size = self.newest_plan().and_then(|plan| plan.size).unwrap_or(0).min(leavers.len());
        leavers.truncate(self.candidates().len().min(3));

        self.add_work(dice);
        for node in &leavers {
            self.leave(*node);
            self.pass(dice.up_to(ms(500)))?;
        }
        self.await_exit(&leavers)?;

        // The first successor may have better storage, which makes the other observers unfit (R2).
        let has_better_storage = self.newest_plan().map(Plan::storage) > storage;
        let unreplaced = if has_better_storage { leavers.len().saturating_sub(1) } else { 0 };

        let is_redundant =
            self.goals.views_since(first).all(|view| view.len() + unreplaced >= size);
        self.ensure(REDUNDANT, "a member leaves before its successor is in the view", is_redundant)
    }

    /// Stops all machines, and starts a majority of the last members and some of the others.
    pub(super) fn stop_fleet(&mut self, shutdown: Shutdown, dice: &mut Dice) -> Outcome {
        let machines = dice.shuffled(self.running().into_iter().map(|who| who.node));
        if !self.all_have_disks() {
            return Ok(());
        }

        // With a member of an earlier version, the group may need all of its machines.
        let needs_all = self.has_old_machine();
        let members = self.members();
        self.send_last_messages();

        match shutdown {
            Shutdown::Together => self.stop_together(&machines, dice)?,
            Shutdown::OneByOne => self.stop_one_by_one(&machines)?,
            Shutdown::PowerFailure => self.fail_power(&machines, needs_all, dice)?,
        }

        let last = self.last_saved_view();
        let mut listed = dice.shuffled(last.members.iter().map(|member| member.id));
        listed.retain(|node| !self.sim.runs(*node));
        listed.truncate(last.majority());
        let stopped = machines.into_iter().filter(|node| !self.sim.runs(*node));
        let (mut returning, others): (Vec<_>, Vec<_>) =
            stopped.partition(|node| listed.contains(node) || needs_all || dice.chance(500));

        if shutdown == Shutdown::PowerFailure && self.waits_for_logs(&last, &returning) {
            self.sim.heal();
            returning.extend(others);
        }
        for node in returning {
            self.restart(node, true);
        }

        self.expect(CONTINUES, "a majority of the disks does not continue", |run| {
            run.view_number() > last.number
        })?;
        if shutdown == Shutdown::Together && !needs_all {
            let is_whole = members.iter().all(|node| last.position(*node).is_some());
            self.ensure(STOPS_TOGETHER, "members that stop together leave their view", is_whole)?;
            self.ensure(
                STOPS_TOGETHER,
                "an orderly stop loses messages",
                self.goals.last_loss <= last.number,
            )?;
        }

        self.send_last_messages();
        self.pass(ms(1000))?;
        self.sim.heal();
        Ok(())
    }

    /// The machines stop one by one, and the last member is lost. A former member must recover the group.
    pub(super) fn lose_last_member(
        &mut self,
        machines: &mut Vec<NodeId>,
        dice: &mut Dice,
    ) -> Outcome {
        if !self.all_have_disks() || self.has_old_machine() || self.members().len() < 2 {
            return Ok(());
        }

        self.stop_one_by_one(&dice.shuffled(self.running().into_iter().map(|who| who.node)))?;
        let last = self.last_saved_view();
        machines.retain(|node| last.position(*node).is_none());
        for node in &*machines {
            self.restart(*node, true);
        }
        self.pass(ms(20_000))?;

        let known =
            self.sim.running().filter_map(|(node, it)| Some((node, it.node().last_view()?)));
        let (node, known) =
            known.max_by_key(|(_, known)| known.stored).expect("a former member runs");
        let dead = known
            .members
            .into_iter()
            .map(|(name, _)| name)
            .filter(|name| !self.sim.runs(name.id()));
        let command = Command::Recover { dead: dead.collect(), fence_above: 0 };

        self.has_forced = true;
        self.sim.count(Fault::Force);
        self.sim.command(node, command);
        self.await_working_group()?;

        // The lost machine may return after all, and must not leave two groups behind.
        machines.extend(last.members.iter().map(|member| member.id).filter(|_| dice.chance(500)));
        Ok(())
    }

    fn stop_together(&mut self, machines: &[NodeId], dice: &mut Dice) -> Outcome {
        let pause_max = dice.pick(&[ms(0), ms(20)]);
        for node in machines {
            self.leave(*node);
            self.pass(dice.up_to(pause_max))?;
        }
        self.await_exit(machines)
    }

    fn stop_one_by_one(&mut self, machines: &[NodeId]) -> Outcome {
        for node in machines {
            // Machines that only observe may outlast the last member.
            if !self.members().is_empty() {
                self.await_working_group()?;
            }
            self.leave(*node);
            self.await_exit(&[*node])?;
        }
        Ok(())
    }

    /// Ends all machines, with ceilings as low as they may be. The member that has delivered the most may be only cut off instead.
    fn fail_power(&mut self, machines: &[NodeId], needs_all: bool, dice: &mut Dice) -> Outcome {
        let members = self.members();
        let has_survivor = members.len() >= 3 && !needs_all && dice.chance(500);
        let ahead = self.await_lead()?;

        for node in machines.iter().copied() {
            if has_survivor && Some(node) == ahead {
                self.sim.network.add([Rule::new(Some(Fault::Islands), move |packet, _| {
                    if packet.from == node || packet.to == node {
                        Verdict::Drop
                    } else {
                        Verdict::Pass
                    }
                })]);
            } else {
                self.kill(node);
                self.sim.lower_ceiling(node, self.goals.delivered(self.instances[&node]));
            }
        }
        Ok(())
    }

    fn send_last_messages(&mut self) {
        let ticket = LAST_TICKET + self.sim.steps();
        for node in self.members() {
            let payload = ticket.to_le_bytes().to_vec().into();
            self.sim.command(node, Command::Order(multicast::Command::Send { ticket, payload }));
        }
    }

    /// Waits until one member has delivered more than all others, and returns it. That may not happen.
    fn await_lead(&mut self) -> Result<Option<NodeId>, Failure> {
        for _ in 0..500 {
            let delivered = |node: NodeId| (self.goals.delivered(self.instances[&node]), node);
            let mut members: Vec<_> = self.members().into_iter().map(delivered).collect();
            members.sort_unstable();
            if let [.., (second, _), (first, node)] = members[..]
                && first > second
            {
                return Ok(Some(node));
            }
            self.pass(ms(1) / 20)?;
        }
        Ok(None)
    }

    fn await_exit(&mut self, nodes: &[NodeId]) -> Outcome {
        self.expect(ONE_VIEW, "a machine does not stop", |run| {
            nodes.iter().all(|node| !run.sim.runs(*node))
        })
    }

    /// Whether these machines have to wait for absent members that may have the messages (V5). A fixed member does not
    /// announce its storage, so one without a log looks like a durable member that has lost it.
    fn waits_for_logs(&self, view: &View, returning: &[NodeId]) -> bool {
        let has_log = |node: &NodeId| {
            let group = self.scenario.node(*node).config.group.as_ref();
            group.and_then(|group| group.order.as_ref()).is_some_and(|order| order.durable)
        };
        let members = || view.members.iter().map(|member| member.id);
        let looks_durable = |node| has_log(&node) || self.scenario.machine(node) == Machine::Fixed;

        let logs = members().filter(|node| returning.contains(node) && has_log(node)).count();
        let absent = members().filter(|node| !returning.contains(node)).count();
        let needed = view.len().div_ceil(2);
        members().all(looks_durable) && logs < needed && logs + absent >= needed
    }

    fn all_have_disks(&self) -> bool {
        self.sim
            .running()
            .all(|(node, _)| self.scenario.machine(node) != Machine::Automatic(Storage::Memory))
    }

    fn last_saved_view(&self) -> View {
        let records = self.scenario.ids().filter_map(|node| self.sim.disk(node).record());
        let views = records.map(|record| &record.installed.view);
        views.max_by_key(|view| view.number).expect("the group has existed").clone()
    }
}
