//! Messages that no member can supply, and cuts that come too late.

use super::*;

/// The last member has restarted without its messages, and has admitted p4. Each of the two can ask
/// only the other one.
#[test]
fn newcomers_skip_the_messages_that_all_of_them_miss() {
    let mut p4 = Driver::outside(config(3));
    let cut = Cut { position: 7, ..Cut::bootstrap(2) };
    p4.install(view_with(2, &[(0, 2), (3, 2)]), &cut);

    // The view in an answer shows that its sender is behind in that view.
    let answer = p4.receive_in(0, 0, Body::Learn { from: 1 });
    assert_eq!(answer, [one_in(2, 0, empty_chunk(1, 0))]);

    p4.receive_in(0, 0, empty_chunk(1, 0));
    assert_eq!(p4.status().position, 0, "p1 is not known to be stuck");

    let effects = p4.receive_in(2, 0, empty_chunk(1, 0));
    assert!(effects.contains(&missed(1, 7)), "{effects:?}");
    assert!(effects.contains(&CAUGHT_UP), "{effects:?}");
}

/// Two proposers take turns, and each names another holder. Neither holder answers (V6).
#[test]
fn restarted_member_gives_up_a_cut_although_its_holders_change() {
    let mut p2 = Driver::outside(config(1));
    p2.command(Command::Restore { view: view(1, 3), cut: Cut::bootstrap(3) });

    let gives_up = |round: &usize| {
        let cut = cut(&[3, 0, 0], 9).into();
        let holders = vec![holder([0, 2][round % 2], &[3, 0, 0])];
        let effects = p2.command(Command::Gather { cut, holders, insists: false });
        p2.pass(REPEAT);
        effects.contains(&Effect::Emit(Event::Gathered))
    };
    assert_eq!((0..100).find(gives_up), Some(17));
}

/// A joiner can catch up beyond the cut of a proposal that is still on its way.
#[test]
fn late_cut_does_not_count_as_invalid() {
    let mut p4 = Driver::outside(config(3));
    p4.catch_up(&[0]);
    p4.receive_in(0, 0, chunk(1, 1..=3, 3));
    let late = cut(&[2, 0, 0], 2);
    p4.install(view_with(2, &[(0, 1), (1, 1), (3, 2)]), &late);
    p4.command(Command::Wedge);

    assert_eq!(p4.gather(&late, &[]), []);
    assert_eq!(p4.status().ignored, 0);
}
