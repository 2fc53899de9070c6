//! Lost messages: exact effects.

use super::*;

#[test]
fn gap_is_requested_and_filled() {
    let mut a = Driver::new(0, 3);
    let mut b = Driver::new(1, 3);
    a.send(1, "x");
    a.send(2, "y");
    a.send(3, "z");

    assert_eq!(b.receive(0, data(3, 3, "z")), [FLUSH, BEAT_TIMER]);
    let ask = Body::Want { from: 1, to: 2 };
    let asked = [Effect::SetTimer { timer: Timer::Want, after: REPEAT }, one(0, ask.clone())];
    assert_eq!(b.fire(Timer::Flush), asked, "no clock is owed");

    // It is not requested again in the same interval.
    b.receive(0, data(3, 3, "z"));
    assert_eq!(b.fire(Timer::Flush), []);

    let answer = [one(1, data(1, 1, "x")), one(1, data(2, 2, "y")), FLUSH];
    assert_eq!(a.receive(1, ask.clone()), answer);
    assert_eq!(a.fire(Timer::Flush), [one(1, clock(3, 3, &[3, 0, 0]))]);
    assert_eq!(b.fire(Timer::Want), asked);

    b.receive(0, data(1, 1, "x"));
    b.receive(0, data(2, 2, "y"));
    assert_eq!(b.fire(Timer::Flush), [all(&[0, 2], clock(3, 0, &[3, 0, 0]))]);
    assert_eq!(b.fire(Timer::Want), [], "nothing is missing");
    assert_eq!(a.status().resent, 2);
}

#[test]
fn missing_tail_is_not_requested() {
    let mut b = Driver::new(1, 3);
    // Clocks may overtake messages, which are probably still on their way.
    assert_eq!(b.receive(0, clock(2, 2, &[2, 0, 0])), [BEAT_TIMER]);
    b.receive(0, data(1, 1, "x"));
    assert_eq!(b.fire(Timer::Flush), [all(&[0, 2], clock(2, 0, &[1, 0, 0]))]);

    // The clock shows which messages are missing.
    b.pass(HEARTBEAT);
    let repeated = all(&[0, 2], clock(2, 0, &[1, 0, 0]));
    let poll = one(2, Body::Want { from: 1, to: 0 });
    assert_eq!(b.fire(Timer::Heartbeat), [repeated, poll, BEAT_TIMER]);
}

#[test]
fn fragments_are_reassembled() {
    let mut a = Driver::with(Config { fragment_bytes: 2, ..config(0) }, 3);
    let sent = a.send(1, "abcde");
    for (index, part) in (0..).zip(["ab", "cd", "e"]) {
        assert_eq!(sent[index as usize], all(&[1, 2], fragment(1, 1, index, 3, part)));
    }

    let mut b = Driver::new(1, 3);
    b.receive(2, clock(9, 0, &[0, 0, 0]));
    assert_eq!(b.receive(0, fragment(1, 1, 2, 3, "e")), [BEAT_TIMER]);
    b.receive(0, fragment(1, 1, 0, 3, "ab"));
    b.receive(0, fragment(1, 1, 0, 3, "ab"));

    // T5: a later message has to wait, although it is complete.
    b.receive(0, data(2, 2, "f"));
    assert!(b.status().queue.is_empty());

    let both = [delivered(1, 1, 0, 1, "abcde"), delivered(2, 2, 0, 2, "f")];
    assert_eq!(b.receive(0, fragment(1, 1, 1, 3, "cd")), both);
    assert_eq!(b.fire(Timer::Flush), [all(&[0, 2], clock(9, 0, &[2, 0, 0]))]);
}

#[test]
fn inconsistent_fragments_are_ignored() {
    let mut b = Driver::with(Config { message_bytes_max: 4, fragment_bytes: 1, ..config(1) }, 3);
    b.receive(0, fragment(1, 1, 0, 2, "abc"));

    let wrong = [fragment(1, 2, 1, 2, "d"), fragment(1, 1, 1, 3, "d"), fragment(1, 1, 1, 2, "de")];
    for body in wrong {
        b.receive(0, body);
    }
    assert_eq!(b.status().ignored, 3);

    // The right fragment still completes the message.
    b.receive(0, fragment(1, 1, 1, 2, "d"));
    assert_eq!(b.status().queue.len(), 1);
}

#[test]
fn buffered_messages_are_limited() {
    let mut b =
        Driver::with(Config { message_bytes_max: 10, unstable_bytes_max: 30, ..config(1) }, 3);
    b.receive(0, data(2, 2, "12345678"));
    b.receive(0, data(3, 3, "12345678"));

    assert_eq!(b.receive(0, data(1, 1, "12345678")), []);
    assert_eq!(b.status().queue.len(), 2, "the third message did not fit into the buffer");

    b.receive(0, data(3, 3, "12345678"));
    assert_eq!(b.status().queue.len(), 3);
    assert_eq!(b.status().ignored, 0);
}

#[test]
fn fragment_tables_are_limited() {
    let mut b = Driver::new(1, 3); // A buffer of 1000 bytes.
    for sequence in 2..50 {
        b.receive(0, fragment(sequence, sequence, 0, 10, "x"));
    }

    // Each table has nine more entries of 32 bytes, so the buffer has room for three.
    for sequence in 2..50 {
        for index in 1..10 {
            b.receive(0, fragment(sequence, sequence, index, 10, "x"));
        }
    }

    b.receive(0, data(1, 1, "x"));
    assert_eq!(b.status().queue.len(), 4);
}

#[test]
fn resends_back_off() {
    let mut a = Driver::new(0, 3);
    a.send(1, "x");
    a.receive(1, clock(1, 0, &[1, 0, 0]));

    a.pass(HEARTBEAT);
    let repeated = all(&[1, 2], clock(1, 1, &[1, 0, 0]));
    let poll = one(2, Body::Want { from: 1, to: 0 });
    // The clock is repeated, and that of p3 is requested.
    assert_eq!(a.fire(Timer::Heartbeat), [repeated.clone(), poll.clone(), BEAT_TIMER]);

    let mut resent = vec![];
    for _ in 0..40 {
        a.pass(HEARTBEAT);
        let mut effects = a.fire(Timer::Heartbeat);
        resent.push(effects.contains(&one(2, data(1, 1, "x"))));
        effects.retain(|effect| *effect != one(2, data(1, 1, "x")));
        assert_eq!(effects, [repeated.clone(), poll.clone(), BEAT_TIMER]);
    }
    let times: Vec<_> = (0..40).filter(|beat| resent[*beat]).collect();
    assert_eq!(times, [0, 2, 6, 14, 30]);

    a.receive(2, clock(1, 0, &[1, 0, 0]));
    assert_eq!(a.fire(Timer::Heartbeat), []);
}

#[test]
fn duplicate_is_answered_with_clock() {
    let mut b = Driver::new(1, 3);
    b.receive(0, data(1, 1, "x"));
    b.receive(2, clock(1, 0, &[1, 0, 0]));
    b.fire(Timer::Flush);

    // p1 has not received the clock.
    assert_eq!(b.receive(0, data(1, 1, "x")), [FLUSH]);
    assert_eq!(b.fire(Timer::Flush), [one(0, clock(1, 0, &[1, 0, 0]))]);

    assert_eq!(b.receive(0, Body::Want { from: 1, to: 0 }), [FLUSH]);
    assert_eq!(b.fire(Timer::Flush), [one(0, clock(1, 0, &[1, 0, 0]))]);
}

/// The sequences of the messages in these effects.
fn sequences(effects: &[Out]) -> Vec<u64> {
    let sequence =
        |body| if let Body::Data { sequence, .. } = body { Some(sequence) } else { None };
    bodies(effects).into_iter().filter_map(sequence).collect()
}

/// A member of two that has sent this many messages.
fn sender(messages: u64) -> Driver {
    let large = Config { unstable_bytes_max: 1 << 20, unread_bytes_max: 1 << 20, ..config(0) };
    let mut a = Driver::with(large, 2);
    a.send_all(1..=messages);
    a
}

#[test]
fn new_link_resends_in_parts() {
    let mut a = sender(600);
    let effects = a.handle(Input::LinkUp(id(1)));
    assert_eq!(sequences(&effects), (1..=256).collect::<Vec<_>>());
    assert_eq!(effects.last(), Some(&one(1, clock(600, 600, &[600, 0]))));

    // A request for messages on their way is not answered twice.
    assert_eq!(sequences(&a.receive(1, Body::Want { from: 1, to: 600 })), []);

    assert_eq!(sequences(&a.receive(1, clock(200, 0, &[200, 0]))), []);
    let next = a.receive(1, clock(256, 0, &[256, 0]));
    assert_eq!(sequences(&next), (257..=512).collect::<Vec<_>>());
    let next = a.receive(1, clock(512, 0, &[512, 0]));
    assert_eq!(sequences(&next), (513..=600).collect::<Vec<_>>());

    assert_eq!(sequences(&a.receive(1, clock(600, 0, &[600, 0]))), []);
    assert_eq!(a.status().position, 600);
}

#[test]
fn resends_start_with_oldest_message() {
    let mut a = sender(10);
    a.receive(1, clock(10, 0, &[2, 0]));

    a.pass(REPEAT);
    assert_eq!(sequences(&a.fire(Timer::Heartbeat)), [3]);
    assert_eq!(sequences(&a.fire(Timer::Heartbeat)), []);

    // This message was missing, so more follow.
    assert_eq!(sequences(&a.receive(1, clock(10, 0, &[3, 0]))), [4, 5]);
    assert_eq!(sequences(&a.receive(1, clock(10, 0, &[4, 0]))), [], "message 5 is on its way");
    assert_eq!(sequences(&a.receive(1, clock(10, 0, &[5, 0]))), [6, 7, 8, 9]);
    assert_eq!(sequences(&a.receive(1, clock(10, 0, &[9, 0]))), [10]);
}

#[test]
fn late_messages_are_not_resent() {
    let mut a = sender(10);
    a.pass(REPEAT);
    assert_eq!(sequences(&a.fire(Timer::Heartbeat)), [1]);

    assert_eq!(sequences(&a.receive(1, clock(10, 0, &[4, 0]))), []);
    assert_eq!(sequences(&a.receive(1, clock(10, 0, &[5, 0]))), []);

    a.pass(REPEAT);
    assert_eq!(sequences(&a.fire(Timer::Heartbeat)), [], "the time-out has adapted");
}

#[test]
fn request_is_answered_during_resend() {
    let mut a = sender(10);
    a.pass(REPEAT);
    assert_eq!(sequences(&a.fire(Timer::Heartbeat)), [1]);
    assert_eq!(sequences(&a.receive(1, Body::Want { from: 1, to: 4 })), [1, 2, 3, 4]);
}

#[test]
fn slow_acknowledgements_cause_few_resends() {
    let mut a = sender(0);
    // One message every 10 ms, acknowledged in batches after 400 to 800 ms.
    for tick in 1..=1000 {
        a.pass(Duration::from_millis(10));
        a.send(tick, "x");
        if tick % 5 == 0 {
            a.fire(Timer::Heartbeat);
        }
        if tick % 40 == 0 {
            let received = tick - 40;
            a.receive(1, clock(received, 0, &[received, 0]));
        }
    }

    let resent = a.status().resent;
    assert!(resent <= 10, "{resent} of 1000 messages were sent again");
}
