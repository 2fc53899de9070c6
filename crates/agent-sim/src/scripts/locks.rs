//! If a holder has to stop, the next one waits for that.

use super::{OBSERVER, observed, on_fleet};
use crate::{
    fleet::{Fleet, Program, Setup, calls, connect},
    millis, secs, trace,
};
use roundelay_client::{ErrorKind, LockBuilder, api::v1};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Starts a holder that needs some time to stop after the loss of its lock. It returns when its work has ended.
fn start_service(
    fleet: &mut Fleet,
    at: usize,
    options: fn(LockBuilder) -> LockBuilder,
    time_to_stop: Duration,
) -> Program<Duration> {
    let service = fleet.spawn(at, async move {
        let guard = options(connect().await.lock("service")).await.unwrap();
        guard.lost().await;
        sleep(time_to_stop).await;

        let stopped = trace::now();
        assert!(guard.release().await.is_err());
        stopped
    });
    fleet.wait(secs(2));
    service
}

#[test]
fn holder_stops_in_time_if_its_agent_stays_away() {
    for fault in [Fleet::kill, Fleet::freeze] {
        on_fleet(Setup::of(3), |fleet| {
            let service = start_service(fleet, 1, |lock| lock, millis(700));
            let standby = fleet.wait_for_lock(0, "service");

            fault(fleet, 1);
            assert!(fleet.join(service) <= fleet.join(standby));
        });
    }
}

#[test]
fn holder_does_not_start_on_the_last_of_a_lease() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.lock(0, "work");

        // The heartbeats still arrive in time, but each answer is so old that little of the lease is left.
        fleet.move_away(0, millis(3300));
        fleet.wait(millis(10_300));
        fleet.move_away(0, Duration::ZERO);

        fleet.call(0, async |client| {
            let guard = client.lock("work").await.unwrap();
            assert!(timeout(secs(10), guard.lost()).await.is_err());
        });
    });
}

#[test]
fn broken_lock_stays_taken_until_its_holder_has_stopped() {
    on_fleet(observed(), |fleet| {
        for at in [1, OBSERVER] {
            let service = start_service(fleet, at, |lock| lock, millis(700));
            let standby = fleet.wait_for_lock(0, "service");

            fleet.call(2, async |client| client.break_lock("service").by("me").await.unwrap());
            assert!(fleet.join(service) <= fleet.join(standby), "on n{at}");
        }
    });
}

#[test]
fn break_without_an_answer_is_not_repeated_against_the_next_holder() {
    on_fleet(observed(), |fleet| {
        let member = fleet.member_of(OBSERVER);
        let first = fleet.hold(member, "service");
        fleet.wait(secs(1));

        // The member tells its own holder at once, while its answer to the observer takes a moment.
        fleet.throttle(member, 2_000);
        let breaker = fleet.spawn(OBSERVER, async { connect().await.break_lock("service").await });
        assert!(fleet.run_until(secs(5), |_| !first.is_running()));
        fleet.kill(OBSERVER);

        fleet.heal();
        let next = fleet.hold(member, "service");
        fleet.start_all(&[OBSERVER]);
        fleet.wait(secs(3));

        assert!(next.is_running());
        assert_eq!(fleet.join(breaker).unwrap_err().kind(), ErrorKind::UnknownOutcome);
    });
}

/// While a view change waits for a transfer, a member answers renewals without knowing whether the others have got them.
#[test]
fn undecided_renewals_do_not_extend_a_lock() {
    on_fleet(Setup::of(5), |fleet| {
        // With this grace period, the lock cannot become an ordinary one.
        let service = start_service(fleet, 3, |lock| lock.ttl(secs(6)).grace(secs(2)), secs(2));
        let standby = fleet.wait_for_lock(1, "service");

        fleet.throttle(0, 100_000);
        fleet.spawn(0, async { connect().await.send(vec![7; 900_000]).await });
        fleet.wait(secs(3));
        fleet.kill(4);

        // Its member takes seconds to notice this, and answers renewals meanwhile.
        fleet.wait(secs(4));
        fleet.cut_off(&[3]);
        assert!(fleet.join(service) <= fleet.join(standby));
    });
}

/// While a view change waits for a transfer, a hold returns to an ordinary lock. Afterwards it becomes a hold again.
#[test]
fn holder_keeps_its_name_and_fence_while_its_hold_returns() {
    const MEMBER: usize = 3;
    const OBSERVER: usize = 5;

    for at in [MEMBER, OBSERVER] {
        on_fleet(Setup { observers: 1, ..Setup::of(5) }, |fleet| {
            // The observer has to use a member that stays healthy.
            fleet.cut_link(OBSERVER, 0);
            fleet.cut_link(OBSERVER, 4);
            fleet.wait(secs(10));

            let service = start_service(fleet, at, |lock| lock, Duration::ZERO);
            let first = only_holder(fleet);
            assert_eq!(first.member, fleet.name(at));

            fleet.throttle(0, 100_000);
            fleet.spawn(0, async { connect().await.send(vec![7; 2_500_000]).await });
            fleet.wait(secs(3));
            fleet.kill(4);

            let mut is_hold = Vec::new();
            for _ in 0..80 {
                let holder = only_holder(fleet);
                assert_eq!((&holder.member, holder.fence), (&first.member, first.fence));
                is_hold.push(holder.expires_ms.is_some());
                fleet.wait(millis(500));
            }

            is_hold.dedup();
            assert_eq!(is_hold, [true, false, true]);
            assert!(service.is_running());
        });
    }
}

fn only_holder(fleet: &mut Fleet) -> v1::LockHolder {
    let mut holders = fleet.run(1, async {
        let request = v1::LocksRequest { lock: Some("service".into()), ..<_>::default() };
        calls().await.unwrap().locks(request).await.unwrap().into_inner().locks.remove(0).holders
    });

    assert_eq!(holders.len(), 1, "{holders:?}");
    holders.remove(0)
}

/// An answer waits in the socket of a frozen observer. If the time to live counted from its arrival, the holder would outlast its lock.
#[test]
fn late_answer_to_a_renewal_does_not_extend_a_lock() {
    // One of these freezes begins while a renewal is under way.
    for delay_ms in (0..1250).step_by(80) {
        on_fleet(Setup { latency: millis(60), ..observed() }, |fleet| {
            let service = start_service(fleet, OBSERVER, |lock| lock.ttl(secs(10)), Duration::ZERO);
            let standby = fleet.wait_for_lock(0, "service");
            fleet.wait(secs(1) + millis(delay_ms));

            fleet.freeze(OBSERVER);
            fleet.wait(millis(500));
            fleet.isolate(OBSERVER);
            fleet.stall(OBSERVER, secs(4));
            assert!(fleet.join(service) <= fleet.join(standby), "two holders after {delay_ms} ms");
        });
    }
}
