//! A call whose time is over says what its agent has waited for.

use super::on_fleet;
use crate::{
    fleet::{Setup, connect},
    secs,
};
use roundelay_client::ErrorKind;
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
fn read_under_a_lock_blames_the_members_and_changes_nothing() {
    on_fleet(Setup::of(3), |fleet| {
        let reader = fleet.spawn(0, async {
            let client = connect().await;
            let _guard = client.lock("a").await.unwrap();
            sleep(secs(3)).await;
            client.with_timeout(secs(1)).get("config").await.unwrap_err()
        });
        fleet.wait(secs(3));
        fleet.freeze(2);

        let error = fleet.join(reader);
        let text = error.to_string();
        assert_eq!(error.kind(), ErrorKind::TimedOut);
        assert!(text.contains("the members") && !text.contains(MAY_TAKE_EFFECT), "{text}");
    });
}
