//! Common mistakes with `--data-dir`.

use crate::process::{Dir, Ended, Process, SOON, free_ports, run};
use serde_json::{Value, json};
use std::fs;

/// A directory with files for `p1` and `p2`, which form separate groups in this test.
fn dir() -> Dir {
    let dir = Dir::new();
    let [a, b] = free_ports();
    dir.machines(&[("p1", a), ("p2", b)]);
    dir.peers(&[("p1", a), ("p2", b)]);
    dir
}

fn tokenring<'a>(name: &'a str, data: &'a str) -> [&'a str; 9] {
    ["tokenring", "--name", name, "--next", name, "--output", "json", "--data-dir", data]
}

/// Runs the program and expects this exit code and a single error with `reasons`.
fn refused(dir: &Dir, args: &[&str], code: i32, reasons: &[&str]) {
    let Ended { code: ended, stderr, .. } = run(dir, args, "");
    assert_eq!(ended, Some(code), "{args:?}: {stderr}");
    assert_eq!(stderr.matches("error: ").count(), 1, "{args:?}: {stderr}");
    assert_eq!(stderr.lines().count(), 1, "{args:?}: {stderr}");
    for reason in reasons {
        assert!(stderr.contains(reason), "{reason:?} is missing: {stderr}");
    }
}

#[test]
fn data_dir_belongs_to_one_node() {
    let dir = dir();
    let mut first = Process::start(&dir, &tokenring("p1", "of/p1"));
    first.wait_for("ready");
    assert!(dir.path().join("of/p1/view.redb").exists());
    let in_use = ["another process uses the data directory of/p1"];
    refused(&dir, &tokenring("p1", "of/p1"), 2, &in_use);
    refused(&dir, &["multicast", "p2", "--no-generate", "--data-dir", "of/p1"], 2, &in_use);
    // SIGKILL leaves all files as they are.
    first.signal("KILL");
    first.wait_end(SOON);
    let other = ["the data directory of/p1 belongs to the node p1, not to p2"];
    refused(&dir, &tokenring("p2", "of/p1"), 2, &other);
    let mut again = Process::start(&dir, &tokenring("p1", "of/p1"));
    again.wait_for("ready");
    again.end_input();
    assert_eq!(again.wait_end(SOON).0, Some(0));
}

#[test]
fn unusable_data_dir_is_named() {
    let dir = dir();
    dir.write("file", "not a directory");
    let reasons = ["--data-dir: cannot create the data directory file"];
    refused(&dir, &tokenring("p1", "file"), 2, &reasons);
    let reasons = ["--data-dir: cannot create the data directory file/p1"];
    refused(&dir, &["multicast", "p1", "--no-generate", "--data-dir", "file/p1"], 2, &reasons);

    fs::create_dir(dir.path().join("p1")).unwrap();
    dir.write("p1/view.redb", "this is no record");
    let reasons = ["p1/view.redb is damaged (", "move the data directory away and restart"];
    refused(&dir, &tokenring("p1", "p1"), 1, &reasons);

    // A write error that also affects root, who may run the tests.
    let locked = dir.path().join("locked");
    fs::create_dir(&locked).unwrap();
    let mut permissions = fs::metadata(&locked).unwrap().permissions();
    permissions.set_readonly(true);
    fs::set_permissions(&locked, permissions).unwrap();
    if fs::write(locked.join("probe"), "").is_err() {
        let reasons = ["--data-dir: cannot write locked/lock: "];
        refused(&dir, &tokenring("p1", "locked"), 2, &reasons);
    }
}

#[test]
fn gossip_needs_no_data_dir() {
    let dir = dir();
    let args = ["gossip", "--name", "p1", "--neighbors", "", "--data-dir", "p1"];
    let Ended { code, stderr, .. } = run(&dir, &args, "");
    assert_eq!(code, Some(2), "{stderr}");
    assert!(stderr.contains("unexpected argument '--data-dir'"), "{stderr}");
}

#[test]
fn single_member_restart_loses_nothing() {
    let dir = Dir::new();
    let [port] = free_ports();
    dir.peers(&[("p1", port)]);
    let args = ["multicast", "p1", "--no-generate", "--output", "json", "--data-dir", "p1"];
    for (position, text) in (1..).zip(["first", "second", "third"]) {
        let Ended { code, stdout, stderr, .. } = run(&dir, &args, text);
        assert_eq!(code, Some(0), "{stderr}");
        let events: Vec<Value> =
            stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert!(events.iter().all(|event| event["event"] != "loss"), "{stdout}");
        let last = events.iter().rfind(|event| event["event"] == "delivered").unwrap();
        assert_eq!((&last["position"], &last["text"]), (&json!(position), &json!(text)));
    }
}
