//! An agent says when its answers may be old, and confirms only what lasts.

use crate::harness::Group;
use std::fs;

const DISK: &str = "--data-dir $NAME";
const JOB: &str = "lock purge --every 1h -- false";

#[test]
fn pause_survives_sigkill_or_fails() {
    let mut group = Group::joined(1, "");
    let obstacle = group.dir.join("web1/jobs.new");
    fs::create_dir(&obstacle).unwrap();
    group.run(0, JOB).reports(1, "");
    group.run(0, "jobs purge --pause").reports(1, "may not survive a restart");

    fs::remove_dir(obstacle).unwrap();
    group.ok(0, "jobs purge --resume");
    group.ok(0, "jobs purge --pause");
    group.kill(&[0]);

    group.join(0, DISK);
    group.run(0, "jobs").prints(0, "paused");
}

#[test]
fn id_counts_on_every_member_after_an_orderly_restart() {
    let mut group = Group::listed(3, DISK);
    group.remove(2).stop();
    let position = group.ok(0, "send pay --id order-17");
    group.stop();
    group.nodes.clear();

    (0..3).for_each(|index| _ = group.start_listed(index, DISK));
    group.wait_view();
    for index in 0..3 {
        assert_eq!(group.ok(index, "send pay --id order-17 --timeout 1m"), position);
    }
    group.run(2, "send refund --id order-17").reports(1, "another content");
}

#[test]
fn reads_warn_without_a_majority() {
    let mut group = Group::listed(3, DISK);
    group.ok(0, "publish config --retain one");
    group.kill(&[1, 2]);
    group.wait_report(0, "get config", 0, "cannot reach a majority");

    for line in ["subscribe config --once", "subscribe other --once"] {
        group.run(0, line).reports(0, "cannot reach a majority");
    }
}

#[test]
fn agent_stays_with_the_only_copy() {
    let mut group = Group::listed(3, DISK);
    group.ok(0, "publish config --retain one");
    group.kill(&[1, 2]);
    group.ok(0, "publish config --retain two");
    group.run(0, "leave").reports(1, "have not got all values");

    (1..3).for_each(|index| _ = group.start_listed(index, DISK));
    group.wait_ok(0, "leave");
    group.wait_output(1, "get config", "two");
}

#[test]
fn agent_stays_while_the_others_cannot_save_its_values() {
    let group = Group::listed(2, DISK);
    group.dir.shell("mkdir web2/values.redb.new");
    group.ok(0, "publish config --retain one --wait all");
    group.run(0, "leave --drain 1m").reports(1, "have not got all values");

    group.dir.shell("rmdir web2/values.redb.new");
    group.ok(0, "leave");
}

#[test]
fn deleted_file_stops_the_agent_and_damaged_file_is_reported() {
    let mut group = Group::joined(1, "");
    let file = group.dir.join("web1/values.redb");
    group.ok(0, "publish config --retain one");
    fs::remove_file(&file).unwrap();
    group.remove(0).wait_error("values.redb");

    fs::write(&file, "damaged").unwrap();
    group.join(0, DISK);
    group.wait_output(0, "doctor", "has set aside values.redb.damaged");
}
