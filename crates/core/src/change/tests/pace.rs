//! Slow members are removed, and for longer each time (V11).

use super::*;
use crate::view::positions::{all, each};

const ALLOWED: Duration = Duration::from_secs(10);

/// Pairs of bit sets: the accusers, and the members that they accuse.
type Accusations = [(u64, u64)];

/// p1 and p2 accuse p3.
const P3_IS_SLOW: &Accusations = &[(0b011, 0b100)];

/// `n` members with a limit for slow ones. No earlier beat is in flight to revoke an accusation.
fn accusing(n: usize, accusations: &Accusations) -> Group<Idle> {
    let mut group = group(n);
    for machine in group.machines.values_mut() {
        machine.change.node.config.evict_slow = Some(ALLOWED);
    }
    accuse(&mut group, accusations);
    group
}

fn accuse(group: &mut Group<Idle>, accusations: &Accusations) {
    for (by, accused) in accusations {
        let pace = Pace { accused: *accused, ..Pace::default() };
        each(*by).for_each(|i| group.command(i, Command::Pace(pace)));
    }
}

/// The size of the view of p1 after a few seconds.
fn remaining(n: usize, accusations: &Accusations) -> usize {
    let mut group = accusing(n, accusations);
    group.run_secs(3);
    group.view_at(0).len()
}

#[test]
fn member_accused_by_quorum_is_removed() {
    assert_eq!(remaining(3, P3_IS_SLOW), 2);
    assert_eq!(remaining(3, &[(0b001, 0b100)]), 3, "one accuser is not enough");
    assert_eq!(remaining(5, &[(0b00111, 0b11000)]), 3);
    assert_eq!(remaining(5, &[(0b00011, 0b11000)]), 5);
    assert_eq!(remaining(3, &[(0b011, 0b100), (0b100, 0b011)]), 2, "p3 is accused itself");
}

#[test]
fn general_slowdown_removes_nobody() {
    for n in 2..6 {
        let accusations: Vec<_> = (0..n).map(|i| (1 << i, all(n) & !(1 << i))).collect();
        assert_eq!(remaining(n, &accusations), n);
    }

    // Too few members remain that are not accused themselves.
    let some = [(0b00100, 0b10001), (0b01000, 0b00001), (0b10000, 0b00001), (0b00011, 0b10000)];
    assert_eq!(remaining(5, &some), 5);
}

/// If all members become slow, some notice it before others.
#[test]
fn one_heartbeat_is_not_enough() {
    let mut group = accusing(3, P3_IS_SLOW);
    group.run_secs(1);

    accuse(&mut group, &[(0b101, 0b010), (0b110, 0b001)]);
    group.run_secs(1);

    assert_eq!(group.chain().len(), 1);
}

#[test]
fn only_first_of_two_can_remove_the_other() {
    assert_eq!(remaining(2, &[(0b01, 0b10)]), 1);
    assert_eq!(remaining(2, &[(0b10, 0b01)]), 2);
    assert_eq!(remaining(2, &[(0b01, 0b10), (0b10, 0b01)]), 2, "the accusation is mutual");
}

/// p1 and p2 accuse p3 until it is removed.
fn evict(group: &mut Group<Idle>) {
    accuse(group, P3_IS_SLOW);
    group.events.clear();
    let time = wait(group, |group| group.has_event(2, Event::Out { left: false, slow: true }));
    assert!(time < Duration::from_secs(3), "a removal takes two heartbeats: {time:?}");
}

/// Removes p3, and returns the time until it is a member again.
fn absence(group: &mut Group<Idle>) -> Duration {
    evict(group);
    wait(group, |group| group.common_view().is_some_and(|view| view.len() == 3))
}

fn wait(group: &mut Group<Idle>, until: impl Fn(&Group<Idle>) -> bool) -> Duration {
    let began = group.scheduler.now;
    while !until(group) {
        assert!(group.scheduler.now.since(began) < 100 * ALLOWED, "the condition is never met");
        group.beat();
    }
    group.scheduler.now.since(began)
}

#[test]
fn absence_doubles_up_to_a_limit() {
    let mut group = accusing(3, &[]);
    for times in 0..9 {
        group.run_secs(ALLOWED.as_secs());
        let absence = absence(&mut group);

        let least = ALLOWED * (1 << times.min(6));
        assert!((least..least + Duration::from_secs(3)).contains(&absence), "{times}: {absence:?}");
    }
}

#[test]
fn absence_resets_after_keeping_up() {
    let mut group = accusing(3, &[]);
    absence(&mut group);
    assert!(absence(&mut group) >= 2 * ALLOWED);

    group.run_secs(70 * ALLOWED.as_secs());
    assert!(absence(&mut group) < 2 * ALLOWED);
}

#[test]
fn restarted_slow_member_rejoins_at_once() {
    let mut group = accusing(3, &[]);
    evict(&mut group);

    group.kill(2);
    group.join(2, machine(2, 100));
    group.run_secs(2);

    assert_eq!(group.common_view().unwrap().len(), 3);
}

#[test]
fn last_leaver_admits_slow_member() {
    let mut group = accusing(3, &[]);
    evict(&mut group);

    for i in [1, 0] {
        group.command(i, Command::Leave);
        group.run_secs(2);
        assert!(group.has_left_group(i));
    }

    assert_eq!(group.view_at(2).len(), 1);
}
