//! The holds of a machine whose agent stops.

use super::{OBSERVER, acquire, observed, on_fleet};
use crate::{
    fleet::{Fleet, Program, Setup},
    millis, secs, trace,
};
use roundelay_client::locking::Holder;
use std::{future::pending, time::Duration};
use tokio::time::{Instant, sleep, sleep_until};

const MEMBER: usize = 2;
/// This is longer than the default time to live.
const GRACE: Duration = secs(20);
/// The time from the start of a service to its signal.
const SIGNAL_AFTER: Duration = secs(3);

#[test]
fn shutdown_frees_a_lock_when_its_holder_has_stopped() {
    for at in [MEMBER, OBSERVER] {
        for agent_signal_after in [millis(2700), SIGNAL_AFTER, millis(3300)] {
            on_fleet(observed(), |fleet| {
                let service = start_service(fleet, at, secs(5));
                fleet.wait(agent_signal_after);
                fleet.terminate(at);

                expect_take_over(fleet, service);
                assert!(fleet.run_until(secs(3), |fleet| !fleet.is_running(at)));
            });
        }
    }
}

#[test]
fn shutdown_of_all_machines_leaves_no_lock_behind() {
    for time_to_stop in [secs(5), secs(15)] {
        on_fleet(Setup::of(3), |fleet| {
            let service = start_service(fleet, MEMBER, time_to_stop);
            fleet.wait(SIGNAL_AFTER);
            fleet.stop(&[0, 1, 2]);
            fleet.join(service);

            // The others have waited for that member, so they do not need it now.
            fleet.start_all(&[0, 1]);
            let began = trace::now();
            fleet.lock(0, "service");
            assert!(trace::now() < began + secs(2));
        });
    }
}

#[test]
fn all_holders_outlast_the_wait_for_one_that_does_not_stop() {
    on_fleet(Setup::of(3), |fleet| {
        let other = fleet.hold(MEMBER, "other");
        let service = start_service(fleet, MEMBER, 3 * GRACE);
        fleet.wait(SIGNAL_AFTER);

        let began = trace::now();
        fleet.stop(&[MEMBER]);
        assert!((began + GRACE..began + GRACE + secs(3)).contains(&trace::now()));

        fleet.start_all(&[MEMBER]);
        fleet.join(service);
        assert!(other.is_running());
    });
}

#[test]
fn signal_from_long_ago_does_not_delay_a_restart() {
    on_fleet(Setup::of(3), |fleet| {
        let service = start_service(fleet, MEMBER, 3 * GRACE);
        fleet.wait(SIGNAL_AFTER + GRACE);

        fleet.terminate(MEMBER);
        assert!(fleet.run_until(secs(3), |fleet| !fleet.is_running(MEMBER)));
        assert!(service.is_running());
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "only Linux shows that a command still runs")]
fn orphan_lasts_as_long_as_its_command() {
    on_fleet(Setup::of(3), |fleet| {
        // This program never resumes its hold, like a command whose `roundelay lock` was killed.
        let command = fleet.spawn(MEMBER, async {
            let _holder = acquire(Duration::ZERO).await;
            sleep(secs(40)).await;
            trace::now()
        });
        fleet.wait(secs(2));
        fleet.kill(MEMBER);
        fleet.start(MEMBER);

        expect_take_over(fleet, command);
    });
}

#[test]
fn break_frees_the_lock_of_a_program_that_sleeps_through_a_restart() {
    on_fleet(Setup::of(3), |fleet| {
        let _suspended = fleet.spawn(MEMBER, async {
            let _holder = acquire(Duration::ZERO).await;
            pending::<()>().await;
        });
        fleet.wait(secs(2));
        fleet.kill(MEMBER);
        fleet.start(MEMBER);
        fleet.wait(secs(5));

        let standby = fleet.wait_for_lock(0, "service");
        fleet.call(0, async |client| client.break_lock("service").await.unwrap());
        assert!(fleet.run_until(secs(15), |_| !standby.is_running()));
    });
}

/// Checks that another machine gets the lock of a service right after its work has ended.
fn expect_take_over(fleet: &mut Fleet, service: Program<Duration>) {
    let standby = fleet.wait_for_lock(0, "service");

    let stopped = fleet.join(service);
    let granted = fleet.join(standby);
    assert!(stopped <= granted && granted < stopped + secs(2));
}

/// Starts a program that acts like `roundelay lock service` with a signal. It returns the time when its work has ended.
fn start_service(fleet: &mut Fleet, at: usize, time_to_stop: Duration) -> Program<Duration> {
    fleet.spawn(at, async move {
        let signal = Instant::now() + SIGNAL_AFTER;
        let mut holder = acquire(GRACE).await;
        work_until(&mut holder, signal).await;

        holder.call.report_stopping();
        work_until(&mut holder, signal + time_to_stop).await;

        let stopped = trace::now();
        assert_eq!(holder.release(None, pending()).await, None);
        stopped
    })
}

async fn work_until(holder: &mut Holder, end: Instant) {
    while Instant::now() < end {
        tokio::select! {
            () = holder.changed() => {}
            () = sleep_until(end) => {}
        }

        holder.check_deadline().await;
        assert_eq!(holder.lost, None);
    }
}
