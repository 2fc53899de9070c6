//! The member list shows observers, and only states that the agent can confirm.

use super::{agents, handle};
use crate::harness::{Group, wait_until};

#[test]
fn dead_observer_is_shown_until_forgotten() {
    let mut group = agents(2, 1);
    let script = "echo $ROUNDELAY_MEMBER $ROUNDELAY_MEMBER_STATE $ROUNDELAY_MEMBER_ADDRESS >>log";
    let _watcher = handle(&group, "members --watch", script);
    let at = group.address(2);
    let handled = |group: &Group, state| {
        wait_until(state, || group.dir.read("log").contains(&format!("web3 {state} {at}\n")));
    };
    handled(&group, "up");
    group.kill(&[2]);
    handled(&group, "down");
    group.wait_output(0, "members", &format!("web3 is down, observer, at {at}"));
    group.run(0, "doctor").prints(1, &at);
    group.ok(0, "forget web3");
    handled(&group, "left");
    assert!(!group.run(0, "doctor").stdout.contains("web3"));
}

#[test]
fn new_watcher_hears_of_machines_that_are_away() {
    let mut group = agents(3, 1);
    group.kill(&[3]);
    group.remove(2).stop();

    let _watcher =
        handle(&group, "members --watch", "echo $ROUNDELAY_MEMBER $ROUNDELAY_MEMBER_STATE >>log");
    for line in ["web1 up", "web2 up", "web3 left", "web4 down"] {
        wait_until(line, || group.dir.read("log").contains(line));
    }
}

#[test]
fn silent_observers_are_not_up() {
    let group = agents(1, 2);
    let up = || group.ok(0, "members").matches("is up").count();
    wait_until("all nodes", || up() == 3);
    (1..3).for_each(|index| group[index].signal("STOP"));
    wait_until("the silence", || up() == 1);
    (1..3).for_each(|index| group[index].signal("CONT"));
    wait_until("their return", || up() == 3);
}

/// Gossip closes many links at the start of a fleet. This one keeps waiting for its last machine.
#[test]
fn starting_fleet_shows_no_running_agent_as_down() {
    const RUNNING: usize = 12;
    let mut group = Group::new(RUNNING + 1);
    group.list(RUNNING + 1);
    (0..RUNNING).for_each(|index| _ = group.start_listed(index, ""));
    (0..RUNNING).for_each(|index| _ = group[index].wait_for("ready"));
    group[0].wait_stderr("waiting for 1 of 13 machines");

    // The first seven need links to each other.
    for index in 7..RUNNING {
        let list = group.ok(index, "members");
        assert!(!list.contains("is down"), "{list}");
    }
}
