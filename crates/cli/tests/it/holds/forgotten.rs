//! Agents that do not know the holds of their group.

use super::{start_again, start_held};
use crate::harness::{Group, is_alive, secs};
use std::{thread, time::Instant};

/// The new group must wait for the commands of the former one, also at members that join it later.
#[test]
fn new_group_waits_for_running_commands() {
    let mut group = Group::new(2);
    (0..2).for_each(|index| group.join(index, "--lease 3s"));
    let script = "trap '' TERM; echo $$; exec sleep 100";
    let mut holder = group.spawn(0, &format!("lock backup --ttl 6s -- sh -c {script}"));
    let command = holder.line();

    group.kill(&[0, 1]);
    (0..2).for_each(|index| group.join(index, "--lease 3s"));

    group.ok(1, "lock backup -- true");
    assert!(!is_alive(&command), "two commands have had the lock");
    holder.expect_exit(76);
}

#[test]
fn agent_outside_of_its_group_lists_nothing() {
    let mut group = Group::joined(3, "");
    let _holder = start_held(&group, 0, "backup", "--ttl 1h");
    group.kill(&[0, 1, 2]);

    start_again(&mut group, 1);
    group[1].wait_for("ready");
    let [locks, jobs, deliveries] =
        ["locks backup", "jobs", "deliveries --once"].map(|line| group.spawn(1, line));
    locks.pipe("").reports(1, "does not know who holds locks");
    jobs.pipe("").reports(1, "does not know the jobs");
    deliveries.pipe("").reports(1, "not in a group yet");

    start_again(&mut group, 0);
    start_again(&mut group, 2);
    group.wait_output(1, "locks backup", "held by web1");
}

/// An agent without data and without `--join` leaves its previous group three seconds to find it.
#[test]
fn lone_agent_lists_nothing_while_its_group_may_find_it() {
    let mut group = Group::new(1);
    let started = Instant::now();
    group.start(0, "").wait_for("view");

    thread::scope(|scope| {
        for line in ["locks", "jobs", "deliveries --once"] {
            let command = group.spawn(0, line);
            scope.spawn(move || {
                command.pipe("").ok();
                assert!(started.elapsed() >= secs(3), "`{line}` has answered too early");
            });
        }
    });
}

#[test]
fn lease_that_is_ignored_or_can_be_forgotten_is_reported() {
    let mut group = Group::new(3);
    group.join(0, "--lease 8s");
    group[0].wait_stderr("give every agent --lease 8s");

    let ignored = "--lease 5s has no effect, because the group keeps the lease of 8s";
    group.join(1, "--lease 5s");
    group[1].wait_stderr(ignored);
    group.wait_output(1, "doctor", ignored);

    group.join(2, "");
    assert!(!group.run(2, "doctor").stdout.contains("--lease"));
}
