//! A fleet under load. After each round of faults, it has to work again, and to have all that it has confirmed.

use crate::{
    dice::Dice,
    fleet::{Fleet, Program, Setup},
    judge::{Excuse, Fact},
    secs, trace,
    workload::Workload,
};
use std::{collections::BTreeMap, convert::Infallible, rc::Rc, time::Duration};

/// A repaired fleet has to serve all of its machines within this time.
const PROGRESS_MAX: Duration = secs(120);
/// An operator who has lost disks asks `doctor` after this time.
const PATIENCE: Duration = secs(25);
/// The time that the files in `deploy/` give an agent to stop.
pub(crate) const STOP_MAX: Duration = secs(90);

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
        let workload = Rc::new(Workload::new(setup, &fleet.judge));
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

    /// Ends the round: repairs and starts all machines, and checks them. Returns whether another round can follow.
    pub(crate) fn recover(&mut self) -> bool {
        let judge = Rc::clone(&self.fleet.judge);
        self.fleet.heal();
        if !self.fleet.run_until(STOP_MAX, |fleet| !fleet.is_any_stopping()) {
            judge.fail("an agent does not stop");
        }

        if judge.has_failed() || !self.require_progress() {
            return false;
        }
        if let Some(excuse) = judge.if_forgotten() {
            judge.fail_unless(Some(excuse), "a new group has nothing to audit");
            return false;
        }

        trace::note("audit");
        for audit in self.spawn_everywhere(Workload::audit) {
            self.fleet.join(audit);
        }
        self.workload.end_round();
        judge.begin_round();
        !judge.has_failed()
    }

    fn require_progress(&mut self) -> bool {
        let judge = Rc::clone(&self.fleet.judge);
        let probes = self.spawn_everywhere(Workload::await_progress);
        let end = trace::now() + PROGRESS_MAX;

        while trace::now() < end {
            if self.await_programs(&probes) {
                return true;
            }
            if judge.if_forgotten().is_some() {
                break;
            }
            if !judge.missed_members().is_empty() && !self.force() {
                return false;
            }
        }

        let mut waiting = Vec::new();
        for (at, probe) in self.fleet.present().into_iter().zip(probes) {
            if probe.is_running() {
                // The findings are for the trace.
                drop(self.fleet.doctor(at));
                waiting.push(self.fleet.name(at).to_owned());
            }
        }
        judge.fail_unless(judge.if_forgotten(), format!("no progress on {}", waiting.join(", ")));
        false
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

        let lost = judge.machines(&[Fact::LostData]);
        let excuse =
            request.dead.iter().all(|name| lost.contains(name)).then_some(Excuse::NeedsForce);
        judge.fail_unless(excuse, format!("the group waits for {}", request.dead.join(", ")));

        let Err(error) = self.fleet.force(at, request) else { return true };
        judge.fail(format!("the `force` line of `doctor` fails: {error}"));
        false
    }

    fn spawn_everywhere<F: Future<Output = ()> + 'static>(
        &mut self,
        main: impl Fn(Rc<Workload>, String, Dice) -> F,
    ) -> Vec<Program<()>> {
        let present = self.fleet.present();
        let spawn = |at| {
            let main =
                main(Rc::clone(&self.workload), self.fleet.name(at).into(), self.dice.fork());
            self.fleet.spawn(at, main)
        };
        present.into_iter().map(spawn).collect()
    }
}
