//! A due job runs once, however many machines call it.

use super::{OBSERVER, observed, on_fleet};
use crate::{
    fleet::{Fleet, Program, Setup, connect},
    millis, secs, trace,
};
use roundelay_client::{Client, Schedule, Turn};
use std::time::Duration;
use tokio::time::{sleep, timeout};

pub(super) const DAY: Duration = Duration::from_hours(24);

impl Fleet {
    /// Starts a caller of a job. It returns whether the job has run there.
    fn start_job(
        &mut self,
        at: usize,
        name: &'static str,
        schedule: Schedule,
        work: Duration,
    ) -> Program<bool> {
        self.spawn(at, async move {
            let turn = connect().await.job(name, schedule).timezone("UTC").await.unwrap();
            let Turn::Due(guard) = turn else { return false };

            sleep(work).await;
            guard.finish(0).await.unwrap();
            true
        })
    }

    /// Calls a job on these machines at once, and returns on how many it has run.
    fn count_runs(&mut self, machines: &[usize], name: &'static str, schedule: &Schedule) -> usize {
        let callers: Vec<_> = machines
            .iter()
            .map(|at| self.start_job(*at, name, schedule.clone(), secs(1)))
            .collect();
        callers.into_iter().map(|caller| usize::from(self.join(caller))).sum()
    }

    /// Calls a daily job on one machine, and returns whether it has run.
    pub(super) fn runs_daily_job(&mut self, at: usize, name: &'static str) -> bool {
        self.count_runs(&[at], name, &Schedule::Every(DAY)) == 1
    }
}

#[test]
fn waiting_callers_see_the_success_of_the_first() {
    on_fleet(Setup { latency: millis(20), ..observed() }, |fleet| {
        for name in ["backup", "report", "cleanup"] {
            assert_eq!(
                fleet.count_runs(&fleet.present(), name, &Schedule::Every(DAY)),
                1,
                "{name}"
            );
        }
    });
}

#[test]
fn job_runs_at_each_scheduled_time_while_machines_fail() {
    on_fleet(Setup::of(3), |fleet| {
        let schedule = Schedule::Cron("* * * * *".into());

        for failed in 0..3 {
            fleet.cut_power(failed);
            let others = [(failed + 1) % 3, (failed + 2) % 3];
            assert_eq!(fleet.count_runs(&others, "report", &schedule), 1, "without n{failed}");

            fleet.start_all(&[failed]);
            assert_eq!(fleet.count_runs(&[failed], "report", &schedule), 0, "on n{failed}");

            // The time of day is a whole hour when a run begins.
            fleet.wait(secs(60 - trace::now().as_secs() % 60));
        }
    });
}

#[test]
fn job_runs_elsewhere_if_its_machine_fails_during_the_work() {
    on_fleet(Setup::of(3), |fleet| {
        let first = fleet.start_job(1, "backup", Schedule::Every(DAY), secs(8));
        fleet.wait(secs(1));
        assert!(first.is_running());

        fleet.cut_power(1);
        assert_eq!(fleet.count_runs(&[0, 2], "backup", &Schedule::Every(DAY)), 1);
    });
}

#[test]
fn success_counts_although_the_agent_has_restarted_during_the_work() {
    for fault in [Fleet::kill, Fleet::terminate] {
        on_fleet(Setup::of(3), |fleet| {
            let caller = fleet.start_job(1, "backup", Schedule::Every(DAY), secs(8));
            fleet.wait(secs(1));

            fault(fleet, 1);
            fleet.wait(secs(3));
            fleet.start(1);

            assert!(fleet.join(caller));
            assert!(!fleet.runs_daily_job(0, "backup"));
        });
    }
}

#[test]
fn caller_that_sees_its_grant_too_late_uses_up_no_attempt() {
    on_fleet(observed(), |fleet| {
        for (at, name) in fleet.present().into_iter().zip(["a", "b", "c", "d", "e"]) {
            fleet.call(at, async move |client| {
                let call = || client.job(name, Schedule::Every(secs(20))).attempts(1).into_future();
                let earlier = client.lock(name).await.unwrap();

                // The caller is suspended while the lock becomes free.
                let mut late = call();
                assert!(timeout(secs(1), &mut late).await.is_err());
                drop(earlier);
                sleep(millis(14_500)).await;

                let error = late.await.unwrap_err();
                assert!(error.to_string().contains("waited too long"), "{error}");
                assert_eq!(client.history(name).await.unwrap(), []);

                let Turn::Due(guard) = call().await.unwrap() else { panic!("not due") };
                guard.finish(0).await.unwrap();
            });
        }
    });
}

/// A run that ends without an exit code may have done its work. If it did not count, the job would exceed its attempts.
#[test]
fn stopped_run_uses_up_its_attempt() {
    let call = async |client: Client| client.job("pay", Schedule::Every(DAY)).attempts(1).await;

    on_fleet(Setup::of(3), |fleet| {
        fleet.call(0, async move |client| {
            let Turn::Due(guard) = call(client).await.unwrap() else { panic!("not due") };
            sleep(secs(1)).await;
            guard.release().await.unwrap();
        });

        let is_due =
            fleet.call(1, async move |client| matches!(call(client).await.unwrap(), Turn::Due(_)));
        assert!(!is_due, "the job runs twice with one attempt");
    });
}

#[test]
fn next_attempt_waits_without_the_lock() {
    on_fleet(observed(), |fleet| {
        let callers = [0, 1, OBSERVER].map(|at| {
            fleet.spawn(at, async {
                let job = connect().await.job("backup", Schedule::Every(DAY)).retry_delay(secs(20));
                let Turn::Due(guard) = job.await.unwrap() else { panic!("not due") };

                let started = trace::now();
                guard.finish(1).await.unwrap();
                started
            })
        });

        fleet.wait(secs(5));
        fleet.call(2, async |client| {
            drop(client.with_timeout(secs(5)).lock("backup").await.unwrap());
        });

        let mut starts = callers.map(|caller| fleet.join(caller));
        starts.sort_unstable();
        for (pair, pause) in starts.windows(2).zip([20, 40]) {
            let waited = pair[1].saturating_sub(pair[0]);
            assert!((secs(pause - 3)..secs(pause + 7)).contains(&waited), "{starts:?}");
        }
    });
}

#[test]
fn caller_without_a_time_zone_uses_that_of_the_job() {
    on_fleet(observed(), |fleet| {
        let daily = || Schedule::Cron("@daily".into());
        let scheduled = fleet.call(0, async move |client| {
            let turn = client.job("invoices", daily()).timezone("Pacific/Chatham").await.unwrap();
            let Turn::Due(guard) = turn else { panic!("not due") };

            let scheduled = guard.scheduled();
            guard.finish(1).await.unwrap();
            scheduled
        });

        fleet.call(OBSERVER, async move |client| {
            let turn = client.job("invoices", daily()).await.unwrap();
            let Turn::Due(guard) = turn else { panic!("not due") };
            assert_eq!((guard.scheduled(), guard.attempt()), (scheduled, Some(2)));
            guard.finish(0).await.unwrap();
        });

        let turn =
            fleet.call(1, async move |client| client.job("invoices", daily()).await.unwrap());
        assert!(matches!(turn, Turn::Skipped(_)), "{turn:?}");
    });
}
