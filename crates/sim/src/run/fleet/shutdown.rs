//! Planned stops: members hand over their places, or a whole fleet stops and a part of it starts again.

use super::incidents::Outcome;
use crate::{
    dice::{Dice, ms},
    excuse::Excuse,
    fault::Fault,
    goal::{CONTINUES, ONE_VIEW, REDUNDANT, STOPS_TOGETHER},
    network::{Rule, Verdict},
    places,
    run::{Failure, Run},
    scenario::Shutdown,
    system::SystemUnderTest,
};
use roundelay_core::{
    id::NodeId,
    multicast,
    roles::{Plan, Voter},
    stack::Command,
    view::View,
};
use std::collections::BTreeSet;

/// The applications count their tickets from 1, and never reach this one.
const LAST_TICKET: u64 = 1 << 40;

impl<P: SystemUnderTest> Run<'_, P> {
    /// Up to three members leave while as many observers can replace them. No view may be smaller than before.
    pub(super) fn hand_over(&mut self, dice: &mut Dice) -> Outcome {
        let candidates = self.candidates();
        if candidates.is_empty() {
            return self.skip(Excuse::HandOver);
        }

        let first = self.view_number();
        let mut leavers = dice.shuffled(self.members());
        let size = self.newest_plan().and_then(|plan| plan.size).unwrap_or(0).min(leavers.len());
        leavers.truncate(candidates.len().min(3));

        self.keeping_state(dice, |run, dice| {
            run.add_work(dice);
            for node in &leavers {
                run.leave(*node);
                run.pass(dice.up_to(ms(500)))?;
            }
            run.await_exit(&leavers)
        })?;

        let is_redundant = self.goals.views_since(first).all(|view| view.len() >= size);
        if !is_redundant && self.has_outgrown(&candidates, first, size) {
            return self.skip(Excuse::StorageRose);
        }
        if !is_redundant && self.lacks_only_slow_readers(&leavers, first, size) {
            return self.skip(Excuse::SlowReader);
        }
        self.ensure(REDUNDANT, "a member leaves before its successor is in the view", is_redundant)
    }

    /// Whether all views since this one would have their size with the slow readers that they have lost (V11, R10).
    fn lacks_only_slow_readers(&self, leavers: &[NodeId], first: u64, size: usize) -> bool {
        // A leaver has to wait for its successor, however slowly it reads. It cannot if the others remove it first.
        let has_left =
            |id: &NodeId| leavers.contains(id) && !self.goals.is_evicted(self.instances[id]);
        let is_slow = |id: &NodeId| self.applications[id].reads_slowly() && !has_left(id);
        let mut slow = BTreeSet::new();

        self.goals.views_since(first).all(|view| {
            slow.extend(view.members.iter().map(|member| member.id).filter(is_slow));
            let lost = slow.iter().filter(|id| view.position(**id).is_none()).count();
            view.len() + lost >= size
        })
    }

    /// Whether a view since this one has needed more storage than one of these machines has (R2).
    fn has_outgrown(&self, machines: &[NodeId], first: u64, size: usize) -> bool {
        self.goals.views_since(first).any(|view| {
            let voters = view.members.iter().map(|it| Voter::new(it.name.clone(), it.life, None));
            let plan = Plan::new(0, 0, view.number, Some(size), voters.collect());
            machines.iter().any(|node| !places::suit(&plan, self.instances[node].id))
        })
    }

    /// Stops all machines, and starts a majority of the last members and some of the others.
    pub(super) fn stop_fleet(&mut self, shutdown: Shutdown, dice: &mut Dice) -> Outcome {
        let members = self.members();
        let disks = members.iter().filter(|node| self.has_disk(**node)).count();
        if 2 * disks <= members.len() {
            return self.skip(Excuse::Shutdown);
        }

        let machines = dice.shuffled(self.running().into_iter().map(|who| who.node));
        let first = self.view_number();
        self.send_last_messages();

        match shutdown {
            Shutdown::Together => self.stop_together(&machines, dice)?,
            Shutdown::OneByOne => self.stop_one_by_one(&machines)?,
            Shutdown::PowerFailure => self.fail_power(&machines, dice)?,
        }

        let last = self.last_saved_view();
        if shutdown != Shutdown::PowerFailure {
            self.check_storage(shutdown, first, &last)?;
        }

        // Members without disks have lost their data, so the others may be too few.
        if 2 * self.stopped_disks(&last).len() <= last.len() {
            return self.restart_after_stop(&machines);
        }

        self.restart_majority(&last, &machines, dice)?;
        if shutdown == Shutdown::Together {
            let mut disks = members.iter().filter(|node| self.has_disk(**node));
            let is_whole = disks.all(|node| last.position(*node).is_some());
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

    /// A stop must leave the group on disks. Only a majority without disks goes on when a single member stops (R11).
    fn check_storage(&self, shutdown: Shutdown, first: u64, last: &View) -> Outcome {
        let disks = |view: &View| view.members.iter().filter(|it| self.has_disk(it.id)).count();
        let outvotes_disks = |view: &View| disks(view) > 0 && 2 * disks(view) < view.len();

        let may_move =
            shutdown == Shutdown::OneByOne && self.goals.views_since(first).any(outvotes_disks);
        let is_kept = disks(last) == last.len();
        self.ensure(STOPS_TOGETHER, "a stop leaves a member without a disk", is_kept || may_move)
    }

    /// Starts machines that have stopped. The group must continue, unless it depends on some without disks.
    fn restart_after_stop(&mut self, machines: &[NodeId]) -> Outcome {
        self.restart_all(machines);
        self.standstill = self.reach_goals(Self::explain_standstill)?;
        Ok(())
    }

    /// The machines stop one by one, and the last member is lost. A former member must recover the group.
    pub(super) fn lose_last_member(
        &mut self,
        machines: &mut Vec<NodeId>,
        dice: &mut Dice,
    ) -> Outcome {
        if !self.all_have_disks() || self.members().len() < 2 {
            return self.skip(Excuse::LastMemberLoss);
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
        self.force(node, command, dice)?;

        // The lost machine may return after all, and must not leave two groups behind.
        machines.extend(last.members.iter().map(|member| member.id).filter(|_| dice.chance(500)));
        Ok(())
    }

    /// Starts a majority of the last view and some other machines, which must continue.
    fn restart_majority(&mut self, last: &View, machines: &[NodeId], dice: &mut Dice) -> Outcome {
        let mut listed = dice.shuffled(self.stopped_disks(last));
        listed.truncate(last.len() / 2 + 1);
        for node in machines {
            if !self.sim.runs(*node) && (listed.contains(node) || dice.chance(500)) {
                self.restart(*node, true);
            }
        }

        let continues = |run: &Self| run.view_number() > last.number;
        self.expect(CONTINUES, "a majority of the disks does not continue", continues)
    }

    fn restart_all(&mut self, machines: &[NodeId]) {
        self.sim.heal();
        for node in machines {
            if !self.sim.runs(*node) {
                self.restart(*node, true);
            }
        }
    }

    /// The manual allows a second from the first signal to the last.
    fn stop_together(&mut self, machines: &[NodeId], dice: &mut Dice) -> Outcome {
        let pause = dice.pick(&[ms(0), ms(100), ms(1000)]) / machines.len() as u32;
        for node in machines {
            self.terminate(*node);
            self.pass(dice.span(pause / 2, pause))?;
        }
        self.await_exit(machines)
    }

    pub(super) fn stop_one_by_one(&mut self, machines: &[NodeId]) -> Outcome {
        for node in machines {
            // Machines that only observe may outlast the last member.
            if !self.members().is_empty() {
                self.await_working_group()?;
            }
            self.terminate(*node);
            self.await_exit(&[*node])?;
        }
        Ok(())
    }

    /// Ends all machines, with ceilings as low as they may be. The member that has delivered the most may be only cut off instead.
    fn fail_power(&mut self, machines: &[NodeId], dice: &mut Dice) -> Outcome {
        let members = self.members();
        let has_survivor = members.len() >= 3 && dice.chance(500);
        let ahead = self.await_lead()?;
        if has_survivor && ahead.is_none() {
            self.excuses.note(Excuse::Survivor);
        }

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

    /// Waits until these machines have ended. Each one that leaves must complete that, since the network is reliable.
    pub(super) fn await_exit(&mut self, nodes: &[NodeId]) -> Outcome {
        self.expect(ONE_VIEW, "a machine does not stop", |run| {
            nodes.iter().all(|node| !run.sim.runs(*node))
        })?;

        let instances = nodes.iter().map(|node| self.instances[node]);
        let mut leavers = instances.filter(|who| self.leavers.contains(who));
        let have_left = leavers.all(|who| self.goals.has_left(who));
        self.ensure(ONE_VIEW, "the time limit ends a machine before it has left", have_left)
    }

    /// Returns the members of a view that do not run, and have a disk.
    fn stopped_disks(&self, view: &View) -> Vec<NodeId> {
        let members = view.members.iter().map(|member| member.id);
        members.filter(|node| self.has_disk(*node) && !self.sim.runs(*node)).collect()
    }

    fn has_disk(&self, node: NodeId) -> bool {
        self.scenario.machine(node).has_disk()
    }

    fn all_have_disks(&self) -> bool {
        self.sim.running().all(|(node, _)| self.has_disk(node))
    }

    fn last_saved_view(&self) -> View {
        let records = self.scenario.ids().filter_map(|node| self.sim.disk(node).record());
        let views = records.map(|record| &record.installed.view);
        views.max_by_key(|view| view.number).expect("the group has existed").clone()
    }
}
