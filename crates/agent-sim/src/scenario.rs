//! Draws a fleet and its faults from a seed. No fault asks whether the group can bear it.

use crate::{
    dice::Dice,
    fleet::{Damage, JOBS, Plant, RECORD, STOP_STEPS, Setup, VALUES},
    judge::Outcome,
    secs,
    trial::Trial,
    world::Quota,
};
use std::cmp::min_by_key;

#[derive(Clone, Copy, Debug)]
enum Fault {
    Terminate,
    TerminateAll,
    /// SIGTERM, and a start as soon as the agent has ended.
    Restart,
    Leave,
    Kill,
    TerminateOrKill,
    /// SIGTERM, and another signal in one of the steps of the stop.
    InterruptStop,
    PowerCut,
    /// A new machine starts, and the old one is discarded as soon as its agent has stopped.
    Replace,
    /// A machine fails for good, and a new one arrives.
    Destroy,
    LoseDisk,
    /// A power cut, after which one file is damaged, missing or empty.
    DamageFile,
    Partition,
    BrokenLink,
    /// One machine loses its peers one after the other.
    Fade,
    PacketLoss,
    SlowUplink,
    Freeze,
    Starve,
    SlowDisk,
    FullDisk,
}

const FAULTS: [Fault; 23] = [
    Fault::TerminateAll,
    Fault::Terminate,
    Fault::Terminate,
    Fault::Restart,
    Fault::Leave,
    Fault::Kill,
    Fault::TerminateOrKill,
    Fault::InterruptStop,
    Fault::PowerCut,
    Fault::Replace,
    Fault::Destroy,
    Fault::LoseDisk,
    Fault::DamageFile,
    Fault::Partition,
    Fault::Partition,
    Fault::BrokenLink,
    Fault::Fade,
    Fault::PacketLoss,
    Fault::SlowUplink,
    Fault::Freeze,
    Fault::Starve,
    Fault::SlowDisk,
    Fault::FullDisk,
];

struct Scenario {
    trial: Trial,
    dice: Dice,
}

/// Runs one or two rounds of up to four faults, which overlap. Some fleets begin with a round of starved machines.
pub(crate) fn run(seed: u64, plant: Option<Plant>) -> Outcome {
    let mut dice = Dice::new(seed);
    let setup = Setup::draw(&mut dice);

    // Named readers write a file for each message, so only every third seed has them. A short sweep can rely on that.
    let machine = (seed / 3) as usize % (setup.machines + setup.observers);
    let named_readers = seed.is_multiple_of(3).then_some(machine);

    let trial = Trial::new(Setup { named_readers, plant, ..setup }, dice.fork());
    let mut scenario = Scenario { trial, dice };

    if scenario.maybe_starve() && scenario.round() && scenario.dice.one_in(2) {
        scenario.round();
    }
    scenario.trial.fleet.judge.outcome()
}

impl Scenario {
    /// Returns whether another round can follow.
    fn maybe_starve(&mut self) -> bool {
        let judges_stalls = self.trial.fleet.setup.has_witnesses();
        if !judges_stalls || !self.dice.one_in(6) {
            return true;
        }

        if self.dice.one_in(3) {
            self.trial.starve_all();
        } else {
            self.trial.starve_one();
        }
        self.trial.recover()
    }

    fn round(&mut self) -> bool {
        self.trial.fleet.wait(self.dice.up_to(secs(2)));

        for _ in 0..=self.dice.below(4) {
            let fault = self.dice.pick(&FAULTS);
            self.inject(fault);
            self.trial.fleet.wait(self.dice.time(&[200, 3_000, 8_000, 20_000]));

            let anywhere = self.dice.pick(&self.trial.fleet.present());
            self.maybe_break_lock(anywhere);

            if self.dice.one_in(4) {
                self.victims().into_iter().for_each(|at| self.trial.start(at));
            }
        }

        // Only a long fault lets locks expire and values grow old.
        if self.dice.one_in(3) {
            self.trial.fleet.wait(secs(15));
        }
        if self.dice.one_in(2) {
            self.trial.require_majority();
        }
        self.trial.recover()
    }

    /// Draws one machine, some, or all, in any order.
    fn victims(&mut self) -> Vec<usize> {
        let present = self.trial.fleet.present();
        let some = 1 + self.dice.below(present.len() - 1);
        let count = self.dice.pick(&[1, 1, some, some, present.len()]);
        self.dice.sample(present, count)
    }

    fn inject(&mut self, fault: Fault) {
        let victims = match fault {
            Fault::TerminateAll => self.trial.fleet.present(),
            // These leave little to check if they hit all machines, so that is rarer.
            Fault::Destroy | Fault::LoseDisk | Fault::DamageFile | Fault::PacketLoss => {
                min_by_key(self.victims(), self.victims(), Vec::len)
            }
            _ => self.victims(),
        };
        self.maybe_break_lock(victims[0]);
        let spacing = self.dice.pick(&[0, 0, 100, 1_000, 4_000]);

        for (count, &at) in victims.iter().enumerate() {
            let fleet = &mut self.trial.fleet;
            if count > 0 {
                fleet.wait(self.dice.time(&[spacing]));
            }

            match fault {
                Fault::Terminate | Fault::TerminateAll | Fault::InterruptStop => {
                    fleet.terminate(at);
                }
                Fault::Restart => {
                    self.stop(at);
                    self.trial.start(at);
                }
                Fault::Leave => _ = fleet.leave(at),
                Fault::TerminateOrKill if self.dice.one_in(2) => fleet.terminate(at),
                Fault::Kill | Fault::TerminateOrKill => fleet.kill(at),
                Fault::PowerCut => fleet.cut_power(at),
                Fault::Replace => {
                    let new = fleet.add_machine(fleet.is_observer(at));
                    self.trial.start(new);
                    self.trial.fleet.wait(self.dice.up_to(secs(3)));
                    self.stop(at);
                    self.trial.fleet.discard(at);
                }
                Fault::Destroy => {
                    fleet.add_machine(fleet.is_observer(at));
                    fleet.discard(at);
                }
                Fault::LoseDisk => fleet.erase(at),
                Fault::DamageFile => self.damage_file(at),
                Fault::Partition => return fleet.cut_off(&victims[..victims.len().div_ceil(2)]),
                Fault::BrokenLink => {
                    let ends = self.dice.sample(fleet.present(), 2);
                    fleet.cut_link(ends[0], ends[1]);
                }
                Fault::Fade => return self.fade(at),
                Fault::PacketLoss => fleet.lose_packets(at, self.dice.pick(&[20, 35, 60])),
                Fault::SlowUplink => fleet.throttle(at, self.dice.pick(&[10_000, 100_000])),
                Fault::Freeze => fleet.freeze(at),
                Fault::Starve if self.dice.one_in(3) => {
                    fleet.set_quota(at, self.dice.pick(&Quota::SHORT_STALLS));
                }
                Fault::Starve => fleet.starve(at),
                Fault::SlowDisk => fleet.slow_down_disk(at, self.dice.time(&[500, 6_000])),
                Fault::FullDisk => fleet.fill_disk(at),
            }
        }

        if let (Fault::InterruptStop, Some(&at)) = (fault, victims.last()) {
            let fleet = &mut self.trial.fleet;
            fleet.await_step(at, self.dice.below(STOP_STEPS.len()));
            if self.dice.one_in(3) { fleet.terminate(at) } else { fleet.kill(at) }
        }
    }

    /// Lets the operator break a lock. The next fault may interrupt that.
    fn maybe_break_lock(&mut self, at: usize) {
        if self.dice.one_in(2) {
            self.trial.break_lock(at);
            self.trial.fleet.wait(self.dice.time(&[200, 400]));
        }
    }

    fn damage_file(&mut self, at: usize) {
        let name = self.dice.pick(&[VALUES, VALUES, JOBS, JOBS, RECORD]);
        self.trial.fleet.damage(at, name, self.dice.pick(&Damage::ALL));
    }

    fn fade(&mut self, at: usize) {
        let fleet = &mut self.trial.fleet;
        let mut peers = fleet.present();
        peers.retain(|peer| *peer != at);

        for (count, peer) in self.dice.sample(peers.clone(), peers.len()).into_iter().enumerate() {
            if count > 0 {
                fleet.wait(secs(1) + self.dice.time(&[3_000, 9_000]));
            }
            fleet.fade_link(at, peer);
        }
    }

    /// Stops an agent as Kubernetes does by default.
    fn stop(&mut self, at: usize) {
        let fleet = &mut self.trial.fleet;
        fleet.terminate(at);
        if !fleet.run_until(secs(30), |fleet| !fleet.is_running(at)) {
            fleet.judge.count("stop longer than 30 s");
            fleet.kill(at);
        }
    }
}
