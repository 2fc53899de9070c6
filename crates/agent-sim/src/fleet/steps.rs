//! The steps that tests have in common. Each fails the test if it does not succeed.

use super::{Fleet, Program, STOP_MAX, calls, connect};
use crate::{judge::Fact, secs, trace};
use roundelay_client::{Error, Schedule, Turn, api::v1};
use std::time::Duration;

impl Fleet {
    /// Starts agents, and waits until each grants a lock.
    pub(crate) fn start_all(&mut self, machines: &[usize]) {
        for &at in machines {
            self.start(at);
        }
        for &at in machines {
            self.lock(at, "ready");
        }
    }

    /// Sends SIGTERM to agents, and waits until they have ended in order.
    pub(crate) fn stop(&mut self, machines: &[usize]) {
        let began = trace::now();
        for &at in machines {
            self.terminate(at);
        }

        assert!(self.run_until(STOP_MAX, |fleet| !fleet.is_any_stopping()));
        assert!(self.judge.since(began).iter().all(|entry| entry.fact != Fact::Crashed));
    }

    /// Acquires and releases a lock, and returns its fencing token.
    pub(crate) fn lock(&mut self, at: usize, name: &str) -> u64 {
        let name = name.to_owned();
        self.call(at, async move |client| {
            let guard = client.with_timeout(secs(60)).lock(&name).await.unwrap();
            let fence = guard.fence();
            guard.release().await.unwrap();
            fence
        })
    }

    /// Starts a program that waits for a lock, and returns the time of the grant.
    pub(crate) fn wait_for_lock(&mut self, at: usize, name: &'static str) -> Program<Duration> {
        self.spawn(at, async move {
            let _guard = connect().await.lock(name).await.unwrap();
            trace::now()
        })
    }

    /// Starts a program that holds a lock until it loses it.
    pub(crate) fn hold(&mut self, at: usize, name: &str) -> Program<Error> {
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

    /// Runs a new job, and returns how long that has taken. A job that fails takes for ever.
    pub(crate) fn time_job(&mut self, at: usize) -> Duration {
        let began = trace::now();
        let has_run = self.call(at, async move |client| {
            let name = format!("timed{}", began.as_millis());
            let job = client.with_timeout(secs(20)).job(&name, Schedule::Every(secs(3600)));
            let Ok(Turn::Due(guard)) = job.timezone("UTC").await else { return false };
            guard.finish(0).await.is_ok()
        });
        if has_run { trace::now().saturating_sub(began) } else { Duration::MAX }
    }

    /// Sends a message with its text as the id, and returns its position.
    pub(crate) fn send(&mut self, at: usize, text: &'static str) -> u64 {
        self.call(at, async move |client| client.send(text).id(text).await.unwrap().position)
    }

    /// Returns the member that an observer uses.
    pub(crate) fn member_of(&mut self, observer: usize) -> usize {
        let name = self.run(observer, async {
            let status = calls().await.unwrap().status(v1::StatusRequest::default()).await;
            status.unwrap().into_inner().through
        });
        self.present().into_iter().find(|at| self.name(*at) == name).unwrap()
    }
}
