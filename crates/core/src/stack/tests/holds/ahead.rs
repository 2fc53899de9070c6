//! Renewals while the view ends (L18).

use super::{rules::needs, *};
use crate::holds::Mutation;

const LONG_TTL: Duration = Duration::from_secs(10);

fn is_proposal(message: &Message) -> bool {
    matches!(message, Message::Change(change::Message { body: change::Body::Accept { .. }, .. }))
}

/// Cuts the last member off. No proposal of the view without it arrives.
fn begin_endless_change(fleet: &mut Fleet) {
    let last = fleet.size - 1;

    fleet.group.loses = is_proposal;
    (0..last).for_each(|peer| fleet.group.set_link(last, peer, false));
    fleet.run(MOMENT);
    assert!((0..last).all(|node| fleet.group.change(node).wedged));
}

#[test]
fn hold_outlasts_a_change_with_several_ballots_and_expires_on_time() {
    let mut fleet = Fleet::new(3, None);
    let hold = fleet.hold(0, LONG_TTL);

    begin_endless_change(&mut fleet);
    for turn in 0..12 {
        fleet.run(1000 * MS);
        assert!(fleet.extends(turn % 2, hold));
    }
    assert_eq!(fleet.group.view_number(0), Some(1));

    fleet.group.loses = |_| false;
    fleet.run(LONG_TTL);
    assert_eq!(fleet.group.members(0), [0, 1]);
    assert_eq!([0, 1].map(|node| fleet.state(node, hold)), [const { Some(State::Held) }; 2]);

    fleet.run(3000 * MS);
    assert_eq!(fleet.state(0, hold), None);
}

/// The survivor that has missed the renewal ends the hold in the next view.
#[test]
fn renewal_needs_all_survivors() {
    needs(Mutation::IgnoresNamedMembers, |mutation| {
        let mut fleet = Fleet::new(5, mutation);
        let hold = fleet.hold(0, TTL);
        fleet.run(3000 * MS);
        begin_endless_change(&mut fleet);

        fleet.group.cut.insert((0, 3));
        let is_extended = fleet.extends(0, hold);
        fleet.group.cut.remove(&(0, 3));

        fleet.group.loses = |_| false;
        fleet.run(3000 * MS);
        is_extended && fleet.state(0, hold).is_none()
    });
}

/// The value of the first owner can still be decided, and only that member knows its table and its survivors.
#[test]
fn renewal_needs_the_owners_of_earlier_ballots() {
    needs(Mutation::IgnoresNamedMembers, |mutation| {
        let mut fleet = Fleet::new(3, mutation);
        let hold = fleet.hold(0, LONG_TTL);
        begin_endless_change(&mut fleet);

        fleet.group.kill(0);
        fleet.group.set_link(1, 2, true);
        fleet.run(5000 * MS);
        fleet.extends(1, hold)
    });
}

/// The owner of the first ballot fails, and the member whose timer has run out returns.
#[test]
fn later_value_allows_for_the_renewals() {
    needs(Mutation::ForgetsRenewalsAhead, |mutation| {
        let mut fleet = Fleet::new(3, mutation);
        let hold = fleet.hold(0, LONG_TTL);
        fleet.run(11_000 * MS);
        begin_endless_change(&mut fleet);
        assert!(fleet.extends(1, hold));

        fleet.group.kill(0);
        fleet.run(1000 * MS);
        assert_eq!(fleet.state(2, hold), Some(State::Closed));

        fleet.group.loses = |_| false;
        fleet.group.set_link(1, 2, true);
        fleet.run(8000 * MS);
        assert_eq!(fleet.group.members(1), [1, 2]);
        let has_ended_early = fleet.state(1, hold).is_none();

        fleet.run(2 * LONG_TTL);
        assert_eq!(fleet.state(1, hold), None);
        has_ended_early
    });
}

/// A newcomer of a view may begin it while the survivors still renew ahead.
#[test]
fn newcomer_closes_no_hold_by_its_own_estimate() {
    let mut fleet = Fleet::new(3, None);
    let hold = fleet.hold(0, TTL);

    fleet.group.loses = |it| matches!(it, Message::Holds(_));
    fleet.group.kill(2);
    fleet.restart(2);
    fleet.run(3 * TTL);
    assert_eq!(fleet.state(2, hold), Some(State::Held));

    fleet.group.loses = |_| false;
    fleet.run(2000 * MS);
    assert_eq!(fleet.state(2, hold), None);
}

/// An empty request asks whether the table is current, and a long time to live needs no renewal ahead.
#[test]
fn other_requests_wait_for_the_next_view() {
    let mut fleet = Fleet::new(3, None);
    let hold = fleet.hold(0, Duration::from_hours(1));
    begin_endless_change(&mut fleet);

    let tickets =
        [vec![], vec![hold]].map(|ids| fleet.send(0, |ticket| Ask::Renew { ticket, ids }));
    fleet.run(MOMENT);
    assert!(tickets.iter().all(|ticket| fleet.answer(*ticket).is_none()));

    fleet.group.loses = |_| false;
    fleet.run(1000 * MS);
    assert!(tickets.iter().all(|ticket| fleet.answer(*ticket).is_some()));
}
