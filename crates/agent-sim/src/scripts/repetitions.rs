//! A call that is safe to repeat survives any number of restarts of its agent, on members and observers.

use super::{OBSERVER, observed, on_fleet};
use crate::{
    fleet::{Fleet, Setup, connect},
    manual::RESTART_MAX,
    millis, secs,
};
use roundelay_client::{Audience, ErrorKind};

#[test]
fn waiting_calls_get_the_whole_time_for_each_restart() {
    for end in [Fleet::kill, Fleet::terminate] {
        on_fleet(observed(), |fleet| {
            (0..2).for_each(|at| fleet.cut_power(at));
            fleet.wait(secs(10));

            let calls = [2, OBSERVER].map(|at| {
                fleet.spawn(at, async {
                    let client = connect().await;
                    let (sent, guard) = tokio::join!(client.send("text"), async {
                        client.lock("a").await.map(drop)
                    });
                    sent.and(guard)
                })
            });

            for _ in 0..2 {
                fleet.wait(RESTART_MAX + secs(5));
                for at in [2, OBSERVER] {
                    end(fleet, at);
                    assert!(fleet.run_until(secs(60), |fleet| !fleet.is_running(at)));
                    fleet.start(at);
                }
            }

            (0..2).for_each(|at| fleet.start(at));
            for call in calls {
                fleet.join(call).unwrap();
            }
        });
    }
}

#[test]
fn release_that_may_have_worked_succeeds_within_its_limit() {
    for at in [0, OBSERVER] {
        on_fleet(Setup { latency: millis(60), ..observed() }, |fleet| {
            let hold =
                fleet.call(at, async |client| client.acquire("a", secs(3600)).await.unwrap());
            let id = hold.id.clone();

            // The members store the release, and the slow disk delays its answer.
            fleet.slow_down_disk(1, millis(700));
            let release = fleet.spawn(at, async move {
                connect().await.with_timeout(secs(60)).release("a", &id).await
            });
            fleet.wait(millis(600));
            assert!(release.is_running());

            fleet.kill(at);
            fleet.wait(secs(8));
            fleet.start(at);
            fleet.join(release).unwrap();
            fleet.lock(2, "a");

            let again = fleet.call(at, async move |client| {
                client.with_timeout(secs(60)).release("a", &hold.id).await.unwrap_err()
            });
            assert_eq!(again.kind(), ErrorKind::Lost);
        });
    }
}

/// Another agent restarts just before the observer. That causes announcements, and neighbours that lack messages.
/// After a crash, the first link of the observer may also break before it has fetched anything.
#[test]
fn restarted_observer_finds_its_earlier_message() {
    let kill: fn(&mut Fleet, usize) = Fleet::kill;
    let stop: fn(&mut Fleet, usize) = |fleet, at| fleet.stop(&[at]);

    for (members, other, end, latency) in [(1, 2, kill, 50), (3, 0, kill, 20), (3, 0, stop, 20)] {
        let observer = members;
        let publish = |fleet: &mut Fleet, id: String| {
            fleet.call(observer, async move |client| {
                client.publish("news", "text").id(&id).await.unwrap().repeated
            })
        };

        on_fleet(Setup { latency: millis(latency), observers: 2, ..Setup::of(members) }, |fleet| {
            for delay in (10..260).step_by(20) {
                assert!(!publish(fleet, delay.to_string()));

                end(fleet, other);
                fleet.start(other);
                fleet.spawn(other, async {
                    connect().await.publish("other", "text").wait(Audience::Nodes(1)).await
                });
                fleet.wait(millis(delay));

                fleet.kill(observer);
                fleet.start(observer);
                assert!(publish(fleet, delay.to_string()), "a second copy after {delay} ms");
                fleet.wait(secs(3));
            }
        });
    }
}
