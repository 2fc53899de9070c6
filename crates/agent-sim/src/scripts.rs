//! Scenarios with fixed steps. A script shows its trace if it fails, or with `--nocapture`.

mod audiences;
mod call_limits;
mod crontabs;
mod damage;
mod doctor;
mod durable;
mod durations;
mod force;
mod full_disks;
mod gaps;
mod history;
mod holds;
mod identity;
mod jobs;
mod joining;
mod late;
mod leaving;
mod locks;
mod loopback;
mod messages;
mod observers;
mod partitions;
mod pods;
mod power;
mod promptness;
mod receipts;
mod redundancy;
mod repetitions;
mod retired;
mod rotation;
mod slow_disks;
mod slow_readers;
mod starved;
mod stopping;
mod storage;
mod timeouts;
mod ttl;
mod under_lock;
mod values;
mod witness;

use crate::{
    dice::Dice,
    fleet::{Fleet, Setup},
    judge::Excuse,
    trace,
    trial::Trial,
};
use roundelay_client::{
    api::v1,
    link::Target,
    locking::{Holder, Options, Request},
};
use std::{
    collections::BTreeSet,
    ops::RangeInclusive,
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    time::Duration,
};

fn with_trace(test: impl FnOnce()) {
    let result = catch_unwind(AssertUnwindSafe(test));
    println!("{}", trace::lines().join("\n"));

    if let Err(panic) = result {
        resume_unwind(panic);
    }
}

/// Runs a script on machines that are still switched off.
fn before_start(setup: Setup, script: impl FnOnce(&mut Fleet)) {
    with_trace(|| {
        let mut fleet = Fleet::new(setup, Dice::new(0));
        script(&mut fleet);
        assert!(!fleet.judge.has_failed());
    });
}

/// Runs a script on a fleet that works.
fn on_fleet(setup: Setup, script: impl FnOnce(&mut Fleet)) {
    before_start(setup, |fleet| {
        fleet.start_all(&fleet.present());
        script(fleet);
    });
}

/// Runs faults on a fleet under load, which has to recover. Returns the excuses that its checks have needed.
fn under_load(setup: Setup, faults: impl FnOnce(&mut Trial)) -> BTreeSet<Excuse> {
    let mut excuses = BTreeSet::new();
    with_trace(|| {
        let mut trial = Trial::new(setup, Dice::new(0));
        faults(&mut trial);

        assert!(trial.recover());
        excuses = trial.fleet.judge.outcome().excuses;
    });
    excuses
}

#[track_caller]
fn expect_since(began: Duration, expected: RangeInclusive<Duration>) {
    let time = trace::now().saturating_sub(began);
    assert!(expected.contains(&time), "it took {time:?}, not {expected:?}");
}

/// The machine with `--observer` in [`observed`].
const OBSERVER: usize = 3;

/// Three members and an observer.
fn observed() -> Setup {
    Setup { observers: 1, ..Setup::of(3) }
}

fn local_agent() -> Target {
    Target { address: "127.0.0.1:7464".into(), is_default: false, credentials: None }
}

/// Takes the lock `service` at the local agent, as `roundelay lock` does.
async fn acquire(grace: Duration) -> Holder {
    let grace_ms = grace.as_millis() as u64;
    let message = v1::LockRequest { lock: "service".into(), grace_ms, ..<_>::default() };

    let request = Request::new(local_agent(), Options { message, ..<_>::default() }, ()).unwrap();
    request.until_granted().await.unwrap()
}
