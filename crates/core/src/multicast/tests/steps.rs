//! A view without losses: exact effects.

use super::*;

#[test]
fn message_is_delivered_after_two_steps() {
    let mut a = Driver::new(0, 3);
    let mut b = Driver::new(1, 3);

    assert_eq!(a.send(7, "x"), [all(&[1, 2], data(1, 1, "x")), BEAT_TIMER]);
    assert_eq!(b.receive(0, data(1, 1, "x")), [FLUSH, BEAT_TIMER]);
    assert_eq!(b.fire(Timer::Flush), [all(&[0, 2], clock(1, 0, &[1, 0, 0]))]);

    assert_eq!(a.receive(1, clock(1, 0, &[1, 0, 0])), []);
    // A majority has received it, but p3 could still send a smaller message (b).
    assert_eq!(a.status().waiting_for, Some((id(2), Time::ZERO)));

    let now = [delivered(1, 1, 0, 1, "x"), sent(7, 1)];
    assert_eq!(a.receive(2, clock(1, 0, &[1, 0, 0])), now);
    assert_eq!(b.receive(2, clock(1, 0, &[1, 0, 0])), [delivered(1, 1, 0, 1, "x")]);

    // Then the group is silent (T2).
    assert_eq!(a.fire(Timer::Heartbeat), []);
    assert_eq!(b.fire(Timer::Heartbeat), []);
}

#[test]
fn status_names_delaying_members() {
    let mut a = Driver::new(0, 4);
    let wait = |at: u64, clocks: &[usize], receipts: &[usize]| {
        let ids = |members: &[usize]| members.iter().map(|member| id(*member)).collect();
        Some(HeadWait { since: Time::from_nanos(at), clocks: ids(clocks), receipts: ids(receipts) })
    };
    assert_eq!(a.status().head, None);

    a.now = Time::from_nanos(5);
    a.send(7, "x");
    assert_eq!(a.status().head, wait(5, &[1, 2, 3], &[1, 2, 3]));

    a.now = Time::from_nanos(9);
    a.receive(1, clock(2, 0, &[1, 0, 0, 0]));
    assert_eq!(a.status().head, wait(5, &[2, 3], &[2, 3]), "since the message was sent");

    // A majority has received it. Only the clock of p4 is missing.
    a.receive(2, clock(2, 0, &[1, 0, 0, 0]));
    assert_eq!(a.status().head, wait(5, &[3], &[]));
    assert_eq!(a.status().waiting_for, Some((id(3), Time::from_nanos(9))));

    // The next message becomes the head now.
    a.send(8, "y");
    a.now = Time::from_nanos(12);
    a.receive(3, clock(2, 0, &[0, 0, 0, 0]));
    assert_eq!(a.status().head, wait(12, &[1, 2, 3], &[1, 2, 3]));
}

#[test]
fn message_is_stable_once_all_have_it() {
    let mut a = Driver::new(0, 3);
    a.send(1, "x");
    a.send(2, "y");

    a.receive(1, clock(2, 0, &[2, 0, 0]));
    assert_eq!(a.receive(2, clock(2, 0, &[0, 0, 0])).len(), 4, "a majority has received both");
    assert_eq!((a.status().position, a.status().stable), (2, 0));

    a.receive(2, clock(2, 0, &[1, 0, 0]));
    assert_eq!(a.status().stable, 1);

    // p3 is also missing a message of p2.
    a.receive(1, data(1, 3, "z"));
    a.receive(2, clock(3, 0, &[2, 0, 0]));
    assert_eq!((a.status().position, a.status().stable), (3, 2));

    a.receive(2, clock(3, 0, &[2, 1, 0]));
    assert_eq!(a.status().stable, 3);
}

#[test]
fn order_is_by_time_then_position() {
    let mut c = Driver::new(2, 4);
    c.receive(1, data(1, 1, "b"));
    c.receive(0, data(1, 1, "a"));
    c.receive(1, data(2, 2, "b2"));

    let key = |waiting: &Waiting| (waiting.time, waiting.sender, waiting.sequence);
    let order: Vec<_> = c.status().queue.iter().map(key).collect();
    assert_eq!(order, [(1, id(0), 1), (1, id(1), 1), (2, id(1), 2)]);

    let first = [delivered(1, 1, 0, 1, "a"), delivered(2, 1, 1, 1, "b")];
    assert_eq!(c.receive(3, clock(2, 0, &[1, 2, 0, 0])), first, "p1 may still send at time 2");
}

#[test]
fn message_is_a_clock() {
    let mut c = Driver::new(2, 3);
    c.receive(0, data(1, 1, "a"));
    assert_eq!(c.receive(1, data(1, 5, "b")), [delivered(1, 1, 0, 1, "a")]);
    assert_eq!(c.send(1, "c"), [all(&[0, 1], data(1, 6, "c"))], "later than all received messages");
}

#[test]
fn clocks_need_no_answer() {
    let mut b = Driver::new(1, 3);
    b.receive(0, data(1, 1, "x"));
    b.receive(0, data(2, 2, "y"));
    assert_eq!(b.fire(Timer::Flush), [all(&[0, 2], clock(2, 0, &[2, 0, 0]))]);

    // A clock without a message raises the own clock and needs no answer (T2).
    let both = [delivered(1, 1, 0, 1, "x"), delivered(2, 2, 0, 2, "y")];
    assert_eq!(b.receive(2, clock(9, 0, &[0, 0, 0])), both);
    assert_eq!(b.status().clock, 9);
    assert_eq!(b.fire(Timer::Flush), []);

    // An own message announces the time, but acknowledges nothing.
    b.receive(0, data(3, 10, "z"));
    assert_eq!(b.send(1, "w"), [all(&[0, 2], data(1, 11, "w"))]);
    assert_eq!(b.fire(Timer::Flush), [all(&[0, 2], clock(11, 1, &[3, 1, 0]))]);
}

#[test]
fn clock_is_invalid_before_its_message() {
    let mut b = Driver::new(1, 3);
    b.receive(2, data(1, 5, "c"));

    // T1: the clock refers to a message that has not arrived, and may come first in the order.
    assert_eq!(b.receive(0, clock(9, 1, &[1, 0, 1])), []);
    assert_eq!(b.status().position, 0);
    assert_eq!(b.status().clocks[0], (id(0), 0));

    let both = [delivered(1, 4, 0, 1, "a"), delivered(2, 5, 2, 1, "c")];
    assert_eq!(b.receive(0, data(1, 4, "a")), both, "the message makes the clock valid");
    assert_eq!(b.status().clocks[0], (id(0), 9));
}

#[test]
fn majority_of_two_is_both() {
    let mut a = Driver::new(0, 2);
    a.send(1, "x");

    // T3: the clock of p2 is high enough, but it has not received the message.
    assert_eq!(a.receive(1, data(1, 5, "y")), [FLUSH]);
    assert_eq!(a.status().position, 0);
    assert_eq!(a.status().waiting_for, Some((id(1), Time::ZERO)));

    let first = [delivered(1, 1, 0, 1, "x"), sent(1, 1), delivered(2, 5, 1, 1, "y")];
    assert_eq!(a.receive(1, clock(5, 1, &[1, 1])), first);
}

#[test]
fn half_of_four_is_no_majority() {
    let mut d = Driver::new(3, 4);
    d.receive(0, data(1, 1, "x"));
    d.receive(1, clock(1, 0, &[0, 0, 0, 0]));
    d.receive(2, clock(1, 0, &[0, 0, 0, 0]));
    assert_eq!(d.status().position, 0, "T3: sender and receiver are two of four");

    assert_eq!(d.receive(2, clock(1, 0, &[1, 0, 0, 0])), [delivered(1, 1, 0, 1, "x")]);
}

#[test]
fn sole_member_delivers_immediately() {
    let mut a = Driver::new(0, 1);
    assert_eq!(a.send(1, "x"), [delivered(1, 1, 0, 1, "x"), sent(1, 1)]);
    assert_eq!(a.send(2, "y"), [delivered(2, 2, 0, 2, "y"), sent(2, 2)]);
    assert_eq!(a.status().unstable_bytes, 0);
}

#[test]
fn refused_sends_have_a_reason() {
    let mut outside = Driver::outside(config(0));
    assert!(outside.machine.accepts_sends());
    assert_eq!(outside.send(1, "x"), [refused(1, Refusal::NotStarted)]);

    let mut member = Driver::new(0, 2);
    assert_eq!(member.send(2, vec![0; 1001]), [refused(2, Refusal::TooLarge)]);

    for mut a in [outside, member] {
        assert_eq!(a.command(Command::Leave), [DRAINED], "it has no messages to wait for");
        assert!(a.machine.accepts_sends());
        assert_eq!(a.send(3, "x"), [refused(3, Refusal::Leaving)]);
    }
}

#[test]
fn messages_of_other_views_are_ignored() {
    let mut a = Driver::new(0, 2);
    let before = a.machine.clone();
    assert_eq!(a.receive_in(2, 1, data(1, 1, "x")), []);
    assert_eq!(a.machine, before);
}

#[test]
fn invalid_messages_are_counted() {
    let mut a = Driver::new(0, 3);
    a.receive(1, data(1, 5, "x"));

    let impossible = [
        data(0, 6, "there is no message 0"),
        data(2, 5, "not later than the clock"),
        data(2 + 65_536, 9, "beyond any window"),
        data(2, 6 + (1 << 40), "too far ahead"),
        fragment(2, 6, 2, 2, "the index is too large"),
        fragment(2, 6, 0, 0, "there are no fragments"),
        fragment(2, 6, 0, 12, "more fragments than a message can have"),
        clock(6 + (1 << 40), 1, &[0, 0, 0]),
        clock(6, 1, &[0, 0]),
        clock(6, 1, &[1, 0, 0]),
        clock(6, 1 << 20, &[0, 0, 0]),
        Body::Want { from: 1, to: 1 },
        Body::Want { from: 0, to: 0 },
        Body::Fetch { sender: 3, from: 1, to: 1 },
        Body::Learn { from: 0 },
    ];
    for (before, body) in (0..).zip(impossible) {
        let shown = format!("{body:?}");
        assert_eq!(a.receive(1, body), [], "{shown}");
        assert_eq!(a.status().ignored, before + 1, "{shown}");
        assert_eq!(a.status().clock, 5, "{shown}");
    }

    // p6 is not a member.
    assert_eq!(a.receive(5, data(1, 6, "x")), []);
    assert_eq!(a.receive(5, fetch(0, 1, 1)), []);
    assert_eq!(a.status().ignored, 17);
}

#[test]
fn full_window_waits_for_all_members() {
    let mut a = Driver::new(0, 3); // A share of 1000 bytes.
    a.send(1, vec![7; 600]);
    assert!(a.machine.accepts_sends());

    // The second message is accepted, but waits for room.
    assert_eq!(a.send(2, vec![7; 600]), []);
    assert!(!a.machine.accepts_sends());
    assert_eq!(a.send(3, "x"), [refused(3, Refusal::WindowFull)]);

    a.receive(1, clock(1, 0, &[1, 0, 0]));
    assert!(!a.machine.accepts_sends(), "p3 has not received it");

    let effects = a.receive(2, clock(1, 0, &[1, 0, 0]));
    assert!(matches!(effects[0], Effect::Emit(Event::Delivered(_))));
    assert_eq!(effects[1], sent(1, 1));
    let first = &bodies(&effects)[0];
    assert!(matches!(first, Body::Data { sequence: 2, time: 2, index: 0, count: 6, .. }));
    assert!(a.machine.accepts_sends());
    assert_eq!(a.status().unstable_bytes, 600);
}

#[test]
fn message_above_share_is_sent_alone() {
    let mut a = Driver::with(Config { unstable_bytes_max: 30, ..config(0) }, 3);
    a.send(1, "x");
    let large = "larger than ten bytes";
    assert_eq!(a.send(2, large), []);

    a.receive(1, clock(1, 0, &[1, 0, 0]));
    let effects = a.receive(2, clock(1, 0, &[1, 0, 0]));
    assert_eq!(effects[2], all(&[1, 2], data(2, 2, large)));
    assert!(!a.machine.accepts_sends());
}

#[test]
fn unread_messages_stop_delivery() {
    let mut b = Driver::with(Config { unread_bytes_max: 2, ..config(1) }, 3);
    b.receive(0, data(1, 1, "x"));
    b.receive(2, clock(1, 0, &[1, 0, 0]));
    assert_eq!(b.status().unread_bytes, 1 + DELIVERY_OVERHEAD);

    b.receive(0, data(2, 2, "y"));
    b.receive(2, clock(2, 0, &[2, 0, 0]));
    assert_eq!(b.status().position, 1);
    assert_eq!(b.status().waiting_for, Some((id(1), Time::ZERO)));

    // The clock continues, the acknowledgements do not.
    assert_eq!(b.fire(Timer::Flush), [all(&[0, 2], clock(2, 0, &[0, 0, 0]))]);

    let read = b.command(Command::Read { bytes: 1 + DELIVERY_OVERHEAD });
    assert_eq!(read, [FLUSH, delivered(2, 2, 0, 2, "y")]);

    b.command(Command::Read { bytes: 1 + DELIVERY_OVERHEAD });
    assert_eq!(b.fire(Timer::Flush), [all(&[0, 2], clock(2, 0, &[2, 0, 0]))]);
}

#[test]
fn undelivered_messages_are_limited() {
    // Only this member misses the clock of p3, so p1 sends as long as it gets acknowledgements.
    let mut b =
        Driver::with(Config { message_bytes_max: 10, unstable_bytes_max: 30, ..config(1) }, 3);
    for sequence in 1..=4 {
        b.receive(0, data(sequence, sequence, "12345"));
    }

    // 20 bytes are undelivered, and the limit is 10. Only the oldest message is acknowledged.
    assert_eq!(b.fire(Timer::Flush), [all(&[0, 2], clock(4, 0, &[1, 0, 0]))]);

    assert!(b.receive(2, clock(9, 0, &[0, 0, 0])).contains(&FLUSH), "there is room again");
    assert_eq!(b.status().position, 4);
    assert_eq!(b.fire(Timer::Flush), [all(&[0, 2], clock(9, 0, &[4, 0, 0]))]);
}

#[test]
fn history_is_limited() {
    let mut a = Driver::with(Config { history_messages_max: 3, ..config(0) }, 1);
    a.send_all(1..=5);
    let positions = |from| a.machine.history(from).map(|kept| kept.position).collect::<Vec<_>>();
    assert_eq!(positions(1), [3, 4, 5]);
    assert_eq!(positions(4), [4, 5]);
    assert_eq!(positions(6), []);

    let mut a = Driver::with(Config { history_bytes_max: 2, ..config(0) }, 1);
    a.send_all(1..=5);
    assert_eq!(a.machine.history(0).count(), 2);
}

#[test]
fn leaving_waits_for_own_messages() {
    let mut a = Driver::new(0, 2);
    a.send(1, vec![7; 900]);
    a.send(2, vec![7; 900]);

    // The second message waits for room and is still sent.
    assert_eq!(a.command(Command::Leave), []);
    let second = a.receive(1, clock(1, 0, &[1, 0]));
    assert!(matches!(bodies(&second)[0], Body::Data { sequence: 2, .. }));

    // The member still receives, acknowledges and delivers.
    assert_eq!(a.receive(1, data(1, 3, "y")), [FLUSH]);
    assert_eq!(a.fire(Timer::Flush), [all(&[1], clock(3, 2, &[2, 1]))]);

    let done = a.receive(1, clock(3, 1, &[2, 1]));
    assert_eq!(done[1..], [sent(2, 2), delivered(3, 3, 1, 1, "y"), DRAINED]);
    assert_eq!(a.command(Command::Leave), [], "once");
}
