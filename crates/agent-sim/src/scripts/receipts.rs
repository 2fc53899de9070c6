//! A `publish` succeeds only when another agent has its message.

use super::{OBSERVER, expect_since, observed, on_fleet, under_load};
use crate::{
    fleet::{Fleet, Program, Setup, connect},
    millis, secs, trace,
};
use roundelay_client::{Audience, Client, Error, ErrorKind, Event};
use std::time::Duration;

impl Fleet {
    /// Starts a program with the Rust client, which also returns the time of its call.
    fn timed<T: 'static>(
        &mut self,
        at: usize,
        work: impl AsyncFnOnce(Client) -> T + 'static,
    ) -> Program<(T, Duration)> {
        self.spawn(at, async {
            let client = connect().await;
            let began = trace::now();
            (work(client).await, trace::now().saturating_sub(began))
        })
    }

    /// Publishes a message, and waits for no other agent.
    pub(super) fn publish_unconfirmed(&mut self, at: usize, topic: &'static str, payload: Vec<u8>) {
        self.call(at, async move |client| {
            client.publish(topic, payload).wait(Audience::Nodes(1)).await.unwrap();
        });
    }

    fn publish_news(&mut self, at: usize) -> Program<(Result<(), Error>, Duration)> {
        self.timed(at, async |client| client.publish("news", "text").await.map(drop))
    }

    fn publish_with_id(&mut self, at: usize) -> Result<bool, Error> {
        self.call(at, async |client| {
            Ok(client.with_timeout(secs(20)).publish("news", "text").id("once").await?.repeated)
        })
    }

    fn stored_news(&mut self, at: usize) -> usize {
        self.call(at, async |client| {
            let mut stream = client.subscribe("news").once().await.unwrap();
            let mut count = 0;
            while let Some(event) = stream.next().await.unwrap() {
                count += usize::from(matches!(event, Event::Message(_)));
            }
            count
        })
    }
}

#[track_caller]
fn expect_spreading(error: &Error) {
    assert_eq!(error.kind(), ErrorKind::UnknownOutcome);
    assert!(error.to_string().contains("keeps spreading"), "{error}");
}

fn distant() -> Setup {
    Setup { latency: millis(20), ..observed() }
}

#[test]
fn large_message_without_a_receipt_holds_up_no_other_one() {
    on_fleet(Setup::of(2), |fleet| {
        fleet.cut_off(&[0]);
        let waiting =
            fleet.timed(0, async |client| client.publish("files", vec![0; 16 << 20]).await);
        fleet.wait(secs(10));

        let began = trace::now();
        fleet.publish_unconfirmed(0, "files", vec![0; 200 << 10]);
        assert!(trace::now() < began + secs(5));
        expect_spreading(&fleet.join(waiting).0.unwrap_err());
    });
}

#[test]
fn receipt_takes_one_round_trip_and_outlasts_the_agent() {
    for at in [0, OBSERVER] {
        on_fleet(distant(), |fleet| {
            fleet.wait(secs(5));
            let call = fleet.publish_news(at);
            let (published, time) = fleet.join(call);
            published.unwrap();
            assert!(time > millis(20) && time < millis(80), "{time:?}");

            fleet.cut_power(at);
            fleet.wait(secs(5));
            assert_eq!(fleet.stored_news(1), 1);
        });
    }
}

#[test]
fn many_messages_wait_only_once() {
    on_fleet(distant(), |fleet| {
        fleet.wait(secs(5));
        let rows = (0..30_000).map(|row| row.to_string());
        let call = fleet.timed(0, async |client| client.publish_all("news", rows).await);
        let (published, time) = fleet.join(call);
        published.unwrap();
        assert!(time < millis(250), "{time:?}");

        fleet.cut_power(0);
        fleet.wait(secs(5));
        assert_eq!(fleet.stored_news(1), 30_000);
    });
}

#[test]
fn frozen_neighbor_delays_a_message_only_for_a_moment() {
    for frozen in [1, 2] {
        on_fleet(Setup::of(3), |fleet| {
            fleet.publish_with_id(0).unwrap();
            fleet.freeze(frozen);

            let call = fleet.publish_news(0);
            let (published, time) = fleet.join(call);
            assert!(published.is_ok() && time < millis(200), "{time:?}");
        });
    }
}

#[test]
fn lone_agent_answers_at_once() {
    on_fleet(Setup::of(1), |fleet| {
        let began = trace::now();
        assert!(!fleet.publish_with_id(0).unwrap());
        assert!(fleet.publish_with_id(0).unwrap());
        fleet.call(0, async |client| client.publish("a", "b").wait(Audience::All).await).unwrap();
        expect_since(began, Duration::ZERO..=secs(4));
    });
}

#[test]
fn only_member_expects_its_observer_after_a_restart() {
    let restart = |fleet: &mut Fleet, is_orderly: bool| {
        fleet.wait(secs(1));
        if is_orderly {
            fleet.stop(&[0]);
        } else {
            fleet.kill(0);
        }
        fleet.start_all(&[0]);
    };

    on_fleet(Setup { observers: 1, ..Setup::of(1) }, |fleet| {
        fleet.stop(&[1]);
        restart(fleet, false);
        fleet.call(0, async |client| client.publish("news", "alone").await).unwrap();

        fleet.start_all(&[1]);
        fleet.wait(secs(5));
        fleet.cut_power(1);
        for is_orderly in [false, true] {
            restart(fleet, is_orderly);
            expect_spreading(&fleet.publish_with_id(0).unwrap_err());
        }

        let findings = fleet.doctor(0).unwrap().concat();
        assert!(findings.contains("roundelay forget n1"), "{findings}");
        fleet.forget_member(0, 1).unwrap();
        fleet.publish_with_id(0).unwrap();
        restart(fleet, false);
        fleet.call(0, async |client| client.publish("news", "alone").await).unwrap();
    });
}

#[test]
fn agent_that_is_cut_off_fails_and_its_messages_keep_spreading() {
    for at in [0, OBSERVER] {
        on_fleet(observed(), |fleet| {
            fleet.wait(secs(3));
            fleet.cut_off(&[at]);
            let single = fleet.publish_news(at);
            let many = fleet.timed(at, async |client| client.publish_all("news", ["a", "b"]).await);

            for call in [single, many] {
                let (published, time) = fleet.join(call);
                expect_spreading(&published.unwrap_err());
                assert!((secs(30)..secs(32)).contains(&time), "{time:?}");
            }

            // By now, it takes all others for dead.
            let all = fleet.call(at, async |client| {
                client.with_timeout(secs(2)).publish("news", "all").wait(Audience::All).await
            });
            expect_spreading(&all.unwrap_err());

            fleet.heal();
            fleet.wait(secs(20));
            assert_eq!(fleet.stored_news(1), 4);
        });
    }
}

#[test]
fn observer_says_that_no_other_agent_is_connected() {
    on_fleet(observed(), |fleet| {
        (0..3).for_each(|at| fleet.kill(at));

        let error = fleet.publish_with_id(OBSERVER).unwrap_err().to_string();
        assert!(error.contains("no other agent is connected"), "{error}");
    });
}

#[test]
fn time_limit_replaces_the_thirty_seconds() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.cut_off(&[0]);
        let [short, long] = [2, 300].map(|limit| {
            fleet.timed(0, async move |client| {
                client.with_timeout(secs(limit)).publish("news", "text").await
            })
        });
        expect_spreading(&fleet.join(short).0.unwrap_err());

        fleet.wait(secs(60));
        fleet.heal();
        fleet.join(long).0.unwrap();
    });
}

#[test]
fn local_calls_need_no_other_agent() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.wait(secs(10));
        fleet.cut_off(&[0]);

        let calls = fleet.timed(0, async |client| {
            client.publish("news", "text").wait(Audience::Nodes(1)).await.unwrap();
            client.local().set("config", "text").await.unwrap();
        });
        assert!(fleet.join(calls).1 < secs(1));
    });
}

#[test]
fn slow_link_is_no_reason_to_give_up() {
    on_fleet(Setup::of(2), |fleet| {
        fleet.throttle(0, 50_000);
        let call = fleet.timed(0, async |client| client.publish("news", vec![7; 3 << 20]).await);

        let (published, time) = fleet.join(call);
        assert!(published.is_ok() && time > secs(50), "{published:?} after {time:?}");
    });
}

#[test]
fn repetition_waits_until_the_first_copy_is_safe() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.cut_off(&[0]);
        for _ in 0..2 {
            expect_spreading(&fleet.publish_with_id(0).unwrap_err());
        }

        fleet.heal();
        assert!(fleet.publish_with_id(0).unwrap());
        assert_eq!(fleet.stored_news(0), 1);
    });
}

#[test]
fn repetition_at_the_last_agent_with_the_message_waits_for_another_one() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.cut_off(&[2]);
        fleet.publish_with_id(0).unwrap();
        fleet.kill(0);
        fleet.wait(secs(1));
        expect_spreading(&fleet.publish_with_id(1).unwrap_err());

        fleet.heal();
        assert!(fleet.publish_with_id(1).unwrap());
        fleet.cut_power(1);
        assert_eq!(fleet.stored_news(2), 1);
    });
}

#[test]
fn messages_under_way_are_sent_again_after_a_crash() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.cut_off(&[0]);
        let call = fleet.timed(0, async |client| client.publish_all("news", ["a", "b"]).await);
        fleet.wait(secs(1));

        fleet.kill(0);
        fleet.heal();
        fleet.start_all(&[0]);
        fleet.join(call).0.unwrap();

        fleet.wait(secs(1));
        assert_eq!(fleet.stored_news(1), 2);
    });
}

#[test]
fn crash_of_an_agent_that_is_cut_off_costs_no_confirmed_message() {
    under_load(Setup::of(3), |trial| {
        trial.fleet.wait(secs(5));
        trial.fleet.cut_off(&[0]);
        trial.fleet.wait(secs(25));
        trial.fleet.kill(0);
    });
}
