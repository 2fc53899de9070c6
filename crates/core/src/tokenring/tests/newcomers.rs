//! Locks in a view with a new member that has not sent anything yet.

use super::*;
use crate::testing::instance_id;

/// A reader waits until the new member is known to support permits, and gives up before that.
#[test]
fn token_circulates_after_a_reader_has_given_up() {
    let default = LockName::default_lock();
    let mut net = Stepper::new(3, Mode::Circulate);
    net.input(1, acquire(&default, 1, Access::Shared, Wait::Queue));

    let restarted = Member { life: instance_id(9), incarnation: 2, ..member(2) };
    let view = View { mode: Mode::Circulate, ..view_of(2, [member(0), member(1), restarted]) };
    let tokens = vec![Placed::new(default.clone(), 1)];
    let placement = Placement { tokens, ..Placement::default() };
    net.input(1, Input::Command(Command::Install { view, placement, joins: false }));
    assert!(net.token_at(&default).contains(&1));

    net.input(1, unlock(&default, 1));
    net.tick(5);
    assert_eq!(net.refusals(), [(1, Refusal::Cancelled)]);
    assert!(!net.token_at(&default).contains(&1));
}
