//! Background processes of a command under a lock.

use super::Pair;
use crate::process::{Process, SOON, children};
use std::{
    thread,
    time::{Duration, Instant},
};

#[test]
fn exited_orphans_are_reaped() {
    let pair = Pair::start();
    let script = "for i in 1 2 3 4 5 6 7 8 9; do (true &); done; echo; read line";
    let args = ["lock", "nightly", "--agent", &pair.at(0), "--", "sh", "-c", script];
    let mut lock = Process::start(&pair.dir, &args);
    lock.line(Instant::now() + SOON).unwrap();
    let since = Instant::now();
    while children(&lock.children()[0]).len() > 1 {
        assert!(since.elapsed() < SOON, "they stay in the list of processes");
        thread::sleep(Duration::from_millis(5));
    }
    lock.say("go on");
    assert_eq!(lock.wait_end(SOON).0, Some(0));
    pair.leave();
}

/// Starts a lock whose command runs this script in a session of its own, and waits for its first
/// output.
fn lock_for(pair: &Pair, left: &str) -> Process {
    let script = ["sh", "-c", "setsid sh -c \"$0\" & wait", left];
    let at = pair.at(0);
    let args = [&["lock", "nightly", "--agent", &at, "--"], &script[..]].concat();
    let mut lock = Process::start(&pair.dir, &args);
    lock.line(Instant::now() + SOON).unwrap();
    lock
}

/// A request to stop a command reaches all of its descendants, whatever their session.
#[test]
fn signal_ends_background_processes() {
    let pair = Pair::start();
    let left = "trap 'echo in order; exit' TERM; echo; while :; do sleep 0.05; done";
    let mut lock = lock_for(&pair, left);
    lock.signal("TERM");
    assert_eq!(lock.line(Instant::now() + SOON).unwrap().1, "in order");
    assert_eq!(lock.wait_end(SOON).0, Some(143));
    pair.leave();
}

#[test]
fn second_signal_kills() {
    let pair = Pair::start();
    let left = "trap '' TERM; echo; while :; do sleep 0.05; done";
    let mut lock = lock_for(&pair, left);
    let since = Instant::now();
    while lock.is_running() {
        assert!(since.elapsed() < SOON, "it goes on");
        lock.signal("TERM");
        thread::sleep(Duration::from_millis(50));
    }
    assert!(since.elapsed() > Duration::from_secs(1), "{:?} to end in order", since.elapsed());
    pair.leave();
}
