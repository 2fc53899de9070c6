//! Scenarios with fixed steps. A script that fails prints its trace.

mod doctor;
mod force;
mod holds;
mod identity;
mod joining;
mod observers;
mod slow_disks;
mod stopping;
mod storage;
mod ttl;
mod values;

use crate::{
    dice::Dice,
    fleet::{Fleet, Program, Setup, calls, connect},
    judge::{Excuse, Fact},
    secs, trace,
    trial::{STOP_MAX, Trial},
};
use roundelay_client::{
    Error,
    api::v1,
    link::Target,
    locking::{Holder, Options, Request},
};
use std::{
    collections::BTreeSet,
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    time::Duration,
};

fn with_trace(test: impl FnOnce()) {
    if let Err(panic) = catch_unwind(AssertUnwindSafe(test)) {
        println!("{}", trace::lines().join("\n"));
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

/// Takes the lock `service` at the local agent, as `roundelay lock` does.
async fn acquire(grace: Duration) -> Holder {
    let target = Target { address: "127.0.0.1:7464".into(), credentials: None };
    let grace_ms = grace.as_millis() as u64;
    let message = v1::LockRequest { lock: "service".into(), grace_ms, ..<_>::default() };

    let request = Request::new(target, Options { message, ..<_>::default() }, ()).unwrap();
    request.until_granted().await.unwrap()
}

/// The steps that scripts have in common. Each fails the test if it does not succeed.
impl Fleet {
    /// Starts agents, and waits until each grants a lock.
    fn start_all(&mut self, machines: &[usize]) {
        for &at in machines {
            self.start(at);
        }
        for &at in machines {
            self.lock(at, "ready");
        }
    }

    /// Sends SIGTERM to agents, and waits until they have ended in order.
    fn stop(&mut self, machines: &[usize]) {
        let began = trace::now();
        for &at in machines {
            self.terminate(at);
        }

        assert!(self.run_until(STOP_MAX, |fleet| !fleet.is_any_stopping()));
        assert!(self.judge.since(began).iter().all(|entry| entry.fact != Fact::Crashed));
    }

    /// Acquires and releases a lock.
    fn lock(&mut self, at: usize, name: &str) {
        let name = name.to_owned();
        self.call(at, async move |client| {
            client.with_timeout(secs(60)).lock(&name).await.unwrap().release().await.unwrap();
        });
    }

    /// Starts a program that holds a lock until it loses it.
    fn hold(&mut self, at: usize, name: &str) -> Program<Error> {
        let (granted, grant) = tokio::sync::oneshot::channel();
        let name = name.to_owned();
        let holder = self.spawn(at, async move {
            let guard = connect().await.lock(&name).await.unwrap();
            granted.send(()).unwrap();
            guard.lost().await
        });

        assert!(self.run_until(secs(60), |_| !grant.is_empty()));
        holder
    }

    /// Sends a message with its text as the id, and returns its position.
    fn send(&mut self, at: usize, text: &'static str) -> u64 {
        self.call(at, async move |client| client.send(text).id(text).await.unwrap().position)
    }

    /// Returns the member that an observer uses.
    fn member_of(&mut self, observer: usize) -> usize {
        let name = self.run(observer, async {
            let status = calls().await.unwrap().status(v1::StatusRequest::default()).await;
            status.unwrap().into_inner().through
        });
        self.present().into_iter().find(|at| self.name(*at) == name).unwrap()
    }
}
