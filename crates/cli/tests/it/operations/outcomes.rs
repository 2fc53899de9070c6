//! What a sender learns if the group cannot order its message.

use crate::harness::{
    Group, PROGRAM, SOON,
    calls::{connect, v1},
    ms,
};
use std::time::Instant;
use tokio::time::{sleep, timeout};

/// The metadata entry that describes the outcome.
const OUTCOME: &str = "roundelay-outcome";

#[tokio::test]
async fn unconfirmed_message_has_unknown_outcome() {
    let mut group = Group::joined(2, "");
    let mut calls = connect(group.ports[1]).await;
    let send = |text: &str| v1::SendRequest { payload: text.to_owned().into(), ..<_>::default() };
    let sent = calls.send(send("done")).await.unwrap();
    assert_eq!(sent.into_inner().position, 1);

    // Without its first member, a group of two cannot continue.
    group[0].signal("STOP");
    let (mut sender, message) = (calls.clone(), send("unconfirmed"));
    let sending = tokio::spawn(async move { sender.send(message).await });
    let deadline = Instant::now() + SOON;
    while calls
        .status(v1::StatusRequest::default())
        .await
        .unwrap()
        .into_inner()
        .order_wait
        .is_none()
    {
        assert!(Instant::now() < deadline, "the message is not pending");
        sleep(ms(20)).await;
    }
    group[1].signal("TERM");
    let answer = timeout(SOON, sending).await.expect("there is an answer").unwrap();
    let error = answer.expect_err("a majority does not have it");
    let outcome = error.metadata().get(OUTCOME).expect("the agent itself has answered");
    assert_eq!(outcome, "unknown", "{error}");
    group[1].exit_code();
}

#[test]
fn waiting_message_is_no_error() {
    let mut group = Group::joined(2, "");
    group.kill(&[0]);
    group[1].find_quorum("lost");
    let script = format!("-e -c exec '{PROGRAM}' send late --agent {} 2>&1", group.address(1));
    let mut sender = group.dir.start_other("sh", &script);
    assert!(sender.line().starts_with("the message is waiting: "));
    group.start(0, "--data-dir $NAME");
    sender.expect_exit(0);
}
