//! What the operator of a fleet sees and does: `resize`, `members`, `doctor`, `forget`.

use crate::harness::{Group, assert_contains, retry, wait_until};
use serde_json::Value;

/// Starts an agent that joins the first one, and waits until it reaches a majority.
fn add(group: &mut Group, index: usize, flags: &str) {
    group.start(index, &format!("--join {} {flags}", group.address(0))).wait_for("ready");
    wait_until("a majority", || group.json(index, "status")["quorum"] == true);
}

/// Starts three members with data directories in a group of that size, and observers with these flags.
fn fleet(observers: &[&str]) -> Group {
    let mut group = Group::new(3 + observers.len());
    (0..3).for_each(|index| group.join(index, "--data-dir $NAME"));
    group.run(0, "resize 3").prints(0, "the group keeps 3 members, and has 3");

    for (index, flags) in observers.iter().enumerate() {
        add(&mut group, 3 + index, flags);
    }
    group
}

/// Waits until an agent lists this many running members, and returns its list.
fn wait_members(group: &Group, index: usize, count: usize) -> Value {
    let is_member = |node: &&Value| node["role"] == "member" && node["state"] == "up";
    retry("the members", || {
        let list = group.json(index, "members");
        (list["members"].as_array()?.iter().filter(is_member).count() == count).then_some(list)
    })
}

#[test]
fn any_agent_resizes_the_group() {
    let mut group = fleet(&["--data-dir $NAME", "", "--observer"]);
    group.wait_output(5, "members", "; needs durable storage to be promoted");
    let list = group.json(5, "members");
    let promotions = [3, 4, 5].map(|index| &list["members"][index]["promotion"]);
    assert_eq!(promotions, ["possible", "needs_durable", "never"]);
    assert_eq!(list["size"], 3);
    group.run(3, "status").prints(0, "the group keeps 3 members; this agent can be promoted");

    let report = group.wait_ok(3, "doctor");
    assert_contains(&report, "with a majority; 1 of its 3 members may still fail");
    assert_contains(
        &report,
        "warn   storage: 1 observer cannot be promoted without durable messages",
    );

    for bad in ["2", "65", "-1", "many"] {
        group.run(0, &format!("resize {bad}")).reports(2, "a number of members from 3 to 64");
    }
    group.run(5, "resize 5").prints(0, "1 observer will be promoted\nonly 4 agents can vote");
    wait_members(&group, 0, 4);
    group.run(0, "doctor").prints(1, "WRONG  size: a group of 6 agents depends on 4 members");
    assert_contains(&group.get(0, "/metrics"), "\nroundelay_members_wanted 5\n");

    group.run(4, "resize 3").prints(0, "1 member will observe");
    wait_members(&group, 5, 3);
    assert_eq!(group.json(0, "resize")["size"], 3);
    group.stop();
}

#[test]
fn replaced_member_is_not_missed() {
    let mut group = fleet(&["--data-dir $NAME", "--observer", "--observer", "--observer"]);
    group.kill(&[2]);
    group.wait_output(0, "doctor", "ok     fleet: the group does not need 1 dead agent: web3");
    for index in [0, 3, 4] {
        group.wait_ok(index, "doctor");
        assert!(!group.get(index, "/metrics").contains(r#"roundelay_link_up{peer="web3"}"#));
    }
    assert!(!group.ok(0, "status").contains("web3"));
    assert_contains(&group.get(4, "/metrics"), "\nroundelay_members 3\n");

    group.kill(&[5, 6]);
    wait_until("three dead agents", || group.ok(0, "members").matches("is down").count() == 3);
    let ended = group.run(0, "forget web2 web6").prints(1, "web6 is removed");
    assert_contains(&ended.stderr, "cannot forget web2: the member is running");
    group.run(0, "forget --dead").prints(0, "removed from the member list: web3, web7");
    wait_until("no dead agent", || !group.ok(4, "members").contains("is down"));
    group.run(4, "forget --dead").prints(0, "no agent is dead");
    group.stop();
}

#[test]
fn member_that_stays_away_after_a_power_failure_is_missed() {
    let mut group = Group::joined(3, "");
    group.kill(&[0, 1, 2]);
    for index in [1, 2] {
        group.start(index, "--data-dir $NAME");
    }

    for index in [1, 2] {
        group.wait_output(index, "doctor", "WRONG  web1: gone; the group works without it");
        assert_contains(&group.ok(index, "members"), "web1 is down");
        assert_contains(&group.get(index, "/metrics"), r#"roundelay_link_up{peer="web1"} 0"#);
    }

    group.ok(1, "forget web1");
    group.wait_ok(2, "doctor");
    group.stop();
}

#[test]
fn fleet_with_one_member_is_reported() {
    let mut group = Group::new(3);
    group.join(0, "--data-dir $NAME");
    add(&mut group, 1, "--observer");
    assert_contains(&group.wait_ok(0, "doctor"), "the loss of its only member stops it");

    add(&mut group, 2, "--observer");
    group.wait_output(0, "doctor", "a group of 3 agents depends on 1 member, and should have 3");
    group.run(2, "doctor").prints(1, "restart some without --observer");
    group.stop();
}

#[test]
fn every_agent_explains_a_lost_majority() {
    let mut group = fleet(&["--data-dir $NAME", "--observer"]);
    group.kill(&[1, 2]);
    for index in [0, 3, 4] {
        for command in ["doctor", "members"] {
            group.wait_output(index, command, "roundelay force --dead web2,web3");
        }
        for command in ["resize", "resize 5"] {
            group.run(index, command).reports(1, "no majority of the group is reachable");
        }
    }
    group.run(4, "force --dead web2").reports(1, "not reachable either: web3");
    group.run(0, "forget --dead").reports(1, "cannot forget web2, web3");

    group.kill(&[0]);
    for index in [3, 4] {
        group.wait_output(
            index,
            "doctor",
            "Start web1, web2, web3 (fewer may be enough). Only if you have started every machine",
        );
        group.run(index, "members").prints(0, "no majority without web1, web2, web3");
        group.wait_report(index, "force --dead web2,web3", 1, "no running agent has the data");
    }
    group.run(3, "resize").reports(1, "no member of the group has answered");
    group.stop();
}
