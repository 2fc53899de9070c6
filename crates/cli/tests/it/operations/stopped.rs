//! `roundelay lock` is stopped as by Ctrl-Z, or its agent is stopped or restarted.

use super::Pair;
use crate::process::{Process, SOON, lives, signal};
use std::{
    thread,
    time::{Duration, Instant},
};

/// Longer than the lease of the agents.
const LONG: Duration = Duration::from_millis(1500);

#[test]
fn stopped_command_ends_with_its_lock() {
    let pair = Pair::with_lease("1s");
    let script = "trap 'echo in order; exit' TERM; echo $$; while :; do sleep 0.05; done";
    let mut holder = Process::start(
        &pair.dir,
        &["lock", "nightly", "--agent", &pair.at(0), "--", "sh", "-c", script],
    );
    let (_, command) = holder.line(Instant::now() + SOON).unwrap();
    holder.signal("STOP");
    signal(&command, "STOP");
    // The keeper continues even if it is stopped as well.
    signal(&holder.children()[0], "STOP");
    holder.signal("CONT");
    thread::sleep(LONG);
    assert!(lives(&command), "its agent is there");
    holder.signal("STOP");
    pair.agents[0].signal("KILL");
    let killed = Instant::now();
    while lives(&command) {
        assert!(killed.elapsed() < SOON, "it goes on without the lock");
        thread::sleep(Duration::from_millis(5));
    }
    assert_eq!(holder.line(Instant::now() + SOON).unwrap().1, "in order");
    holder.signal("CONT");
    assert_eq!(holder.wait_end(SOON).0, Some(76));
    assert!(holder.rest().contains("lost the lock nightly"));
}

/// A client may wait for its turn indefinitely, but not for an agent that does not answer.
#[test]
fn stopped_agent_is_reported() {
    let pair = Pair::start();
    let at = pair.at(0);
    let start = |args: &[&str]| Process::start(&pair.dir, args);
    let mut holder =
        start(&["lock", "nightly", "--agent", &at, "--", "sh", "-c", "echo; read line"]);
    holder.line(Instant::now() + SOON).unwrap();
    let mut waiting = start(&["lock", "nightly", "--agent", &at, "--", "true"]);
    thread::sleep(Duration::from_millis(300));
    pair.agents[0].signal("STOP");
    let mut all = [
        start(&["lock", "other", "--agent", &at, "--", "true"]),
        start(&["lock", "other", "--try", "--agent", &at, "--", "true"]),
        start(&["lock", "other", "--timeout", "1m", "--agent", &at, "--", "true"]),
        start(&["send", "text", "--agent", &at]),
        start(&["publish", "topic", "text", "--agent", &at]),
        start(&["status", "--agent", &at]),
    ];
    for one in all.iter_mut().chain([&mut waiting]) {
        assert_eq!(one.wait_end(Duration::from_secs(20)).0, Some(3));
        let stderr = one.rest();
        assert!(stderr.contains("does not respond") && stderr.lines().count() == 1, "{stderr}");
    }
}

#[test]
fn waiting_survives_agent_restart() {
    let mut pair = Pair::start();
    let at = [pair.at(0), pair.at(1)];
    let lock = |index: usize, more: &[&str]| {
        Process::start(&pair.dir, &[&["lock", "nightly", "--agent", &at[index]], more].concat())
    };
    let mut holder = lock(1, &["--", "sh", "-c", "echo; read line"]);
    holder.line(Instant::now() + SOON).unwrap();
    let mut waiting = lock(0, &["--", "echo", "mine"]);
    let mut hurried = lock(0, &["--timeout", "2s", "--", "echo", "mine"]);
    thread::sleep(Duration::from_millis(300));
    pair.agents[0].signal("TERM");
    pair.agents[0].wait_end(SOON);
    assert_eq!(hurried.wait_end(SOON).0, Some(3));
    let stderr = hurried.rest();
    assert!(stderr.contains("the command was not run"), "{stderr}");
    pair.start_again(0);
    assert!(waiting.is_running());
    holder.say("go on");
    assert_eq!(waiting.line(Instant::now() + SOON).unwrap().1, "mine");
    assert_eq!(waiting.wait_end(SOON).0, Some(0));
    let stderr = waiting.rest();
    assert!(
        stderr.contains("trying again when it is back") && stderr.lines().count() == 1,
        "{stderr}"
    );
    pair.leave();
}

/// Ctrl-Z stops the keeper as well.
#[test]
fn stopped_waiter_is_skipped() {
    let pair = Pair::start();
    let lock = |index: usize, command: &[&str]| {
        let at = pair.at(index);
        Process::start(&pair.dir, &[&["lock", "nightly", "--agent", &at, "--"], command].concat())
    };
    let mut holder = lock(0, &["sh", "-c", "echo; read line"]);
    holder.line(Instant::now() + SOON).unwrap();
    let mut waiting = lock(0, &["echo", "mine"]);
    thread::sleep(Duration::from_millis(300));
    waiting.signal("STOP");
    signal(&waiting.children()[0], "TSTP");
    holder.say("go on");
    assert_eq!(holder.wait_end(SOON).0, Some(0));
    assert_eq!(lock(1, &["echo", "next"]).line(Instant::now() + SOON).unwrap().1, "next");
    waiting.signal("CONT");
    assert_eq!(waiting.line(Instant::now() + SOON).unwrap().1, "mine");
    assert_eq!(waiting.wait_end(SOON).0, Some(0));
    pair.leave();
}
