//! A lock that does not become free says why.

use super::{holders, start_again, start_held};
use crate::harness::{Group, assert_contains, is_alive, signal, wait_until};
use std::fs;

#[test]
fn process_that_keeps_a_lock_is_named() {
    let mut group = Group::joined(1, "");
    group.observe(1);
    let mut call = group.spawn(1, "lock deploy -- sh -c sleep 100 & echo $!");
    let daemon = call.line();
    let named = format!("sleep (process {daemon})");

    call.wait_stderr(&named);
    group.wait_output(1, "locks", &named);
    group.wait_output(1, "doctor", &named);
    assert_contains(&group.wait_report(1, "lock deploy --try -- true", 75, &named), "held by web2");

    signal(&daemon, "TERM");
    call.expect_exit(0);
    assert!(!group.ok(1, "doctor").contains("deploy"));
}

#[test]
fn holder_that_no_longer_renews_is_shown() {
    let mut group = Group::joined(1, "");
    group.observe(1);
    let _holder = start_held(&group, 1, "backup", "--ttl 1h");
    let _expiring = start_held(&group, 1, "report", "");
    start_held(&group, 1, "released", "").0.release();
    assert!(holders(&group, 0, "backup")[0]["unrenewed"].is_null());

    group[1].stop();
    group.wait_output(0, "locks", "no longer renewed, expires in");
    group.wait_output(0, "doctor", "lock backup");
    group.wait_report(0, "lock backup --try -- true", 75, "no longer renewed");

    group[0].wait_stderr("it was not renewed in time");
    group[0].signal("TERM");
    let log = group[0].finish().reports(0, "web2 lost the lock report").stderr;
    assert!(!log.contains("lost the lock released"), "{log}");
}

#[test]
fn command_keeps_its_lock_after_sigkill_to_all_other_processes() {
    let mut group = Group::joined(3, "");
    // Without its mark, the agent cannot find the command.
    let mut holder =
        group.spawn(2, "lock backup -- env -u _ROUNDELAY_COMMANDS sh -c echo $$; read line");
    let command = holder.line();
    let file = group.dir.join("web3/local-holds.json");
    wait_until("the record", || fs::read_to_string(&file).is_ok_and(|it| it.contains("backup")));

    holder.signal("STOP");
    signal(&holder.child(), "KILL");
    holder.kill();
    group.kill(&[2]);
    start_again(&mut group, 2);

    // The hold would have expired while this waits.
    group.spawn(0, "unlock backup --break").finish().reports(1, "on web3 may still run");
    group.spawn(0, "lock backup --try -- true").expect_exit(75);
    assert!(is_alive(&command));
    group.wait_output(2, "locks", &format!("sh (process {command})"));

    let mut leave = group.spawn(2, "leave --drain 1h");
    leave.wait_text("for the commands that hold backup");
    holder.say("");
    leave.finish().prints(0, "has left");
    group.ok(0, "lock backup -- true");
}
