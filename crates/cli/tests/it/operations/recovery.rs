//! `doctor` says what to run when a fleet has no working group.

use crate::harness::{Group, retry, wait_until};
use std::fs;

fn start(group: &mut Group, indices: impl IntoIterator<Item = usize> + Clone) {
    for index in indices.clone() {
        group.start_listed(index, "--data-dir $NAME");
    }
    for index in indices {
        group[index].wait_for("ready");
    }
}

/// Waits until the finding about the group has this text, and returns that line.
#[track_caller]
fn wait_advice(group: &Group, index: usize, text: &str) -> String {
    retry(text, || {
        let report = group.run(index, "doctor").stdout;
        report.lines().next().filter(|line| line.contains(text)).map(Into::into)
    })
}

/// Starts three members and an observer that can be promoted.
fn small_fleet() -> Group {
    let mut group = Group::joined(3, "");
    group.ok(0, "resize 3");
    rejoin(&mut group, &[3], 0);
    wait_until("a majority", || group.json(3, "status")["quorum"] == true);
    group
}

fn rejoin(group: &mut Group, indices: &[usize], contact: usize) {
    let flags = format!("--data-dir $NAME --join {}", group.address(contact));
    for index in indices {
        group.start(*index, &flags).wait_for("ready");
    }
}

fn lose_disks(group: &mut Group, indices: &[usize]) {
    group.kill(indices);
    for index in indices {
        fs::remove_dir_all(group.dir.join(&Group::name(*index))).unwrap();
    }
}

#[test]
fn former_member_recovers_a_group_whose_last_member_is_lost() {
    let mut group = Group::listed(4, "--data-dir $NAME");
    (0..2).for_each(|index| group.remove(index).stop());
    group.ok(2, "lock monthly --every 28d -- true");
    group.remove(2).stop();
    let last_fence = group.fence(3, "nightly");
    group[3].signal("TERM");
    group[3].wait_stderr("this agent was the last member");
    group.kill(&[3]);

    start(&mut group, 0..3);
    let remedy = "and the rest are switched off for good: roundelay force --dead web4";
    (0..3).for_each(|index| assert!(wait_advice(&group, index, remedy).ends_with(remedy)));
    group.follow_doctor(0, "force").reports(0, "the data of web3, a former member");

    group[2].wait_view_size(3);
    assert!(group.fence(0, "nightly") > last_fence);
    group.ok(0, "lock monthly --every 28d -- false");
}

#[test]
fn former_member_keeps_its_durable_messages() {
    const FLAGS: &str = "--data-dir $NAME --durable";
    let mut group = Group::listed(2, FLAGS);
    group.ok(0, "send kept");
    (0..2).for_each(|index| group.remove(index).stop());

    group.start(0, &format!("--join {} {FLAGS}", group.address(1)));
    group.wait_ok(0, "force --dead web2");
    group.wait_output(0, "deliveries --once", "kept");
}

#[test]
fn observer_forces_above_a_fence() {
    const FENCE: u64 = 1 << 60;
    let mut group = small_fleet();
    lose_disks(&mut group, &[1, 2]);
    wait_advice(&group, 3, "roundelay force --dead web2,web3");
    group.run(3, "force --dead web1,web2,web3").reports(1, "web1 is running");
    group.wait_ok(3, &format!("force --dead web2,web3 --fence-above {FENCE}"));

    let mut holder = group.hold(0, "nightly");
    let lock = &group.json(0, "locks nightly")["locks"][0];
    assert!(lock["fence"].as_u64() > Some(FENCE));
    assert_eq!(lock["fence_text"], lock["fence"].to_string());
    holder.release();
}

#[test]
fn second_group_in_the_list_is_reported_and_joined() {
    let mut group = Group::listed(2, "--data-dir $NAME");
    group.dir.write("other.txt", format!("web3 {}", group.address(2)));
    group.start(2, "--data-dir $NAME --join other.txt").wait_for("view");

    group.list(3);
    group.wait_output(0, "doctor", "is in a different group, although --join lists it");

    group.dir.shell("cp machines.txt other.txt");
    group.follow_doctor(2, "join");
    group.wait_ok(0, "doctor");
}

#[test]
fn members_without_data_are_forced_out() {
    let mut group = small_fleet();
    lose_disks(&mut group, &[1, 2]);
    rejoin(&mut group, &[1, 2], 0);

    for index in [0, 1, 3] {
        wait_advice(&group, index, "data is lost: roundelay force --dead web2,web3");
    }
    group.follow_doctor(1, "force");
    group.wait_ok(1, "lock nightly -- true");
}

#[test]
fn loss_of_all_disks_needs_a_new_group() {
    let mut group = small_fleet();
    lose_disks(&mut group, &[0, 1, 2]);
    rejoin(&mut group, &[0, 1, 2], 3);

    let advice = wait_advice(&group, 3, "run without their data: web1, web2, web3");
    assert!(advice.contains("create a new group") && !advice.contains("force"), "{advice}");
}

#[test]
fn doctor_warns_of_old_data_beside_an_empty_member() {
    let mut group = Group::listed(2, "--data-dir $NAME");
    group.remove(0).stop();
    lose_disks(&mut group, &[1]);
    start(&mut group, 0..2);

    let advice = wait_advice(&group, 0, "data is lost: roundelay force --dead web2");
    assert!(advice.contains("continue with the data of a former member"), "{advice}");
}
