//! Each script shows a known fault, and that the checks notice it. A repair removes the excuse, and keeps the script.

use super::under_load;
use crate::{
    fleet::{Setup, Storage},
    judge::Excuse,
    millis, secs,
    trial::Trial,
};

fn needs(excuse: Excuse, setup: Setup, faults: impl FnOnce(&mut Trial)) {
    let excuses = under_load(setup, faults);
    assert!(excuses.contains(&excuse), "{excuses:?}");
}

fn durable() -> Setup {
    Setup { storage: Storage::Durable, ..Setup::of(3) }
}

#[test]
fn force_follows_a_power_cut() {
    needs(Excuse::ForceDropsMessages, durable(), |Trial { fleet, .. }| {
        fleet.cut_power(0);
        (1..3).for_each(|at| fleet.discard(at));
    });
}

#[test]
fn power_cut_follows_force() {
    needs(Excuse::MessagesBeforeForceVanish, durable(), |trial| {
        (1..3).for_each(|at| trial.fleet.erase(at));
        assert!(trial.recover());
        (0..3).for_each(|at| trial.fleet.cut_power(at));
    });
}

#[test]
fn former_member_observes_during_force() {
    let setup = Setup { has_records: false, latency: millis(60), ..Setup::of(8) };
    needs(Excuse::ForceResetsReaders, setup, |Trial { fleet, .. }| {
        for at in 0..6 {
            fleet.kill(at);
            fleet.wait(secs(1));
        }
        fleet.erase(6);
    });
}
