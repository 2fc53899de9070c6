//! The cut, computed from reports.

use super::*;
use crate::{Context, Rng, mutation::Mutation};
use rand_core::SeedableRng as _;

/// The cut at the end of a view of three that began at `began`, computed without this `rule`.
fn cut_of(began: &Cut, reports: &[(usize, &Report)], next: &View, rule: Option<Mutation>) -> Cut {
    let mut rng = Rng::seed_from_u64(1);
    let mut effects = Vec::new();
    let cx = Context::<Multicast>::new(Time::ZERO, &mut rng, &mut effects).with_mutation(rule);
    Cut::of(&view(1, 3), began, reports, next, &cx)
}

#[test]
fn cut_contains_all_received_messages() {
    let began = Cut { begins: vec![2, 0, 5], clock: 10, position: 7, ..Cut::default() };
    let a = report(&[4, 3, 5], 30);
    let c = report(&[3, 4, 5], 20);
    // p2 has restarted with a new incarnation, and p3 is now the first member.
    let next = view_with(2, &[(2, 1), (0, 1), (1, 2)]);

    let expected = Cut {
        ends: vec![4, 4, 5],
        stable: vec![3, 3, 5],
        begins: vec![5, 4, 0],
        clock: 30,
        position: 7 + 2 + 4,
        lost: false,
    };
    assert_eq!(cut_of(&began, &[(0, &a), (2, &c)], &next, None), expected);

    let least = cut_of(&began, &[(0, &a), (2, &c)], &next, Some(Mutation::CutIsLeast));
    assert_eq!((least.ends, least.position), (vec![3, 3, 5], 7 + 1 + 3));
}

#[test]
fn nothing_is_stable_without_all_reports() {
    let began = Cut::bootstrap(3);
    let a = report(&[2, 1, 0], 3);
    let b = report(&[2, 2, 0], 3);
    let next = view(2, 3);

    let cut = cut_of(&began, &[(0, &a), (1, &b)], &next, None);
    assert_eq!((cut.ends, cut.stable), (vec![2, 2, 0], vec![0, 0, 0]));
}

#[test]
fn cut_without_reports_is_empty() {
    let began = Cut { begins: vec![2, 0, 5], clock: 10, position: 7, ..Cut::default() };
    let cut = cut_of(&began, &[], &view_with(2, &[(0, 1)]), None);
    assert_eq!((cut.ends, cut.position, cut.clock), (vec![2, 0, 5], 7, 10));
}
