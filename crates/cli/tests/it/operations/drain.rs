//! Agents that wait for their commands before they leave.

use super::trio::{Trio, UNTIL_GO, ends};
use crate::process::{PROGRAM, finish, web};

#[test]
fn command_survives_a_rolling_restart() {
    let mut trio = Trio::start();
    let backup = trio
        .hold(2, &format!("lock backup -- {UNTIL_GO}; '{PROGRAM}' lock inner -- echo complete"));
    trio.expect(2, "lock other -- true", 0, "");
    for at in 0..2 {
        trio.expect(at, "leave --drain 1h30m", 0, "has left");
        trio.start_again(at);
    }
    trio.agents[2].signal("TERM");
    assert_eq!(trio.agents[2].wait_for("draining")["locks"][0], "backup");
    trio.wait_shown(0, "locks", "web3 is draining");
    trio.expect(0, "doctor", 1, "web3: draining");
    trio.expect(2, "doctor", 1, "for the commands that hold backup");
    assert!(web::ask(trio.ports[2], "GET /readyz", &[], "").text().contains("draining"));
    trio.expect(2, "lock other --try -- true", 3, "the agent is draining");
    trio.expect(1, "lock other --every 1h -- true", 0, "");
    trio.expect(2, "lock other --every 1h -- false", 0, "web2 ran it");
    trio.dir.write("go", "");
    ends(backup, 0, "complete");
    trio.start_again(2);
}

#[test]
fn drain_ends_at_its_limit() {
    let mut trio = Trio::start();
    let backup = trio.hold(1, &format!("lock backup -- {UNTIL_GO}"));
    let waiter = trio.spawn(1, "lock backup -- echo next");
    trio.wait_shown(0, "locks", "1 waiting");
    let mut leave = trio.spawn(1, "leave --drain 6h");
    leave.wait_text("for the commands that hold backup");
    trio.expect(1, "leave --drain 200ms", 0, "has left");
    ends(leave, 0, "has left");
    ends(backup, 76, "the agent is leaving");
    trio.start_again(1);
    ends(waiter, 0, "next");
}

#[test]
fn observer_avoids_members_that_drain() {
    let mut trio = Trio::start();
    let _observer = trio.agent(3, &["--observer", "--join", &trio.address(0)]);
    trio.wait_shown(3, "status", "observer through");
    let status = finish(trio.spawn(3, "status"), "").stdout;
    let used = (0..3).find(|at| status.contains(&format!("through web{}", at + 1))).unwrap();
    let backup = trio.hold(used, &format!("lock backup -- {UNTIL_GO}"));
    trio.agents[used].signal("TERM");
    trio.agents[used].wait_for("draining");
    trio.expect(3, "lock other -- echo granted", 0, "granted");
    trio.dir.write("go", "");
    ends(backup, 0, "");
}
