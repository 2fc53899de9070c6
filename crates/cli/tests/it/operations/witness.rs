//! Any two of three machines continue, and `doctor` says which ones to start.

use crate::harness::{Group, assert_contains};

const FLAGS: &str = "--data-dir $NAME --durable";

/// Starts three agents and stops web3, which becomes the witness.
fn pair_with_witness() -> Group {
    let mut group = Group::listed(3, FLAGS);
    group.ok(0, "send first");
    group.remove(2).stop();
    group.wait_output(1, "members", "web3 has left, witness");
    group
}

#[test]
fn either_member_may_fail_during_a_reboot() {
    for (failed, survivor) in [(0, 1), (1, 0)] {
        let mut group = pair_with_witness();
        let tolerance = "the loss of either member stops it while its witness web3 is away";
        assert_contains(&group.wait_ok(survivor, "doctor"), tolerance);
        group.wait_output(survivor, "status", tolerance);
        assert!(!group.ok(survivor, "members").contains("decides a tie"));
        assert_eq!(group.json(survivor, "members")["members"][2]["witness"], true);

        group.kill(&[failed]);
        let name = Group::name(failed);
        let needs = format!("{name} and web3 (one may be enough)");
        group.wait_output(survivor, "doctor", &format!("Start {needs}. Only if"));
        group.run(survivor, "members").prints(0, &format!("no majority without {name}, web3"));
        group.run(survivor, "status").prints(0, &format!("a majority needs {needs}"));

        group.start_listed(2, FLAGS);
        group.wait_ok(survivor, "lock nightly -- true");
        group.wait_output(2, "deliveries --from 1 --once", "first");
        group.wait_output(survivor, "doctor", &format!("WRONG  {name}: gone"));
    }
}

#[test]
fn force_refuses_unless_a_silent_witness_is_named() {
    let mut group = pair_with_witness();
    group.kill(&[0]);
    group[1].find_quorum("lost");

    group.run(1, "force --dead web1").reports(1, "the witness web3 does not answer");
    assert_eq!(group.json(1, "status")["quorum"], false);

    group.wait_ok(1, "force --dead web1,web3");
    group.ok(1, "lock nightly -- true");
    group.wait_output(1, "doctor", "the loss of its only member stops it");
}

#[test]
fn forget_says_what_the_group_survives_without_its_witness() {
    let group = pair_with_witness();
    group.run(1, "forget web3").prints(0, "web1 decides a tie, so it survives only the loss of");
}

#[test]
fn doctor_names_the_member_that_decides_a_tie() {
    let mut group = Group::joined(2, "");
    group.wait_output(1, "doctor", "web1 decides a tie, so it survives only the loss of the other");
    let marked = format!("web1 is up, member, at {}; decides a tie\n", group.address(0));
    assert_contains(&group.ok(1, "members"), &marked);
    let list = group.json(1, "members");
    assert!(
        list["members"][0]["decides_tie"] == true && list["members"][1]["decides_tie"].is_null()
    );

    group.kill(&[0]);
    group.wait_output(1, "doctor", "Start web1, which decides a tie. Only if");
    group
        .run(1, "members")
        .prints(0, "no majority without web1; it needs web1, which decides a tie");
}

#[test]
fn killed_member_continues_with_its_witness() {
    let mut group = pair_with_witness();
    group.ok(1, "send second");
    group.kill(&[0, 1]);

    group.start_listed(2, FLAGS);
    group.start_listed(1, FLAGS);
    group.wait_ok(1, "send third");
    group.wait_output(2, "deliveries --from 1 --once", "second");
}
