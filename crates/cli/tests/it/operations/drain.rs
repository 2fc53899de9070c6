//! Agents that wait for their commands before they leave.

use super::{UNTIL_GO, rejoin, start_command, trio};
use crate::harness::{PROGRAM, assert_contains};

#[test]
fn restart_does_not_wait_for_a_hold() {
    let mut group = trio();
    let mut backup = group.hold(2, "backup");

    group[2].signal("TERM");
    rejoin(&mut group, 2);

    group.wait_report(0, "lock backup --try -- true", 75, "web3");
    backup.release();
}

#[test]
fn command_survives_rolling_restart() {
    let mut group = trio();
    let line = format!("lock backup -- sh -c {UNTIL_GO}; '{PROGRAM}' lock inner -- echo complete");
    let mut backup = start_command(&group, 2, &line);
    group.ok(2, "lock other -- true");
    for index in 0..2 {
        group.run(index, "leave --drain 1h30m").prints(0, "has left");
        rejoin(&mut group, index);
    }
    let _leave = group.spawn(2, "leave --drain 1h --keep-vote");
    assert_eq!(group[2].wait_for("draining")["locks"][0], "backup");
    group.wait_output(0, "locks", "web3 is draining");
    group.run(0, "doctor").prints(1, "web3: draining");
    group.run(2, "doctor").prints(1, "for the commands that hold backup");
    assert_contains(&group.get(2, "/readyz"), "draining");
    group.run(2, "lock other --try -- true").reports(3, "the agent is draining");
    group.ok(1, "lock other --every 1h -- true");
    group.run(2, "lock other --every 1h -- false").reports(0, "web2 ran it");
    group.dir.write("go", "");
    backup.finish().prints(0, "complete");
    rejoin(&mut group, 2);
}

#[test]
fn drain_ends_at_its_limit() {
    let mut group = trio();
    let mut backup = group.hold(1, "backup");
    let mut waiter = group.spawn(1, "lock backup -- echo next");
    group.wait_output(0, "locks", "1 waiting");
    let mut leave = group.spawn(1, "leave --drain 6h");
    leave.wait_text("for the commands that hold backup");
    group.run(1, "leave --drain 200ms").prints(0, "has left");
    leave.finish().prints(0, "has left");
    backup.finish().reports(76, "the agent is leaving");
    rejoin(&mut group, 1);
    waiter.finish().prints(0, "next");
}

#[test]
fn observer_avoids_draining_member() {
    let mut group = trio();
    group.observe(3);
    group.wait_output(3, "status", "observer through");
    let status = group.ok(3, "status");
    let used = (0..3).find(|index| status.contains(&format!("through web{}", index + 1))).unwrap();
    let mut backup = group.hold(used, "backup");
    let _leave = group.spawn(used, "leave --drain 1h");
    group[used].wait_for("draining");
    group.run(3, "lock other -- echo granted").prints(0, "granted");
    backup.release();
}
