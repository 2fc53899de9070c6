//! A group raises its view above that of another branch (V12).

use super::*;
use crate::view::EPOCH_VIEWS;

/// The number that p1 proposes for the next view of itself and p2, to exceed view `rival`.
fn proposed_number(rival: u64) -> Option<u64> {
    let report = Report { life: Some(member(1).life), ..idle_report(2, 1) };
    let value = Value::first(view_of(1, [member(0), member(1)]), 0);
    let mut p1 = Driver::of(machine(0, 0));
    p1.command(Command::Found { cluster: GROUP_ID, value: value.into() });

    p1.command(Command::Exceed(rival));
    let is_wedged = p1.machine.change.status().wedged;
    let number = sent(p1.handle(promise_with(1, 1, report))).find_map(|(_, body)| match body {
        Body::Accept { value, .. } => Some(value.view.number),
        _ => None,
    });

    assert_eq!(is_wedged, number.is_some(), "a view without a successor must stay open");
    number
}

#[test]
fn members_skip_epochs_to_exceed_a_distant_rival() {
    assert_eq!(proposed_number(EPOCH_VIEWS), Some(EPOCH_VIEWS + 2));
}

#[test]
fn members_approach_a_close_rival_view_by_view() {
    assert_eq!(proposed_number(5), Some(2));
}
