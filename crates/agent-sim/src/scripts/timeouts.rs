//! A call whose time is over says what its agent has waited for.

use super::{OBSERVER, observed, on_fleet};
use crate::{
    fleet::{Setup, calls, connect},
    millis, secs,
};
use roundelay_client::{ErrorKind, api::v1};
use tokio::time::sleep;

const MAY_TAKE_EFFECT: &str = "may still take effect";

#[test]
fn message_names_the_silent_members() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.cut_off(&[0]);
        fleet.wait(secs(10));

        let error = fleet
            .call(0, async |client| client.with_timeout(secs(2)).send("text").await.unwrap_err());

        let text = error.to_string();
        assert_eq!(error.kind(), ErrorKind::UnknownOutcome);
        assert!(text.contains(MAY_TAKE_EFFECT) && text.contains("no answer from n1, n2"), "{text}");
    });
}

#[test]
fn frozen_agent_is_named() {
    on_fleet(Setup::of(1), |fleet| {
        let reader = fleet.spawn(0, async {
            let client = connect().await;
            sleep(secs(2)).await;
            client.with_timeout(secs(2)).members().await.unwrap_err()
        });
        fleet.wait(secs(1));
        fleet.freeze(0);

        let text = fleet.join(reader).to_string();
        assert!(text.ends_with("the agent at 127.0.0.1:7464 does not respond"), "{text}");
    });
}

#[test]
fn read_under_a_lock_names_the_silent_member_and_changes_nothing() {
    for (at, is_own_member) in [(0, false), (OBSERVER, false), (OBSERVER, true)] {
        on_fleet(observed(), |fleet| {
            let member = if at == OBSERVER { fleet.member_of(at) } else { at };
            let frozen = if is_own_member { member } else { (member + 1) % 3 };

            let reader = fleet.spawn(at, async {
                let client = connect().await;
                let _guard = client.lock("a").await.unwrap();
                sleep(secs(3)).await;
                client.with_timeout(secs(2)).get("config").await.unwrap_err()
            });
            fleet.wait(secs(3));
            fleet.freeze(frozen);

            let error = fleet.join(reader);
            let text = error.to_string();
            assert_eq!(error.kind(), ErrorKind::TimedOut);
            assert!(text.contains(&format!("no answer from n{frozen};")), "{text}");
            assert!(!text.contains(MAY_TAKE_EFFECT), "{text}");
        });
    }
}

#[test]
fn changes_name_the_silent_member() {
    on_fleet(Setup::of(3), |fleet| {
        let hold = fleet.call(0, async |client| client.acquire("a", secs(3600)).await.unwrap());
        fleet.runs_daily_job(0, "report");
        fleet.freeze(2);

        let errors = fleet.call(0, async move |client| {
            let client = client.with_timeout(secs(1));
            let (sent, released, paused) = tokio::join!(
                client.send("text"),
                client.release("a", &hold.id),
                client.pause("report")
            );
            [sent.unwrap_err(), released.unwrap_err(), paused.unwrap_err()]
        });
        for error in errors {
            assert!(error.to_string().contains("no answer from n2;"), "{error}");
        }
    });
}

#[test]
fn timeouts_blame_no_healthy_agent() {
    on_fleet(Setup::of(3), |fleet| {
        let hold = fleet.call(0, async |client| client.acquire("a", secs(3600)).await.unwrap());

        // The agent still has its majority when the calls arrive, and so accepts them.
        (1..3).for_each(|at| fleet.freeze(at));
        let renewals = [100, 1000, 2000, 2500, 3000, 3500, 4000, 5000, 6000, 8000].map(|limit| {
            let id = hold.id.clone();
            fleet.spawn(0, async move {
                connect().await.with_timeout(millis(limit)).renew("a", &id).await.unwrap_err()
            })
        });

        for renewal in renewals {
            let text = fleet.join(renewal).to_string();
            assert!(!text.contains("does not respond"), "{text}");
        }
    });
}

#[test]
fn every_refusal_names_the_holder_and_counts_the_waiters() {
    on_fleet(observed(), |fleet| {
        for holder in fleet.present() {
            let lock = ["a", "b", "c", "d"][holder];
            fleet.hold(holder, lock);
            fleet.wait_for_lock(2, lock);
            fleet.wait(millis(200));

            for at in fleet.present() {
                for limit in [0, 50].map(millis) {
                    let error = fleet.call(at, async move |client| {
                        client.with_timeout(limit).lock(lock).await.unwrap_err()
                    });

                    let text = error.to_string();
                    assert_eq!(error.kind(), ErrorKind::Busy, "on n{at}: {text}");
                    assert!(text.contains(&format!("held by n{holder} for ")), "on n{at}: {text}");
                    assert!(text.contains("; 1 other client waits"), "on n{at}: {text}");
                }
            }
        }
    });
}

#[test]
fn publisher_learns_which_agents_lack_its_message() {
    let publish = |nodes| async move {
        let audience = Some(v1::Audience { nodes, within_ms: Some(200) });
        let request = v1::PublishRequest { topic: "news".into(), audience, ..<_>::default() };
        let published = calls().await.unwrap().publish(request).await.unwrap();

        let reach = published.into_inner().reach.unwrap();
        assert!(!reach.enough);
        (reach.heard, reach.missing)
    };

    on_fleet(Setup::of(3), |fleet| {
        fleet.wait(secs(5));
        for _ in 0..8 {
            assert_eq!(fleet.run(0, publish(4)), (3, vec![]));
        }

        fleet.freeze(2);
        for _ in 0..8 {
            assert_eq!(fleet.run(0, publish(3)), (2, vec!["n2".to_owned()]));
        }
    });
}
