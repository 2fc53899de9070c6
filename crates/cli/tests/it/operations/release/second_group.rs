//! No second group grants locks beside one with another protocol number.

use super::{FLAGS, NEW, OLD, STEPS, assert_grants_nothing, hold, released_group, start};
use crate::harness::{Group, PROGRAM};
use std::fs;

/// Gives web2 a group of its own, and stops it.
fn create_stray(group: &mut Group) {
    group.start(1, FLAGS).wait_view_size(1);
    group.remove(1).stop();
}

fn start_stray(group: &mut Group) {
    group.start(1, &format!("{FLAGS} --join {}", group.address(0))).wait_for("ready");
}

#[track_caller]
fn expect_stray(group: &Group) {
    group.run(1, "lock nightly -- true").reports(2, "web2 has a group of its own");
}

/// Stops an agent, and deletes its data.
fn erase(group: &mut Group, index: usize) {
    group.remove(index).stop();
    fs::remove_dir_all(group.dir.join(&Group::name(index))).unwrap();
}

#[test]
fn upgraded_stray_grants_nothing() {
    let Some(mut group) = released_group(2) else { return };
    create_stray(&mut group);
    group.join(0, FLAGS);
    let mut holder = hold(&group, 0);

    group.program = PROGRAM.into();
    start_stray(&mut group);
    expect_stray(&group);
    group[1].wait_stderr(&format!("web1 {OLD}"));
    group.run(1, "doctor").prints(1, STEPS);
    group.run(1, "join").reports(1, STEPS);

    // The stray remembers the other group while that is upgraded.
    holder.release();
    group.remove(0).stop();
    expect_stray(&group);

    group.start(0, FLAGS).wait_view_size(1);
    group.wait_ok(1, "join");
    group.wait_view();
    group.stop();
}

#[test]
fn stray_of_the_release_grants_nothing() {
    let Some(mut group) = released_group(2) else { return };
    let released = group.program.clone();
    create_stray(&mut group);
    group.program = PROGRAM.into();
    group.join(0, FLAGS);

    group.program = released;
    start_stray(&mut group);
    expect_stray(&group);
    group[1].wait_stderr(&format!("web1 {NEW}"));
    group.stop();
}

#[test]
fn force_is_refused_while_an_agent_of_the_release_runs() {
    let Some(mut group) = released_group(3) else { return };
    (0..2).for_each(|index| group.join(index, FLAGS));

    // The data of web2 names only web1, which is gone. The group continues on web3.
    group.kill(&[1]);
    group.wait_view();
    group.join(2, FLAGS);
    group.ok(0, "leave");
    group.remove(0).expect_exit(0);
    let mut holder = hold(&group, 2);

    group.program = PROGRAM.into();
    group.start(1, &format!("{FLAGS} --join {}", group.address(2)));
    group[1].wait_stderr(&format!("web3 {OLD}"));
    for line in ["force --dead web1", "force --dead web1 --anyway"] {
        group.run(1, line).reports(1, "web3 is running").reports(1, STEPS);
    }
    assert_grants_nothing(&group, 1);
    holder.release();

    // Once the old group is lost, `force` works.
    group.kill(&[1, 2]);
    group.start(1, FLAGS);
    group.wait_ok(1, "force --dead web1");
    group.ok(1, "lock nightly -- true");
    group.stop();
}

#[test]
fn first_agent_without_its_data_gives_up_its_new_group() {
    let Some(mut group) = released_group(2) else { return };
    (0..2).for_each(|index| group.join(index, FLAGS));
    let mut holder = hold(&group, 1);

    erase(&mut group, 0);
    group.program = PROGRAM.into();
    group.start(0, FLAGS).wait_stderr("web2 is still in the previous group");
    group[0].wait_stderr("waiting to join through");
    assert_grants_nothing(&group, 0);

    holder.release();
    group.remove(1).stop();
    group.start(1, FLAGS);
    group[0].wait_view_size(2);
    group.stop();
}

#[test]
fn listed_agents_without_their_data_create_no_group() {
    let Some(mut group) = released_group(3) else { return };
    group.list(2);
    start(&mut group, &[0, 1], FLAGS);
    group.wait_view();
    group.join(2, FLAGS);
    let mut holder = hold(&group, 2);

    for index in [1, 0] {
        erase(&mut group, index);
        group.wait_view();
    }
    group.program = PROGRAM.into();
    group.start_listed(0, FLAGS).wait_stderr(&format!("web3 {OLD}"));
    group.start_listed(1, FLAGS).wait_stderr("no new group is created while web3 is in one");

    (0..2).for_each(|index| assert_grants_nothing(&group, index));
    holder.release();
    group.stop();
}
