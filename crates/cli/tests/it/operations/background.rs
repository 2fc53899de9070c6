//! Background processes of a command under a lock.

use crate::harness::{Group, PROGRAM, Process, children, is_available, secs, signal, wait_until};
use std::{fs, os::unix::fs::MetadataExt as _, path::Path, time::Instant};

#[test]
fn exited_orphans_are_reaped() {
    let mut group = Group::joined(2, "");
    let script = "for i in 1 2 3 4 5 6 7 8 9; do (true &); done; echo; read line";
    let mut lock = group.spawn(0, &format!("lock nightly -- sh -c {script}"));
    lock.line();
    wait_until("the removal of the zombies", || children(&lock.child()).len() <= 1);
    lock.release();
    group.stop();
}

/// Starts a lock whose command runs an endless loop with this `trap` in a session of its own.
fn lock_with_session(group: &Group, trap: &str) -> Process {
    let script = format!("{trap}; echo; while :; do sleep 0.05; done");
    let mut lock = group.command(0, r#"lock nightly -- sh -c setsid sh -c "$0" & wait"#);
    let mut lock = Process::spawn(lock.arg(script));
    lock.line();
    lock
}

/// A request to stop a command reaches all of its descendants, whatever their session.
#[test]
fn signal_ends_background_processes() {
    let mut group = Group::joined(2, "");
    let mut lock = lock_with_session(&group, "trap 'echo terminated; exit' TERM");
    lock.signal("TERM");
    assert_eq!(lock.line(), "terminated");
    lock.expect_exit(143);
    group.stop();
}

#[test]
fn second_signal_kills() {
    let mut group = Group::joined(2, "");
    let mut lock = lock_with_session(&group, "trap '' TERM");
    let since = Instant::now();
    wait_until("the exit", || {
        lock.signal("TERM");
        !lock.is_running()
    });
    assert!(since.elapsed() > secs(1), "the grace period was {:?}", since.elapsed());
    group.stop();
}

/// `roundelay lock` cannot stop a process of another user.
#[test]
fn unstoppable_command_keeps_its_lock() {
    // Root without the right to send signals to other users.
    let (restricted, other_user) = ("--bounding-set -kill", "setpriv --reuid 65534");
    if !is_available("setpriv (for root)", &format!("setpriv {restricted} {other_user} true")) {
        return;
    }
    let mut group = Group::joined(2, "");
    let script = format!("{other_user} sleep 1000 > /dev/null 2>&1 & echo $$ $!");
    let lock = format!("'{PROGRAM}' lock nightly --output json --agent {}", group.address(0));
    let line = format!("{restricted} sh -c exec {lock} -- sh -c '{script}' 2>&1");
    let mut lock = group.dir.start_other("setpriv", &line);
    lock.wait_for("acquired");
    let ids = lock.line();
    let (command, orphan) = ids.split_once(' ').unwrap();
    let proc = Path::new("/proc");
    wait_until("the exit of the command", || !proc.join(command).exists());
    wait_until("the change of the user", || fs::metadata(proc.join(orphan)).unwrap().uid() != 0);
    lock.signal("TERM");
    let error = lock.wait_for("error");
    let message = error["message"].as_str().unwrap();
    assert!(message.starts_with("the command runs as another user"), "{message}");
    lock.signal("TERM");
    group.spawn(1, "lock nightly --try -- true").expect_exit(75);
    signal(orphan, "TERM");
    lock.wait_for("released");
    lock.expect_exit(0);
    group.stop();
}
