//! Slow members are left out, and for longer each time (V11).

use super::*;
use crate::multicast::Pace;

const ALLOWED: Duration = Duration::from_secs(10);

/// `n` members with a limit. Each pair contains accusing and accused members as bit sets.
fn accusing(n: usize, accusations: &[(u64, u64)]) -> Group<Idle> {
    let mut group = group(n, 1);
    for machine in group.machines.values_mut() {
        machine.change.node.config.evict_slow = Some(ALLOWED);
    }
    accuse(&mut group, accusations);
    group
}

fn accuse(group: &mut Group<Idle>, accusations: &[(u64, u64)]) {
    for (by, accused) in accusations {
        let pace = Pace { accused: *accused, underway: 0, behind: false };
        for i in (0..64).filter(|i| by >> i & 1 == 1) {
            group.input(id(i), Input::Command(Command::Pace(pace)));
        }
    }
}

/// The number of members after a few seconds.
fn left(n: usize, accusations: &[(u64, u64)]) -> usize {
    let mut group = accusing(n, accusations);
    run(&mut group, 3);
    group.machines[&id(1)].change.view().map_or(0, View::len)
}

#[test]
fn who_is_accused_by_a_quorum_is_left_out() {
    assert_eq!(left(3, &[(0b011, 0b100)]), 2);
    assert_eq!(left(3, &[(0b001, 0b100)]), 3, "one alone is not enough");
    assert_eq!(left(5, &[(0b00111, 0b11000)]), 3);
    assert_eq!(left(5, &[(0b00011, 0b11000)]), 5);
    // The accusations of an accused member have no effect.
    assert_eq!(left(3, &[(0b011, 0b100), (0b100, 0b011)]), 2);
}

#[test]
fn when_all_are_slow_nobody_is_left_out() {
    for n in 2..6 {
        let all = (1 << n) - 1;
        let accusations: Vec<_> = (0..n).map(|i| (1 << i, all & !(1 << i))).collect();
        assert_eq!(left(n, &accusations), n, "of {n}");
    }
    // Too few members remain that are not accused themselves.
    let some = [(0b00100, 0b10001), (0b01000, 0b00001), (0b10000, 0b00001), (0b00011, 0b10000)];
    assert_eq!(left(5, &some), 5);
}

/// If all members become slow, some notice it before others.
#[test]
fn one_heartbeat_is_not_enough() {
    let mut group = accusing(3, &[(0b011, 0b100)]);
    beat(&mut group);
    beat(&mut group);
    accuse(&mut group, &[(0b101, 0b010), (0b110, 0b001)]);
    beat(&mut group);
    beat(&mut group);
    assert_eq!(chain(&group).len(), 1);
}

#[test]
fn of_two_the_first_goes_on_unless_it_is_accused_as_well() {
    let left = |accusations: &[(u64, u64)]| {
        let mut group = accusing(2, accusations);
        run(&mut group, 3);
        group.machines[&id(0)].change.view().map_or(0, View::len)
    };
    assert_eq!(left(&[(0b01, 0b10)]), 1);
    assert_eq!(left(&[(0b10, 0b01)]), 2);
    assert_eq!(left(&[(0b01, 0b10), (0b10, 0b01)]), 2);
}

/// p1 and p2 accuse p3 until it is left out. Returns the time until it is a member again.
fn absence(group: &mut Group<Idle>) -> Duration {
    accuse(group, &[(0b011, 0b100)]);
    let outs = count_outs(group);
    let out = wait(group, |group| count_outs(group) > outs);
    assert!(out < Duration::from_secs(3), "it takes two heartbeats: {out:?}");
    wait(group, |group| common_view(group).is_some_and(|view| view.len() == 3))
}

fn count_outs(group: &Group<Idle>) -> usize {
    let out = (id(2), Event::Out { left: false, slow: true });
    group.events.iter().filter(|event| **event == out).count()
}

fn wait(group: &mut Group<Idle>, until: impl Fn(&Group<Idle>) -> bool) -> Duration {
    let began = group.now;
    while !until(group) {
        assert!(group.now.since(began) < 100 * ALLOWED, "it is stranded");
        beat(group);
    }
    group.now.since(began)
}

fn beat(group: &mut Group<Idle>) {
    for i in 0..3 {
        group.input(id(i), Input::Command(Command::Beat));
    }
    group.run(Duration::from_millis(500));
}

#[test]
fn who_is_too_slow_again_is_out_for_longer() {
    let mut group = accusing(3, &[]);
    for times in 0..9 {
        // It keeps up until others could notice a problem.
        run(&mut group, ALLOWED.as_secs());
        let absence = absence(&mut group);
        // The time stops growing, so nobody is excluded forever.
        let expected = ALLOWED * (1 << times.min(6));
        let allowed = expected..expected + Duration::from_secs(3);
        assert!(allowed.contains(&absence), "{absence:?}, time {times}");
    }
}

#[test]
fn who_has_kept_up_for_long_begins_anew() {
    let mut group = accusing(3, &[]);
    absence(&mut group);
    assert!(absence(&mut group) >= 2 * ALLOWED);
    run(&mut group, 70 * ALLOWED.as_secs());
    assert!(absence(&mut group) < 2 * ALLOWED);
}

/// A restart may have helped.
#[test]
fn another_life_of_it_is_taken_in_at_once() {
    let mut group = accusing(3, &[(0b011, 0b100)]);
    run(&mut group, 3);
    assert_eq!(chain(&group).len(), 2);
    kill(&mut group, 2);
    revive(&mut group, 2, 100, None);
    run(&mut group, 2);
    assert_eq!(common_view(&group).map(|view| view.len()), Some(3));
}

#[test]
fn the_last_member_that_leaves_takes_it_in() {
    let mut group = accusing(3, &[]);
    run(&mut group, 1);
    accuse(&mut group, &[(0b011, 0b100)]);
    wait(&mut group, |group| count_outs(group) == 1);
    for i in [1, 0] {
        group.input(id(i), Input::Command(Command::Leave));
        run(&mut group, 2);
        assert!(group.events.contains(&(id(i), Event::Out { left: true, slow: false })));
    }
    let view = group.machines[&id(2)].change.view().expect("it is not stranded");
    assert_eq!(view.len(), 1);
}
