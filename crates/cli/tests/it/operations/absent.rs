//! A member that has stopped in order is reported until it returns, is retired, or is replaced.

use crate::harness::{Group, assert_contains, secs, wait_until};
use std::thread::sleep;

const FLAGS: &str = "--data-dir $NAME --join machines.txt";

fn from_file(size: usize) -> Group {
    let mut group = Group::new(size);
    group.list(size);
    (0..size).for_each(|index| _ = group.start(index, FLAGS));
    group.wait_view();
    group
}

fn stop(group: &mut Group, index: usize) {
    group.remove(index).stop();
    group.wait_view();
}

/// Expects this finding at once, and no problem with any machine. A busy disk can fail its check for a moment.
#[track_caller]
fn expect_finding(group: &Group, index: usize, text: &str) {
    let report = group.run(index, "doctor").stdout;
    assert!(report.contains(text) && !report.contains("WRONG  web"), "{report}");
    group.wait_ok(index, "doctor");
}

/// Waits until the metrics of an agent raise the alert about exactly these machines.
#[track_caller]
fn wait_alerts(group: &Group, index: usize, names: &[&str]) {
    wait_until(&format!("alerts about {names:?}"), || {
        let metrics = group.get(index, "/metrics");
        let down = metrics.lines().filter_map(|line| {
            line.strip_prefix("roundelay_link_up{peer=\"")?.strip_suffix("\"} 0")
        });

        let mut down: Vec<&str> = down.collect();
        down.sort_unstable();
        down == names
    });
}

#[test]
fn stopped_member_is_a_warning_until_it_is_forgotten() {
    const WARNING: &str = "warn   web3: absent, so the group has only 2 members";
    let mut group = from_file(3);
    stop(&mut group, 2);
    expect_finding(&group, 0, WARNING);
    wait_alerts(&group, 0, &["web3"]);

    group.stop();
    (0..2).for_each(|index| _ = group.start(index, FLAGS));
    group.wait_view();
    group.observe(3);
    for index in [0, 1, 3] {
        assert_contains(&group.wait_ok(index, "doctor"), WARNING);
    }
    wait_alerts(&group, 1, &["web3"]);

    group.follow_doctor(3, "forget");
    for index in [0, 1] {
        wait_alerts(&group, index, &[]);
        let report = group.wait_ok(index, "doctor");
        assert!(report.contains("decides a tie") && !report.contains("web3"), "{report}");
    }
    group.stop();
}

#[test]
fn rolling_restart_is_no_problem() {
    let mut group = from_file(3);
    for index in 0..3 {
        stop(&mut group, index);
        for other in group.nodes.keys() {
            expect_finding(&group, *other, &format!("warn   {}", Group::name(index)));
        }

        group.start(index, FLAGS);
        group.wait_view();
    }

    assert!(!group.wait_ok(0, "doctor").contains("absent"));
    wait_alerts(&group, 0, &[]);
    group.stop();
}

#[test]
fn larger_group_expects_only_listed_members_that_have_not_left() {
    let mut group = from_file(5);
    group.ok(3, "leave");
    group.remove(3).expect_exit(0);
    stop(&mut group, 4);
    wait_alerts(&group, 0, &["web5"]);
    expect_finding(&group, 0, "ok     web5: absent; the group works without it");

    group.list(3);
    (0..3).for_each(|index| wait_alerts(&group, index, &[]));
    group.stop();
}

#[test]
fn earlier_newcomer_replaces_one_stopped_member() {
    let mut group = from_file(3);
    // Members that start together do not replace each other.
    sleep(secs(20));
    group.join(3, "--data-dir $NAME");

    stop(&mut group, 0);
    group.wait_output(1, "members", "web1 has left");
    (1..4).for_each(|index| wait_alerts(&group, index, &[]));

    stop(&mut group, 1);
    wait_alerts(&group, 3, &["web2"]);
    group.stop();
}
