//! From view to view: exact effects.

use super::*;

/// A wedged member cancels its timers (V2).
const WEDGED: [Out; 3] = [
    Effect::CancelTimer(Timer::Flush),
    Effect::CancelTimer(Timer::Heartbeat),
    Effect::CancelTimer(Timer::Want),
];

/// p2 of three members. It has sent one message and received one from p1. Neither is deliverable.
fn active() -> Driver {
    let mut b = Driver::new(1, 3);
    b.send(1, "b1");
    b.receive(0, data(1, 5, "a1"));
    b
}

fn wedged() -> Driver {
    let mut b = active();
    b.command(Command::Wedge);
    b
}

/// The cut of view 1. It has two more messages, which only p3 has received or sent.
fn ending() -> Cut {
    cut(&[2, 1, 1], 9)
}

#[test]
fn wedged_member_does_nothing() {
    let mut b = active();
    assert_eq!(b.machine.report(), None);
    assert_eq!(b.command(Command::Wedge), WEDGED);
    assert_eq!(b.command(Command::Wedge), []);

    let before = b.machine.clone();
    let late = [data(2, 6, "a2"), clock(9, 2, &[2, 1, 0]), Body::Want { from: 1, to: 1 }];
    for body in late {
        assert_eq!(b.receive(0, body), []);
    }
    assert_eq!(b.receive(2, clock(9, 0, &[1, 1, 0])), [], "it would be deliverable");
    for timer in [Timer::Flush, Timer::Heartbeat, Timer::Want, Timer::Fetch] {
        assert_eq!(b.fire(timer), []);
    }
    assert_eq!(b.handle(Input::LinkUp(id(0))), []);

    assert_eq!(b.machine, before);
    assert_eq!(b.machine.report(), Some(report(&[1, 1, 0], 5)));
    assert_eq!(b.status().ignored, 0);
}

#[test]
fn one_send_waits_for_the_next_view() {
    let mut b = wedged();
    assert!(b.machine.accepts_sends());
    assert_eq!(b.send(2, "b2"), []);

    assert!(!b.machine.accepts_sends());
    assert_eq!(b.send(3, "b3"), [refused(3, Refusal::WindowFull)]);
}

#[test]
fn fetched_messages_do_not_change_report() {
    let mut b = wedged();
    let ask = one(2, fetch(0, 2, 2));
    let gathering = b.gather(&ending(), &[holder(2, &[2, 1, 1])]);
    assert_eq!(gathering, [ask.clone(), FETCH_TIMER]);
    assert_eq!(b.status().waiting_for, Some((id(2), Time::ZERO)));
    assert_eq!(b.fire(Timer::Fetch), [FETCH_TIMER, ask]);

    assert_eq!(b.receive(2, fetched(0, 2, 6, "a2")), [one(2, fetch(2, 1, 1))]);
    assert_eq!(b.receive(2, fetched(2, 1, 9, "c1")), GATHERED);
    assert_eq!(b.receive(2, fetched(2, 1, 9, "c1")), []);
    assert_eq!(b.machine.report(), Some(report(&[1, 1, 0], 5)), "the same for every ballot (V2)");
    assert_eq!(b.fire(Timer::Fetch), []);

    // It supplies fetched messages to others.
    let both = [one(0, fetched(0, 1, 5, "a1")), one(0, fetched(0, 2, 6, "a2"))];
    assert_eq!(b.receive(0, fetch(0, 1, 9)), both);
}

#[test]
fn holders_take_turns_without_progress() {
    let mut b = wedged();
    b.gather(&ending(), &[holder(0, &[2, 1, 0]), holder(1, &[9, 9, 9]), holder(2, &[2, 1, 1])]);
    assert_eq!(b.fire(Timer::Fetch), [FETCH_TIMER, one(2, fetch(0, 2, 2))]);

    b.receive(2, fetched(0, 2, 6, "a2"));
    // Only p3 has the next message.
    assert_eq!(b.fire(Timer::Fetch), [FETCH_TIMER, one(2, fetch(2, 1, 1))]);
    assert_eq!(b.fire(Timer::Fetch), [FETCH_TIMER, one(2, fetch(2, 1, 1))]);
}

#[test]
fn holder_keeps_its_turn_while_fragments_arrive() {
    let message_bytes_max = 200 << 10;
    let fragment_bytes = 100 << 10;
    let mut b = Driver::with(Config { message_bytes_max, fragment_bytes, ..config(1) }, 3);
    b.gather(&cut(&[1, 0, 0], 0), &[holder(0, &[1, 0, 0]), holder(2, &[1, 0, 0])]);

    let payload = vec![7; fragment_bytes].into();
    b.receive(0, Body::Fetched { sender: 0, sequence: 1, time: 1, index: 0, count: 2, payload });
    assert_eq!(b.fire(Timer::Fetch), [FETCH_TIMER, one(0, fetch(0, 1, 1))]);

    b.pass(Duration::from_secs(2));
    assert_eq!(b.fire(Timer::Fetch), [FETCH_TIMER, one(2, fetch(0, 1, 1))]);
}

#[test]
fn cut_is_fetched_in_parts() {
    let mut b = Driver::new(1, 2);
    b.command(Command::Wedge);
    let gathering = b.gather(&cut(&[600, 0], 0), &[holder(0, &[600, 0])]);
    assert_eq!(gathering[0], one(0, fetch(0, 1, 256)));

    for sequence in 1..256 {
        assert_eq!(b.receive(0, fetched(0, sequence, sequence, "x")), []);
    }
    assert_eq!(b.receive(0, fetched(0, 256, 256, "x")), [one(0, fetch(0, 257, 512))]);

    // One message is lost. After the time-out it is requested, with those that follow.
    b.receive(0, fetched(0, 258, 258, "x"));
    assert_eq!(b.receive(0, fetched(0, 257, 257, "x")), []);
    assert_eq!(b.fire(Timer::Fetch), [FETCH_TIMER, one(0, fetch(0, 259, 514))]);
}

#[test]
fn full_answer_leads_to_next_request() {
    let large = |position| Config {
        message_bytes_max: 200 << 10,
        fragment_bytes: 100 << 10,
        unstable_bytes_max: 4 << 20,
        unread_bytes_max: 4 << 20,
        ..config(position)
    };
    let mut a = Driver::with(large(0), 2);
    let mut b = Driver::with(large(1), 2);

    for ticket in 1..=3 {
        a.send(ticket, vec![7; 150 << 10]);
    }
    b.command(Command::Wedge);
    b.gather(&cut(&[3, 0], 0), &[holder(0, &[3, 0])]);

    let answer = bodies(&a.receive(1, fetch(0, 1, 3)));
    let [first, second] = answer.try_into().expect("one message in two fragments");
    assert_eq!(b.receive(0, first), []);
    assert_eq!(b.receive(0, second), [one(0, fetch(0, 2, 3))]);
}

#[test]
fn next_view_begins_at_the_cut() {
    // A view ends even if the application does not read (T7).
    let mut b = Driver::with(Config { unread_bytes_max: 0, ..config(1) }, 3);
    b.send(1, "b1");
    b.receive(0, data(1, 5, "a1"));

    b.command(Command::Wedge);
    b.send(2, "b2");
    b.gather(&ending(), &[holder(2, &[2, 1, 1])]);
    b.receive(2, fetched(0, 2, 6, "a2"));
    b.receive(2, fetched(2, 1, 6, "c1"));

    let rest = [
        delivered(1, 1, 1, 1, "b1"),
        sent(1, 1),
        delivered(2, 5, 0, 1, "a1"),
        delivered(3, 6, 0, 2, "a2"),
        delivered(4, 6, 2, 1, "c1"),
        Effect::CancelTimer(Timer::Fetch),
    ];
    assert_eq!(b.close(&ending()), rest);
    assert_eq!(b.machine.report(), None);

    let parked = all_in(2, &[0, 2], data(2, 10, "b2"));
    assert_eq!(b.install(view(2, 3), &ending()), [parked, BEAT_TIMER], "later than the cut (T6)");
    assert_eq!(b.status().clocks, [(id(0), 9), (id(1), 10), (id(2), 9)]);

    // Messages of the old view are dropped. New ones continue the sequences.
    assert_eq!(b.receive(0, data(3, 20, "old")), []);
    assert_eq!(b.receive_in(2, 0, data(3, 11, "a3")), [FLUSH]);
    assert_eq!(b.status().queue.len(), 2);

    // Other members can still fetch messages of the old view.
    assert_eq!(b.receive_in(1, 0, fetch(2, 1, 1)), [one(0, fetched(2, 1, 6, "c1"))]);
    assert_eq!(b.receive_in(1, 0, fetch(1, 1, 1)), [one(0, fetched(1, 1, 1, "b1"))]);
}

#[test]
fn messages_beyond_the_cut_are_dropped() {
    let mut b = wedged();
    b.gather(&ending(), &[holder(2, &[2, 1, 1])]);
    b.receive(2, fetched(0, 2, 6, "a2"));
    b.receive(2, fetched(2, 1, 9, "c1"));

    let smaller = Cut { begins: vec![1, 1], ..cut(&[1, 1, 0], 5) };
    assert_eq!(b.gather(&smaller, &[]), GATHERED);
    let close = b.close(&smaller);
    assert_eq!(close[..3], [delivered(1, 1, 1, 1, "b1"), sent(1, 1), delivered(2, 5, 0, 1, "a1")]);

    assert_eq!(b.install(view(2, 2), &smaller), []);
    assert_eq!(b.receive_in(2, 0, data(2, 7, "a2")), [FLUSH, delivered(3, 7, 0, 2, "a2")]);
}

#[test]
fn stable_messages_are_not_kept() {
    let mut b = wedged();
    let cut = Cut { stable: vec![1, 0, 0], ..cut(&[1, 1, 0], 5) };
    b.close(&cut);

    assert_eq!(b.receive(0, fetch(0, 1, 1)), []);
    assert_eq!(b.receive(0, fetch(1, 1, 1)), [one(0, fetched(1, 1, 1, "b1"))]);
    assert_eq!(b.receive(5, fetch(1, 1, 1)), [], "not a member");
}

#[test]
fn delivered_messages_are_kept_for_others() {
    let mut b = Driver::new(1, 3);
    b.receive(0, data(1, 1, "a1"));
    assert_eq!(b.receive(2, clock(1, 0, &[0, 0, 0])), [delivered(1, 1, 0, 1, "a1")]);
    b.fire(Timer::Flush);

    // If p1 fails now, p3 can fetch it here.
    assert_eq!(b.receive(2, fetch(0, 1, 1)), [one(2, fetched(0, 1, 1, "a1"))]);

    b.receive(2, clock(1, 0, &[1, 0, 0]));
    b.fire(Timer::Heartbeat);
    assert_eq!(b.receive(2, fetch(0, 1, 1)), []);
}

#[test]
fn kept_messages_are_limited() {
    let mut b = Driver::with(Config { unstable_bytes_max: 30, ..config(1) }, 3);
    for sequence in 1..=9 {
        b.receive(0, data(sequence, sequence, "0123456789"));
        b.receive(2, clock(sequence, 0, &[0, 0, 0]));
        b.fire(Timer::Flush);
    }
    assert_eq!(b.status().position, 9);

    // A window has room for three messages, so all members must have older ones.
    let kept = b.receive(2, fetch(0, 1, 9));
    let last = (7..=9).map(|sequence| one(2, fetched(0, sequence, sequence, "0123456789")));
    assert_eq!(kept, last.collect::<Vec<_>>());
}

#[test]
fn messages_outside_cut_keep_sequence() {
    let mut b = Driver::new(1, 3);
    b.send(1, "b1");
    b.send(2, "b2");
    b.send(3, "b3");
    b.command(Command::Wedge);
    b.send(4, "b4");

    let cut = Cut { begins: vec![0, 1], ..cut(&[0, 1, 0], 7) };
    assert_eq!(b.close(&cut)[..2], [delivered(1, 1, 1, 1, "b1"), sent(1, 1)]);

    let installed = b.install(view(2, 2), &cut);
    let again = [data(2, 8, "b2"), data(3, 9, "b3"), data(4, 10, "b4")];
    assert_eq!(installed[..3], again.map(|body| all_in(2, &[0], body)), "T10");
    assert_eq!(installed[3..], [BEAT_TIMER]);

    let effects = b.receive_in(2, 0, clock(10, 0, &[0, 4]));
    assert_eq!(effects[..2], [delivered(2, 8, 1, 2, "b2"), sent(2, 2)]);
    assert_eq!(effects[4..], [delivered(4, 10, 1, 4, "b4"), sent(4, 4)]);
}

#[test]
fn leaving_completes_in_the_next_view() {
    let mut b = active();
    assert_eq!(b.command(Command::Leave), []);
    b.command(Command::Wedge);
    assert_eq!(b.send(2, "b2"), [refused(2, Refusal::Leaving)]);

    let cut = cut(&[1, 1, 0], 5);
    assert_eq!(b.close(&cut)[..2], [delivered(1, 1, 1, 1, "b1"), sent(1, 1)]);
    assert_eq!(b.install(view(2, 3), &cut), [DRAINED]);
    assert_eq!(b.receive_in(2, 0, data(2, 6, "a2")), [FLUSH, BEAT_TIMER], "still a member");
}

#[test]
#[should_panic = "the cut is gathered"]
fn view_is_not_closed_with_missing_messages() {
    let mut b = wedged();
    b.close(&ending());
}

#[test]
fn clocks_and_receipts_begin_at_the_cut() {
    let mut b = wedged();
    let cut = Cut { stable: vec![1, 1, 0], begins: vec![1, 1], ..cut(&[1, 1, 0], 5) };
    b.close(&cut);
    b.install(view(2, 2), &cut);

    // Before this message, the clock of p1 was that of the cut.
    b.receive_in(2, 0, data(2, 6, "a2"));
    assert_eq!(b.fire(Timer::Flush), [all_in(2, &[0], clock(6, 1, &[2, 1]))]);
    assert_eq!(b.status().position, 3);

    b.send(2, "b2");
    assert_eq!(b.receive_in(2, 0, clock(7, 2, &[2, 1])), [], "p1 has not received it");
    let now = [delivered(4, 7, 1, 2, "b2"), sent(2, 4)];
    assert_eq!(b.receive_in(2, 0, clock(7, 2, &[2, 2])), now);
}

/// A restarted member does not fetch messages that all members have (V6).
#[test]
fn restarted_member_keeps_sequences() {
    let mut b = Driver::outside(config(1));
    b.command(Command::Restore { view: view(1, 3), cut: Cut::bootstrap(3) });

    let cut = Cut { ends: vec![3, 0, 0], stable: vec![2, 0, 0], position: 3, ..ending() };
    b.gather(&cut, &[holder(2, &[3, 0, 0])]);
    b.receive(2, fetched(0, 3, 9, "a3"));

    b.command(Command::Out);
    assert_eq!(b.receive(2, fetch(0, 1, 3)), [one(2, fetched(0, 3, 9, "a3"))]);
}

#[test]
fn unavailable_messages_are_reported() {
    let mut b = wedged();
    b.gather(&ending(), &[holder(0, &[2, 1, 0]), holder(2, &[2, 1, 1])]);

    let unavailable = Effect::Emit(Event::Lacking);
    for _ in 0..2 * 16 {
        b.pass(REPEAT);
        assert!(!b.fire(Timer::Fetch).contains(&unavailable));
    }

    b.pass(REPEAT);
    assert!(b.fire(Timer::Fetch).contains(&unavailable));

    b.receive(2, fetched(0, 2, 6, "a2"));
    assert!(!b.fire(Timer::Fetch).contains(&unavailable), "a message has arrived");
}

/// After a broken link, the holder sends a large message again from its first fragment.
#[test]
fn repeated_fragments_count_as_answers() {
    let mut b = wedged();
    b.gather(&ending(), &[holder(2, &[2, 1, 1])]);

    for _ in 0..3 * 16 {
        let payload = "a".into();
        b.receive(
            2,
            Body::Fetched { sender: 0, sequence: 2, time: 6, index: 0, count: 2, payload },
        );
        b.pass(REPEAT);
        assert!(!b.fire(Timer::Fetch).contains(&Effect::Emit(Event::Lacking)));
    }
}

/// The holder has dropped the first missing message, and answers each request with the second one.
#[test]
fn repeated_answers_do_not_hide_unavailable_messages() {
    let mut b = wedged();
    b.gather(&Cut { ends: vec![3, 1, 0], ..ending() }, &[holder(2, &[3, 1, 0])]);

    for round in 1..=17 {
        b.receive(2, fetched(0, 3, 9, "a3"));
        b.pass(REPEAT);
        let is_reported = b.fire(Timer::Fetch).contains(&Effect::Emit(Event::Lacking));
        assert_eq!(is_reported, round == 17, "round {round}");
    }
}

#[test]
fn withheld_send_has_no_result_outside_of_the_view() {
    let mut a = Driver::new(0, 2);
    a.machine.membership.as_mut().unwrap().order.unanswered = Some(vec![(7, 1)]);

    let effects = a.command(Command::Out);
    assert!(effects.contains(&refused(7, Refusal::Unknown)) && !effects.contains(&sent(7, 1)));
}
