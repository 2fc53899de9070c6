//! A client of an observer depends on that observer and on its member.

use super::{OBSERVER, before_start, observed, on_fleet};
use crate::{
    fleet::{Fleet, Setup, calls, connect},
    millis, secs,
};
use roundelay_client::{
    api::v1::{self, lock_event::Kind},
    boot,
    locking::Deadline,
};
use std::time::Duration;

/// A deadline waits for the heartbeats of both members. The choice of the member and the pauses vary their phases.
#[test]
fn ordinary_lock_outlasts_a_short_lease() {
    for unreachable in [0, 1] {
        before_start(Setup { observers: 1, latency: millis(4), ..Setup::of(2) }, |fleet| {
            start_with_lease(fleet, "--lease=3s");
            fleet.cut_link(2, unreachable);
            fleet.wait(secs(10));

            for _ in 0..8 {
                fleet.wait(millis(47));
                let spare = fleet.run(2, least_time_to_spare(Duration::ZERO, secs(6)));
                assert!(spare > millis(200), "a renewal came with only {spare:?} to spare");
            }
        });
    }
}

/// A client with a grace period gets its renewals more often than a round trip takes here.
#[test]
fn renewals_do_not_pile_up_on_a_slow_link() {
    before_start(Setup { observers: 1, latency: millis(200), ..Setup::of(2) }, |fleet| {
        start_with_lease(fleet, "--lease=5s");

        for _ in 0..4 {
            let spare = fleet.run(2, least_time_to_spare(millis(100), secs(30)));
            assert!(spare > millis(200), "a renewal came with only {spare:?} to spare");
        }
    });
}

#[test]
fn frozen_observer_does_not_keep_the_lock_that_it_has_asked_for() {
    on_fleet(observed(), |fleet| {
        let _holder = fleet.hold(0, "file");
        let _waiter = fleet.wait_for_lock(OBSERVER, "file");
        fleet.wait(secs(1));

        fleet.freeze(OBSERVER);
        fleet.call(0, async |client| client.break_lock("file").await.unwrap());
        fleet.wait(secs(1));
        fleet.lock(1, "file");
    });
}

/// Starts two members and an observer.
fn start_with_lease(fleet: &mut Fleet, lease: &str) {
    (0..3).for_each(|at| fleet.start_with(at, &[lease]));
    fleet.lock(2, "ready");
}

/// Holds an ordinary lock for some time. Returns how close the client has come to stopping its work.
async fn least_time_to_spare(grace: Duration, time: Duration) -> Duration {
    let mut calls = calls().await.unwrap();
    let grace_ms = grace.as_millis() as u64;
    let request = v1::LockRequest { lock: "service".into(), grace_ms, ..<_>::default() };
    let mut events = calls.lock(request).await.unwrap().into_inner();
    let mut next = async || events.message().await.unwrap().unwrap().kind.unwrap();

    let granted = loop {
        if let Kind::Granted(granted) = next().await {
            break granted;
        }
    };
    let expires = Duration::from_nanos(granted.deadline_ns);
    let grace = Some(grace).filter(|grace| !grace.is_zero());
    let mut deadline = Deadline::new(expires, millis(granted.lease_ms), grace);

    let end = boot::now() + time;
    let mut least = Duration::MAX;
    while boot::now() < end {
        let Kind::Renewed(renewed) = next().await else { return Duration::ZERO };
        least = least.min(deadline.term_at().saturating_sub(boot::now()));
        deadline.renew(Duration::from_nanos(renewed.deadline_ns));
    }

    calls.unlock(v1::UnlockRequest { ticket: granted.ticket, ..<_>::default() }).await.unwrap();
    least
}

#[test]
fn waiting_observer_switches_members() {
    on_fleet(observed(), |fleet| {
        let used = fleet.member_of(OBSERVER);
        let holder = fleet.hold(usize::from(used == 0), "x");
        let waiter = fleet.spawn(OBSERVER, async { connect().await.lock("x").await.map(drop) });
        fleet.wait(secs(1));
        assert!(waiter.is_running());

        fleet.freeze(used);
        holder.process.terminate();
        assert!(fleet.run_until(secs(15), |_| !waiter.is_running()));
        fleet.join(waiter).unwrap();
    });
}

#[test]
fn stopping_observer_does_not_refuse_a_relayed_message() {
    on_fleet(observed(), |fleet| {
        let used = fleet.member_of(OBSERVER);
        fleet.freeze(usize::from(used == 0));
        let sender = fleet.spawn(OBSERVER, async {
            let request = v1::SendRequest { payload: "pay".into(), ..<_>::default() };
            calls().await.unwrap().send(request).await
        });
        fleet.wait(millis(500));

        // The position arrives while the observer waits for its last calls.
        fleet.terminate(OBSERVER);
        fleet.wait(millis(50));
        fleet.heal();
        assert_eq!(fleet.join(sender).unwrap().into_inner().position, 1);
    });
}
