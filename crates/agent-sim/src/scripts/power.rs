//! All members lose power at once, and a majority of them returns.

use super::{OBSERVER, jobs::DAY, observed, on_fleet};
use crate::{
    fleet::{Fleet, Setup, Storage, connect},
    millis, secs, trace,
};
use roundelay_client::{Schedule, Turn};
use std::time::Duration;
use tokio::time::sleep;

const LONG_TTL: Duration = secs(60);

impl Fleet {
    /// Cuts the power of the three members, and starts these again.
    fn power_failure(&mut self, returning: &[usize]) {
        (0..3).for_each(|at| self.cut_power(at));
        self.wait(secs(1));
        self.start_all(returning);
    }
}

#[test]
fn fencing_tokens_keep_growing() {
    on_fleet(Setup::of(3), |fleet| {
        let mut fences = vec![fleet.lock(0, "file")];
        for _ in 0..3 {
            fleet.power_failure(&[0, 1, 2]);
            fences.push(fleet.lock(0, "file"));
        }
        assert!(fences.is_sorted_by(|earlier, later| earlier < later), "{fences:?}");
    });
}

#[test]
fn holder_on_an_observer_keeps_a_lock_with_a_long_time_to_live() {
    on_fleet(observed(), |fleet| {
        let holder = fleet.spawn(OBSERVER, async {
            let guard = connect().await.lock("service").ttl(LONG_TTL).await.unwrap();
            guard.lost().await
        });
        fleet.wait(secs(2));

        fleet.power_failure(&[1, 2]);
        let rival = fleet.wait_for_lock(1, "service");
        fleet.wait(LONG_TTL + secs(20));
        assert!(holder.is_running() && rival.is_running());
    });
}

#[test]
fn detached_lock_stays_until_its_release() {
    on_fleet(Setup::of(3), |fleet| {
        let hold = fleet.call(0, async |client| client.acquire("deploy", LONG_TTL).await.unwrap());

        fleet.power_failure(&[1, 2]);
        let rival = fleet.wait_for_lock(1, "deploy");
        fleet.wait(secs(20));

        let released = trace::now();
        fleet.call(2, async move |client| client.release("deploy", &hold.id).await.unwrap());
        assert!(fleet.join(rival) >= released);
    });
}

#[test]
fn jobs_do_not_run_again() {
    on_fleet(Setup::of(3), |fleet| {
        // The first result goes into a snapshot, and the second only into the journal.
        let jobs = ["backup", "report"];
        assert_eq!(jobs.map(|job| fleet.runs_daily_job(0, job)), [true; 2]);

        fleet.power_failure(&[1, 2]);
        assert_eq!(jobs.map(|job| fleet.runs_daily_job(1, job)), [false; 2]);
    });
}

/// Results that wait for a busy disk are saved in one write. A job that is missing from that write would run again.
#[test]
fn jobs_that_end_together_do_not_run_again() {
    on_fleet(Setup::of(3), |fleet| {
        // The first result goes into a snapshot, and the later ones only into the journal.
        assert!(fleet.runs_daily_job(0, "first"));
        fleet.wait(secs(6));
        (0..3).for_each(|at| fleet.slow_down_disk(at, millis(200)));

        let jobs = [("a", 0), ("b", 40), ("c", 80), ("d", 120)];
        let callers = jobs.map(|(job, delay_ms)| {
            let end = trace::now() + secs(3) + millis(delay_ms);
            fleet.spawn(0, async move {
                let turn = connect().await.job(job, Schedule::Every(DAY)).await.unwrap();
                let Turn::Due(guard) = turn else { panic!("not due") };

                sleep(end.saturating_sub(trace::now())).await;
                guard.finish(0).await.unwrap();
            })
        });
        for caller in callers {
            fleet.join(caller);
        }

        (0..3).for_each(|at| fleet.cut_power(at));
        fleet.heal();
        fleet.start_all(&[0, 1, 2]);
        for (job, _) in jobs {
            assert!(!fleet.runs_daily_job(1, job), "{job} runs again after a confirmed success");
        }
    });
}

#[test]
fn durable_order_continues_without_a_gap() {
    on_fleet(Setup { storage: Storage::Durable, ..Setup::of(3) }, |fleet| {
        let first = fleet.send(0, "first");

        fleet.power_failure(&[1, 2]);
        assert_eq!(fleet.send(2, "second"), first + 1);
        assert_eq!(fleet.send(1, "first"), first);
    });
}
