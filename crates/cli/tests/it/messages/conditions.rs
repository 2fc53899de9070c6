//! Compare-and-swap: `--if-version` and `--if-absent`, and the same in the Rust client.

use super::agents;
use crate::harness::{
    Group, json_lines,
    proxy::{Direction, Proxy},
    wait_until,
};
use futures_util::future::join_all;
use roundelay_client::{Client, ErrorKind};
use serde_json::Value;

fn version(answer: &Value) -> String {
    answer["version"].as_str().unwrap().into()
}

/// Expects a conflict, and returns the version in its JSON.
fn conflict(group: &Group, index: usize, line: &str) -> Value {
    let ended = group.run(index, &format!("{line} --output json")).reports(6, "does not hold");
    let [error] = json_lines(&ended.stdout).try_into().unwrap();

    assert_eq!(error["event"], "error");
    error.get("version").unwrap().clone()
}

#[test]
fn change_takes_effect_only_if_its_condition_holds() {
    let group = agents(2, 1);

    for index in 0..3 {
        let first = version(&group.json(index, "set config one --if-absent"));
        assert_eq!(version(&group.json(0, "get config")), first);
        assert_eq!(conflict(&group, index, "set config other --if-absent"), first);

        let swap = format!("publish config two --retain --if-version {first}");
        let second = version(&group.json(index, &swap));
        group.run(index, &swap).reports(6, &second);
        assert_eq!(version(&group.json(1, "get con*")["values"][0]), second);

        let remove = |version| format!("publish config --remove --if-version {version}");
        assert_eq!(conflict(&group, index, &remove(&first)), second);
        assert_eq!(group.ok(2, "get config"), "two\n");

        group.ok(index, &remove(&second));
        assert_eq!(conflict(&group, index, &remove(&second)), Value::Null);
    }
}

#[test]
fn one_of_several_swaps_succeeds() {
    let group = agents(3, 1);
    let first = version(&group.json(0, "set leader none"));

    let swap = |number: usize| {
        group.spawn(number % 4, &format!("set leader {number} --if-version {first}"))
    };
    let swaps: Vec<_> = (0..8).map(swap).collect();
    let codes: Vec<_> = swaps.into_iter().map(|swap| swap.pipe("").code).collect();

    let winner: usize = group.ok(3, "get leader").trim().parse().unwrap();
    let expected: Vec<_> =
        (0..8).map(|number| Some(if number == winner { 0 } else { 6 })).collect();
    assert_eq!(codes, expected);
}

#[test]
fn unusable_conditions_are_refused() {
    let group = agents(1, 0);
    let version = version(&group.json(0, "set config one"));

    for (line, reason) in [
        ("set config two --if-version 7".into(), "32 hexadecimal digits"),
        (format!("set config two --if-version {version} --if-absent"), "--if-absent"),
        (format!("set config two --if-version {version} --local"), "--local"),
        (format!("publish config two --if-version {version}"), "--retain"),
        ("publish config two --local".into(), "--retain"),
        ("publish config --remove --if-absent".into(), "--if-absent"),
    ] {
        group.run(0, &line).reports(2, reason);
    }
    assert_eq!(group.ok(0, "get config"), "one\n");
}

#[test]
fn lost_answer_does_not_turn_a_success_into_a_conflict() {
    let mut group = agents(2, 0);
    let proxy = Proxy::to(group.ports[0]);

    // The answer waits for a third agent, which starts only when no answer can get through.
    let line = format!(
        "set config one --if-absent --wait 3 --timeout 2m --output json --agent {}",
        proxy.address()
    );
    let swap = group.spawn(0, &line);
    wait_until("the value", || group.run(1, "get config").code == Some(0));
    let first = version(&group.json(1, "get config"));
    group.ok(1, "set config two");

    proxy.block(Direction::ToCaller, true);
    group.observe(2);
    proxy.close();
    proxy.block(Direction::ToCaller, false);

    let answer = swap.pipe("").json();
    assert_eq!((version(&answer), &answer["value"]), (first, &"set".into()));
    assert_eq!(group.ok(0, "get config"), "two\n");
}

#[tokio::test]
async fn clients_count_exactly() {
    let group = agents(2, 1);

    let count = async |index| {
        let client = Client::connect_to(&group.address(index)).await.unwrap();
        let mut left = 10;

        while left > 0 {
            let change = match client.get("count").await.unwrap() {
                Some(old) => {
                    let longer = [&old.payload[..], b"x"].concat();
                    client.set("count", longer).if_version(old.version)
                }
                None => client.set("count", "x").if_absent(),
            };
            match change.await {
                Ok(_) => left -= 1,
                Err(error) => assert_eq!(error.kind(), ErrorKind::Conflict, "{error}"),
            }
        }
    };
    join_all([0, 1, 2, 2].map(count)).await;

    assert_eq!(group.json(0, "get count")["bytes"], 40);
}

#[tokio::test]
async fn conflict_carries_the_current_version() {
    let group = agents(1, 0);
    let client = Client::connect_to(&group.address(0)).await.unwrap();

    let first = client.set("config", "one").await.unwrap().version.unwrap();
    assert_eq!(version(&group.json(0, "get config")).parse(), Ok(first));
    let error = client.set("config", "two").if_absent().await.unwrap_err();
    assert_eq!((error.kind(), error.version()), (ErrorKind::Conflict, Some(first)));

    client.remove("config").if_version(first).await.unwrap();
    let error = client.set("config", "two").if_version(first).await.unwrap_err();
    assert_eq!((error.kind(), error.version()), (ErrorKind::Conflict, None));

    let local = client.local().set("config", "two");
    for call in [local, client.publish("config", "two"), client.remove("config")] {
        assert_eq!(call.if_absent().await.unwrap_err().kind(), ErrorKind::Invalid);
    }
}
