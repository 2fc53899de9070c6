//! An agent waits for no timer where it can act at once. Every round has to be in time.

use super::{before_start, expect_since, on_fleet};
use crate::{
    fleet::{Fleet, Setup, Storage, calls, connect},
    millis, secs, trace,
};
use roundelay_client::{Audience, MemberState, api::v1};
use std::time::Duration;

/// A fault in half of all rounds passes one run in 256.
const ROUNDS: usize = 8;

#[track_caller]
fn within(limit: Duration, work: impl FnOnce()) {
    let began = trace::now();
    work();
    expect_since(began, Duration::ZERO..=limit);
}

#[test]
fn agent_answers_right_after_its_start() {
    for (storage, has_key) in [(Storage::Memory, false), (Storage::DataDir, true)] {
        before_start(Setup { storage, has_key, ..Setup::of(1) }, |fleet| {
            for _ in 0..ROUNDS {
                within(millis(300), || {
                    fleet.start(0);
                    fleet.wait(millis(100));
                    fleet.run(0, async {
                        calls().await.unwrap().status(v1::StatusRequest::default()).await.unwrap();
                    });
                });
                fleet.kill(0);
            }
        });
    }
}

#[test]
fn lock_passes_on_when_its_holder_exits() {
    on_fleet(Setup::of(3), |fleet| {
        for round in 0..ROUNDS {
            let (exit, exited) = tokio::sync::oneshot::channel();
            fleet.spawn(round % 3, async {
                let _guard = connect().await.lock("a").await.unwrap();
                exited.await
            });
            fleet.wait(millis(500));
            let next = fleet.wait_for_lock(0, "a");
            fleet.wait(millis(500));
            assert!(next.is_running());

            exit.send(()).unwrap();
            within(millis(300), || _ = fleet.join(next));
        }
    });
}

/// The others notice the closed links. Silence alone would take them 3 s.
#[test]
fn order_continues_soon_after_a_member_is_killed() {
    let send = |fleet: &mut Fleet, at| {
        fleet.call(at, async |client| _ = client.send("text").await.unwrap());
    };

    on_fleet(Setup::of(4), |fleet| {
        for round in 0..ROUNDS {
            let killed = round % 4;
            fleet.wait(secs(2));
            fleet.kill(killed);
            within(secs(1), || send(fleet, (killed + 1) % 4));

            fleet.start(killed);
            send(fleet, killed);
        }
    });
}

/// Its connections would time out after 15 s.
#[test]
fn frozen_agent_delays_no_message_and_is_reported() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.wait(secs(5));
        fleet.freeze(2);
        let deadline = trace::now() + secs(12);

        // These messages exceed the buffers between two processes.
        for _ in 0..ROUNDS {
            within(secs(1), || {
                fleet.call(0, async |client| {
                    client.publish("log", vec![0; 200_000]).wait(Audience::Nodes(2)).await.unwrap();
                });
            });
        }

        fleet.wait(deadline.saturating_sub(trace::now()));
        for at in 0..2 {
            let members = fleet.call(at, async |client| client.members().await.unwrap());
            let frozen = members.iter().find(|member| member.name == "n2").unwrap();
            assert_eq!(frozen.state, MemberState::Down, "on n{at}");
        }
    });
}
