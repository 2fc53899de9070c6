//! Common mistakes with `--data-dir`.

use crate::harness::{Dir, assert_contains, json_lines};
use std::{fs, os::unix::fs::PermissionsExt as _};

/// The command line of a node that forms a group of its own.
fn tokenring(name: &str, data: &str) -> String {
    format!("tokenring --name {name} --next {name} --data-dir {data}")
}

/// Runs the program, and expects this exit code and a single error line with this reason.
#[track_caller]
fn refused(dir: &Dir, line: &str, code: i32, reason: &str) -> String {
    let stderr = dir.run(line).reports(code, reason).stderr;
    assert!(stderr.matches("error: ").count() == 1 && stderr.lines().count() == 1, "{stderr}");
    stderr
}

#[test]
fn data_dir_belongs_to_one_node() {
    let (dir, _) = Dir::listing(["p1", "p2"]);
    let mut first = dir.start_node(&tokenring("p1", "of/p1"));
    assert!(dir.join("of/p1/view.redb").exists());
    let in_use = "another process uses the data directory of/p1";
    refused(&dir, &tokenring("p1", "of/p1"), 2, in_use);
    refused(&dir, "multicast p2 --no-generate --data-dir of/p1", 2, in_use);
    // SIGKILL leaves all files as they are.
    first.kill();
    let foreign = "the data directory of/p1 belongs to the node p1, not to p2";
    refused(&dir, &tokenring("p2", "of/p1"), 2, foreign);
    dir.start_node(&tokenring("p1", "of/p1")).pipe("").ok();
}

#[test]
fn unusable_data_dir_is_named() {
    let (dir, _) = Dir::listing(["p1", "p2"]);
    dir.write("file", "not a directory");
    let reason = "--data-dir: cannot create the data directory file";
    refused(&dir, &tokenring("p1", "file"), 2, reason);
    refused(&dir, "multicast p1 --no-generate --data-dir file/p1", 2, &format!("{reason}/p1"));

    fs::create_dir(dir.join("p1")).unwrap();
    dir.write("p1/view.redb", "this is not a database");
    let error = refused(&dir, &tokenring("p1", "p1"), 1, "p1/view.redb is damaged (");
    assert_contains(&error, "move the data directory away and restart");

    fs::create_dir(dir.join("locked")).unwrap();
    fs::set_permissions(dir.join("locked"), fs::Permissions::from_mode(0o555)).unwrap();
    // Root can write there anyway.
    if fs::write(dir.join("locked/probe"), "").is_err() {
        refused(&dir, &tokenring("p1", "locked"), 2, "--data-dir: cannot write locked/lock: ");
    }
}

#[test]
fn gossip_needs_no_data_dir() {
    let line = "gossip --name p1 --neighbors '' --data-dir p1";
    Dir::new().run(line).is_refused("unexpected argument '--data-dir'");
}

#[test]
fn single_member_restart_loses_nothing() {
    let (dir, _) = Dir::listing(["p1"]);
    for (position, text) in (1..).zip(["first", "second", "third"]) {
        let node = dir.start("multicast p1 --no-generate --output json --data-dir p1");
        let events = json_lines(&node.pipe(text).ok());
        assert!(events.iter().all(|event| event["event"] != "loss"), "{events:?}");
        let last = events.iter().rfind(|event| event["event"] == "delivered").unwrap();
        assert!(last["position"] == position && last["text"] == text, "{last}");
    }
}
