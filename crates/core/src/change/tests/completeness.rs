//! Every view lists a member with all values and job records (V17).

use super::*;
use Completeness::{Complete, Doubtful, Lacking};

/// Returns the members that p1 of five proposes after these reports. The members without one are unreachable, and p5
/// wants to leave.
fn next_members(own: Completeness, others: &[Completeness]) -> Option<Vec<usize>> {
    let mut p1 = machine(0, 0);
    p1.change.node.completeness = own;
    let mut p1 = Driver::of(p1);
    p1.command(bootstrap(5));

    let mut inputs: Vec<_> = (others.len() + 1..5).map(suspect).collect();
    if inputs.is_empty() {
        inputs.push(Input::Command(Command::Renew));
    }
    for (from, completeness) in (1..).zip(others) {
        let flags = Flags::new(from == 4, *completeness);
        inputs.push(promise_with(from, 1, Report { flags, ..idle_report(5, from) }));
    }

    sent(p1.feed(&inputs)).find_map(|(_, body)| match body {
        Body::Accept { value, .. } => {
            Some((0..5).filter(|i| value.view.position(id(*i)).is_some()).collect())
        }
        _ => None,
    })
}

#[test]
fn one_complete_member_is_enough() {
    assert_eq!(next_members(Lacking, &[Lacking, Complete]), Some(vec![0, 1, 2]));
    assert_eq!(next_members(Lacking, &[Lacking, Lacking]), None);
    assert_eq!(next_members(Lacking, &[Lacking; 4]), None);
}

#[test]
fn doubtful_members_wait_only_for_absent_ones() {
    assert_eq!(next_members(Doubtful, &[Doubtful; 3]), None);
    assert_eq!(next_members(Doubtful, &[Lacking; 4]), Some(vec![0, 1, 2, 3]));
}

#[test]
fn leaver_stays_while_the_others_need_its_data() {
    let with_leaver = |own, leaver| next_members(own, &[Lacking, Lacking, Lacking, leaver]);

    assert_eq!(with_leaver(Complete, Complete), Some(vec![0, 1, 2, 3]));
    assert_eq!(with_leaver(Doubtful, Complete), Some(vec![0, 1, 2, 3, 4]));
    assert_eq!(with_leaver(Doubtful, Doubtful), Some(vec![0, 1, 2, 3, 4]));
}
