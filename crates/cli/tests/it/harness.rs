//! Runs the real program. Every wait has a time limit, and every process ends with its test.
//!
//! A [`Dir`] starts a [`Process`] from a command line. A [`Group`] runs agents and their clients.
//! A [`cluster::Cluster`] runs the classic programs on a network with faults.
//!
//! A busy machine can stall any process for a second or more. So a test waits for a condition, for
//! up to [`SOON`], and asserts no rate. To show that the program does not wait for a timeout, it sets
//! that timeout to an hour. If the timeout is fixed, the test uses [`assert_within`] with seconds to
//! spare, or [`most_rounds`]. Tight bounds belong in the scripts of `crates/agent-sim`.
//!
//! If a lock or a view has to last, the lease is at least 3 s, because members suspect each other after
//! three quarters of a short lease.

pub(crate) mod calls;
pub(crate) mod clock;
pub(crate) mod cluster;
mod dir;
mod group;
pub(crate) mod history;
pub(crate) mod machines;
mod ordinary;
#[path = "../../../runtime/tests/it/ports.rs"]
mod ports;
mod process;
#[path = "../../../runtime/tests/it/proxy.rs"]
pub(crate) mod proxy;
mod starvation;
pub(crate) mod terminal;
pub(crate) mod web;

pub(crate) use dir::{Dir, IN_MEMORY, PROGRAM, quoted};
pub(crate) use group::Group;
pub(crate) use ports::free_ports;
pub(crate) use process::*;
pub(crate) use starvation::Starvation;

use rustix::process::geteuid;
use serde_json::Value;
use std::{
    env,
    fmt::Debug,
    io::{self, Write as _},
    process::Command,
    str::FromStr,
    thread,
    time::{Duration, Instant},
};

/// The time limit for things that should happen soon.
pub(crate) const SOON: Duration = Duration::from_mins(1);

pub(crate) const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

pub(crate) const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// The value of an environment variable that changes the size or the seed of a test.
pub(crate) fn setting<T: FromStr<Err: Debug>>(variable: &str, default: T) -> T {
    env::var(variable).map_or(default, |text| text.parse().expect(variable))
}

/// Whether an optional tool works. If not, the test has to [`skip`] its checks.
pub(crate) fn is_available(what: &str, line: &str) -> bool {
    let words = dir::words(line);
    let output = Command::new(words[0]).args(&words[1..]).output();
    let works = output.is_ok_and(|output| output.status.success());
    if !works {
        skip(&format!("{what} is missing"));
    }
    works
}

/// The words that make a command obey the permissions of files, even for root. Without them, the test has to skip.
pub(crate) fn unprivileged() -> Option<&'static str> {
    const SETPRIV: &str = "setpriv --bounding-set -dac_override,-dac_read_search";

    let words = if geteuid().is_root() { SETPRIV } else { "" };
    is_available("setpriv", &format!("{words} true")).then_some(words)
}

/// Reports that the test leaves out checks, or fails in CI, which has to run all of them.
pub(crate) fn skip(reason: &str) {
    assert!(env::var_os("CI").is_none(), "CI must not skip this test: {reason}");

    // The test runner hides what a passing test prints with `eprintln!`.
    let line = format!("skipped in {}: {reason}\n", thread::current().name().unwrap_or("a test"));
    io::stderr().write_all(line.as_bytes()).unwrap();
}

/// Repeats an attempt until it returns a value.
#[track_caller]
pub(crate) fn retry<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + SOON;
    loop {
        if let Some(value) = attempt() {
            return value;
        }
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        thread::sleep(ms(20));
    }
}

/// Polls a condition until it holds.
#[track_caller]
pub(crate) fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    retry(what, || holds().then_some(()));
}

/// Requires that a short round succeeds far more often than it fails. Use it where a busy machine can spoil a round.
///
/// The test needs ten good rounds, and two more for each bad one. A fault in half of all rounds passes less than one run
/// in a hundred. A machine that spoils a tenth of the rounds fails less than one run in 10,000.
#[track_caller]
pub(crate) fn most_rounds(what: &str, mut is_good: impl FnMut() -> bool) {
    let mut good = 0;
    let mut bad = 0;

    while good < 10 + 2 * bad {
        if is_good() {
            good += 1;
        } else {
            bad += 1;
        }
        assert!(bad < 20, "{what} in only {good} of {} rounds", good + bad);
    }
}

#[track_caller]
pub(crate) fn assert_within(what: &str, took: Duration, limit: Duration) {
    println!("{what} took {took:?}");
    assert!(took < limit, "{what} took {took:?}, but the limit is {limit:?}");
}

#[track_caller]
pub(crate) fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is missing in:\n{text}");
}

/// Parses one JSON value per line.
pub(crate) fn json_lines(text: &str) -> Vec<Value> {
    let parse = |line| serde_json::from_str(line).unwrap_or_else(|_| panic!("not JSON: {line}"));
    text.lines().map(parse).collect()
}

/// The fencing token in an event.
pub(crate) fn fence(event: &Value) -> u64 {
    event["fence"].as_u64().unwrap()
}
