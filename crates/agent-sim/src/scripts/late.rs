//! A member with short stalls or a bad network keeps its vote, but costs the healthy ones neither their time nor their locks.

use super::{on_fleet, with_trace};
use crate::{
    dice::Dice,
    fleet::{Fleet, Plant, Setup, Storage, connect, http_get},
    millis, secs, trace,
    world::Quota,
};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// A member with a quota knows of its stalls after this time.
const NOTICE: Duration = secs(8);
/// An idle observer reads the status of its member within this time.
const CHECK_OF_OBSERVER: Duration = secs(6);
/// The machine after three members.
const OBSERVER: usize = 3;
/// The number of timed messages. They begin at even steps across the period of a quota.
const SAMPLES: u32 = 10;

fn durable(machines: usize) -> Setup {
    Setup { storage: Storage::Durable, ..Setup::of(machines) }
}

impl Fleet {
    /// Returns the longest time that a message takes.
    fn time_sends(&mut self, at: usize, quota: Quota) -> Duration {
        let step = millis(quota.period_ms) + millis(quota.period_ms) / SAMPLES;

        self.call(at, async move |client| {
            let start = Instant::now();
            let mut longest = Duration::ZERO;

            for number in 0..SAMPLES {
                sleep_until(start + step * number).await;
                let began = trace::now();
                client.send("timed").await.unwrap();
                longest = longest.max(trace::now().saturating_sub(began));
            }
            longest
        })
    }

    fn lamport_clock(&mut self, at: usize) -> u64 {
        let metrics = self.run(at, http_get("/metrics"));
        let value = metrics.lines().find_map(|line| line.strip_prefix("roundelay_order_clock "));
        value.unwrap().parse().unwrap()
    }

    /// Returns the members that `doctor` names for their stalls.
    fn named_for_stalls(&mut self, at: usize) -> Vec<usize> {
        let findings = self.doctor(at).unwrap().join("\n");
        let is_named = |it: &usize| findings.contains(&format!("{} stalls often", self.name(*it)));
        self.present().into_iter().filter(is_named).collect()
    }
}

#[test]
fn send_does_not_wait_for_a_member_with_short_stalls() {
    let keyless = Setup { has_key: false, storage: Storage::Memory, ..Setup::of(3) };
    let fleets =
        [(durable(3), 0), (durable(3), 2), (Setup::of(3), 1), (Setup::of(5), 0), (keyless, 0)];

    for (setup, sick) in fleets {
        on_fleet(setup, |fleet| {
            let healthy = (sick + 1) % 3;
            let view = fleet.judge.newest_view();
            fleet.send(healthy, "first");
            let usual = fleet.time_sends(healthy, Quota::SHORT_STALLS[2]);

            for quota in Quota::SHORT_STALLS {
                fleet.set_quota(sick, quota);
                fleet.wait(NOTICE);
                let longest = fleet.time_sends(healthy, quota);
                assert!(
                    longest <= usual + millis(10),
                    "{longest:?}, not {usual:?}, with {quota:?}"
                );
            }
            assert_eq!(fleet.judge.newest_view(), view);
        });
    }
}

#[test]
fn observer_avoids_a_member_with_short_stalls() {
    on_fleet(Setup { observers: 1, ..durable(3) }, |fleet| {
        fleet.wait(secs(5));
        let sick = fleet.member_of(OBSERVER);
        fleet.send(OBSERVER, "first");
        let usual = fleet.time_sends(OBSERVER, Quota::SHORT_STALLS[2]);

        let quota = Quota::SHORT_STALLS[1];
        fleet.set_quota(sick, quota);
        fleet.wait(NOTICE + CHECK_OF_OBSERVER);
        let longest = fleet.time_sends(OBSERVER, quota);
        assert!(longest <= usual + millis(10), "{longest:?}, not {usual:?}");

        fleet.heal();
        fleet.wait(secs(60));
        assert_eq!(fleet.member_of(OBSERVER), sick, "the observers no longer spread evenly");
    });
}

#[test]
fn observer_stays_if_most_members_stall() {
    on_fleet(Setup { observers: 1, ..durable(3) }, |fleet| {
        fleet.wait(secs(5));
        let member = fleet.member_of(OBSERVER);

        for sick in [(member + 1) % 3, member] {
            fleet.set_quota(sick, Quota::SHORT_STALLS[1]);
        }
        fleet.wait(secs(60));
        assert_eq!(fleet.member_of(OBSERVER), member);
    });
}

#[test]
fn healthy_members_do_not_lead() {
    on_fleet(durable(3), |fleet| {
        let quota = Quota::SHORT_STALLS[0];
        fleet.set_quota(2, quota);
        fleet.wait(NOTICE);
        fleet.time_sends(0, quota);
        fleet.time_sends(1, quota);
        assert_eq!(
            fleet.lamport_clock(0),
            u64::from(2 * SAMPLES),
            "each message advances the time by one"
        );
    });
}

#[test]
fn lead_returns_after_an_own_message_and_in_a_new_view() {
    on_fleet(durable(4), |fleet| {
        let quota = Quota::SHORT_STALLS[0];
        let usual = fleet.time_sends(1, Quota::SHORT_STALLS[2]);
        fleet.set_quota(0, quota);
        fleet.wait(NOTICE);

        fleet.send(0, "of the late member");
        assert!(fleet.time_sends(1, quota) <= usual + millis(10));

        fleet.stop(&[3]);
        fleet.wait(secs(3));
        assert!(fleet.time_sends(1, quota) <= usual + millis(10));
    });
}

#[test]
fn messages_of_a_late_member_pass_a_busy_sender() {
    on_fleet(durable(3), |fleet| {
        let quota = Quota::SHORT_STALLS[1];
        fleet.set_quota(2, quota);
        fleet.wait(NOTICE);

        let busy = fleet.spawn(0, async {
            let client = connect().await;
            while client.send("load").await.is_ok() {}
        });

        // The request, the disk and the receipts can each wait for one stall.
        let longest = fleet.time_sends(2, quota);
        assert!(longest <= 3 * millis(quota.period_ms), "{longest:?}");
        assert!(busy.is_running());
    });
}

#[test]
fn members_keep_their_places_if_several_are_late() {
    for late in [&[0, 1][..], &[0, 1, 2]] {
        on_fleet(durable(3), |fleet| {
            let view = fleet.judge.newest_view();
            let holder = fleet.hold(2, "service");
            for &at in late {
                fleet.set_quota(at, Quota::SHORT_STALLS[1]);
                fleet.wait(millis(170));
            }

            fleet.wait(NOTICE);
            fleet.time_sends(2, Quota::SHORT_STALLS[1]);
            let clock = fleet.lamport_clock(2);

            fleet.wait(secs(20));
            assert_eq!(fleet.lamport_clock(2), clock, "the clocks of an idle group stand still");
            assert!(holder.is_running() && fleet.judge.newest_view() == view);
        });
    }
}

#[test]
fn holder_survives_a_crash_beside_a_late_first_member() {
    for crash in [Fleet::kill, Fleet::cut_power] {
        on_fleet(durable(4), |fleet| {
            let holder = fleet.hold(1, "service");
            fleet.set_quota(0, Quota::SHORT_STALLS[0]);
            fleet.wait(NOTICE);

            crash(fleet, 3);
            fleet.wait(secs(20));
            assert!(holder.is_running() && !fleet.judge.is_member("n3"));
        });
    }
}

#[test]
fn broken_link_removes_its_late_end() {
    // Without the rule, the later end goes.
    for (plant, removed) in [(None, "n0"), (Some(Plant::HiddenLateness), "n1")] {
        on_fleet(Setup { plant, ..durable(3) }, |fleet| {
            let holder = fleet.hold(1, "service");
            fleet.set_quota(0, Quota::SHORT_STALLS[2]);
            fleet.wait(NOTICE);

            fleet.cut_link(0, 1);
            fleet.wait(secs(20));
            assert!(!fleet.judge.is_member(removed));
            assert!(holder.is_running());
        });
    }
}

/// Lets one of three members lose packets for 25 s. Returns whether that has stopped a holder on a healthy one.
fn stops_healthy_holder(sick: usize, seed: u64) -> bool {
    let mut fleet = Fleet::new(durable(3), Dice::new(seed));
    fleet.start_all(&[0, 1, 2]);

    let healthy = (0..3).filter(|at| *at != sick);
    let holders: Vec<_> = healthy.map(|at| fleet.hold(at, &format!("service{at}"))).collect();
    fleet.wait(secs(1));

    fleet.lose_packets(sick, 35);
    fleet.wait(secs(25));
    holders.iter().any(|holder| !holder.is_running())
}

/// `LOSSY_ROUNDS=400` makes this a measurement.
#[test]
fn packet_loss_rarely_stops_a_healthy_holder() {
    let rounds = std::env::var("LOSSY_ROUNDS").map_or(20, |text| text.parse().unwrap());

    with_trace(|| {
        let stopped = [0, 1, 2].map(|sick| {
            let seeds: Vec<u64> =
                (0..rounds).filter(|seed| stops_healthy_holder(sick, *seed)).collect();
            eprintln!(
                "n{sick} loses packets: {} of {rounds} rounds stop a holder: {seeds:?}",
                seeds.len()
            );
            seeds.len() as u64
        });
        assert!(stopped.iter().all(|count| *count <= rounds / 20), "{stopped:?}");
    });
}

#[test]
fn doctor_names_all_members_that_have_the_same_quota() {
    on_fleet(Setup::of(3), |fleet| {
        (0..3).for_each(|at| fleet.set_quota(at, Quota::SHORT_STALLS[2]));
        fleet.wait(2 * NOTICE);
        assert_eq!(fleet.named_for_stalls(0), [0, 1, 2]);
    });
}

#[test]
fn doctor_names_a_member_with_short_stalls_every_time() {
    let keyless = Setup { has_key: false, ..Setup::of(3) };

    for setup in [Setup::of(3), Setup::of(2), keyless] {
        on_fleet(setup, |fleet| {
            for quota in Quota::SHORT_STALLS {
                fleet.set_quota(1, quota);
                fleet.wait(2 * NOTICE);

                for at in [0, 0, 0, 0, 1] {
                    assert_eq!(fleet.named_for_stalls(at), [1], "on n{at}, with {quota:?}");
                    fleet.wait(millis(730));
                }

                fleet.heal();
                fleet.wait(2 * NOTICE);
                assert_eq!(fleet.doctor(0).unwrap(), [""; 0]);
            }
        });
    }
}
