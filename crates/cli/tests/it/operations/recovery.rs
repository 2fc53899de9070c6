//! `doctor` says what to run, and where, when a fleet has no working group.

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
    // All are suspended first, so that none helps to remove another.
    for index in indices {
        group[*index].signal("STOP");
    }
    group.kill(indices);
    for index in indices {
        fs::remove_dir_all(group.dir.join(&Group::name(*index))).unwrap();
    }
}

#[test]
fn first_start_needs_all_machines() {
    let mut group = Group::new(10);
    group.list(10);
    start(&mut group, (0..10).filter(|index| *index != 6));

    let founder = wait_advice(&group, 0, "waiting for web7 to create the group; start them");
    let other = wait_advice(&group, 9, "Start all machines");
    assert!(!founder.contains("force") && !other.contains("force"), "{founder}\n{other}");
}

#[test]
fn stopped_fleet_needs_its_last_member() {
    const LAST: usize = 7;
    let mut group = Group::new(LAST + 1);
    group.list(LAST + 1);
    start(&mut group, 0..=LAST);
    (0..=LAST).for_each(|index| _ = group.wait_ok(index, "send hello"));

    group.remove(0).stop();
    group[LAST].wait_view_size(7);
    (1..=LAST).for_each(|index| group.remove(index).stop());
    start(&mut group, 0..LAST);

    // The advice depends on the last view that an agent has heard of.
    let remedies = ["Start web8", "waiting for web8; start", "A stopped fleet waits"];
    wait_until("a remedy on every machine", || {
        let doctors: Vec<_> = (0..LAST).map(|index| group.spawn(index, "doctor")).collect();
        let mut reports = doctors.into_iter().map(|doctor| doctor.pipe("").stdout);
        reports.all(|report| remedies.iter().any(|remedy| report.contains(remedy)))
    });
}

#[test]
fn members_without_data_are_forced_out() {
    let mut group = small_fleet();
    lose_disks(&mut group, &[1, 2]);
    rejoin(&mut group, &[1, 2], 0);

    for index in [0, 1, 3] {
        wait_advice(
            &group,
            index,
            "data is lost: roundelay force --dead web2,web3 (run it on web1)",
        );
    }
    group.ok(0, "force --dead web2,web3");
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
