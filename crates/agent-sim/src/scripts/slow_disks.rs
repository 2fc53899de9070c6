//! One slow disk stops nobody, and the group keeps the members that it cannot replace with better ones.

use super::{OBSERVER, before_start, observed, on_fleet};
use crate::{
    fleet::{Fleet, Program, Setup, Storage, calls, connect},
    millis, secs, trace,
};
use roundelay_client::api::v1;
use std::time::Duration;
use tokio::{sync::oneshot, time::sleep};

const SLOW: Duration = secs(6);

impl Fleet {
    /// Runs a new job, and returns whether it has succeeded within two seconds.
    fn runs_job_promptly(&mut self, at: usize) -> bool {
        self.time_job(at) < secs(2)
    }

    /// Runs one job after the other for this time.
    fn keep_busy(&mut self, at: usize, time: Duration) {
        let end = trace::now() + time;
        while trace::now() < end {
            self.runs_job_promptly(at);
            self.wait(millis(500));
        }
    }

    fn view(&mut self, at: usize) -> u64 {
        self.run(at, async {
            let status = calls().await.unwrap().status(v1::StatusRequest::default()).await;
            status.unwrap().into_inner().view
        })
    }
}

#[test]
fn slow_member_observes_until_it_is_fit() {
    for (slow, storage) in [(0, Storage::Durable), (2, Storage::DataDir)] {
        on_fleet(Setup { storage, ..Setup::of(3) }, |fleet| {
            let holder = fleet.hold(slow, "service");
            fleet.wait(secs(3));
            let view = fleet.view(1);

            let began = trace::now();
            fleet.slow_down_disk(slow, SLOW);
            fleet.keep_busy(1, secs(13));
            assert!(fleet.runs_job_promptly(1) && trace::now() < began + secs(15));
            assert!(fleet.has_printed(1, &format!("the disk of {} needs", fleet.name(slow))));

            fleet.wait(secs(60));
            assert!(fleet.runs_job_promptly(slow) && holder.is_running());
            assert_eq!(fleet.view(1), view + 1);

            let findings = fleet.doctor(1).unwrap();
            let named = format!("on {}: a small write", fleet.name(slow));
            assert!(findings.iter().any(|it| it.contains(&named)), "{findings:?}");

            fleet.heal();
            fleet.wait(secs(30));
            assert_eq!(fleet.view(1), view + 2);
            assert!(holder.is_running());
        });
    }
}

#[test]
fn slow_machine_stays_out_after_its_restart() {
    on_fleet(Setup::of(3), |fleet| {
        let view = fleet.view(0);
        fleet.slow_down_disk(2, SLOW);
        fleet.keep_busy(0, secs(20));

        fleet.kill(2);
        fleet.start(2);
        fleet.keep_busy(0, secs(30));
        assert_eq!(fleet.view(0), view + 1);
    });
}

#[test]
fn fixed_member_waits_until_it_is_fit() {
    on_fleet(Setup { has_key: false, ..Setup::of(3) }, |fleet| {
        let view = fleet.view(0);
        fleet.slow_down_disk(2, SLOW);
        fleet.keep_busy(0, secs(40));
        assert_eq!(fleet.view(0), view + 1);

        fleet.heal();
        fleet.lock(2, "afterwards");
    });
}

#[test]
fn group_keeps_a_slow_member_that_is_bearable_or_needed() {
    let half_a_second = (3, &[2][..], millis(500));
    let all_alike = (3, &[0, 1, 2][..], SLOW);
    let no_majority = [(3, &[1, 2][..], SLOW), (2, &[1][..], SLOW)];

    for (machines, slow, delay) in [half_a_second, all_alike].into_iter().chain(no_majority) {
        on_fleet(Setup::of(machines), |fleet| {
            let view = fleet.view(0);
            for at in slow {
                fleet.slow_down_disk(*at, delay);
            }

            fleet.keep_busy(0, secs(40));
            assert_eq!(fleet.view(0), view, "{slow:?} of {machines} with {delay:?}");
        });
    }
}

#[test]
fn slow_machine_takes_over_from_the_last_members() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.slow_down_disk(2, secs(4));
        fleet.keep_busy(0, secs(20));
        assert!(fleet.has_printed(2, "the disk of this machine needs"));

        fleet.stop(&[0]);
        fleet.stop(&[1]);
        fleet.lock(2, "afterwards");
    });
}

#[test]
fn equally_slow_members_return_after_a_restart() {
    on_fleet(Setup::of(3), |fleet| {
        (0..3).for_each(|at| fleet.slow_down_disk(at, secs(4)));
        fleet.kill(2);
        fleet.wait(secs(5));

        // The new instance learns that its disk is slow before it reaches the others.
        let view = fleet.view(0);
        fleet.cut_off(&[2]);
        fleet.start(2);
        fleet.wait(secs(30));
        fleet.heal();
        (0..3).for_each(|at| fleet.slow_down_disk(at, secs(4)));

        fleet.wait(secs(40));
        assert!(fleet.has_printed(2, "the disk of this machine needs"));
        assert_eq!(fleet.view(0), view + 1);
    });
}

#[test]
fn member_with_less_storage_than_one_other_gets_its_place_back() {
    before_start(Setup::of(3), |fleet| {
        fleet.set_storage(0, Storage::Durable);
        fleet.start_all(&[0, 1, 2]);
        let view = fleet.view(0);

        fleet.slow_down_disk(2, SLOW);
        fleet.keep_busy(0, secs(20));
        fleet.heal();
        fleet.wait(secs(30));
        assert_eq!(fleet.view(0), view + 2);
    });
}

#[test]
fn removal_of_a_slow_member_stops_only_the_new_commands_of_its_observer() {
    on_fleet(observed(), |fleet| {
        let slow = fleet.member_of(OBSERVER);
        let older = fleet.hold(OBSERVER, "older");
        fleet.wait(secs(3));

        fleet.slow_down_disk(slow, SLOW);
        let _writer = fleet.hold((slow + 1) % 3, "other");
        fleet.wait(secs(3));
        let newer = fleet.hold(OBSERVER, "newer");
        fleet.wait(secs(20));
        assert_eq!([older.is_running(), newer.is_running()], [true, false]);
    });
}

/// The time to live counts from the request, and the disk uses up most of it.
#[test]
fn command_outlasts_an_outage_just_after_a_slow_take() {
    on_fleet(Setup { latency: millis(60), ..Setup::of(2) }, |fleet| {
        fleet.wait(secs(1));
        fleet.slow_down_disk(1, millis(9500));

        let (granted, grant) = oneshot::channel();
        let holder = fleet.spawn(0, async {
            let guard = connect().await.lock("service").ttl(secs(10)).await.unwrap();
            granted.send(()).unwrap();
            guard.lost().await
        });
        assert!(fleet.run_until(secs(11), |_| !grant.is_empty()));

        fleet.stall(0, secs(6));
        assert!(holder.is_running());
    });
}

/// The view change waits until the slow member has written the messages that are under way.
#[test]
fn holders_outlast_a_view_change_that_waits_for_a_slow_disk() {
    for (slow, delay) in [(0, SLOW), (1, SLOW), (0, secs(20)), (1, secs(20))] {
        on_fleet(Setup { storage: Storage::Durable, ..Setup::of(3) }, |fleet| {
            let holders = [0, 1].map(|at| fleet.hold(at, &format!("service{at}")));
            fleet.wait(secs(3));

            fleet.isolate(2);
            fleet.wait(secs(2));
            fleet.slow_down_disk(slow, delay);
            let _senders = [0, 1].map(|second| {
                fleet.spawn(1 - slow, async move {
                    sleep(secs(second)).await;
                    connect().await.send("late").await
                })
            });

            fleet.wait(secs(60));
            assert!(!fleet.judge.is_member(fleet.name(2)));
            assert!(holders.iter().all(Program::is_running));
        });
    }
}

#[test]
fn new_holder_outlasts_the_removal_of_a_slow_disk() {
    for delay in [0, 2] {
        on_fleet(Setup { storage: Storage::Durable, ..Setup::of(5) }, |fleet| {
            let _sender = fleet.spawn(1, async {
                let client = connect().await.with_timeout(millis(500));
                loop {
                    drop(client.send("x").await);
                    sleep(millis(100)).await;
                }
            });
            fleet.slow_down_disk(4, millis(3300));
            fleet.wait(secs(delay));
            fleet.slow_down_disk(3, millis(5600));
            assert!(fleet.run_until(secs(20), |it| it.has_printed(0, "the disk of n4 needs")));

            let holder = fleet.hold(0, "service");
            fleet.wait(secs(30));
            assert!(holder.is_running());
        });
    }
}
