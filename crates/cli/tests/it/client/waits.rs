//! The commands and the client warn of a wait that cannot end.

use super::connect;
use crate::harness::{Group, PROGRAM, ms, secs};
use roundelay_client::Audience;
use std::fs::{self, File};
use tokio::time::{sleep, timeout};
use tracing::{Dispatch, subscriber::NoSubscriber};

const TOO_MANY: &str = "it needs 2 agents, but the group has only 1, so this may wait forever";

#[test]
fn commands_warn() {
    let group = Group::joined(1, "");
    let publisher = group.spawn(0, "publish news text --wait 2");
    let nested = [("a", "a --shared"), ("b --permits 1", "b --permits 1")].map(|(outer, inner)| {
        group.spawn(0, &format!("lock {outer} -- '{PROGRAM}' lock {inner} -- true"))
    });

    publisher.wait_stderr(TOO_MANY);
    for command in nested {
        command.wait_stderr("holds the same lock, so this may wait forever");
    }
}

#[tokio::test]
async fn client_warns() {
    let mut group = Group::joined(1, "");
    let absent = Group::new(0);
    group.start(1, &format!("--join {} --data-dir $NAME", absent.address(0))).wait_for("ready");

    let path = group.dir.join("log");
    let subscriber = tracing_subscriber::fmt().with_writer(File::create(&path).unwrap()).finish();
    // With a single subscriber, `tracing` disables each event that the thread of another test reaches first.
    let _second = Dispatch::new(NoSubscriber::new());
    let _default = tracing::subscriber::set_default(subscriber);
    let is_logged = |text| fs::read_to_string(&path).unwrap().contains(text);

    let client = connect(&group, 0).await;
    let _guards = tokio::try_join!(client.lock("own"), client.lock("contended")).unwrap();
    tokio::spawn(client.lock("contended").into_future());
    tokio::spawn(client.publish("news", "text").wait(Audience::Nodes(2)).into_future());

    let outside = connect(&group, 1).await;
    tokio::spawn(outside.lock("a").into_future());
    tokio::spawn(outside.send("text").into_future());
    tokio::spawn(outside.break_lock("a").into_future());

    let expected = [
        TOO_MANY,
        "the caller already holds the lock own",
        "waiting for the lock a: the agent is not in a group",
        "the message is waiting: the agent is not in a group",
        "the call is waiting: the agent is not in a group",
    ];
    let warnings = async {
        while !expected.into_iter().all(is_logged) {
            sleep(ms(100)).await;
        }
    };
    tokio::select! {
        guard = client.lock("own").shared() => panic!("{guard:?}"),
        warned = timeout(secs(60), warnings) => warned.unwrap(),
    }
    assert!(!is_logged("holds the lock contended"), "another task may wait for the lock");
}
