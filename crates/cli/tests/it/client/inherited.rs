//! The connection that a command inherits keeps its lock, and gives it no other rights.

use crate::harness::{
    Group, Process,
    calls::{Calls, Client, connect, v1},
    is_alive, signal, wait_until,
};
use roundelay_client::api::confine::Confine;
use std::fmt::Debug;
use tonic::{Code, Status, Streaming};
use v1::lock_event::Kind;

fn start_command(group: &Group) -> Process {
    group.dir.write("inherited.py", include_str!("inherited.py"));
    group.ok(0, "set config proper");

    // Without its mark, the agent cannot stop the command when its keeper is gone.
    let command = "env -u _ROUNDELAY_COMMANDS python3 inherited.py";
    let mut holder = group.spawn(0, &format!("lock a --ttl 10m --output json -- {command}"));
    assert_eq!(holder.line(), "started");
    holder
}

/// Leaves the command alone with its connection, so that it gets the answer to its call.
fn assert_keeps_only_its_lock(group: &Group, mut holder: Process) {
    let keeper = holder.child();
    holder.signal("STOP");
    signal(&keeper, "KILL");
    holder.kill();
    wait_until("the end of the keeper", || !is_alive(&keeper));

    holder.say("");
    assert_eq!(holder.line(), "answers: 1");
    assert_eq!(group.wait_ok(0, "get config").trim(), "proper");
    group.run(0, "lock a --timeout 1s -- true").reports(75, "");

    holder.say("");
    group.ok(0, "lock a -- true");
}

#[test]
fn command_cannot_call_through_its_first_connection() {
    let group = Group::joined(1, "");
    let holder = start_command(&group);
    assert_keeps_only_its_lock(&group, holder);
}

#[test]
fn command_cannot_call_through_a_resumed_connection() {
    let mut group = Group::joined(1, "");
    let holder = start_command(&group);
    group.remove(0).stop();
    group.join(0, "--data-dir $NAME");

    holder.wait_stderr(r#""event":"resumed""#);
    assert_keeps_only_its_lock(&group, holder);
}

fn request(lock: &str) -> v1::LockRequest {
    v1::LockRequest { lock: lock.into(), ..<_>::default() }
}

async fn grant(events: &mut Streaming<v1::LockEvent>) -> v1::Granted {
    loop {
        if let Some(Kind::Granted(granted)) = events.message().await.unwrap().unwrap().kind {
            return granted;
        }
    }
}

#[track_caller]
fn assert_denied(answer: Result<impl Debug, Status>) {
    assert_eq!(answer.unwrap_err().code(), Code::PermissionDenied);
}

/// Checks that a connection can do nothing to the lock "other", which has this ticket.
async fn assert_confined(calls: &mut Calls, ticket: u64) {
    assert_denied(calls.status(v1::StatusRequest::default()).await);
    assert_denied(calls.lock(request("other")).await);
    assert_denied(calls.lock(Confine::Now.call(request("other"))).await);
    assert_denied(calls.unlock(v1::UnlockRequest { ticket, ..<_>::default() }).await);
    assert_denied(calls.decline(v1::DeclineRequest { ticket }).await);
    assert_denied(calls.report_stopping(v1::StoppingRequest { ticket }).await);

    let leftover = v1::LeftoverRequest { lock: "other".into(), fence: 1, process: "sh".into() };
    assert_denied(calls.report_leftover(leftover).await);
}

#[tokio::test]
async fn confined_connection_reaches_only_its_own_grant() {
    let group = Group::joined(1, "");
    let mut other = Client::new(connect(group.ports[0]).await, "other").await;
    let other_ticket = other.granted().await;

    for confine in [Confine::AtGrant, Confine::Now] {
        let mut calls = connect(group.ports[0]).await;
        let mut events = calls.lock(confine.call(request("own"))).await.unwrap().into_inner();
        if confine == Confine::Now {
            assert_eq!(events.message().await.unwrap(), None);
            assert_confined(&mut calls, other_ticket).await;
            events = calls.lock(request("own")).await.unwrap().into_inner();
        }

        let v1::Granted { ticket, fence, .. } = grant(&mut events).await;
        assert_confined(&mut calls, other_ticket).await;

        let leftover = v1::LeftoverRequest { lock: "own".into(), fence, process: "sh".into() };
        calls.report_leftover(leftover).await.unwrap();
        calls.report_stopping(v1::StoppingRequest { ticket }).await.unwrap();
        calls.unlock(v1::UnlockRequest { ticket, ..<_>::default() }).await.unwrap();
        assert_denied(calls.lock(request("own")).await);
    }
    other.release().await;
}
