//! The bootstrap: two nodes start the group at the same time.

use super::{
    adapter::{Goal, Setup},
    check::explore,
    lock::lock,
};
use roundelay_core::{stack::Command, tokenring::Mode};

const ONE_GAVE_WAY: Goal =
    ("a starter gave way", |_, state| state.counts().any(|it| it.starts_refused > 0));

const ALL_INSTALLED: Goal = ("all have a view, and a starter gave way", |group, state| {
    state.counts().all(|it| it.views > 0) && ONE_GAVE_WAY.1(group, state)
});

fn starting(scripts: &[&[Command]]) -> Setup {
    let goals = vec![ONE_GAVE_WAY, ALL_INSTALLED];
    Setup { bootstrapped: false, lock: Some(Mode::Rest), goals, ..Setup::new(scripts) }
}

#[test]
#[ignore = "a long model (make model)"]
fn two_of_three_start() {
    let setup = starting(&[&[Command::Start], &[Command::Start], &[]]);
    explore("bootstrap, 3 nodes, 2 starters, p1 and p2", &setup, 14);
}

#[test]
#[ignore = "a long model (make model)"]
fn first_and_last_of_three_start() {
    let setup = starting(&[&[Command::Start], &[], &[Command::Start]]);
    explore("bootstrap, 3 nodes, 2 starters, p1 and p3", &setup, 14);
}

#[test]
#[ignore = "a long model (make model)"]
fn two_of_four_start() {
    let mut setup = starting(&[&[Command::Start], &[], &[Command::Start], &[]]);
    setup.goals = vec![ONE_GAVE_WAY];
    explore("bootstrap, 4 nodes, 2 starters", &setup, 12);
}

#[test]
#[ignore = "a long model (make model)"]
fn two_start_and_want_the_lock() {
    let scripts: [&[Command]; 3] = [&[Command::Start, lock(1)], &[Command::Start, lock(1)], &[]];
    explore("bootstrap and lock, 3 nodes, 2 starters", &starting(&scripts), 14);
}
