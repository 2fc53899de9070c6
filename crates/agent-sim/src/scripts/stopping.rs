//! Planned stops: agents hand over their data, and commands go on.

use super::{on_fleet, under_load};
use crate::{
    fleet::{Fleet, List, Program, STOP_STEPS, Setup, Storage, calls},
    judge::Excuse,
    millis, secs,
    trial::Trial,
};
use roundelay_client::{Event, api::v1};

/// An agent waits for values and job records when it stops, which can hide the fault of a later step.
fn without_records(machines: usize) -> Setup {
    Setup { has_records: false, ..Setup::of(machines) }
}

impl Fleet {
    fn publish_report(&mut self, at: usize, bytes: usize) {
        self.publish_unconfirmed(at, "report", vec![7; bytes]);
    }

    fn has_report(&mut self, at: usize) -> bool {
        let first =
            self.call(at, async |client| client.subscribe("report").once().await?.next().await);
        matches!(first, Ok(Some(Event::Message(_))))
    }

    /// Deletes pods of `deploy/kubernetes.yaml` at once: each runs `leave`, and then gets SIGTERM.
    fn delete_pods(&mut self, pods: &[usize]) {
        let hooks: Vec<_> = pods.iter().map(|at| self.leave(*at)).collect();
        for hook in hooks {
            self.join(hook).unwrap();
        }
        self.stop(pods);
    }
}

#[test]
fn ids_and_positions_outlast_a_common_stop() {
    on_fleet(Setup::of(3), |fleet| {
        let first = fleet.send(0, "first");
        fleet.stop(&[0, 1, 2]);

        fleet.start_all(&[1, 2]);
        assert_eq!(fleet.send(2, "first"), first);
        assert_eq!(fleet.send(1, "second"), first + 1);

        // These agents know the first id only from their files.
        fleet.stop(&[1, 2]);
        fleet.start_all(&[1, 2]);
        assert_eq!(fleet.send(1, "first"), first);
    });
}

#[test]
fn publish_before_a_stop_is_delivered() {
    on_fleet(Setup { list: List::Addresses, ..Setup::of(1) }, |fleet| {
        // The new agent has to publish and to stop before anyone answers.
        fleet.freeze(0);
        let new = fleet.add_machine(false);
        fleet.start(new);
        fleet.publish_unconfirmed(new, "news", "farewell".into());
        fleet.terminate(new);
        fleet.wait(millis(500));

        fleet.heal();
        fleet.wait(secs(5));
        let first =
            fleet.call(0, async |client| client.subscribe("news").once().await?.next().await);
        assert!(matches!(first, Ok(Some(Event::Message(it))) if it.payload == "farewell"));
    });
}

#[test]
fn holders_lose_their_locks_only_on_lost_machines() {
    on_fleet(Setup { observers: 7, ..Setup::of(5) }, |fleet| {
        let all = fleet.present();
        let holders: Vec<_> = all.iter().map(|at| fleet.hold(*at, &format!("lock{at}"))).collect();
        fleet.wait(secs(1));

        for at in all {
            fleet.stop(&[at]);
            fleet.start_all(&[at]);
        }

        // The first member proposes the views, so its loss takes longest. One failure comes at a time.
        fleet.kill(1);
        fleet.wait(secs(2));
        fleet.freeze(0);

        // Their locks are free a time to live later, so all other holds must have been renewed since.
        for lost in [1, 0] {
            fleet.lock(2, &format!("lock{lost}"));
            assert!(!holders[lost].is_running());
        }
        assert!(holders[2..].iter().all(Program::is_running));
    });
}

#[test]
fn last_member_saves_although_it_waits_for_a_dead_one() {
    on_fleet(Setup::of(2), |fleet| {
        let first = fleet.send(0, "first");
        fleet.kill(1);
        fleet.wait(secs(2));
        fleet.stop(&[0]);

        fleet.start_all(&[0]);
        assert_eq!(fleet.send(0, "first"), first);
        assert_eq!(fleet.send(0, "second"), first + 1);
    });
}

#[test]
fn last_member_saves_although_a_client_keeps_its_lock() {
    on_fleet(Setup { list: List::Addresses, ..Setup::of(1) }, |fleet| {
        let first = fleet.send(0, "first");
        let holder = fleet.spawn(0, async {
            let request = v1::LockRequest { lock: "stuck".into(), ..<_>::default() };
            let _call = calls().await.unwrap().lock(request).await.unwrap();
            std::future::pending::<()>().await;
        });
        fleet.wait(secs(1));
        assert!(holder.is_running());

        fleet.expect_failure(0);
        fleet.terminate(0);
        fleet.wait(secs(10));
        assert!(fleet.has_printed(0, "did not release its lock"));

        fleet.start_all(&[0]);
        assert_eq!(fleet.send(0, "first"), first);
        assert_eq!(fleet.send(0, "second"), first + 1);
    });
}

#[test]
fn observers_that_are_cut_off_together_warn_of_their_messages() {
    let excuses =
        under_load(Setup { observers: 2, ..without_records(3) }, |Trial { fleet, .. }| {
            fleet.cut_off(&[3, 4]);
            fleet.wait(secs(10));
            fleet.stop(&[3, 4]);
        });
    assert!(excuses.contains(&Excuse::WarnedAtStop));
}

#[test]
fn last_members_that_have_lost_their_observer_warn_of_their_messages() {
    for silence in [millis(3_200), secs(15), secs(60)] {
        on_fleet(Setup { observers: 1, ..Setup::of(2) }, |fleet| {
            fleet.cut_off(&[0, 1]);
            fleet.call(0, async |client| client.publish("news", "confirmed").await.unwrap());
            fleet.wait(silence);

            fleet.stop(&[0, 1]);
            assert!(fleet.has_printed(0, "published messages"), "after {silence:?}");
        });
    }
}

#[test]
fn stop_waits_for_a_slow_transfer_and_renews_holds_meanwhile() {
    on_fleet(Setup::of(2), |fleet| {
        let holder = fleet.hold(1, "service");
        fleet.throttle(1, 100_000);
        fleet.publish_report(1, 3_000_000);

        fleet.stop(&[1]);
        assert!(!fleet.has_printed(1, "warning"));
        assert!(holder.is_running());
        assert!(fleet.has_report(0));
    });
}

#[test]
fn transfer_that_exceeds_the_limit_fails_the_leave_but_not_the_stop() {
    on_fleet(Setup::of(2), |fleet| {
        // The second member cannot go on unless the first one has left the view.
        fleet.throttle(0, 30_000);
        fleet.publish_report(0, 6_000_000);

        let leave = fleet.leave(0);
        assert!(fleet.join(leave).unwrap_err().to_string().contains("published messages"));

        fleet.stop(&[0]);
        assert!(fleet.has_printed(0, "has saved all published messages in time"));
        fleet.lock(1, "afterwards");
    });
}

#[test]
fn stop_does_not_wait_for_dead_members_that_have_had_a_message() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.publish_report(0, 1);
        fleet.wait(secs(5));
        (1..3).for_each(|at| fleet.kill(at));

        fleet.terminate(0);
        assert!(fleet.run_until(secs(7), |fleet| !fleet.is_running(0)));
    });
}

#[test]
fn leave_reports_the_loss_of_a_stop_that_has_begun() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.cut_off(&[0]);
        fleet.publish_report(0, 1);
        fleet.terminate(0);

        let leave = fleet.leave(0);
        assert!(fleet.join(leave).unwrap_err().to_string().contains("are lost"));
    });
}

#[test]
fn message_from_the_last_moment_is_passed_on() {
    on_fleet(Setup::of(2), |fleet| {
        fleet.throttle(1, 100_000);
        fleet.terminate(1);
        fleet.wait(millis(300));
        fleet.publish_report(1, 500_000);

        fleet.stop(&[1]);
        assert!(fleet.has_report(0));
    });
}

#[test]
fn signals_in_each_step_cost_no_confirmed_data() {
    let setup = Setup {
        storage: Storage::Durable,
        latency: millis(60),
        disk_delay: millis(50),
        ..Setup::of(3)
    };

    let excuses = under_load(setup, |trial| {
        for (step, name) in STOP_STEPS.iter().enumerate() {
            // A step passes in no time unless the clients happen to give it work.
            let is_hit = (0..10).any(|attempt| {
                let fleet = &mut trial.fleet;
                let stopping = if (step + attempt) % 2 == 0 { 0..3 } else { 0..1 };
                fleet.wait(secs(1));
                stopping.for_each(|at| fleet.terminate(at));

                // The agent handles a second SIGTERM in this step, and is then killed in it.
                fleet.await_step(0, step);
                fleet.terminate(0);
                fleet.wait(millis(1));
                let is_hit = fleet.await_step(0, step);
                fleet.kill(0);
                assert!(trial.recover());
                is_hit
            });
            assert!(is_hit, "the agent was never killed while {name}");
        }
    });
    assert!(!excuses.contains(&Excuse::NeedsForce));
}

#[test]
fn stop_waits_for_a_view_change_that_a_failure_delays() {
    on_fleet(Setup { list: List::Addresses, ..Setup::of(5) }, |fleet| {
        // The two that remain are a majority only if the leaver sees the change through.
        fleet.terminate(4);
        fleet.wait(millis(900));
        fleet.freeze(0);
        fleet.wait(secs(2));
        fleet.freeze(1);

        fleet.stop(&[4]);
        fleet.lock(2, "afterwards");
    });
}

#[test]
fn leave_without_a_majority_says_that_the_group_may_need_the_machine() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.cut_off(&[0]);

        let leave = fleet.leave(0);
        assert!(fleet.join(leave).unwrap_err().to_string().contains("Keep this machine"));
    });
}

#[test]
fn pods_restart_and_scale_in() {
    on_fleet(Setup { list: List::Dns, ..Setup::of(5) }, |fleet| {
        let first = fleet.send(4, "first");
        fleet.call(4, async |client| client.set("config", "7").await.unwrap());

        for pod in (0..5).rev() {
            fleet.delete_pods(&[pod]);
            fleet.start_all(&[pod]);
        }

        // A majority goes for good, and the others are then deleted together.
        fleet.delete_pods(&[2, 3, 4]);
        (2..5).for_each(|pod| fleet.discard(pod));
        fleet.delete_pods(&[0, 1]);
        fleet.start_all(&[0, 1]);

        assert_eq!(fleet.send(0, "first"), first);
        assert_eq!(fleet.send(1, "second"), first + 1);
        assert_eq!(fleet.call(0, async |client| client.values("config").await.unwrap().len()), 1);
    });
}
