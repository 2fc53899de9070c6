//! Checks the confirmed changes of the shipped machine (K14 to K17), with three members and a newcomer.
//!
//! | part | job |
//! | --- | --- |
//! | `world` | supplies the views, the network and the clients |
//! | `node` | runs one machine, with its disk |
//! | `history` | decides whether the requests are linearizable |
//! | `search` | explores all runs of a short script, up to a number of faults |
//! | `random` | runs long schedules, and also checks that they end |
//!
//! Local changes, members without values and lost disks are not covered.

extern crate std;

mod history;
mod node;
mod random;
mod search;
mod world;

use alloc::{vec, vec::Vec};
use core::ops::Range;
use history::Violation;
use search::{Counterexample, Script};
use std::println;
use world::{
    Action::{self, Isolate, Read, Repeat, Restart, Withdraw},
    Plant, World,
};

const A: usize = 0;
const B: usize = 1;
const C: usize = 2;
/// The newcomer.
const D: usize = 3;

/// The clocks are wrong: those of later nodes are behind.
fn write(node: usize) -> Action {
    Action::Write { node, topic: 0, clock: 100 - 10 * node as u64, is_swap: false }
}

fn swap(node: usize) -> Action {
    Action::Write { node, topic: 0, clock: 100 - 10 * node as u64, is_swap: true }
}

fn view<const N: usize>(nodes: [usize; N]) -> Action {
    Action::View(nodes.into())
}

/// A, B and C have confirmed and saved one change, with the ticket 1.
fn group() -> World {
    let mut world = World::new();
    world.run_tasks();
    world.apply(Action::Write { node: A, topic: 1, clock: 1, is_swap: false });
    world.run_tasks();
    world
}

#[track_caller]
fn exhaust(script: &Script, faults: u8) {
    if let Some(Counterexample { violation, text }) = search::explore(group(), script, faults) {
        panic!("{violation:?} after these steps:\n{text}");
    }
}

/// Prints a shortest run with a violation, and returns that.
#[track_caller]
fn find_violation(plant: Option<Plant>, script: &Script, faults: u8) -> Violation {
    let mut world = group();
    world.plant = plant;

    let Counterexample { violation, text } = search::explore(world, script, faults).unwrap();
    println!("{violation:?} after these steps:\n{text}");
    violation
}

#[track_caller]
fn run_schedules(seeds: Range<u64>) {
    let failed: Vec<_> = seeds.filter_map(|seed| Some((seed, random::run(seed)?))).collect();
    assert!(failed.is_empty(), "these seeds have violations: {failed:?}");
}

fn racing_swaps() -> Vec<Vec<Action>> {
    vec![vec![swap(B)], vec![swap(C)], vec![Read(A)]]
}

/// A does not learn of its removal.
fn removed_sequencer() -> Vec<Vec<Action>> {
    vec![vec![swap(A)], vec![view([B, C]), Read(C), swap(B)], vec![Read(A)]]
}

fn returning_sequencer() -> Vec<Vec<Action>> {
    vec![vec![swap(A)], vec![view([B, C]), swap(C)], vec![view([A, B, C]), Read(B)]]
}

/// Only A may have the batch, and the others only read while it is away.
fn abandoned_change() -> Vec<Vec<Action>> {
    vec![vec![write(A), Withdraw(2)], vec![view([B, C]), Read(C)], vec![view([A, B, C])]]
}

/// The second view may complete the change of C, and the sequencer of the third one has forgotten that.
fn resubmitted_change() -> Vec<Vec<Action>> {
    vec![vec![write(C)], vec![view([A, C]), write(A)], vec![Restart(A), view([A, C])]]
}

fn two_failures() -> Vec<Vec<Action>> {
    vec![vec![write(A)], vec![view([B, C, D])], vec![view([C, D]), Read(D)]]
}

/// Of the first view, only the disk of C remains.
fn single_survivor() -> Vec<Vec<Action>> {
    let failures = vec![Isolate(A), Isolate(B), Restart(C), view([B, C, D]), view([C, D]), Read(D)];
    vec![vec![write(A)], failures]
}

fn power_failure() -> Vec<Vec<Action>> {
    vec![vec![write(A)], vec![Isolate(A), Restart(B), Restart(C), view([B, C]), Read(C)]]
}

/// The sequencer forgets which changes it has made.
fn repeated_change() -> Vec<Vec<Action>> {
    let attempts = vec![write(C), Repeat { node: B, ticket: 2 }, write(B)];
    vec![attempts, vec![Restart(A), view([A, B, C])]]
}

#[test]
fn at_most_one_racing_swap_succeeds() {
    exhaust(&racing_swaps(), 1);
}

#[test]
fn removed_sequencer_confirms_nothing_that_the_others_miss() {
    exhaust(&removed_sequencer(), 1);
}

#[test]
fn returning_sequencer_undoes_nothing() {
    exhaust(&returning_sequencer(), 0);
}

#[test]
fn change_survives_two_failures_in_a_row() {
    exhaust(&two_failures(), 0);
}

#[test]
fn change_survives_on_any_one_disk() {
    exhaust(&single_survivor(), 1);
}

#[test]
fn change_survives_a_power_failure() {
    exhaust(&power_failure(), 1);
}

#[test]
fn repeated_change_takes_effect_once() {
    exhaust(&repeated_change(), 1);
}

#[test]
fn abandoned_change_does_not_return() {
    exhaust(&abandoned_change(), 0);
}

#[test]
#[ignore = "a long model (make model)"]
fn resubmitted_change_takes_effect_once() {
    exhaust(&resubmitted_change(), 1);
}

#[test]
#[ignore = "a long model (make model)"]
fn two_views_in_a_row_bear_a_fault() {
    exhaust(&returning_sequencer(), 1);
    exhaust(&two_failures(), 1);
}

#[test]
fn random_schedules_are_linearizable_and_end() {
    run_schedules(0..1000);
}

#[test]
#[ignore = "a long model (make model)"]
fn more_random_schedules_are_linearizable_and_end() {
    run_schedules(1000..10_000);
}

/// A and B confirm a change. The newcomer makes a majority with C, and neither has heard of it.
#[test]
fn majority_of_members_is_not_enough() {
    assert_eq!(find_violation(Some(Plant::Majority), &two_failures(), 0), Violation::Stale);
}

#[test]
fn change_is_lost_without_the_wait_for_disks() {
    assert_eq!(find_violation(Some(Plant::EarlySave), &single_survivor(), 1), Violation::Stale);
}
