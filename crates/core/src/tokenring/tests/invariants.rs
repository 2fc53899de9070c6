//! The checks of the invariants detect a corrupt state.

use super::*;
use crate::protocol::{Context, Protocol as _};

/// Handles an input with checks, also in a release build.
fn handle_checked(node: &mut Single, input: InputOf<TokenRing>) {
    let mut effects = Vec::new();
    let mut cx = Context::new(node.now, &mut node.rng, &mut effects).with_checks();
    node.machine.handle(input, &mut cx);
}

#[test]
#[should_panic(expected = "the counter of waiters matches their queues")]
fn wrong_counter_of_waiters_is_detected() {
    let mut node = Single::holder();
    node.machine.waiters += 1;

    handle_checked(&mut node, Input::Command(Command::Beat));
}

#[test]
#[should_panic(expected = "an exclusive guard has the token")]
fn guard_without_token_is_detected_among_many_locks() {
    let mut node = Single::holder();
    for ticket in 10..50 {
        node.handle(lock(&name(&format!("l{ticket}")), ticket));
    }
    node.machine.lock_mut(&name("a")).token = None;

    handle_checked(&mut node, lock(&name("a"), 2));
}
