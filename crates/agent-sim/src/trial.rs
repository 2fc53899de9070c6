//! A fleet under load. After each round of faults, it has to work again, and to have all that it has confirmed.

mod starving;

use crate::{
    dice::Dice,
    fleet::{Fleet, List, Program, STOP_MAX, Setup},
    judge::{Excuse, Fact},
    secs, trace,
    workload::{Home, Workload},
};
use roundelay_client::api::v1;
use std::{collections::BTreeMap, convert::Infallible, rc::Rc, time::Duration};

/// A repaired fleet has to serve all of its machines within this time.
const PROGRESS_MAX: Duration = secs(120);
/// An operator who has lost disks asks `doctor` after this time.
const PATIENCE: Duration = secs(25);

pub(crate) struct Trial {
    pub(crate) fleet: Fleet,
    workload: Rc<Workload>,
    clients: BTreeMap<usize, Program<Infallible>>,
    dice: Dice,
}

impl Trial {
    /// Starts all machines, and waits until they work.
    pub(crate) fn new(setup: Setup, mut dice: Dice) -> Self {
        let fleet = Fleet::new(setup, dice.fork());
        let home = setup.named_readers.map(|at| Home {
            machine: fleet.name(at).into(),
            dir: fleet.data_dir(at).with_file_name("state"),
        });
        let workload = Rc::new(Workload::new(setup, &fleet.judge, home));
        let mut trial = Self { fleet, workload, clients: BTreeMap::new(), dice };

        trial.recover();
        trial
    }

    /// Starts the agent and the clients of a machine, as far as they do not run.
    pub(crate) fn start(&mut self, at: usize) {
        self.fleet.start(at);

        if !self.clients.get(&at).is_some_and(Program::is_running) {
            let main = Rc::clone(&self.workload).run(self.fleet.name(at).into(), self.dice.fork());
            self.clients.insert(at, self.fleet.spawn(at, main));
        }
    }

    /// Starts `roundelay unlock --break` on a machine, if its agent runs.
    pub(crate) fn break_lock(&mut self, at: usize) {
        if self.fleet.is_running(at) {
            self.spawn_on(&[at], Workload::break_lock);
        }
    }

    /// Requires that the group works on the machines that the faults have left a majority, before anything is repaired.
    pub(crate) fn require_majority(&mut self) {
        let judge = Rc::clone(&self.fleet.judge);
        let is_durable = self.fleet.setup.is_durable();
        let names = judge.with_majority();
        let mut machines = self.fleet.present();
        machines.retain(|at| names.contains(self.fleet.name(*at)));

        trace::note(format!("the group has to work on {names:?}"));
        if judge.has_only_two_of_three() {
            judge.count("required: two of three");
        }

        let probes = self.spawn_on(&machines, Workload::await_progress);
        let have_ended = |_: &Fleet| !probes.iter().any(Program::is_running);
        let has_key = self.fleet.setup.has_key;
        let excuse = |name: &str| {
            let keeps_full_member = !has_key && judge.has_member_with_full_disk();
            judge
                .excuse_standstill(name, is_durable)
                .or(keeps_full_member.then_some(Excuse::CannotObserve))
        };

        let is_late = !self.fleet.run_until(PATIENCE, have_ended);
        if is_late && names.iter().any(|name| excuse(name).is_none()) {
            self.fleet.run_until(PROGRESS_MAX, have_ended);
        }
        for (at, probe) in machines.into_iter().zip(probes) {
            judge.count("checked: majority during a fault");
            if probe.is_running() {
                let name = self.fleet.name(at).to_owned();
                let awaits_position = !is_durable && judge.has_crash_just_after_restart();
                let excuse = excuse(&name).or(awaits_position.then_some(Excuse::OnlyCopyAbsent));
                if excuse.is_none() {
                    // The findings are for the trace.
                    drop(self.fleet.doctor(at));
                }
                judge.fail_unless(excuse, format!("no progress on {name} beside a majority"));
            }
        }
    }

    /// Ends the round: repairs and starts all machines, and checks them. Returns whether another round can follow.
    pub(crate) fn recover(&mut self) -> bool {
        let is_audited = self.repair_and_audit();
        self.workload.check_histories();

        if is_audited {
            self.fleet.judge.begin_round();
        }
        is_audited && !self.fleet.judge.has_failed()
    }

    /// Returns false if the fleet does not get as far as the audit.
    fn repair_and_audit(&mut self) -> bool {
        let judge = Rc::clone(&self.fleet.judge);
        self.fleet.heal();
        self.require_stops();

        if judge.has_failed() || !self.require_progress() {
            return false;
        }
        if let Some(excuse) = judge.if_forgotten() {
            judge.fail_unless(Some(excuse), "a new group has nothing to audit");
            return false;
        }

        trace::note("audit");
        for audit in self.spawn_on(&self.fleet.present(), Workload::audit) {
            self.fleet.join(audit);
        }
        self.workload.end_round();
        true
    }

    fn require_stops(&mut self) {
        if !self.fleet.run_until(STOP_MAX, |fleet| !fleet.is_any_stopping()) {
            self.fleet.judge.fail("an agent does not stop");
        }
    }

    fn require_progress(&mut self) -> bool {
        let judge = Rc::clone(&self.fleet.judge);
        let machines = self.fleet.present();

        // The last machine of a fleet may wait for the receipt of an agent that is gone for good.
        let probes = if machines.len() > 1 {
            self.spawn_on(&machines, Workload::await_progress_and_receipt)
        } else {
            self.spawn_on(&machines, Workload::await_progress)
        };
        let end = trace::now() + PROGRESS_MAX;

        while trace::now() < end {
            if self.await_programs(&probes) {
                return true;
            }
            if self.excuse_no_group().is_some() {
                break;
            }
            let lacks_data = !judge.missed_members().is_empty() || judge.lacks_intact_copy();
            let needs_force = judge.if_forgotten().is_none() && lacks_data;
            if needs_force && !self.force() {
                return false;
            }
        }

        let mut waiting = Vec::new();
        for (at, probe) in machines.into_iter().zip(probes) {
            if probe.is_running() {
                // The findings are for the trace.
                drop(self.fleet.doctor(at));
                waiting.push(self.fleet.name(at).to_owned());
            }
        }
        let excuse = self.excuse_no_group().or(self.excuse_no_contact(&waiting));
        judge.fail_unless(excuse, format!("no progress on {}", waiting.join(", ")));
        false
    }

    fn excuse_no_contact(&self, waiting: &[String]) -> Option<Excuse> {
        let Fleet { judge, setup, .. } = &self.fleet;
        let present: Vec<_> = self.fleet.present().iter().map(|at| self.fleet.name(*at)).collect();

        let is_stranded = |it: &String| judge.has_outlived_contacts(it, &present);
        let is_excused = setup.list == List::Addresses && waiting.iter().all(is_stranded);
        is_excused.then_some(Excuse::ContactsReplaced)
    }

    /// Agents that have lost all data create a new group, unless they only join each other, or one has heard of the old group.
    fn excuse_no_group(&self) -> Option<Excuse> {
        let Fleet { judge, setup, .. } = &self.fleet;
        let may_wait = || setup.list == List::Addresses || judge.has_agent_from_before_the_loss();
        judge.if_forgotten().filter(|_| may_wait())
    }

    /// Keeps all agents running until the programs end. Returns false if the patience of the operator ends first.
    fn await_programs(&mut self, programs: &[Program<()>]) -> bool {
        (0..PATIENCE.as_secs()).any(|_| {
            self.fleet.present().into_iter().for_each(|at| self.start(at));
            self.fleet.run_until(secs(1), |_| !programs.iter().any(Program::is_running))
        })
    }

    /// Runs the first `force` line that `doctor` prints on any machine. Returns whether that has succeeded.
    fn force(&mut self) -> bool {
        let judge = Rc::clone(&self.fleet.judge);
        let present = self.fleet.present();
        let machines = self.dice.sample(present.clone(), present.len());
        let advice = machines.into_iter().find_map(|at| self.fleet.advised_force(at));
        let Some((at, request)) = advice else {
            let excuse = judge.has(Fact::MembersLostData).then_some(Excuse::GroupForgotten);
            judge.fail_unless(excuse, "the group waits, and `doctor` prints no `force` line");
            return false;
        };
        self.follow_advice(at, request)
    }

    fn follow_advice(&mut self, at: usize, request: v1::ForceRequest) -> bool {
        let judge = Rc::clone(&self.fleet.judge);
        let lost = judge.machines(&[Fact::LostData]);
        // A witness may have lost its disk in an earlier round.
        let is_still_lost = |name: &str| {
            judge.has_hit(name, Duration::ZERO, &[Fact::LostData]) && !judge.has_data(name)
        };
        let are_lost = request.dead.iter().all(|name| lost.contains(name) || is_still_lost(name));
        let excuse = judge.excuse_force(self.fleet.setup.is_durable()).filter(|_| are_lost);
        judge.fail_unless(excuse, format!("the group waits for {}", request.dead.join(", ")));

        let Err(error) = self.fleet.force(at, request) else { return true };
        judge.fail(format!("the `force` line of `doctor` fails: {error}"));
        false
    }

    fn spawn_on<F: Future<Output = ()> + 'static>(
        &mut self,
        machines: &[usize],
        main: impl Fn(Rc<Workload>, String, Dice) -> F,
    ) -> Vec<Program<()>> {
        let spawn = |at| {
            let main =
                main(Rc::clone(&self.workload), self.fleet.name(at).into(), self.dice.fork());
            self.fleet.spawn(at, main)
        };
        machines.iter().copied().map(spawn).collect()
    }
}

mod tests {
    use super::*;

    fn trial(machines: usize) -> Trial {
        Trial::new(Setup { has_records: false, ..Setup::of(machines) }, Dice::new(0))
    }

    #[test]
    fn majority_that_waits_fails() {
        let mut trial = trial(1);
        let _blocker = trial.fleet.hold(0, "counter");

        trial.require_majority();
        trial.fleet.judge.expect_violation("no progress on n0 beside a majority");
    }

    #[test]
    fn repaired_group_that_waits_fails() {
        let mut trial = trial(1);
        let _blocker = trial.fleet.hold(0, "counter");

        assert!(!trial.recover());
        trial.fleet.judge.expect_violation("no progress on n0");
    }

    #[test]
    fn group_that_confirms_no_published_message_fails() {
        let setup = Setup { observers: 1, has_records: false, ..Setup::of(1) };
        let mut trial = Trial::new(setup, Dice::new(0));

        // The only member needs its observer for nothing but a receipt.
        trial.fleet.isolate(1);
        trial.require_majority();
        assert!(!trial.fleet.judge.has_failed());

        assert!(!trial.require_progress());
        trial.fleet.judge.expect_violation("no progress on n0");
    }

    #[test]
    fn agent_that_does_not_stop_fails() {
        let mut trial = trial(1);
        trial.fleet.freeze(0);
        trial.fleet.terminate(0);

        trial.require_stops();
        trial.fleet.judge.expect_violation("an agent does not stop");
    }

    #[test]
    fn agent_that_ends_by_itself_fails() {
        let mut trial = trial(1);
        trial.fleet.kill(0);
        trial.fleet.write_data(0, "order-00000000000000000001.log", "durable");

        trial.start(0);
        trial.fleet.wait(secs(5));
        trial.fleet.judge.expect_violation("n0 has ended with");
    }

    #[test]
    fn wait_without_advice_fails() {
        let mut trial = trial(1);
        assert!(!trial.force());
        trial.fleet.judge.expect_violation("`doctor` prints no `force` line");
    }

    #[test]
    fn refused_advice_fails() {
        let mut trial = trial(1);
        assert!(
            !trial.follow_advice(0, v1::ForceRequest { dead: vec!["n0".into()], ..<_>::default() })
        );
        trial.fleet.judge.expect_violation("the `force` line of `doctor` fails");
    }

    #[test]
    fn force_against_members_with_data_fails() {
        let mut trial = trial(3);
        (1..3).for_each(|at| trial.fleet.cut_power(at));
        trial.fleet.wait(PATIENCE);

        trial.force();
        trial.fleet.judge.expect_violation("the group waits for");
    }
}
