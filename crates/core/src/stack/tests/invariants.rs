//! The checks of the invariants detect protocols that disagree about their view.

use super::*;

/// Corrupts the state of p1 in a group of three, and checks the invariants.
fn check_after(corrupt: impl FnOnce(&mut group::Group, &mut Cx<'_>)) {
    let network = group(3, 1);
    let now = network.scheduler.now;
    let mut rng = network.scheduler.rng.clone();
    let mut effects = Vec::new();
    let mut member = network.node(0).group.clone().unwrap();

    corrupt(&mut member, &mut Context::new(now, &mut rng, &mut effects));
    member.check_invariants(false, now);
}

#[test]
#[should_panic(expected = "the lock freezes with the view")]
fn lock_that_freezes_alone_is_detected() {
    check_after(|member, cx| member.drive_lock(Input::Command(tokenring::Command::Wedge), cx));
}

#[test]
#[should_panic(expected = "the total order freezes with the view")]
fn order_that_freezes_alone_is_detected() {
    check_after(|member, cx| member.drive_order(Input::Command(multicast::Command::Wedge), cx));
}

/// The commands of the lock and the total order are public, and no command may cause a panic.
#[test]
fn application_may_freeze_a_protocol() {
    let lock = Command::Lock(tokenring::Command::Wedge);
    let order = Command::Order(multicast::Command::Wedge);

    for command in [lock, order] {
        check_after(|member, cx| member.on_command(command, cx));
    }
}
