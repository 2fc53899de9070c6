//! The node checks its own invariants after each input.

use super::*;
use crate::protocol::{Context, Protocol};

/// Handles an input that changes nothing, with checks in every kind of build.
fn check(node: &mut TestNode) {
    let mut effects = Vec::new();
    let mut cx = Context::new(node.now, &mut node.rng, &mut effects).with_checks();
    node.gossip.handle(Input::Command(Command::InOrder(false)), &mut cx);
}

#[test]
#[should_panic(expected = "the own stream has no gaps")]
fn gap_in_own_stream_is_detected() {
    let mut node = TestNode::new(tree(), &[1]);
    node.publish(HELLO);

    node.gossip.shared.store.give_up(Range { origin: origin(0), first: 5, last: 5 });

    check(&mut node);
}

#[test]
#[should_panic(expected = "missing rumors have a timer")]
fn missing_rumor_without_timer_is_detected() {
    let mut node = TestNode::new(tree(), &[1]);
    let Gossip { repair, shared, .. } = &mut node.gossip;

    let announced = sequences::SequenceSet::below(3);
    repair.add_missing(origin(9), &announced, false, &shared.store, node.now);

    check(&mut node);
}
