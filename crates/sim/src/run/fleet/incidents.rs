//! The incidents that a working fleet must overcome, one at a time.
//!
//! An incident is skipped, with an excuse, if the fleet lacks what the rules need for it, such as a steady observer. After each one, the
//! stopped machines return together, and all goals must be reached again.

use crate::{
    cron,
    dice::{Dice, ms},
    excuse::Excuse,
    fault::Fault,
    goal::{CONTINUES, FILLED, Goal, HOLD_ANSWERED, RESIZED, STABLE, SURVIVES},
    network::Rule,
    run::{Failure, Run},
    scenario::{HoldAction, HoldTask, Incident, Intervention, Machine, Protocols, Usage},
    system::SystemUnderTest,
    work::{Plan, Task},
};
use core::time::Duration;
use roundelay_core::{
    holds,
    id::NodeId,
    stack::Command,
    tokenring::{Access, LockName},
};

/// The name of the random stream.
const INCIDENTS: u64 = 0x696e_6369_6465_6e74;
/// The interval between two checks of a condition.
const TICK: Duration = Duration::from_millis(250);
/// After this time, an instance counts as steady by the slowest clock.
const STEADY: Duration = Duration::from_secs(37);
/// The time within which a dead member is replaced.
const REPLACEMENT_TIME: Duration = Duration::from_secs(15);
/// After this time, a member has given up a change of the size by the slowest clock.
const RESIZE_TIME: Duration = Duration::from_secs(15);

pub(super) type Outcome = Result<(), Failure>;

impl<P: SystemUnderTest> Run<'_, P> {
    pub(in crate::run) fn overcome_incidents(&mut self) -> Outcome {
        let Some(fleet) = &self.scenario.fleet else { return Ok(()) };
        let mut machines: Vec<NodeId> = self.scenario.ids().take(fleet.machines).collect();
        let dice = &mut Dice::new(self.scenario.seed ^ INCIDENTS);
        self.has_incidents = true;

        // A request from the period of faults could still undo that of an incident (R2).
        let resizes =
            fleet.interventions.iter().filter(|(_, it)| matches!(it, Intervention::Resize(_)));
        if let Some(last) = resizes.map(|(at, _)| *at).max() {
            self.pass((last + RESIZE_TIME).since(self.sim.now()))?;
            self.reach_goals(|_| None)?;
        }

        let mut size = None;
        for incident in &fleet.incidents {
            match incident {
                Incident::Resize(new) => {
                    size = Some(*new);
                    self.resize_under_load(*new, dice)?;
                }
                Incident::CrashLoop => self.kill_beside_crash_loop(dice)?,
                Incident::Departure => self.let_members_leave(dice)?,
                Incident::RestartOfObservers => self.stop_observers(),
                Incident::Replacement => self.replace_all(&mut machines, dice)?,
                Incident::HandOver => self.hand_over(dice)?,
                Incident::Shutdown(shutdown) => self.stop_fleet(*shutdown, dice)?,
                Incident::LostLastMember => self.lose_last_member(&mut machines, dice)?,
                Incident::LostMajority => self.lose_majority(&mut machines, dice)?,
                Incident::OneOfThree(absence) => self.go_on_without_one(*absence, dice)?,
            }

            if self.standstill.is_some() {
                break;
            }

            let keeps_disks = dice.chance(600);
            for node in &machines {
                if !self.sim.runs(*node) {
                    self.restart(*node, keeps_disks);
                }
            }
            self.planned_until = self.planned_until.max(self.sim.now() + TICK);
            self.reach_goals(|_| None)?;
            size.map_or(Ok(()), |size| self.check_size(size))?;
        }
        Ok(())
    }

    fn has_size(&self, size: usize) -> bool {
        self.newest_plan().is_some_and(|plan| plan.size == Some(size))
    }

    fn check_size(&self, size: usize) -> Outcome {
        self.ensure(RESIZED, "the group has lost its size", self.has_size(size))
    }

    /// Changes the size while the members have work, and the network is unreliable.
    fn resize_under_load(&mut self, size: usize, dice: &mut Dice) -> Outcome {
        if self.has_size(size) {
            return Ok(());
        }

        self.disturb_network();
        self.add_work(dice);
        self.pass(dice.up_to(ms(2000)))?;
        self.resize(size);
        self.pass(ms(3000))?;
        self.sim.heal();

        // The first request may have ended with the view of its member.
        self.await_working_group()?;
        self.resize(size);
        self.expect(RESIZED, "the group does not take its new size", |run| run.has_size(size))
    }

    /// A steady observer must get the place of a dead member, and the view must then stay as it is.
    fn kill_beside_crash_loop(&mut self, dice: &mut Dice) -> Outcome {
        let candidates = self.candidates();
        let is_full = self.newest_plan().is_some_and(|plan| plan.size == Some(plan.voters.len()));
        if candidates.len() < 2 || !is_full || !self.has_equal_storage() {
            return self.skip(Excuse::CrashLoop);
        }

        self.pass(STEADY)?;
        let looping = dice.pick(&candidates);
        let period = dice.pick(&[ms(1000), ms(3000), ms(6000)]);
        let mut crash_for = |run: &mut Self, span: Duration| {
            let until = run.sim.now() + span;
            while run.sim.now() < until {
                run.kill(looping);
                run.pass(dice.up_to(ms(500)))?;
                run.restart(looping, true);
                run.pass(period)?;
            }
            Ok(())
        };

        crash_for(self, TICK)?;
        let members = self.members();
        self.kill(members[self.scenario.seed as usize / 10 % members.len()]);
        crash_for(self, REPLACEMENT_TIME)?;
        let is_replaced = self.members().len() == members.len();
        self.ensure(FILLED, "a dead member is not replaced in time", is_replaced)?;

        // Another observer may yet replace a member for the sake of the zones, with two views.
        let before = self.view_number();
        crash_for(self, REPLACEMENT_TIME)?;
        let is_stable = self.view_number() <= before + 2 && !self.members().contains(&looping);
        self.ensure(STABLE, "the views change beside a crash loop", is_stable)
    }

    /// The observers must take over the group, with its holds and the records of its jobs.
    fn let_members_leave(&mut self, dice: &mut Dice) -> Outcome {
        if self.candidates().is_empty() {
            return self.skip(Excuse::Departure);
        }

        let members = self.members();
        self.keeping_state(dice, |run, dice| {
            run.add_work(dice);
            run.pass(dice.up_to(ms(1000)))?;
            for node in &members {
                run.leave(*node);
            }
            run.await_exit(&members)?;
            run.await_working_group()
        })
    }

    fn stop_observers(&mut self) {
        let members = self.members();
        let mut observers = self.running();
        observers.retain(|who| !members.contains(&who.node));
        if observers.is_empty() {
            self.excuses.note(Excuse::RestartOfObservers);
        }

        for who in observers {
            self.kill(who.node);
        }
    }

    /// Starts a spare for each machine, which then leaves or dies.
    fn replace_all(&mut self, machines: &mut [NodeId], dice: &mut Dice) -> Outcome {
        let spares = self.scenario.spares();
        let kills = dice.pick(&[0, 500, 1000]);

        self.keeping_state(dice, |run, dice| {
            for at in dice.shuffled(0..machines.len()) {
                let node = core::mem::replace(&mut machines[at], spares[at].id());
                run.start(spares[at].id());
                run.pass(dice.up_to(ms(1000)))?;
                run.await_working_group()?;
                if !run.sim.runs(node) {
                    continue;
                }

                if !dice.chance(kills) {
                    run.leave(node);
                } else if run.members().len() >= 3 {
                    run.kill(node);
                } else {
                    run.excuses.note(Excuse::Crash);
                    run.leave(node);
                }
                run.await_exit(&[node])?;
                run.await_working_group()?;
                run.goals.counts.replaced += 1;
            }
            Ok(())
        })
    }

    /// The observers must wait for the operator, and then fill the view.
    fn lose_majority(&mut self, machines: &mut Vec<NodeId>, dice: &mut Dice) -> Outcome {
        let members = dice.shuffled(self.members());
        if members.len() < 3 {
            return self.skip(Excuse::MajorityLoss);
        }

        self.add_work(dice);
        self.pass(dice.up_to(ms(2000)))?;

        let (dead, survivors) = members.split_at(members.len() / 2 + 1);
        let before = self.view_number();
        machines.retain(|node| !dead.contains(node));
        for node in dead {
            self.kill(*node);
        }
        self.pass(REPLACEMENT_TIME)?;
        self.ensure(STABLE, "the view changes without a quorum", self.view_number() == before)?;

        let names = dead.iter().map(|node| self.scenario.node(*node).config.name.clone());
        self.force(survivors[0], Command::Force(names.collect()), dice)
    }

    /// Recovers the group while the network is unreliable. The operator repeats a command that was refused.
    pub(super) fn force(&mut self, node: NodeId, command: Command, dice: &mut Dice) -> Outcome {
        let before = self.view_number();
        let refusals = self.goals.refused_forces;
        self.sim.count(Fault::Force);

        self.disturb_network();
        self.sim.command(node, command.clone());
        self.pass(dice.up_to(ms(3000)))?;
        self.sim.heal();

        if !self.wait_for(REPLACEMENT_TIME, |run| run.view_number() > before)? {
            let is_refused = self.goals.refused_forces > refusals;
            self.ensure(CONTINUES, "`force` has neither an effect nor a refusal", is_refused)?;
            self.sim.command(node, command);
        }
        self.await_working_group()?;

        self.add_work(dice);
        Ok(())
    }

    fn disturb_network(&mut self) {
        let faults = &self.scenario.fault_plan;
        self.sim.network.add([Rule::loss(faults.loss), Rule::duplication(faults.duplication)]);
    }

    /// Checks that a healthy holder and the record of a job outlast an incident. The invariants check the fences.
    pub(super) fn keeping_state(
        &mut self,
        dice: &mut Dice,
        incident: impl FnOnce(&mut Self, &mut Dice) -> Outcome,
    ) -> Outcome {
        self.run_job()?;
        self.add_holder(dice)?;

        let before = self.oldest_job_record();
        incident(self, dice)?;
        self.expect(SURVIVES, "the record of a job is lost", |run| {
            run.oldest_job_record() >= before
        })?;

        // A renewal that the incident has lost would show within one time to live.
        self.pass(holds::default_ttl(self.scenario.lease()))?;
        self.clients.counts().outlasted += u64::from(self.clients.count_healthy_holders() > 0);
        self.clients.dismiss(self.sim.now());
        Ok(())
    }

    /// Gives all members a record of the job. The first call may miss its period while it waits for a lease.
    fn run_job(&mut self) -> Outcome {
        let has_record = |run: &Self| run.oldest_job_record().is_some();

        for _ in 0..2 {
            self.assign(self.members()[0], vec![(Duration::ZERO, Task::Job(Duration::ZERO))]);
            self.pass(ms(1000))?;
            if self.wait_for(REPLACEMENT_TIME, has_record)? {
                break;
            }
        }
        self.ensure(SURVIVES, "a job has no record", has_record(self))
    }

    fn add_holder(&mut self, dice: &mut Dice) -> Outcome {
        let lease = self.scenario.lease();
        let lock = (LockName::new("alone").expect("a short name"), Access::Exclusive);
        let usage = Usage::healthy(dice, lock, lease);

        self.clients.protect_holders(true);
        let task =
            HoldTask { at: Duration::ZERO, seed: dice.number(), action: HoldAction::Use(usage) };
        self.clients.add(task, self.sim.now());
        self.expect(HOLD_ANSWERED, "a client gets no hold", |run| {
            run.clients.count_healthy_holders() == 1
        })
    }

    /// Returns the number of the last run of the job, at the member that knows the least.
    fn oldest_job_record(&self) -> Option<u64> {
        let last_run = |node: NodeId| {
            let job = self.sim.machine(node)?.node().scheduler()?.job(&cron::lock());
            Some(job.last()?.run.number)
        };
        self.members().into_iter().map(last_run).min().flatten()
    }

    /// Gives each member locks and messages for the next seconds.
    pub(super) fn add_work(&mut self, dice: &mut Dice) {
        for node in self.members() {
            self.assign(node, Plan::draw_after_restart(dice, Protocols::ALL, false).from_install);
        }
    }

    fn assign(&mut self, node: NodeId, tasks: Vec<(Duration, Task)>) {
        let now = self.sim.now();
        let application = self.applications.get_mut(&node).expect("one for each node");

        for (after, command) in application.add(tasks, now) {
            self.planned_until = self.planned_until.max(now + after);
            self.sim.command_at(now + after, node, command);
        }
    }

    #[expect(clippy::unnecessary_wraps, reason = "it is the result of an incident")]
    pub(super) fn skip(&mut self, incident: Excuse) -> Outcome {
        self.excuses.note(incident);
        Ok(())
    }

    /// Whether the storage of the group stays the same, whichever member dies.
    fn has_equal_storage(&self) -> bool {
        let kinds = self.members().into_iter().map(|node| self.scenario.machine(node));
        let automatic: Vec<Machine> =
            kinds.filter(|kind| matches!(kind, Machine::Automatic(_))).collect();
        automatic.windows(2).all(|pair| pair[0] == pair[1])
    }

    pub(super) fn view_number(&self) -> u64 {
        self.newest_view().map_or(0, |view| view.number)
    }

    /// Waits until all members run and have caught up, and their number is right.
    pub(super) fn await_working_group(&mut self) -> Outcome {
        self.expect(FILLED, "the group does not become whole", |run| {
            let Some(view) = run.newest_view() else { return false };
            let works = |node: &NodeId| {
                let status = run.sim.machine(*node).and_then(|it| it.node().brief_status().change);
                status.is_some_and(|it| it.complete && !it.wedged && it.view.as_ref() == Some(view))
            };

            let members = run.members();
            members.len() == view.len()
                && run.unmet_places().is_empty()
                && members.iter().all(works)
        })
    }

    pub(super) fn expect(
        &mut self,
        goal: Goal,
        what: &str,
        is_met: impl Fn(&Self) -> bool,
    ) -> Outcome {
        let is_met = self.wait_for(self.scenario.patience, is_met)?;
        self.ensure(goal, what, is_met)
    }

    /// Returns whether the condition comes true within this time.
    pub(super) fn wait_for(
        &mut self,
        span: Duration,
        is_met: impl Fn(&Self) -> bool,
    ) -> Result<bool, Failure> {
        let until = self.sim.now() + span;
        while !is_met(self) && self.sim.now() < until {
            self.pass(TICK)?;
        }
        Ok(is_met(self))
    }

    pub(super) fn ensure(&self, goal: Goal, what: &str, is_met: bool) -> Outcome {
        if is_met {
            return Ok(());
        }

        let members = self.scenario.names(&self.members());
        let what = format!("{what} (view {} with {members})", self.view_number());
        Err(Failure::Unreached(vec![goal.unmet(what)]))
    }

    pub(super) fn pass(&mut self, span: Duration) -> Outcome {
        self.advance(self.sim.now() + span)
    }
}
