//! An outage, a failover and a stop take the times that the manual states.

use super::{OBSERVER, expect_since, observed, on_fleet};
use crate::{
    fleet::{Fleet, connect},
    manual::{DEFAULT_TTL, FAILOVER, OUTAGE_MARGIN, REMOVAL},
    millis, secs, trace,
};
use std::{ops::RangeInclusive, time::Duration};

/// The first member, which proposes the views, another one, and an observer.
const ROLES: [usize; 3] = [0, 1, OBSERVER];
/// The ages of a lock shortly before and after a renewal.
const BEFORE_RENEWAL: Duration = millis(2500);
const AFTER_RENEWAL: Duration = millis(2750);

#[test]
fn holder_survives_the_stated_outage() {
    let stop = |fleet: &mut Fleet, at| fleet.stop(&[at]);

    for fault in [Fleet::kill, Fleet::freeze, Fleet::isolate, stop] {
        for at in ROLES {
            assert!(survives(at, None, fault, DEFAULT_TTL.saturating_sub(OUTAGE_MARGIN)));
        }
    }
}

#[test]
fn longer_time_to_live_covers_a_longer_outage() {
    let ttl = secs(30);

    for fault in [Fleet::kill, Fleet::isolate] {
        assert!(survives(1, Some(ttl), fault, ttl.saturating_sub(OUTAGE_MARGIN)));
    }
    assert!(!survives(1, Some(ttl), Fleet::isolate, ttl));
}

#[test]
fn lock_of_a_dead_machine_is_free_in_time() {
    for at in ROLES {
        on_fleet(observed(), |fleet| {
            let _holder = fleet.hold(at, "service");
            let standby = fleet.wait_for_lock(2, "service");
            fleet.wait(AFTER_RENEWAL);

            let died = trace::now();
            fleet.cut_power(at);
            fleet.send(2, "text");
            expect_since(died, Duration::ZERO..=REMOVAL + millis(500));

            fleet.join(standby);
            expect_since(died, FAILOVER.saturating_sub(millis(300))..=FAILOVER + millis(100));
        });
    }
}

#[test]
fn usual_stop_takes_at_most_two_seconds() {
    for machines in [&[0][..], &[1], &[OBSERVER], &[0, 1, 2, OBSERVER]] {
        on_fleet(observed(), |fleet| {
            let _holder = fleet.hold(machines[0], "service");
            set_value(fleet, machines[0]);
            expect_stop(fleet, machines, Duration::ZERO..=secs(2));
        });
    }
}

#[test]
fn stop_gives_up_a_transfer_that_stands_still() {
    for at in [1, OBSERVER] {
        on_fleet(observed(), |fleet| {
            fleet.wait(secs(3));
            fleet.isolate(at);
            set_value(fleet, at);
            expect_stop(fleet, &[at], secs(20)..=secs(30));
        });
    }
}

#[test]
fn stop_gives_up_a_transfer_that_takes_too_long() {
    on_fleet(observed(), |fleet| {
        fleet.wait(secs(3));
        fleet.throttle(1, 20_000);
        fleet.publish_unconfirmed(1, "report", vec![7; 3 << 20]);
        expect_stop(fleet, &[1], secs(50)..=secs(60));
    });
}

#[test]
fn stop_gives_up_a_disk_that_hangs() {
    on_fleet(observed(), |fleet| {
        fleet.slow_down_disk(1, secs(1000));
        fleet.expect_failure(1);
        set_value(fleet, 1);
        expect_stop(fleet, &[1], secs(80)..=secs(87));
    });
}

/// Returns whether a holder keeps its lock through a fault of its agent that begins at the worst moment.
fn survives(
    at: usize,
    ttl: Option<Duration>,
    fault: fn(&mut Fleet, usize),
    outage: Duration,
) -> bool {
    let mut has_survived = false;

    on_fleet(observed(), |fleet| {
        let holder = fleet.spawn(at, async move {
            let lock = connect().await.lock("service");
            let lock = if let Some(ttl) = ttl { lock.ttl(ttl) } else { lock };
            lock.await.unwrap().lost().await
        });
        fleet.wait(BEFORE_RENEWAL);

        fault(fleet, at);
        fleet.wait(outage);
        fleet.heal();
        fleet.start(at);

        fleet.wait(2 * OUTAGE_MARGIN);
        has_survived = holder.is_running();
    });
    has_survived
}

/// Gives an agent something to save and to hand over.
fn set_value(fleet: &mut Fleet, at: usize) {
    fleet.spawn(at, async { connect().await.local().set("motd", "new").await });
    fleet.wait(secs(1));
}

#[track_caller]
fn expect_stop(fleet: &mut Fleet, machines: &[usize], expected: RangeInclusive<Duration>) {
    let began = trace::now();
    for at in machines {
        fleet.terminate(*at);
    }

    fleet.run_until(2 * *expected.end(), |fleet| !fleet.is_any_stopping());
    expect_since(began, expected);
}
