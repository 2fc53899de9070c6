//! When joiners are admitted.

use super::*;
use crate::multicast::Pace;

fn pace(behind: bool) -> Pace {
    Pace { behind, ..Pace::default() }
}

/// Whether p3 is admitted within this time while p2 is behind.
fn is_taken_in(seconds: u64) -> bool {
    let mut group = group(2, 1);
    run(&mut group, 1);
    revive(&mut group, 2, 100, None);
    for _ in 0..seconds {
        group.input(id(1), Input::Command(Command::Pace(pace(true))));
        run(&mut group, 1);
        if chain(&group).len() > 1 {
            return true;
        }
    }
    group.input(id(1), Input::Command(Command::Pace(pace(false))));
    run(&mut group, 1);
    assert_eq!(chain(&group).len(), 2, "as soon as it has caught up");
    false
}

#[test]
fn a_joiner_waits_until_the_last_one_has_caught_up() {
    assert!(!is_taken_in(5));
    assert!(is_taken_in(60), "but not for ever");
}

/// p3 asks p1 but cannot reach p2. After a while, it is told so.
#[test]
fn who_cannot_come_in_hears_which_link_is_missing() {
    let mut group = group(2, 1);
    run(&mut group, 1);
    group.cut.insert((id(2), id(1)));
    revive(&mut group, 2, 100, None);
    run(&mut group, 20);
    assert_eq!(chain(&group).len(), 1, "it is not taken in");
    let reason = JoinRefusal::Unheard { of: id(2), by: id(1) };
    assert!(group.events.contains(&(id(2), Event::JoinRefused(reason))), "{:?}", group.events);
}
