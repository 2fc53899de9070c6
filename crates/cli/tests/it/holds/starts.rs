//! A start that fails leaves nothing behind, and one during a failure goes on.

use super::{holders, start_again};
use crate::harness::{Group, Process, retry, secs};
use std::thread::sleep;

/// Starts a request on web2 whose take waits for web3, which is frozen. Returns when web1 has the hold.
fn begin_slow_take(group: &Group, flags: &str) -> Process {
    // The token then rests at web2.
    group.ok(1, "lock deploy -- true");
    group[2].signal("STOP");

    let call = group.spawn(1, &format!("lock deploy --ttl 1h {flags}"));
    retry("the hold", || holders(group, 0, "deploy")[0]["expires_ms"].as_u64());
    call
}

#[test]
fn repetition_does_not_wait_behind_its_own_hold() {
    let mut group = Group::joined(3, "");
    let mut call = begin_slow_take(&group, "--detach");

    group.kill(&[1]);
    group[2].signal("CONT");
    start_again(&mut group, 1);

    let id = call.finish().ok();
    assert_eq!(holders(&group, 0, "deploy")[0]["hold"], id.trim());
}

#[test]
fn hold_of_a_caller_that_gives_up_is_released_after_an_outage() {
    let mut group = Group::joined(3, "");
    let mut call = begin_slow_take(&group, "-- sleep 100");

    group.kill(&[0, 2]);
    call.kill();
    start_again(&mut group, 0);
    start_again(&mut group, 2);
    group.ok(1, "lock deploy -- true");
}

#[test]
fn command_gets_its_hold_first_while_a_member_is_missing() {
    let mut group = Group::joined(3, "");
    group.ok(1, "lock backup -- true");
    group[2].signal("STOP");
    // The others have missed a heartbeat by then, but have not removed the member yet.
    sleep(secs(2));

    let mut holder = group.spawn(1, "lock backup -- sh -c echo; read line");
    holder.line();
    assert!(
        !group.ok(1, "locks").contains("no answer"),
        "the command has started before the next view"
    );

    holder.release();
    group.kill(&[2]);
}
