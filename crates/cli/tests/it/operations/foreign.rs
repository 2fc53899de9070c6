//! A command that runs as another user, which `roundelay lock` cannot stop.

use super::Pair;
use crate::process::{PROGRAM, Process, SOON, is_there, signal};
use std::{
    fs,
    os::unix::fs::MetadataExt as _,
    path::Path,
    thread,
    time::{Duration, Instant},
};

/// Root without the right to send signals to other users.
const BOUND: [&str; 2] = ["--bounding-set", "-kill"];
/// Another user.
const OTHER: [&str; 2] = ["--reuid", "65534"];

/// The next error event.
fn error(lock: &mut Process) -> String {
    lock.wait_for("error")["message"].as_str().unwrap().to_owned()
}

#[test]
fn unstoppable_command_keeps_its_lock() {
    let needs = [&BOUND[..], &["setpriv"], &OTHER, &["true"]].concat();
    if !is_there("setpriv (for root)", "setpriv", &needs) {
        return;
    }
    let pair = Pair::start();
    // Combines both streams.
    let shell = ["sh", "-c", r#"exec "$@" 2>&1"#, "sh"];
    let at = pair.at(0);
    let lock = [PROGRAM, "lock", "nightly", "--output", "json", "--agent", &at, "--"];
    let script = "setpriv --reuid 65534 sleep 1000 > /dev/null 2>&1 & echo $$ $!";
    let args = [&BOUND[..], &shell, &lock, &["sh", "-c", script]].concat();
    let mut lock = Process::start_program(Path::new("setpriv"), &pair.dir, &args, &[]);
    lock.wait_for("acquired");
    let (_, ids) = lock.line(Instant::now() + SOON).unwrap();
    let (command, left) = ids.split_once(' ').unwrap();
    // The command has exited, and its remaining process is about to change its user.
    let is_own = || fs::metadata(Path::new("/proc").join(left)).unwrap().uid() == 0;
    while Path::new("/proc").join(command).exists() || is_own() {
        thread::sleep(Duration::from_millis(5));
    }
    lock.signal("TERM");
    let why = error(&mut lock);
    assert!(why.starts_with("the command runs as another user"), "{why}");
    lock.signal("TERM");
    let other = ["lock", "nightly", "--try", "--agent", &pair.at(1), "--", "true"];
    assert_eq!(Process::start(&pair.dir, &other).wait_end(SOON).0, Some(75));
    signal(left, "TERM");
    lock.wait_for("released");
    assert_eq!(lock.wait_end(SOON).0, Some(0));
    pair.leave();
}
