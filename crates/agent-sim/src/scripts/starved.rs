//! A machine whose agent stalls again and again gives up its vote, unless the group needs it.
//! It loses no lock by that, unless it cannot connect to a member.

use super::{before_start, on_fleet, under_load};
use crate::{
    fleet::{Fleet, Program, Setup, Storage, calls, connect},
    manual::REPLACEMENT,
    millis, secs,
    trial::Trial,
    world::Quota,
};
use roundelay_client::{
    Error,
    api::v1::{self, lock_event::Kind},
};
use std::time::Duration;
use tokio::time::{sleep, timeout};

const STALLS: &str = "stalls again and again";
/// A starved agent runs for less than this round trip, so each exchange with it waits for a stall.
const FAR: Duration = millis(240);

impl Fleet {
    fn has_member(&self, at: usize) -> bool {
        self.judge.is_member(self.name(at))
    }

    fn unfit(&mut self, at: usize) -> Option<v1::Unfitness> {
        self.run(at, async {
            let status = calls().await.unwrap().status(v1::StatusRequest::default()).await;
            status.unwrap().into_inner().unfit
        })
    }

    /// Starts a program that keeps an ordinary lock for this many seconds. It returns false if it loses the lock.
    fn hold_ordinary(&mut self, at: usize, seconds: u64) -> Program<bool> {
        let lock = self.name(at).to_owned();

        self.spawn(at, async move {
            let mut calls = calls().await.unwrap();
            let request = v1::LockRequest { lock, ..<_>::default() };
            let mut events = calls.lock(request).await.unwrap().into_inner();

            let lost = async {
                while let Ok(Some(event)) = events.message().await
                    && !matches!(event.kind, Some(Kind::Lost(_)))
                {}
            };
            timeout(secs(seconds), lost).await.is_err()
        })
    }

    /// Starts programs that each ask for a lock of their own, 400 ms after each other. Each ends if it loses its lock.
    fn hold_in_turn(&mut self, at: usize, count: u32) -> Vec<Program<Error>> {
        let hold = async |number: u32| {
            sleep(number * millis(400)).await;
            let guard = connect().await.lock(&format!("service{number}")).await.unwrap();
            guard.lost().await
        };
        (0..count).map(|number| self.spawn(at, hold(number))).collect()
    }

    /// Moves a machine away, lets a firewall drop its calls, and starves it.
    fn starve_without_calls(&mut self, at: usize) {
        self.move_away(at, FAR);
        self.wait(secs(3));

        self.bar_calls(at);
        self.starve(at);
    }

    /// Returns three members and an observer that can be promoted, which is the last one.
    fn with_successor(&mut self) -> [usize; 4] {
        self.start_all(&[0, 1, 2]);
        self.resize(0, 3);

        let observer = self.add_machine(false);
        self.start_all(&[observer]);
        self.wait(secs(3));
        [0, 1, 2, observer]
    }
}

#[test]
fn observer_replaces_a_starved_member() {
    for starved in [0, 2] {
        before_start(Setup::of(3), |fleet| {
            let [.., observer] = fleet.with_successor();
            let holder = fleet.hold(starved, "service");
            let healthy = fleet.time_job(1);

            fleet.starve(starved);
            fleet.wait(REPLACEMENT);
            assert!(!fleet.has_member(starved) && fleet.has_member(observer));
            assert!(fleet.time_job(1) <= 2 * healthy);

            let view = fleet.judge.newest_view();
            fleet.wait(secs(30));
            assert!(holder.is_running() && fleet.judge.newest_view() == view);
        });
    }
}

#[test]
fn starved_machine_names_the_cause_and_returns() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.starve(2);
        fleet.wait(REPLACEMENT);

        assert!(fleet.has_printed(0, &format!("n2 {STALLS}")));
        assert!(fleet.has_printed(2, &format!("this machine {STALLS}")));
        assert!((0..3).all(|at| !fleet.has_printed(at, "the disk of")));
        assert!(fleet.has_printed(0, "unless its witness n2 can vote"));
        assert_eq!(fleet.unfit(2).unwrap().cause, "stalls");
        for at in [0, 2] {
            let findings = fleet.doctor(at).unwrap().join("\n");
            assert!(findings.contains(STALLS) && !findings.contains("not in the"), "{findings}");
        }

        fleet.heal();
        fleet.wait(secs(20));
        assert!(fleet.has_member(2) && fleet.unfit(2).is_none());

        // A relapse doubles the delay.
        fleet.starve(2);
        fleet.wait(REPLACEMENT);
        fleet.heal();
        fleet.wait(secs(15));
        assert!(!fleet.has_member(2) && fleet.unfit(2).unwrap().past);
    });
}

#[test]
fn starved_member_stays_until_its_ordinary_lock_ends() {
    on_fleet(Setup::of(3), |fleet| {
        let on_starved = fleet.hold_ordinary(2, 40);
        let on_healthy = fleet.hold_ordinary(0, 60);
        fleet.wait(secs(1));

        fleet.starve(2);
        assert!(fleet.join(on_starved));
        assert!(fleet.join(on_healthy));
        assert!(!fleet.has_member(2));
    });
}

#[test]
fn hold_outlasts_the_move_to_a_distant_member() {
    on_fleet(Setup { latency: millis(60), ..Setup::of(3) }, |fleet| {
        let holder = fleet.hold(2, "service");
        fleet.starve(2);
        fleet.wait(2 * REPLACEMENT);
        assert!(holder.is_running() && !fleet.has_member(2));
    });
}

#[test]
fn hold_lasts_if_each_round_trip_costs_a_stall() {
    on_fleet(Setup { latency: millis(200), ..Setup::of(3) }, |fleet| {
        let holder = fleet.hold(2, "service");
        fleet.wait(secs(3));

        fleet.starve(2);
        fleet.wait(2 * REPLACEMENT);
        assert!(holder.is_running());
    });
}

#[test]
fn distant_starved_member_goes_as_early_as_a_near_one_and_keeps_its_hold() {
    for round_trip in [Duration::ZERO, FAR] {
        on_fleet(Setup::of(3), |fleet| {
            let holder = fleet.hold(2, "service");
            fleet.move_away(2, round_trip);
            fleet.wait(secs(3));

            fleet.starve(2);
            fleet.wait(secs(14));
            assert!(!fleet.has_member(2));

            let position = fleet.send(0, "first");
            fleet.wait(REPLACEMENT);
            assert!(holder.is_running());
            assert_eq!(fleet.send(2, "second"), position + 1);
        });
    }
}

#[test]
fn hold_of_a_distant_starved_machine_outlasts_a_rolling_restart() {
    on_fleet(Setup::of(3), |fleet| {
        let holder = fleet.hold(2, "service");
        fleet.move_away(2, FAR / 2);
        fleet.wait(secs(3));
        fleet.starve(2);
        fleet.wait(REPLACEMENT);

        for restarted in [0, 1] {
            fleet.stop(&[restarted]);
            fleet.wait(secs(15));
            fleet.start_all(&[restarted]);
            fleet.wait(REPLACEMENT);
            assert!(holder.is_running() && !fleet.has_member(2));
        }
    });
}

#[test]
fn crash_beside_a_distant_starved_member_stops_no_healthy_holder() {
    before_start(Setup::of(3), |fleet| {
        let [.., observer] = fleet.with_successor();
        let holder = fleet.hold(0, "service");

        fleet.starve_without_calls(2);
        fleet.wait(secs(22));
        fleet.kill(1);
        fleet.wait(secs(20));
        assert!(holder.is_running() && fleet.has_member(observer));
    });
}

#[test]
fn observer_of_a_distant_starved_member_gets_its_locks() {
    before_start(Setup::of(3), |fleet| {
        let [.., observer] = fleet.with_successor();
        let starved = fleet.member_of(observer);

        fleet.starve_without_calls(starved);
        fleet.wait(secs(20));
        assert!(fleet.time_job(observer) < secs(1));
    });
}

#[test]
fn stalls_of_a_distant_member_do_not_hide_its_slow_disk() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.starve_without_calls(2);
        fleet.slow_down_disk(2, secs(6));
        fleet.wait(secs(20));
        assert!(fleet.time_job(0) < secs(1));
    });
}

#[test]
fn starved_member_that_cannot_call_stays_for_the_ordinary_lock_of_an_observer() {
    before_start(Setup::of(3), |fleet| {
        let [.., observer] = fleet.with_successor();
        let starved = fleet.member_of(observer);
        let holder = fleet.hold_ordinary(observer, 40);
        fleet.wait(secs(1));

        fleet.bar_calls(starved);
        fleet.starve(starved);
        assert!(fleet.join(holder));
        fleet.wait(secs(10));
        assert!(!fleet.has_member(starved));
    });
}

#[test]
fn unfit_member_that_cannot_call_loses_only_its_own_locks() {
    for (impair, cause) in
        [(Fleet::starve as fn(&mut Fleet, usize), STALLS), (Fleet::fill_disk, "full")]
    {
        on_fleet(Setup { storage: Storage::Durable, ..Setup::of(3) }, |fleet| {
            let [healthy, unfit] = [0, 2].map(|at| fleet.hold(at, &format!("service{at}")));
            fleet.wait(secs(3));

            fleet.bar_calls(2);
            impair(fleet, 2);
            fleet.wait(REPLACEMENT);
            fleet.send(0, "meanwhile");
            assert!(!fleet.has_member(2) && !unfit.is_running());
            assert!(fleet.has_printed(2, "cannot reach any member"));
            assert!(fleet.doctor(2).unwrap().iter().any(|finding| finding.contains(cause)));

            // The machine recovers, and the firewall stays.
            fleet.heal();
            fleet.bar_calls(2);
            fleet.wait(REPLACEMENT);
            fleet.lock(2, "afterwards");
            assert!(fleet.has_member(2) && healthy.is_running());
        });
    }
}

#[test]
fn starved_witness_that_cannot_call_bears_a_rolling_restart() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.bar_calls(2);
        fleet.starve(2);
        fleet.wait(REPLACEMENT);

        for (restarted, other) in [(0, 1), (1, 0)] {
            fleet.stop(&[restarted]);
            fleet.lock(other, "meanwhile");
            fleet.start_all(&[restarted]);
            fleet.wait(REPLACEMENT);
            assert!(fleet.has_member(0) && fleet.has_member(1) && !fleet.has_member(2));
        }
    });
}

#[test]
fn starved_observer_keeps_a_lock_that_is_granted_during_a_stall() {
    on_fleet(Setup { latency: millis(60), ..Setup::of(3) }, |fleet| {
        fleet.starve(2);
        fleet.wait(REPLACEMENT);

        // The releases fall on all parts of the period of two seconds.
        for release in (0..8).map(|step| secs(5) + step * millis(250)) {
            fleet.spawn(0, async move {
                let guard = connect().await.lock("service").await.unwrap();
                sleep(release).await;
                guard.release().await.unwrap();
            });
            fleet.wait(millis(500));

            let keeps_lock = fleet.call(2, async |client| {
                let guard = client.lock("service").await.unwrap();
                let is_kept = timeout(secs(6), guard.lost()).await.is_err();
                is_kept && guard.release().await.is_ok()
            });
            assert!(keeps_lock, "after a release at {release:?}");
        }
    });
}

/// The first locks are granted before any member knows of the stalls, so their leases have to outlast a view change.
#[test]
fn join_and_stop_of_a_starved_member_stop_no_healthy_holder() {
    on_fleet(Setup { latency: millis(200), ..Setup::of(5) }, |fleet| {
        let joiner = fleet.add_machine(false);
        fleet.start(joiner);
        fleet.wait(millis(1500));

        fleet.starve(0);
        fleet.terminate(0);
        let holders = fleet.hold_in_turn(1, 8);
        fleet.wait(secs(12));
        assert!(holders.iter().all(Program::is_running) && fleet.has_member(joiner));
    });
}

/// The lease needs the starved member, and the view change waits for two of its stalls.
#[test]
fn stop_of_a_starved_partner_stops_no_healthy_holder() {
    on_fleet(Setup { latency: millis(200), ..Setup::of(3) }, |fleet| {
        fleet.kill(2);
        fleet.wait(secs(2));
        fleet.starve(1);
        fleet.wait(millis(3900));

        fleet.terminate(1);
        let holders = fleet.hold_in_turn(0, 8);
        fleet.wait(secs(14));
        assert!(holders.iter().all(Program::is_running) && !fleet.has_member(1));
    });
}

#[test]
fn starved_member_without_a_disk_observes_while_three_others_remain() {
    on_fleet(Setup { storage: Storage::Memory, ..Setup::of(4) }, |fleet| {
        let holder = fleet.hold(2, "service");
        fleet.starve(2);
        fleet.wait(REPLACEMENT);
        assert!(!fleet.has_member(2) && holder.is_running());
        assert!(fleet.time_job(0) < secs(1));

        // It gets its vote back, so that the group can still do without its first member.
        fleet.stop(&[3]);
        fleet.wait(secs(15));
        fleet.kill(0);
        fleet.lock(1, "afterwards");
    });
}

#[test]
fn starved_member_without_a_disk_becomes_the_witness() {
    let setup =
        Setup { storage: Storage::Memory, observers: 1, latency: millis(60), ..Setup::of(3) };

    for (starved, failed) in [(0, 1), (2, 0), (2, 1)] {
        on_fleet(setup, |fleet| {
            let holder = fleet.hold(starved, "service");
            fleet.starve(starved);
            fleet.wait(REPLACEMENT);
            assert!(!fleet.has_member(starved) && holder.is_running());
            assert!(fleet.time_job(3) < secs(2));

            let view = fleet.judge.newest_view();
            fleet.wait(secs(60));
            assert_eq!(fleet.judge.newest_view(), view);

            fleet.kill(failed);
            fleet.lock(3 - starved - failed, "afterwards");
        });
    }
}

/// It could not vote after a restart, so the first member has to get its deciding vote back.
#[test]
fn witness_without_a_disk_loses_its_vote_when_it_fails() {
    on_fleet(Setup { storage: Storage::Memory, ..Setup::of(3) }, |fleet| {
        fleet.starve(2);
        fleet.wait(REPLACEMENT);
        assert!(!fleet.has_member(2));

        fleet.kill(2);
        fleet.wait(secs(6));
        fleet.kill(1);
        fleet.lock(0, "afterwards");
    });
}

#[test]
fn single_pauses_cost_no_place() {
    on_fleet(Setup::of(3), |fleet| {
        let view = fleet.judge.newest_view();
        for _ in 0..4 {
            fleet.freeze(2);
            fleet.wait(millis(1800));
            fleet.heal();
            fleet.wait(secs(12));
        }
        assert_eq!(fleet.judge.newest_view(), view);
    });
}

#[test]
fn group_keeps_a_starved_member_that_it_needs_or_cannot_judge() {
    let no_majority = [(Setup::of(3), &[1, 2][..]), (Setup::of(2), &[1][..])];
    let cannot_observe = (Setup { has_key: false, ..Setup::of(4) }, &[2][..]);

    for (setup, starved) in no_majority.into_iter().chain([cannot_observe]) {
        on_fleet(setup, |fleet| {
            let view = fleet.judge.newest_view();
            for at in starved {
                fleet.starve(*at);
            }

            fleet.wait(REPLACEMENT);
            assert_eq!(fleet.judge.newest_view(), view, "{setup:?}");
            assert!(starved.iter().all(|at| !fleet.has_printed(*at, "observing")));
            assert!(starved.iter().all(|at| !fleet.has_printed(*at, "cannot reach any member")));
        });
    }
}

#[test]
fn slow_disk_stays_out_of_a_group_that_only_stalls() {
    let short_stalls = Some(Quota::SHORT_STALLS[0]);

    for (delay, quota) in [(6, Some(Quota::STARVED)), (6, short_stalls), (4, None)] {
        on_fleet(Setup::of(4), |fleet| {
            fleet.stop(&[3]);
            fleet.starve(1);
            fleet.starve(2);
            fleet.wait(secs(10));

            fleet.slow_down_disk(3, secs(delay));
            if let Some(quota) = quota {
                fleet.set_quota(3, quota);
            }
            fleet.start(3);
            fleet.wait(secs(60));

            assert!(!fleet.has_member(3), "{quota:?}");
            fleet.lock(0, "afterwards");
        });
    }
}

#[test]
fn starved_machine_with_a_slow_disk_returns_to_its_equals() {
    on_fleet(Setup::of(4), |fleet| {
        fleet.stop(&[3]);
        for at in 0..4 {
            fleet.starve(at);
            fleet.slow_down_disk(at, secs(4));
        }

        // The members learn of their disks from a write, and then have nothing to do.
        fleet.call(0, async |client| client.set("motd", "hello").await.unwrap());
        fleet.wait(secs(40));

        fleet.start(3);
        assert!(fleet.run_until(secs(120), |fleet| fleet.has_member(3)));
    });
}

#[test]
fn stalls_that_do_not_count_do_not_hide_a_slow_disk() {
    on_fleet(Setup { has_key: false, ..Setup::of(4) }, |fleet| {
        // A process that runs for most of the time can still measure its disk.
        for round in 0..8 {
            if round == 3 {
                fleet.slow_down_disk(2, secs(10));
            }
            fleet.call(0, async move |client| {
                client.local().set("motd", round.to_string()).await.unwrap()
            });
            fleet.stall(2, millis(1700));
            fleet.wait(secs(2));
        }
        assert!(fleet.has_printed(2, STALLS) && !fleet.has_member(2));
    });
}

#[test]
fn starved_member_without_a_majority_does_not_observe() {
    on_fleet(Setup::of(3), |fleet| {
        (0..2).for_each(|at| fleet.kill(at));
        fleet.starve(2);
        fleet.wait(REPLACEMENT);
        assert!(fleet.has_printed(2, STALLS) && !fleet.has_printed(2, "is an observer"));
    });
}

#[test]
fn group_under_load_is_quick_beside_a_starved_member() {
    under_load(Setup::of(3), Trial::starve_one);
}

#[test]
fn equally_starved_members_keep_their_places() {
    under_load(Setup::of(3), Trial::starve_all);
}

#[test]
fn starved_witness_votes_when_a_member_fails() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.starve(2);
        fleet.wait(REPLACEMENT);

        fleet.kill(0);
        fleet.lock(1, "afterwards");
        assert!(fleet.has_member(2));

        fleet.start(0);
        fleet.wait(REPLACEMENT);
        assert!(fleet.has_member(0) && !fleet.has_member(2));
    });
}

#[test]
fn starved_witness_joins_when_a_member_stops() {
    // The stops fall on all parts of the period of two seconds.
    for delay in [0, 500, 1000, 1500].map(millis) {
        on_fleet(Setup::of(3), |fleet| {
            fleet.starve(2);
            fleet.wait(REPLACEMENT + delay);

            fleet.stop(&[0]);
            fleet.wait(secs(15));
            assert!(fleet.has_member(2), "after a stop at {delay:?}");

            fleet.kill(1);
            fleet.start_all(&[0]);
        });
    }
}

#[test]
fn unfit_observer_leaves_a_free_place_alone() {
    for (impair, cause) in
        [(Fleet::starve as fn(&mut Fleet, usize), "stalls"), (Fleet::fill_disk, "full_disk")]
    {
        before_start(Setup::of(3), |fleet| {
            let [.., observer] = fleet.with_successor();
            impair(fleet, observer);
            fleet.wait(secs(15));

            fleet.kill(2);
            fleet.wait(secs(20));
            assert!(fleet.is_running(observer) && !fleet.has_member(observer));
            assert_eq!(fleet.unfit(observer).unwrap().cause, cause);

            fleet.heal();
            fleet.wait(secs(20));
            assert!(fleet.has_member(observer));
        });
    }
}

/// Each round trip takes two seconds, so a hold cannot afford to repeat many of them.
#[test]
fn holds_outlast_a_view_change_among_starved_members() {
    // The stops fall on all parts of the period of two seconds.
    for delay in [0, 500, 1000, 1500].map(millis) {
        on_fleet(Setup { latency: millis(20), ..Setup::of(4) }, |fleet| {
            let holders = [0, 1, 2].map(|at| fleet.hold(at, &format!("service{at}")));
            fleet.wait(secs(3));
            for (at, pause) in [380, 590, 170, 0].into_iter().enumerate() {
                fleet.starve(at);
                fleet.wait(millis(pause));
            }
            fleet.wait(secs(20) + delay);

            fleet.terminate(3);
            fleet.wait(secs(20));
            assert!(!fleet.has_member(3) && holders.iter().all(Program::is_running), "{delay:?}");
        });
    }
}
