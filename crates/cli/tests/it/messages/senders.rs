//! An ordered message names the agent through which it was sent, also if that is an observer.

use crate::harness::{
    Group,
    calls::{connect, v1},
    json_lines, wait_until,
};
use futures_util::stream;
use tonic::Code;

const DURABLE: &str = "--data-dir $NAME --durable";
const OBSERVER: usize = 3;
/// The messages of [`send_all`], and their senders.
const TEXTS: [&str; 4] = ["single", "member", "piped", "too"];
const SENDERS: [&str; 4] = ["web4", "web1", "web4", "web4"];

/// Starts an observer, which sends through the first agent if that is the only member. Stops it
/// again after the messages of [`TEXTS`].
fn send_all(group: &mut Group) {
    group.observe(OBSERVER);
    wait_until("the observer", || group.json(OBSERVER, "status")["quorum"] == true);

    group.ok(OBSERVER, "send single");
    group.ok(0, "send member");
    group.spawn(OBSERVER, "send").pipe("piped\ntoo\n").ok();

    assert_eq!(senders(group, OBSERVER), SENDERS);
    group.remove(OBSERVER).stop();
}

/// Checks that an agent has the messages of [`TEXTS`] from position 1 on, and returns their senders.
fn senders(group: &Group, index: usize) -> Vec<String> {
    let events = json_lines(&group.ok(index, "deliveries --from 1 --count 4 --output json"));
    assert_eq!(events.len(), TEXTS.len(), "{events:?}");

    for ((position, text), event) in (1..).zip(TEXTS).zip(&events) {
        assert!(event["position"] == position && event["text"] == text, "{event}");
    }
    events.iter().map(|event| event["sender"].as_str().unwrap().to_owned()).collect()
}

/// Starts an agent of another version. Commands keep the current one.
#[test]
fn observer_is_named_at_later_members_and_after_a_restart() {
    let mut group = Group::new(4);
    group.join(0, DURABLE);
    send_all(&mut group);

    let handled = "deliveries --from 1 --count 1 --exec printenv --arg ROUNDELAY_ORIGIN";
    assert_eq!(group.ok(0, handled), "web4\n");

    group.join(1, DURABLE);
    assert_eq!(senders(&group, 1), SENDERS);

    group.kill(&[0, 1]);
    group.start(0, DURABLE);
    group.start(1, &format!("{DURABLE} --join {}", group.address(0)));
    group.wait_view();
    for index in [0, 1] {
        assert_eq!(senders(&group, index), SENDERS);
    }
}

#[tokio::test]
async fn invalid_and_changing_machines_are_refused() {
    let group = Group::joined(1, "");
    let mut calls = connect(group.ports[0]).await;

    let request = v1::SendRequest { payload: "lost".into(), machine: "two words".into(), id: None };
    assert_eq!(calls.send(request).await.unwrap_err().code(), Code::InvalidArgument);

    let batch = |machine: &str| v1::SendBatch {
        payloads: vec!["text".into()],
        machine: machine.into(),
        id: None,
    };
    let batches = stream::iter([batch("edge1"), batch("edge2")]);
    let mut answers = calls.send_stream(batches).await.unwrap().into_inner();
    assert_eq!(answers.message().await.unwrap().unwrap().positions, [1]);
    assert_eq!(answers.message().await.unwrap_err().code(), Code::InvalidArgument);
    assert_eq!(group.json(0, "send next")["position"], 2);
}
