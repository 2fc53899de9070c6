//! A sole sender collects the clocks (T11).

use super::*;

/// The member at `position` of four with short round trips.
fn near(position: usize) -> Driver {
    Driver::with(Config { near: Duration::MAX, ..config(position) }, 4)
}

fn collects(sequence: u64, time: u64, payload: &'static str) -> Body {
    Body::Data { sequence, time, index: 0, count: 1, payload: payload.into(), collects: true }
}

fn clocks(time: u64, after: &[u64], received: &[u64]) -> Body {
    Body::Clocks { time, after: after.to_vec(), received: received.to_vec() }
}

/// A member whose first message all others have acknowledged.
fn sender() -> Driver {
    let mut a = near(0);
    // No round trip was measured yet.
    assert_eq!(a.send(1, "a"), [all(&[1, 2, 3], data(1, 1, "a")), BEAT_TIMER]);

    for member in 1..4 {
        a.receive(member, clock(1, 0, &[1, 0, 0, 0]));
    }
    a
}

#[test]
fn sole_sender_sends_collected_clocks() {
    let mut a = sender();
    assert_eq!(a.send(2, "b"), [all(&[1, 2, 3], collects(2, 2, "b"))]);

    a.receive(1, clock(2, 0, &[2, 0, 0, 0]));
    a.receive(2, clock(9, 0, &[2, 0, 0, 0]));
    let now = [delivered(2, 2, 0, 2, "b"), sent(2, 2), FLUSH];
    assert_eq!(a.receive(3, clock(3, 0, &[2, 0, 0, 0])), now);

    let collected = clocks(2, &[2, 0, 0, 0], &[2, 2, 2, 2]);
    assert_eq!(a.fire(Timer::Flush), [all(&[1, 2, 3], collected)], "the lowest clock");
    assert_eq!(a.fire(Timer::Flush), [], "once");
}

#[test]
fn collector_passes_on_no_lead() {
    let mut a = sender();
    for member in 1..4 {
        a.receive(member, Body::Lead { time: 1000, after: 0 });
    }

    a.send(2, "b");
    for member in 1..3 {
        a.receive(member, clock(2, 0, &[2, 0, 0, 0]));
    }
    assert_eq!(bodies(&a.fire(Timer::Flush)), [clocks(2, &[2, 0, 0, 0], &[2, 2, 2, 1])]);
}

#[test]
fn collected_clocks_allow_delivery() {
    let mut b = near(1);
    b.receive(0, collects(1, 1, "a"));
    assert_eq!(b.fire(Timer::Flush), [one(0, clock(1, 0, &[1, 0, 0, 0]))]);

    let collected = clocks(1, &[1, 0, 0, 0], &[1, 1, 1, 1]);
    assert_eq!(b.receive(0, collected), [delivered(1, 1, 0, 1, "a")]);
    assert_eq!(b.fire(Timer::Flush), [], "it owes nothing");
}

#[test]
fn collected_clock_waits_for_messages() {
    let mut b = near(1);
    b.receive(0, collects(1, 2, "a"));

    // The sender has received a message of p3 that is missing here.
    assert_eq!(b.receive(0, clocks(2, &[1, 0, 1, 0], &[1, 1, 1, 1])), []);

    b.receive(2, data(1, 1, "c"));
    let both = [delivered(1, 1, 2, 1, "c"), delivered(2, 2, 0, 1, "a")];
    assert_eq!(b.receive(0, clock(2, 1, &[1, 0, 1, 0])), both);
}

#[test]
fn other_messages_are_acknowledged_to_all() {
    let mut b = near(1);
    b.receive(0, collects(1, 1, "a"));
    b.receive(2, data(1, 1, "c"));
    assert_eq!(b.fire(Timer::Flush), [all(&[0, 2, 3], clock(1, 0, &[1, 0, 1, 0]))]);

    // Neither sender collects the clocks for the other.
    b.receive(0, collects(2, 2, "b"));
    b.receive(2, collects(2, 2, "d"));
    assert_eq!(b.fire(Timer::Flush), [all(&[0, 2, 3], clock(2, 0, &[2, 0, 2, 0]))]);
}

#[test]
fn clock_goes_to_all_while_others_wait() {
    let mut b = near(1);
    b.receive(0, collects(1, 1, "a"));
    assert_eq!(b.fire(Timer::Flush), [one(0, clock(1, 0, &[1, 0, 0, 0]))]);

    // If only p3 received this clock, p1 would have to wait for two more messages.
    b.receive(2, collects(1, 2, "c"));
    assert_eq!(b.fire(Timer::Flush), [all(&[0, 2, 3], clock(2, 0, &[1, 0, 1, 0]))]);
}

#[test]
fn paused_member_sends_clock_to_all() {
    let config = Config { near: Duration::MAX, unread_bytes_max: 10, ..config(1) };
    let mut b = Driver::with(config, 4);
    b.receive(0, collects(1, 1, "a"));
    b.fire(Timer::Flush);
    b.receive(0, clocks(1, &[1, 0, 0, 0], &[1, 1, 1, 1]));

    b.receive(0, collects(2, 2, "b"));
    assert_eq!(b.fire(Timer::Flush), [all(&[0, 2, 3], clock(2, 0, &[1, 0, 0, 0]))]);
}

#[test]
fn concurrent_senders_do_not_collect() {
    let mut a = sender();
    a.receive(2, data(1, 2, "c"));
    assert_eq!(a.send(2, "b"), [all(&[1, 2, 3], data(2, 3, "b"))]);
}

#[test]
fn distant_or_durable_members_prevent_collecting() {
    let accepting = clock(1, 0, &[1, 0, 0, 0]);
    let declining = plain_clock(1, 0, &[1, 0, 0, 0]);

    for (mut a, clock_of_p3) in [(Driver::new(0, 4), accepting.clone()), (near(0), declining)] {
        a.send(1, "a");
        a.pass(Duration::from_millis(1));
        a.receive(1, accepting.clone());
        a.receive(2, clock_of_p3);
        a.receive(3, accepting.clone());

        assert_eq!(a.send(2, "b")[0], all(&[1, 2, 3], data(2, 2, "b")));
    }
}

#[test]
fn large_views_allow_longer_round_trips() {
    let collects_after = |members: usize, round_trip_ms| {
        let mut a = Driver::with(Config { near: Duration::from_millis(1), ..config(0) }, members);
        a.send(1, "a");
        a.pass(Duration::from_millis(round_trip_ms));
        let received: Vec<u64> = (0..members).map(|sender| u64::from(sender == 0)).collect();
        for member in 1..members {
            a.receive(member, clock(1, 0, &received));
        }

        let others: Vec<usize> = (1..members).collect();
        a.send(2, "b")[0] == all(&others, collects(2, 2, "b"))
    };

    assert!(collects_after(33, 7));
    assert!(!collects_after(33, 8));
    assert!(!collects_after(8, 1));
}

#[test]
fn invalid_collected_clocks_are_ignored() {
    let mut b = near(1);
    b.receive(0, collects(1, 1, "a"));

    let wrong = [
        clocks(1, &[1, 0, 0], &[1, 1, 1, 1]),
        clocks(1, &[1, 0, 0, 0], &[1, 1, 1]),
        clocks(1, &[1, 0, 0, 0], &[1, 1, 2, 1]),
        clocks(1, &[1, 1, 0, 0], &[1, 1, 1, 1]),
        clocks(1 << 50, &[1, 0, 0, 0], &[1, 1, 1, 1]),
    ];
    for (number, body) in (1..).zip(wrong) {
        assert_eq!(b.receive(0, body), []);
        assert_eq!(b.status().ignored, number);
    }
}
