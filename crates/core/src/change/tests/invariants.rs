//! The checks of the invariants detect a corrupted state.

use super::*;

/// p1 of five, after it has promised a ballot of p2.
fn promised() -> ViewChange {
    let mut p1 = Driver::of(machine(0, 0));
    p1.command(bootstrap(5));
    p1.handle(prepare(3, 1));

    p1.machine.change.check_invariants();
    p1.machine.change
}

#[test]
#[should_panic(expected = "the promise is saved")]
fn unsaved_promise_is_detected() {
    let mut change = promised();
    change.node.saved.as_mut().unwrap().promised = None;
    change.check_invariants();
}

#[test]
#[should_panic(expected = "only members are leaving, slow or dead")]
fn leaver_outside_of_the_view_is_detected() {
    let mut change = promised();
    change.role.member_mut().unwrap().ending.leavers = 1 << 5;
    change.check_invariants();
}
