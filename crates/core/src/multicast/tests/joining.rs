//! Catch-up and joining.

use super::*;
use crate::{
    testing::{member, view_of},
    view::Member,
};

fn caught_up_with(position: u64) -> Out {
    delivered(position, position, 0, position, "x")
}

/// A node that was never a member and catches up.
fn newcomer(sources: &[usize]) -> Driver {
    let mut d = Driver::outside(config(3));
    assert_eq!(d.catch_up(sources), [CATCH_UP_TIMER, request(0, 1)]);
    d
}

#[test]
fn catch_up_proceeds_in_chunks() {
    let mut d = newcomer(&[0, 1]);
    assert_eq!(d.status().waiting_for, Some((id(0), Time::ZERO)));

    let first = d.receive_in(0, 0, chunk(1, 1..=2, 2000));
    assert_eq!(first, [caught_up_with(1), caught_up_with(2), request(0, 3)]);
    assert_eq!(d.receive_in(0, 0, chunk(1, 1..=2, 2000)), [], "a duplicate");

    // Near enough to the end to join.
    let near = d.receive_in(0, 0, chunk(3, 3..=3, 1027));
    assert_eq!(near, [caught_up_with(3), NEAR_END, request(0, 4)]);
    assert_eq!(d.status().waiting_for, None);
    assert_eq!(d.receive_in(0, 0, chunk(4, 4..=4, 4)), [caught_up_with(4)]);

    // Catch-up continues with alternating sources.
    assert_eq!(d.fire(Timer::Learn), [CATCH_UP_TIMER, request(0, 5)]);
    assert_eq!(d.receive_in(0, 0, empty_chunk(5, 4)), []);
    assert_eq!(d.fire(Timer::Learn), [CATCH_UP_TIMER, request(1, 5)]);
    assert_eq!(d.receive_in(0, 1, chunk(5, 5..=5, 5)), [caught_up_with(5)]);

    assert_eq!(d.receive_in(0, 2, chunk(6, 6..=6, 6)), [], "from another node");
    assert_eq!(d.status().position, 5);
}

/// The node joins no group, and creates one. Its first view may have a higher number than 1.
#[test]
fn new_group_begins_a_new_order() {
    for number in [1, 5] {
        let mut d = newcomer(&[0]);
        d.receive_in(0, 0, chunk(1, 1..=2, 2));

        d.install(view_with(number, &[(3, 1)]), &Cut::bootstrap(1));
        let effects = d.send(7, "y");
        assert!(effects.contains(&sent(7, 1)), "{effects:?}");
    }
}

#[test]
fn catch_up_pauses_for_slow_application() {
    let mut d = Driver::outside(Config { unread_bytes_max: 40, ..config(3) });
    d.catch_up(&[0]);
    d.receive_in(0, 0, chunk(1, 1..=1, 9));

    assert_eq!(d.receive_in(0, 0, chunk(2, 2..=2, 9)), [caught_up_with(2)]);
    assert_eq!(d.fire(Timer::Learn), [CATCH_UP_TIMER]);
    assert_eq!(d.status().position, 2);

    assert_eq!(d.command(Command::Read { bytes: 66 }), [request(0, 3)]);
}

#[test]
fn dropped_messages_are_missed() {
    let mut d = newcomer(&[0, 1, 2]);
    assert_eq!(d.receive_in(0, 0, chunk(1, 8..=9, 9)), [request(1, 1)]);
    assert_eq!(d.receive_in(0, 0, chunk(1, 8..=9, 9)), [], "a duplicate");
    assert_eq!(d.receive_in(0, 1, chunk(1, 5..=6, 9)), [request(2, 1)]);

    // The third source keeps nothing. The one that keeps the most is asked again.
    assert_eq!(d.receive_in(0, 2, empty_chunk(1, 9)), [missed(1, 4), request(0, 5)]);
    assert_eq!(d.receive_in(0, 0, chunk(5, 8..=9, 9)), [request(1, 5)]);

    let rest = [caught_up_with(5), caught_up_with(6), NEAR_END, request(1, 7)];
    assert_eq!(d.receive_in(0, 1, chunk(5, 5..=6, 9)), rest);
    assert_eq!(d.machine.history(1).count(), 2);
}

#[test]
fn catch_up_request_returns_history() {
    let mut a = Driver::with(config(0), 1); // It keeps ten messages.
    assert_eq!(a.receive_in(0, 3, Body::Learn { from: 1 }), [one_in(0, 3, empty_chunk(1, 0))]);

    a.send_all(1..=12);
    for (from, first) in [(1, 3), (12, 12), (13, 13)] {
        let answer = one_in(0, 3, chunk(from, first..=12, 12));
        assert_eq!(a.receive_in(0, 3, Body::Learn { from }), [answer]);
    }

    let mut never = Driver::outside(config(1));
    assert_eq!(never.receive_in(0, 3, Body::Learn { from: 1 }), []);
}

#[test]
fn catch_up_chunk_is_limited() {
    let many = Config { history_messages_max: 1000, unread_bytes_max: 1 << 20, ..config(0) };
    let mut a = Driver::with(many, 1);
    a.send_all(1..=300);
    assert_eq!(a.receive_in(0, 3, Body::Learn { from: 1 }), [one_in(0, 3, chunk(1, 1..=256, 300))]);
}

/// View 2 begins after position 2. p4 is new.
fn join(d: &mut Driver) -> Vec<Out> {
    d.install(view_with(2, &[(0, 1), (1, 1), (3, 2)]), &cut(&[2, 0, 0], 2))
}

#[test]
fn newcomer_is_mute_until_complete() {
    let mut d = newcomer(&[0, 1]);
    assert_eq!(join(&mut d), [CATCH_UP_TIMER, request(0, 1)]);

    // It stores messages, but sends nothing.
    assert_eq!(d.receive_in(2, 0, data(3, 3, "a3")), []);
    assert_eq!(d.receive_in(2, 1, clock(3, 0, &[3, 0, 0])), []);
    assert_eq!(d.send(1, "d1"), [], "it waits for the newcomer");
    assert_eq!(d.fire(Timer::Flush), []);
    assert_eq!(d.handle(Input::LinkUp(id(0))), []);

    // Messages of the view are not taken from a chunk.
    let effects = d.receive_in(0, 0, chunk(1, 1..=3, 3));
    assert_eq!(effects[..2], [1, 2].map(caught_up_with));
    assert_eq!(effects[2..6], [CAUGHT_UP, FLUSH, CANCEL_CATCH_UP, delivered(3, 3, 0, 3, "a3")]);
    assert_eq!(effects[6..], [all_in(2, &[0, 1], data(1, 4, "d1")), BEAT_TIMER]);
    assert_eq!(d.fire(Timer::Flush), [all_in(2, &[0, 1], clock(4, 1, &[3, 0, 1]))]);

    d.command(Command::Wedge);
    assert_eq!(d.machine.report(), Some(report(&[3, 0, 1], 4)));
}

#[test]
fn complete_newcomer_is_active() {
    let mut d = newcomer(&[0]);
    d.receive_in(0, 0, chunk(1, 1..=2, 2));
    assert_eq!(join(&mut d), [CANCEL_CATCH_UP]);
    assert_eq!(d.receive_in(2, 0, data(3, 3, "a3")), [FLUSH, BEAT_TIMER]);
}

#[test]
fn newcomer_joins_after_missed_messages() {
    let mut d = Driver::outside(config(3));
    join(&mut d);

    d.receive_in(0, 0, chunk(1, 3..=4, 4));
    let effects = d.receive_in(0, 1, empty_chunk(1, 4));
    assert_eq!(effects, [missed(1, 2), CAUGHT_UP, FLUSH, CANCEL_CATCH_UP]);
    assert_eq!(d.status().position, 2);
}

#[test]
fn sole_member_skips_missing_messages() {
    let mut d = Driver::outside(config(3));
    let cut = Cut { position: 7, ..Cut::bootstrap(1) };
    assert_eq!(d.install(view_with(2, &[(3, 2)]), &cut), [missed(1, 7)]);
    assert_eq!(d.send(1, "x").len(), 2, "delivered, at position 8");
    assert_eq!(d.status().position, 8);
}

#[test]
fn wedged_newcomer_stays_mute() {
    let mut d = Driver::outside(config(3));
    join(&mut d);
    d.command(Command::Wedge);
    assert_eq!(d.machine.report(), None, "V4");

    let cut = Cut { stable: vec![2, 0, 0], ..cut(&[3, 0, 0], 3) };
    d.gather(&cut, &[holder(0, &[3, 0, 0])]);
    assert_eq!(d.receive_in(2, 0, fetched(0, 3, 3, "a3")), [], "not deliverable yet");

    let rest = d.receive_in(0, 0, chunk(1, 1..=2, 3));
    let [cancelled, done] = GATHERED;
    assert_eq!(rest[..2], [1, 2].map(caught_up_with));
    assert_eq!(rest[2..], [CAUGHT_UP, cancelled, done, CANCEL_CATCH_UP]);
    assert_eq!(d.machine.report(), None);

    assert_eq!(d.close(&cut)[0], delivered(3, 3, 0, 3, "a3"));
    d.install(view_with(3, &[(0, 1), (1, 1), (3, 2)]), &cut);
    assert_eq!(d.receive_in(3, 0, data(4, 4, "a4")), [FLUSH, BEAT_TIMER], "an active member");
}

#[test]
fn early_messages_are_delivered_once() {
    let mut d = newcomer(&[0]);
    d.receive_in(0, 0, chunk(1, 1..=3, 3));
    join(&mut d);

    d.receive_in(2, 0, data(3, 3, "x"));
    d.receive_in(2, 1, clock(9, 0, &[4, 0, 0]));
    assert_eq!(d.receive_in(2, 0, data(4, 4, "y")), [delivered(4, 4, 0, 4, "y")]);
}

/// Only members with old copies of their disks can propose such a cut (V12).
#[test]
fn cut_before_early_messages_is_ignored() {
    let mut d = newcomer(&[0]);
    d.receive_in(0, 0, chunk(1, 1..=3, 3));
    join(&mut d);
    d.command(Command::Wedge);
    assert_eq!(d.gather(&cut(&[2, 0, 0], 2), &[]), []);
}

// ---- A view of newcomers ----

/// A node that view 2 admits.
fn admitted(node: usize) -> Member {
    Member { incarnation: 2, ..member(node) }
}

/// p4 in view 2 with p1 and this second member. It misses the two messages before the view.
fn behind_with(second: Member) -> Driver {
    let mut d = Driver::outside(config(3));
    let view = view_of(2, [admitted(0), second, admitted(3)]);
    let cut = Cut { position: 2, ..Cut::bootstrap(3) };

    assert_eq!(d.install(view, &cut), [CATCH_UP_TIMER, request(0, 1)]);
    d
}

#[test]
fn newcomers_skip_messages_that_all_of_them_miss() {
    let mut d = behind_with(admitted(1));

    // The number of the view on a chunk says that its sender is behind there.
    assert_eq!(d.receive_in(0, 0, Body::Learn { from: 1 }), [one_in(2, 0, empty_chunk(1, 0))]);

    assert_eq!(d.receive_in(2, 0, empty_chunk(1, 0)), [], "p2 may have the messages");
    assert_eq!(d.receive_in(0, 1, empty_chunk(1, 0)), [], "p2 may not have begun the view");

    let effects = d.receive_in(2, 1, empty_chunk(1, 0));
    assert_eq!(effects, [missed(1, 2), CAUGHT_UP, FLUSH, CANCEL_CATCH_UP]);
    assert_eq!(d.status().position, 2);
}

#[test]
fn newcomers_skip_nothing_with_a_surviving_member() {
    assert_skips_nothing(behind_with(member(1)));
}

/// Asserts that p4 neither says that it is behind in view 2, nor acts if all others say so.
fn assert_skips_nothing(mut d: Driver) {
    assert_eq!(d.receive_in(0, 0, Body::Learn { from: 1 }), [one_in(0, 0, empty_chunk(1, 0))]);

    assert_eq!(d.receive_in(2, 0, empty_chunk(1, 0)), []);
    assert_eq!(d.receive_in(2, 1, empty_chunk(1, 0)), []);
    assert!(d.machine.is_behind());
    assert_eq!(d.status().position, 0);
}

// ---- Sends of a removed member ----

/// p1 was removed. One of its three messages is delivered, and a fourth one waits for room.
fn removed() -> Driver {
    let mut a = Driver::with(Config { unstable_bytes_max: 21, ..config(0) }, 3);
    a.send(1, "a1");
    a.receive(1, clock(1, 0, &[1, 0, 0]));
    a.receive(2, clock(1, 0, &[0, 0, 0]));

    a.send(2, "a2");
    a.send(3, "a3");
    a.send(4, "a4");
    assert_eq!(a.status().position, 1);

    a.command(Command::Out);
    assert_eq!((a.machine.report(), a.status().position), (None, 1));
    assert!(!a.machine.accepts_sends());
    assert_eq!(a.receive(1, data(1, 9, "b1")), []);

    a.catch_up(&[1]);
    a
}

/// View 3 begins after this position. p1 joins again.
fn rejoin(a: &mut Driver, position: u64) -> Vec<Out> {
    let cut = Cut { clock: 20, position, ..Cut::bootstrap(3) };
    a.install(view_with(3, &[(1, 1), (2, 1), (0, 3)]), &cut)
}

#[test]
fn former_sends_are_resolved() {
    let mut a = removed();
    let effects = a.receive_in(0, 1, chunk(2, 2..=2, 2));
    assert_eq!(effects[1..], [sent(2, 2), NEAR_END]);

    // The other two are not in the order, so the new incarnation sends them again.
    let third = all_in(3, &[1, 2], data(1, 21, "a3"));
    let fourth = all_in(3, &[1, 2], data(2, 22, "a4"));
    assert_eq!(rejoin(&mut a, 2), [third, CANCEL_CATCH_UP, fourth, BEAT_TIMER]);

    a.receive_in(3, 1, clock(22, 0, &[0, 0, 2]));
    let effects = a.receive_in(3, 2, clock(22, 0, &[0, 0, 2]));
    let Out::Emit(Event::Delivered(delivery)) = &effects[0] else { panic!("{effects:?}") };
    assert_eq!((delivery.sequence, delivery.incarnation), (1, 3));
}

#[test]
fn former_sends_wait_for_catch_up() {
    let mut a = removed();
    rejoin(&mut a, 3);
    let effects = a.receive_in(0, 1, chunk(2, 2..=3, 3));
    assert_eq!([&effects[1], &effects[3]], [&sent(2, 2), &sent(3, 3)]);
    assert!(effects.contains(&all_in(3, &[1, 2], data(1, 21, "a4"))), "only the waiting message");
}

#[test]
fn former_sends_in_gap_are_unknown() {
    let mut a = removed();
    let deliveries = vec![Delivery { sequence: 3, ..delivery(9) }];
    let effects = a.receive_in(0, 1, Body::Lesson { from: 2, deliveries, position: 9 });
    assert_eq!(effects[0], missed(2, 8));
    assert_eq!(effects[2..4], [refused(2, Refusal::Unknown), sent(3, 9)]);

    let mut a = removed();
    a.receive_in(0, 1, empty_chunk(2, 9));
    let unknown = [refused(2, Refusal::Unknown), refused(3, Refusal::Unknown)];
    assert_eq!(rejoin(&mut a, 9)[..2], unknown);
}

#[test]
fn removed_member_leaves_without_waiting() {
    let mut a = removed();
    let unknown = [refused(2, Refusal::Unknown), refused(3, Refusal::Unknown)];

    let effects = a.command(Command::Leave);
    assert_eq!(effects[..2], unknown);
    assert_eq!(effects[2..], [refused(4, Refusal::Leaving), DRAINED, CANCEL_CATCH_UP]);
}
