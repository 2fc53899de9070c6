//! A late member proposes last, and loses ties (V16).

use super::*;

/// `n` members that know which of them are late.
fn with_late(n: usize, late: &[usize]) -> Group<Idle> {
    let mut group = group(n);
    for member in late {
        group.machines.get_mut(member).unwrap().change.set_late(true);
    }

    group.run_secs(1);
    assert_eq!(group.chain().len(), 1, "lateness alone removes nobody");
    group
}

#[test]
fn broken_link_removes_its_late_end() {
    let cases = [(&[0][..], ["p2", "p3"]), (&[], ["p1", "p3"]), (&[0, 1, 2], ["p1", "p3"])];

    for (late, survivors) in cases {
        let mut group = with_late(3, late);
        group.set_link(0, 1, false);
        group.run_secs(1);
        assert_eq!(names(group.chain()[&2]), survivors, "{late:?}");
    }
}

#[test]
fn nobody_waits_for_the_end_of_a_link_that_cannot_know_who_is_late() {
    let mut group = group(3);
    group.machines.get_mut(&0).unwrap().change.set_late(true);
    group.set_link(0, 1, false);

    group.run(500 * MS);
    assert_eq!(names(group.chain()[&2]), ["p2", "p3"]);
}

#[test]
fn late_first_of_two_still_decides_the_tie() {
    let mut group = with_late(2, &[0]);
    group.set_link(0, 1, false);
    group.run_secs(1);
    assert_eq!(names(group.chain()[&2]), ["p1"]);
}

#[test]
fn late_member_stays_if_another_one_misses_more_links() {
    let mut group = with_late(5, &[0]);
    group.set_link(4, 0, false);
    group.set_link(4, 1, false);
    group.run_secs(1);
    assert_eq!(names(group.chain()[&2]), ["p1", "p2", "p3", "p4"]);
}

#[test]
fn late_first_member_leaves_the_ballot_to_the_second() {
    let mut p1 = Driver::of(machine(0, 0));
    p1.command(bootstrap(5));
    p1.machine.change.set_late(true);

    let bodies: Vec<Body> = sent(p1.handle(suspect(4))).map(|(_, body)| body).collect();
    assert!(matches!(bodies[..], [Body::Beat { hears: 0b01110, .. }]), "{bodies:?}");

    // The others do not wait for its turn.
    let mut group = with_late(5, &[0]);
    group.kill(4);
    group.run(500 * MS);
    assert_eq!(names(group.chain()[&2]), ["p1", "p2", "p3", "p4"]);
}

#[test]
fn late_member_proposes_if_all_others_are_late_too() {
    let mut group = with_late(3, &[0, 1]);
    group.kill(2);
    group.run(500 * MS);
    assert_eq!(names(group.chain()[&2]), ["p1", "p2"]);
}
