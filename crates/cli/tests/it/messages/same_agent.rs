//! A command under a lock uses the agent of that lock.

use crate::harness::{Group, PROGRAM, Process};

/// Two groups of one agent each, whose values tell them apart.
fn production_and_staging() -> Group {
    let mut group = Group::new(2);
    group.start(0, "").wait_for("view");
    group.start(1, "--socket staging.sock").wait_for("view");

    group.ok(0, "set group production");
    group.ok(1, "set group staging");
    group
}

#[test]
fn child_uses_the_agent_of_its_parent() {
    let group = production_and_staging();
    let script = format!("cd / && {PROGRAM} get group");

    for agent in [group.address(1).as_str(), "./staging.sock", "unix:staging.sock"] {
        let lock = format!("lock deploy --agent {agent} -- sh -c {script}");
        assert_eq!(group.ok(0, &lock), "staging\n");
    }

    group.dir.write("settings.toml", "agent = './staging.sock'");
    let mut lock = group.dir.command(PROGRAM, &format!("lock deploy -- sh -c {script}"));
    lock.env_remove("ROUNDELAY_AGENT").env("ROUNDELAY_CONFIG", "settings.toml");
    assert_eq!(Process::spawn(&mut lock).pipe("").ok(), "staging\n");
}

#[test]
fn command_can_still_name_another_agent() {
    let group = production_and_staging();

    group
        .ok(1, &format!("lock deploy -- {PROGRAM} set group changed --agent {}", group.address(0)));
    assert_eq!(group.ok(0, "get group"), "changed\n");
}

#[test]
fn command_gets_the_path_of_the_key_only_if_the_agent_demands_that() {
    let mut group = Group::new(2);
    group.dir.run("key generate").ok();
    group.start(0, "--group-key group.key").wait_for("view");
    group.start(1, "--group-key group.key --socket web2.sock --socket-only").wait_for("view");

    let script = format!("cd / && {PROGRAM} set a b > /dev/null && echo key=$ROUNDELAY_GROUP_KEY");
    let line = format!("lock deploy --group-key group.key -- sh -c {script}");
    assert_eq!(group.ok(0, &line), "key=\n");

    let key = group.dir.join("group.key").canonicalize().unwrap();
    assert_eq!(group.ok(1, &line), format!("key={}\n", key.display()));
}
