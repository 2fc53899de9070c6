//! An observer or its member fails while a client of the observer uses both.

use super::wait_through;
use crate::harness::{
    Group, PROGRAM, Process,
    calls::{connect, v1},
    ms,
};
use roundelay_client::api::Failure;
use serde_json::Value;
use std::thread;

/// The index of the member that an observer uses.
fn member_of(group: &Group, observer: usize) -> usize {
    let name = wait_through(group, observer);
    (0..observer).find(|index| Group::name(*index) == name).unwrap()
}

#[test]
fn idle_pipe_survives_its_member() {
    const OBSERVER: usize = 4;
    let mut group = Group::joined(4, "");
    group.observe(OBSERVER);

    let mut pipe = group.spawn(OBSERVER, "send");
    pipe.say("first");
    assert_eq!(pipe.line(), "1");

    // The observer has not noticed a suspended member when the next line comes.
    for (signal, position) in [("STOP", "2"), ("KILL", "3")] {
        group[member_of(&group, OBSERVER)].signal(signal);
        thread::sleep(ms(500));
        pipe.say(signal);
        assert_eq!(pipe.line(), position);
    }

    assert_eq!(pipe.pipe("last").ok(), "4\n");
}

#[test]
fn member_leaves_in_order_after_the_lock_of_a_dead_observer() {
    const OBSERVER: usize = 3;
    let mut group = Group::joined(3, "");
    group.observe(OBSERVER);
    let member = member_of(&group, OBSERVER);
    group.ok(0, "holds off");

    let _holder = group.hold(OBSERVER, "nightly");
    group.kill(&[OBSERVER]);
    group.remove(member).stop();
}

#[test]
fn observer_leaves_in_order_while_its_member_hangs() {
    const OBSERVER: usize = 3;
    let mut group = Group::joined(3, "");
    group.observe(OBSERVER);
    let member = member_of(&group, OBSERVER);
    group.ok(0, "holds off");

    let _holder = group.hold(OBSERVER, "nightly");
    group[member].signal("STOP");
    group.remove(OBSERVER).stop();
}

#[tokio::test]
async fn stopping_observer_does_not_refuse_a_relayed_message() {
    const OBSERVER: usize = 2;
    let mut group = Group::joined(2, "");
    group.observe(OBSERVER);
    group.ok(OBSERVER, "send ready");
    let member = member_of(&group, OBSERVER);
    let mut calls = connect(group.ports[OBSERVER]).await;

    group[1 - member].signal("STOP");
    let request = v1::SendRequest { payload: "pay".into(), ..<_>::default() };
    let sending = tokio::spawn(async move { calls.send(request).await });
    let is_held_up = |status: Value| status["order_wait"].is_object() || status["quorum"] == false;
    while !is_held_up(group.json(member, "status")) {
        tokio::time::sleep(ms(20)).await;
    }

    // The position arrives while the observer waits for its last calls.
    group[OBSERVER].signal("TERM");
    thread::sleep(ms(50));
    group[1 - member].signal("CONT");

    let is_refused = sending.await.unwrap().is_err_and(|it| !Failure::of(&it).is_uncertain());
    group.ok(member, "send end");
    assert!(!(is_refused && group.ok(member, "deliveries --once").contains("pay")));
}

#[test]
fn busy_pipe_gives_up_a_suspended_member() {
    const OBSERVER: usize = 3;
    let mut group = Group::joined(3, "");
    group.observe(OBSERVER);
    let member = member_of(&group, OBSERVER);

    let mut shell = group.dir.command("sh", "");
    shell
        .args(["-c", r#"seq 20000 | "$0" send"#, PROGRAM])
        .env("ROUNDELAY_AGENT", group.address(OBSERVER));
    let mut pipe = Process::spawn(&mut shell);
    pipe.wait_text("500");

    group[member].signal("STOP");
    let ended = pipe.finish();
    let positions: Vec<u64> = ended.stdout.lines().map(|line| line.parse().unwrap()).collect();
    assert!(positions.iter().zip(501..).all(|(found, next)| *found == next), "{positions:?}");

    // On a busy machine, the member may stop while no message is under way.
    if positions.last() != Some(&20_000) {
        ended.reports(1, "does not respond, and is no longer in the group");
    }
    group.ok(OBSERVER, "send later");
}
