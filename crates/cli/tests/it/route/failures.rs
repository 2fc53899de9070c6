//! An observer or its member fails while a client of the observer uses both.

use super::wait_through;
use crate::harness::{Group, PROGRAM, Process, ms};
use std::thread;

/// The index of the member that an observer uses.
fn member_of(group: &Group, observer: usize) -> usize {
    let name = wait_through(group, observer);
    (0..observer).find(|index| Group::name(*index) == name).unwrap()
}

#[test]
fn idle_pipe_survives_its_member() {
    const OBSERVER: usize = 4;
    let mut group = Group::joined(4, "");
    group.observe(OBSERVER);

    let mut pipe = group.spawn(OBSERVER, "send");
    pipe.say("first");
    assert_eq!(pipe.line(), "1");

    // The observer has not noticed a suspended member when the next line comes.
    for (signal, position) in [("STOP", "2"), ("KILL", "3")] {
        group[member_of(&group, OBSERVER)].signal(signal);
        thread::sleep(ms(500));
        pipe.say(signal);
        assert_eq!(pipe.line(), position);
    }

    assert_eq!(pipe.pipe("last").ok(), "4\n");
}

#[test]
fn member_leaves_in_order_after_the_lock_of_a_dead_observer() {
    const OBSERVER: usize = 3;
    let mut group = Group::joined(3, "");
    group.observe(OBSERVER);
    let member = member_of(&group, OBSERVER);

    let _holder = group.hold_ordinary(OBSERVER, "nightly");
    group.kill(&[OBSERVER]);
    group.remove(member).stop();
}

#[test]
fn observer_leaves_in_order_while_its_member_hangs() {
    const OBSERVER: usize = 3;
    let mut group = Group::joined(3, "");
    group.observe(OBSERVER);
    let member = member_of(&group, OBSERVER);

    let _holder = group.hold_ordinary(OBSERVER, "nightly");
    group[member].signal("STOP");
    group.remove(OBSERVER).stop();
}

#[test]
fn busy_pipe_gives_up_a_suspended_member() {
    const OBSERVER: usize = 3;
    let mut group = Group::joined(3, "");
    group.observe(OBSERVER);
    let member = member_of(&group, OBSERVER);

    let mut shell = group.dir.command("sh", "");
    shell
        .args(["-c", r#"seq 20000 | "$0" send"#, PROGRAM])
        .env("ROUNDELAY_AGENT", group.address(OBSERVER));
    let mut pipe = Process::spawn(&mut shell);
    pipe.wait_text("500");

    group[member].signal("STOP");
    let ended = pipe.finish();
    let positions: Vec<u64> = ended.stdout.lines().map(|line| line.parse().unwrap()).collect();
    assert!(positions.iter().zip(501..).all(|(found, next)| *found == next), "{positions:?}");

    // On a busy machine, the member may stop while no message is under way.
    if positions.last() != Some(&20_000) {
        ended.reports(1, "does not respond, and is no longer in the group");
    }
    group.ok(OBSERVER, "send later");
}
