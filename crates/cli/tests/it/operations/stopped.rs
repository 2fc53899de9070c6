//! `roundelay lock` is stopped as by Ctrl-Z, or its agent is stopped or restarted.

mod grace;

use crate::harness::{Group, assert_within, is_alive, ms, secs, signal, wait_until};
use std::{thread, time::Instant};

#[test]
fn stopped_command_ends_with_its_lock() {
    let mut group = Group::joined(2, "--lease 3s");
    let script = "trap 'echo terminated; exit' TERM; echo $$; while :; do sleep 0.05; done";
    let mut holder = group.spawn(0, &format!("lock nightly -- sh -c {script}"));
    let command = holder.line();
    holder.signal("STOP");
    signal(&command, "STOP");
    // The keeper continues even if it is stopped as well.
    signal(&holder.child(), "STOP");
    holder.signal("CONT");
    thread::sleep(ms(3500));
    assert!(is_alive(&command), "the lease was not renewed");
    holder.signal("STOP");
    group.kill(&[0]);
    wait_until("the end of the command", || !is_alive(&command));
    assert_eq!(holder.line(), "terminated");
    holder.signal("CONT");
    holder.finish().reports(76, "lost the lock nightly");
}

/// New clients give up a frozen agent. One that has been waiting allows it the time of a restart.
#[test]
fn stopped_agent_is_reported() {
    let group = Group::joined(2, "");
    let _holder = group.hold(0, "nightly");
    let mut waiter = group.enqueue(0, 1, "nightly -- true");
    group[0].signal("STOP");
    let lines = [
        "lock other -- true",
        "lock other --try -- true",
        "lock other --timeout 8s -- true",
        "send text",
        "publish topic text",
        "status",
    ];
    let since = Instant::now();
    for mut client in lines.map(|line| group.spawn(0, line)) {
        let ended = client.finish().reports(3, "does not respond");
        assert_eq!(ended.stderr.lines().count(), 1, "{ended:?}");
    }
    assert_within("the exit of all new clients", since.elapsed(), secs(20));
    assert!(waiter.is_running());
}

#[test]
fn waiting_survives_agent_restart() {
    let mut group = Group::joined(2, "");
    let mut holder = group.hold(1, "nightly");
    let mut patient = group.enqueue(0, 1, "nightly -- echo mine");
    let mut hurried = group.enqueue(0, 2, "nightly --timeout 5s -- echo mine");
    group[0].stop();
    hurried.finish().reports(3, "the command was not run");
    group.start(0, "--data-dir $NAME").wait_for("view");
    assert!(patient.is_running());
    holder.release();
    let ended = patient.finish().prints(0, "mine").reports(0, "trying again");
    assert_eq!(ended.stderr.lines().count(), 1, "{ended:?}");
    group.stop();
}

/// Ctrl-Z stops the keeper as well.
#[test]
fn stopped_waiter_is_skipped() {
    let mut group = Group::joined(2, "");
    let mut holder = group.hold(0, "nightly");
    let mut waiter = group.enqueue(0, 1, "nightly -- echo mine");
    waiter.signal("STOP");
    signal(&waiter.child(), "TSTP");
    holder.release();
    assert_eq!(group.ok(1, "lock nightly -- echo next"), "next\n");
    waiter.signal("CONT");
    assert_eq!(waiter.finish().ok(), "mine\n");
    group.stop();
}

#[test]
fn stopped_waiter_uses_up_no_attempt_of_a_job() {
    let mut group = Group::joined(2, "");
    let job = "nightly --every 24h --attempts 1 -- echo ran";
    let mut holder = group.hold(0, "nightly");
    let mut waiter = group.enqueue(0, 1, job);

    waiter.signal("STOP");
    holder.release();
    assert_eq!(group.ok(0, &format!("lock {job}")), "ran\n");

    waiter.signal("CONT");
    assert_eq!(waiter.finish().ok(), "");
    group.stop();
}
