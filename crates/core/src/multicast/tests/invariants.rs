//! The checks of the invariants notice a corrupted state.

use super::*;
use crate::{Context, Protocol as _, multicast::state::Membership};

/// Corrupts p2, which has received one message of p1, and gives it an input that changes nothing.
fn handle_after(corrupt: impl FnOnce(&mut Membership)) {
    let mut b = Driver::new(1, 3);
    b.receive(0, data(1, 1, "x"));
    corrupt(b.machine.membership.as_mut().unwrap());

    let mut effects = Vec::new();
    let mut cx = Context::new(b.now, &mut b.rng, &mut effects).with_checks();
    b.machine.handle(Input::LinkDown(id(2)), &mut cx);
}

#[test]
#[should_panic = "acknowledged messages are stored"]
fn acknowledgement_of_a_missing_message_is_noticed() {
    handle_after(|member| member.acks.received[0] = 2);
}

#[test]
#[should_panic = "every deliverable message is delivered"]
fn forgotten_delivery_is_noticed() {
    handle_after(|member| {
        member.queue.streams[2].take_clock(1, 0);
    });
}
