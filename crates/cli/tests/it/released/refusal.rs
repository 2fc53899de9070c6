//! The newest release refuses a data directory of this version, instead of misreading it.

use super::programs;
use crate::harness::{Group, PROGRAM};
use std::{collections::BTreeMap, ffi::OsString, fs, path::Path};

const FLAGS: &str = "--data-dir $NAME --durable";

#[test]
fn release_refuses_the_directory_of_a_member() {
    let mut group = Group::joined(3, "--durable");
    use_agent(&group, 2);

    group.kill(&[2]);
    check_refusal(&mut group, 2, FLAGS);
}

#[test]
fn release_refuses_the_directory_of_the_only_member() {
    let mut group = Group::joined(1, "--durable");
    use_agent(&group, 0);

    group.remove(0).stop();
    check_refusal(&mut group, 0, FLAGS);
}

#[test]
fn release_refuses_the_directory_of_an_observer() {
    let mut group = Group::joined(1, "--durable");
    let flags = format!("{FLAGS} --observer --join {}", group.address(0));
    group.start(1, &flags).wait_for("ready");
    use_agent(&group, 1);

    group.remove(1).stop();
    check_refusal(&mut group, 1, &flags);
}

/// Gives an agent a message, a value and a job.
fn use_agent(group: &Group, agent: usize) {
    for line in ["send hello", "set config text", "lock report --every 1h -- true"] {
        group.ok(agent, line);
    }
}

/// Starts the release with the directory of an agent that has ended, and then this version again.
fn check_refusal(group: &mut Group, agent: usize, flags: &str) {
    let Some(released) = programs().pop() else { return };
    let dir = group.dir.join(&Group::name(agent));
    let before = files(&dir);

    group.program = released.into();
    let refusal = concat!("was written by version ", env!("CARGO_PKG_VERSION"));
    group.start(agent, flags).finish().reports(2, refusal);

    let after = files(&dir);
    let mut names = before.keys().chain(after.keys());
    assert_eq!(names.find(|name| before.get(*name) != after.get(*name)), None);

    group.program = PROGRAM.into();
    group.start(agent, flags);
    group.wait_output(agent, "deliveries --from 1 --once", "hello");
    group.wait_output(agent, "get config", "text");
    group.wait_output(agent, "jobs", "report");
}

/// The content of each file in a directory, except `view.redb`: its database writes even while it only opens the file.
fn files(dir: &Path) -> BTreeMap<OsString, Vec<u8>> {
    let entries = fs::read_dir(dir).unwrap().map(Result::unwrap);
    let others = entries.filter(|entry| entry.file_name() != "view.redb" && entry.path().is_file());
    others.map(|entry| (entry.file_name(), fs::read(entry.path()).unwrap())).collect()
}
