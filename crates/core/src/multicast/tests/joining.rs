//! Catch-up and joining.

use super::*;
use core::ops::RangeInclusive;

/// The message at `position`, sent by the first incarnation of p1.
fn kept(position: u64) -> Delivery {
    Delivery {
        position,
        time: position,
        sender: id(0),
        incarnation: 1,
        sequence: position,
        payload: Bytes::from_static(b"x"),
    }
}

/// A catch-up chunk for a request from position `from` on.
fn chunk(from: u64, positions: RangeInclusive<u64>, position: u64) -> Body {
    Body::Lesson { from, deliveries: positions.map(kept).collect(), position }
}

fn nothing(from: u64, position: u64) -> Body {
    Body::Lesson { from, deliveries: vec![], position }
}

fn request(source: usize, from: u64) -> Out {
    one_in(0, source, Body::Learn { from })
}

fn caught_up_with(position: u64) -> Out {
    delivered(position, position, 0, position, "x")
}

fn learned() -> Out {
    Effect::Emit(Event::Learned)
}

fn missed(from: u64, to: u64) -> Out {
    Effect::Emit(Event::Missed { from, to })
}

/// A node that was never a member and catches up.
fn newcomer(teachers: &[usize]) -> Driver {
    let mut d = Driver::before_install(config(3));
    let teachers = teachers.iter().map(|p| id(*p)).collect();
    let begin = d.command(Command::Learn { teachers });
    assert_eq!(begin, [timer(Timer::Learn), request(0, 1)]);
    d
}

#[test]
fn catch_up_proceeds_in_chunks() {
    let mut d = newcomer(&[0, 1]);
    assert_eq!(d.status().waiting_for, Some((id(0), Time::ZERO)));
    let first = d.receive_in(0, 0, chunk(1, 1..=2, 2000));
    assert_eq!(first, [caught_up_with(1), caught_up_with(2), request(0, 3)]);
    assert_eq!(d.receive_in(0, 0, chunk(1, 1..=2, 2000)), [], "again");
    // Near enough to the end to join.
    assert_eq!(
        d.receive_in(0, 0, chunk(3, 3..=3, 1027)),
        [caught_up_with(3), learned(), request(0, 4)]
    );
    assert_eq!(d.status().waiting_for, None);
    assert_eq!(d.receive_in(0, 0, chunk(4, 4..=4, 4)), [caught_up_with(4)]);
    // Catch-up continues with alternating sources.
    assert_eq!(d.fire(Timer::Learn), [timer(Timer::Learn), request(0, 5)]);
    assert_eq!(d.receive_in(0, 0, nothing(5, 4)), []);
    assert_eq!(d.fire(Timer::Learn), [timer(Timer::Learn), request(1, 5)]);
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
        let (view, cut) = (later(number, &[(3, 1)]), Box::new(Cut::bootstrap(1)));
        d.command(Command::Install { view, cut });
        let effects = d.send(7, "y");
        assert!(effects.contains(&sent(7, 1)), "{effects:?}");
    }
}

#[test]
fn catch_up_pauses_for_slow_application() {
    let mut d = Driver::before_install(Config { unread_bytes_max: 40, ..config(3) });
    d.command(Command::Learn { teachers: vec![id(0)] });
    d.receive_in(0, 0, chunk(1, 1..=1, 9));
    assert_eq!(d.receive_in(0, 0, chunk(2, 2..=2, 9)), [caught_up_with(2)]);
    assert_eq!(d.fire(Timer::Learn), [timer(Timer::Learn)]);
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
    assert_eq!(d.receive_in(0, 2, nothing(1, 9)), [missed(1, 4), request(0, 5)]);
    assert_eq!(d.receive_in(0, 0, chunk(5, 8..=9, 9)), [request(1, 5)]);
    let rest = [caught_up_with(5), caught_up_with(6), learned(), request(1, 7)];
    assert_eq!(d.receive_in(0, 1, chunk(5, 5..=6, 9)), rest);
    assert_eq!(d.machine.history(1).count(), 2);
}

#[test]
fn catch_up_request_returns_history() {
    let mut a = Driver::with(config(0), 1); // It keeps ten messages.
    assert_eq!(a.receive_in(0, 3, Body::Learn { from: 1 }), [one_in(0, 3, nothing(1, 0))]);
    for ticket in 1..=12 {
        a.send(ticket, "x");
    }
    assert_eq!(a.receive_in(0, 3, Body::Learn { from: 1 }), [one_in(0, 3, chunk(1, 3..=12, 12))]);
    assert_eq!(
        a.receive_in(0, 3, Body::Learn { from: 12 }),
        [one_in(0, 3, chunk(12, 12..=12, 12))]
    );
    assert_eq!(a.receive_in(0, 3, Body::Learn { from: 13 }), [one_in(0, 3, nothing(13, 12))]);
    let mut never = Driver::before_install(config(1));
    assert_eq!(never.receive_in(0, 3, Body::Learn { from: 1 }), []);
}

#[test]
fn catch_up_chunk_is_limited() {
    let many = Config { history_messages_max: 1000, unread_bytes_max: 1 << 20, ..config(0) };
    let mut a = Driver::with(many, 1);
    for ticket in 1..=300 {
        a.send(ticket, "x");
    }
    assert_eq!(a.receive_in(0, 3, Body::Learn { from: 1 }), [one_in(0, 3, chunk(1, 1..=256, 300))]);
}

/// View 2 begins after position 2. p4 is new.
fn joining() -> Command {
    let cut = Cut {
        ends: vec![2, 0, 0],
        stable: vec![2, 0, 0],
        begins: vec![2, 0, 0],
        clock: 2,
        position: 2,
        lost: false,
    };
    Command::Install { view: later(2, &[(0, 1), (1, 1), (3, 2)]), cut: Box::new(cut) }
}

#[test]
fn newcomer_is_mute_until_complete() {
    let mut d = newcomer(&[0, 1]);
    assert_eq!(d.command(joining()), [timer(Timer::Learn), request(0, 1)]);
    // It stores messages, but sends nothing.
    assert_eq!(d.receive_in(2, 0, data(3, 3, "a3")), []);
    assert_eq!(d.receive_in(2, 1, clock(3, 0, &[3, 0, 0])), []);
    assert_eq!(d.send(1, "d1"), [], "it waits for the newcomer");
    assert_eq!(d.fire(Timer::Flush), []);
    assert_eq!(d.handle(Input::LinkUp(id(0))), []);
    // Messages of the view are not taken from a chunk.
    let effects = d.receive_in(0, 0, chunk(1, 1..=3, 3));
    let taken = [
        caught_up_with(1),
        caught_up_with(2),
        Effect::Emit(Event::CaughtUp),
        flush(),
        Effect::CancelTimer(Timer::Learn),
        delivered(3, 3, 0, 3, "a3"),
        all_in(2, &[0, 1], data(1, 4, "d1")),
        heartbeat(),
    ];
    assert_eq!(effects, taken);
    assert_eq!(d.fire(Timer::Flush), [all_in(2, &[0, 1], clock(4, 1, &[3, 0, 1]))]);
    d.command(Command::Wedge);
    let report = Report { received: vec![3, 0, 1], clock: 4 };
    assert_eq!(d.machine.report(), Some(report));
}

#[test]
fn complete_newcomer_is_active() {
    let mut d = newcomer(&[0]);
    d.receive_in(0, 0, chunk(1, 1..=2, 2));
    assert_eq!(d.command(joining()), [Effect::CancelTimer(Timer::Learn)]);
    assert_eq!(d.receive_in(2, 0, data(3, 3, "a3")), [flush(), heartbeat()]);
}

#[test]
fn newcomer_joins_after_missed_messages() {
    let mut d = Driver::before_install(config(3));
    d.command(joining());
    d.receive_in(0, 0, chunk(1, 3..=4, 4));
    let effects = d.receive_in(0, 1, nothing(1, 4));
    assert_eq!(
        effects,
        [missed(1, 2), Effect::Emit(Event::CaughtUp), flush(), Effect::CancelTimer(Timer::Learn)]
    );
    assert_eq!(d.status().position, 2);
}

#[test]
fn sole_member_skips_missing_messages() {
    let mut d = Driver::before_install(config(3));
    let cut = Cut { begins: vec![0], position: 7, ..Cut::default() };
    let install = d.command(Command::Install { view: later(2, &[(3, 2)]), cut: Box::new(cut) });
    assert_eq!(install, [missed(1, 7)]);
    assert_eq!(d.send(1, "x").len(), 2, "delivered, at position 8");
    assert_eq!(d.status().position, 8);
}

#[test]
fn wedged_newcomer_stays_mute() {
    let mut d = Driver::before_install(config(3));
    d.command(joining());
    d.command(Command::Wedge);
    assert_eq!(d.machine.report(), None, "V4");
    let cut = Cut {
        ends: vec![3, 0, 0],
        stable: vec![2, 0, 0],
        begins: vec![3, 0, 0],
        clock: 3,
        position: 3,
        lost: false,
    };
    let holders = vec![Holder { node: id(0), received: vec![3, 0, 0] }];
    d.command(Command::Gather { cut: Box::new(cut.clone()), holders, insists: true });
    let body = fetched(0, 3, 3, "a3");
    assert_eq!(d.receive_in(2, 0, body), [], "not deliverable yet");
    let rest = d.receive_in(0, 0, chunk(1, 1..=2, 3));
    let [cancelled, done] = gathered();
    assert_eq!(
        rest,
        [
            caught_up_with(1),
            caught_up_with(2),
            Effect::Emit(Event::CaughtUp),
            cancelled,
            done,
            Effect::CancelTimer(Timer::Learn)
        ]
    );
    assert_eq!(d.machine.report(), None);
    let close = d.command(Command::Close { cut: Box::new(cut.clone()) });
    assert_eq!(close[0], delivered(3, 3, 0, 3, "a3"));
    let view = later(3, &[(0, 1), (1, 1), (3, 2)]);
    d.command(Command::Install { view, cut: Box::new(cut) });
    assert_eq!(d.receive_in(3, 0, data(4, 4, "a4")), [flush(), heartbeat()], "an active member");
}

#[test]
fn early_messages_are_delivered_once() {
    let mut d = newcomer(&[0]);
    d.receive_in(0, 0, chunk(1, 1..=3, 3));
    d.command(joining());
    d.receive_in(2, 0, data(3, 3, "x"));
    d.receive_in(2, 1, clock(9, 0, &[4, 0, 0]));
    let next = d.receive_in(2, 0, data(4, 4, "y"));
    assert_eq!(next, [delivered(4, 4, 0, 4, "y")]);
}

// ---- Sends of a removed member ----

/// p1 was removed. One of its three messages is delivered, and a fourth one waits for room.
fn left_out() -> Driver {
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
    a.command(Command::Learn { teachers: vec![id(1)] });
    a
}

fn own(position: u64, sequence: u64) -> Delivery {
    Delivery { sequence, ..kept(position) }
}

/// View 3 begins after this position. p1 joins again.
fn back(position: u64) -> Command {
    let cut = Cut { begins: vec![0, 0, 0], clock: 20, position, ..Cut::default() };
    Command::Install { view: later(3, &[(1, 1), (2, 1), (0, 3)]), cut: Box::new(cut) }
}

#[test]
fn former_sends_are_resolved() {
    let mut a = left_out();
    let deliveries = vec![own(2, 2)];
    let effects = a.receive_in(0, 1, Body::Lesson { from: 2, deliveries, position: 2 });
    assert_eq!(effects[1..], [sent(2, 2), learned()]);
    // The other two are not in the order, so the new incarnation sends them again.
    let effects = a.command(back(2));
    let anew = [
        all_in(3, &[1, 2], data(1, 21, "a3")),
        Effect::CancelTimer(Timer::Learn),
        all_in(3, &[1, 2], data(2, 22, "a4")),
        heartbeat(),
    ];
    assert_eq!(effects, anew);
    let Out::Emit(Event::Delivered(delivery)) = &deliver_all(&mut a)[0] else { panic!() };
    assert_eq!((delivery.sequence, delivery.incarnation), (1, 3));
}

fn deliver_all(a: &mut Driver) -> Vec<Out> {
    a.receive_in(3, 1, clock(22, 0, &[0, 0, 2]));
    a.receive_in(3, 2, clock(22, 0, &[0, 0, 2]))
}

#[test]
fn former_sends_wait_for_catch_up() {
    let mut a = left_out();
    a.command(back(3));
    let deliveries = vec![own(2, 2), own(3, 3)];
    let effects = a.receive_in(0, 1, Body::Lesson { from: 2, deliveries, position: 3 });
    assert_eq!([&effects[1], &effects[3]], [&sent(2, 2), &sent(3, 3)]);
    assert!(effects.contains(&all_in(3, &[1, 2], data(1, 21, "a4"))), "only the waiting message");
}

#[test]
fn former_sends_in_gap_are_unknown() {
    let mut a = left_out();
    let deliveries = vec![own(9, 3)];
    let effects = a.receive_in(0, 1, Body::Lesson { from: 2, deliveries, position: 9 });
    assert_eq!(effects[0], missed(2, 8));
    assert_eq!(effects[2..4], [refused(2, Refusal::Unknown), sent(3, 9)]);
    let mut a = left_out();
    a.receive_in(0, 1, nothing(2, 9));
    let unknown = [refused(2, Refusal::Unknown), refused(3, Refusal::Unknown)];
    assert_eq!(a.command(back(9))[..2], unknown);
}

#[test]
fn removed_member_leaves_without_waiting() {
    let mut a = left_out();
    let unknown = [refused(2, Refusal::Unknown), refused(3, Refusal::Unknown)];
    let effects = a.command(Command::Leave);
    assert_eq!(effects[..2], unknown);
    let rest = [refused(4, Refusal::Leaving), drained(), Effect::CancelTimer(Timer::Learn)];
    assert_eq!(effects[2..], rest);
}
