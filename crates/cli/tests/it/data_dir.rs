//! Common mistakes with `--data-dir`, and the files that the program writes.

use crate::harness::{Dir, Group, PROGRAM, assert_contains, json_lines, wait_until};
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
    let foreign = "the data directory of/p1 belongs to p1, not to p2";
    refused(&dir, &tokenring("p2", "of/p1"), 2, foreign);
    dir.start_node(&tokenring("p1", "of/p1")).pipe("").ok();
}

#[test]
fn directory_without_its_record_is_not_taken_for_a_new_one() {
    for flags in ["", "--durable"] {
        let mut group = Group::joined(1, flags);
        group.ok(0, "send payment");
        group.stop();
        group.dir.shell("mv web1/view.redb .; cp -r web1 before");

        let ended = group.dir.run(&group.agent_line(0, &format!("--data-dir web1 {flags}")));
        ended.reports(2, "it is missing, although");
        group.dir.shell("diff -r web1 before");
    }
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

/// The files and directories below `path` that other users may use.
fn shared_files(dir: &Dir, path: &str) -> String {
    dir.shell(&format!("find {path} -perm /077 | sort"))
}

#[test]
fn files_are_private_in_an_existing_directory() {
    let mut group = Group::new(1);
    group.dir.shell("mkdir -m 755 data; touch data/notes; chmod 644 data/notes");
    let flags = "--data-dir data --durable";
    group.join(0, flags);
    group.ok(0, "send secret");
    group.ok(0, "lock nightly --every 1h -- true");
    group.ok(0, "deliveries --from 1 --count 1 --as reader --state-dir state");
    group.stop();
    assert_eq!(shared_files(&group.dir, "data state/subscriptions/*/*"), "data\ndata/notes\n");

    // Earlier versions have left their files like this.
    group.dir.shell("mkdir data/set-aside-1; cp data/view.redb data/order-* data/set-aside-1; chmod -R go+rX data state");
    group.join(0, flags);
    group.ok(0, "send more");
    group.ok(0, "deliveries --count 1 --as reader --state-dir state");
    assert_eq!(shared_files(&group.dir, "data state/subscriptions/*/*"), "data\ndata/notes\n");
}

#[test]
fn start_without_key_leaves_the_directory_to_another_name() {
    let mut group = Group::new(2);
    group.start(1, "--data-dir data --group-key missing.key").expect_exit(2);
    group.remove(1);

    group.join(0, "--data-dir data");
    group.ok(0, "lock nightly -- true");
}

#[test]
fn recording_is_private() {
    let (dir, _) = Dir::listing(["p1"]);
    dir.shell("touch old.rec; chmod 644 old.rec");
    for file in ["new.rec", "old.rec"] {
        dir.start(&format!("multicast p1 --no-generate --record {file}")).pipe("secret").ok();
        assert_eq!(shared_files(&dir, file), "");
    }
}

#[test]
fn failed_saves_are_repeated() {
    let mut group = Group::new(2);
    group.dir.shell("mkdir -p web1/jobs.journal.new web1/members.txt.new");
    (0..2).for_each(|index| group.join(index, "--data-dir $NAME"));
    let ended = group.run(0, "lock nightly --every 1h -- true").reports(76, "web1 cannot save it");
    assert_contains(&ended.stderr, "error: the success of the command under the lock nightly may");
    group[0].wait_stderr("cannot save the job records");

    group.dir.shell("rmdir web1/*.new");
    wait_until("the saved address", || group.dir.read("web1/members.txt").starts_with("web2 "));
    wait_until("the saved job", || group.dir.join("web1/jobs.journal").exists());
}

#[test]
fn job_record_is_saved_at_the_stop() {
    let mut group = Group::joined(1, "");
    group.dir.shell("mkdir web1/jobs.journal.new");
    group.run(0, "lock nightly --every 1h -- true").reports(76, "web1 cannot save it");
    group[0].wait_stderr("cannot save the job records");
    group.dir.shell("rmdir web1/jobs.journal.new");
    group.stop();

    group.join(0, "--data-dir $NAME");
    group.run(0, "lock nightly --every 1h -- false").reports(0, "skipped nightly");
}

#[test]
fn group_restarts_with_edited_addresses() {
    let mut group = Group::joined(2, "");
    for (index, file) in [(1, "web1/members.txt"), (0, "web2/members.txt")] {
        let line = format!("{} {}", Group::name(index), group.address(index));
        wait_until("the saved address", || group.dir.read(file).contains(&line));
    }
    group.kill(&[0, 1]);

    for file in ["web1/members.txt", "web2/members.txt"] {
        let saved = group.dir.read(file).replace('\n', "\r\n");
        group.dir.write(file, [b"\xef\xbb\xbf", saved.as_bytes(), b"b\xfcro h:1\r\n"].concat());
    }
    for index in 0..2 {
        group.start(index, "--data-dir $NAME");
    }
    group.wait_view();
    group[0].wait_stderr("members.txt:2: this line is not `name host:port`");
}

#[test]
fn unwritten_key_leaves_no_file() {
    let dir = Dir::new();
    let script =
        format!("-e -c trap '' XFSZ; ulimit -f 0; exec '{PROGRAM}' key generate group.key");
    dir.start_other("sh", &script).finish().reports(2, "cannot write group.key");
    assert!(!dir.join("group.key").exists());

    dir.run("key generate group.key").reports(0, "wrote group.key");
    assert_eq!(shared_files(&dir, "group.key"), "");
}
