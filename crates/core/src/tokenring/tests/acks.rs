//! Acknowledgements: when they are sent, effect by effect.

use super::*;

const REPEAT: Duration = Duration::from_millis(100);
const DELAY: Duration = Duration::from_millis(25);

/// Returns member 1 of three, which has the token of lock "a" and has acknowledged it.
fn with_token() -> Single {
    let mut node = Single::leased(1);
    node.receive(0, unwanted(1, "a"));
    node.fire(Timer::Acknowledge);
    node
}

fn pass(number: u64, lock: &str, wanted: [u64; 3], served: [u64; 3]) -> Body {
    let token = Token {
        sequence: 7,
        wanted: wanted.into(),
        served: served.into(),
        kind: Kind::Plain,
        ..Token::new(3, 0, false)
    };
    Body::Pass { number, lock: name(lock), token }
}

fn unwanted(number: u64, lock: &str) -> Body {
    pass(number, lock, [0; 3], [0; 3])
}

fn request(requester: u16, number: u64) -> Body {
    Body::Request { lock: name("a"), requester, number, hops: 1 }
}

fn ack(to: usize, up_to: u64) -> Out {
    send(to, Body::PassAck(Received { up_to, also: vec![] }))
}

fn recorded(to: usize, number: u64) -> Out {
    send(to, Body::Recorded { lock: name("a"), number })
}

#[test]
fn acknowledgements_are_cumulative() {
    let mut node = Single::leased(1);
    assert_eq!(node.receive(0, unwanted(1, "a")), [timer(Timer::Acknowledge, DELAY)]);
    assert_eq!(node.receive(0, unwanted(2, "b")), []);
    assert_eq!(node.receive(2, unwanted(1, "c")), []);
    assert_eq!(node.fire(Timer::Acknowledge), [ack(0, 2), ack(2, 1)]);

    // Nothing is left to acknowledge. The next acknowledgement is delayed again.
    assert_eq!(node.fire(Timer::Acknowledge), []);
    assert_eq!(node.receive(0, unwanted(3, "d")), [timer(Timer::Acknowledge, DELAY)]);
}

#[test]
fn repeated_pass_is_acknowledged_at_once() {
    let mut node = with_token();
    assert_eq!(node.receive(0, unwanted(1, "a")), [timer(Timer::Acknowledge, Duration::ZERO)]);
    assert_eq!(node.fire(Timer::Acknowledge), [ack(0, 1)]);
}

#[test]
fn every_256th_pass_is_acknowledged_at_once() {
    let mut node = Single::leased(1);
    for number in 1..=255 {
        let effects = node.receive(0, unwanted(number, &format!("l{number}")));
        assert!(number == 1 || effects.is_empty(), "{number}: {effects:?}");
    }

    assert_eq!(node.receive(0, unwanted(256, "a")), [timer(Timer::Acknowledge, Duration::ZERO)]);
    assert_eq!(node.fire(Timer::Acknowledge), [ack(0, 256)]);
}

#[test]
fn returning_token_acknowledges_one_pass() {
    let mut node = Single::leased(1);
    let acknowledge = timer(Timer::Acknowledge, DELAY);
    let repeat = timer(Timer::Repeat, REPEAT);

    // Member 2 wants both tokens.
    let wanted = |number, lock| pass(number, lock, [0, 0, 1], [0; 3]);
    let effects = node.receive(0, wanted(1, "a"));
    assert_eq!(effects, [acknowledge, send(2, wanted(1, "a")), repeat]);
    assert_eq!(node.receive(0, wanted(2, "b")), [send(2, wanted(2, "b"))]);
    assert_eq!(node.machine.status().unacknowledged, 2);

    node.receive(2, pass(1, "b", [0, 0, 1], [0, 0, 1]));
    assert_eq!(node.machine.status().unacknowledged, 1);

    // The other pass has to be acknowledged.
    node.receive(2, Body::PassAck(Received { up_to: 0, also: vec![2] }));
    assert_eq!(node.machine.status().unacknowledged, 1);
    node.receive(2, Body::PassAck(Received { up_to: 2, also: vec![] }));
    assert_eq!(node.machine.status().unacknowledged, 0);
}

#[test]
fn waiting_request_is_confirmed_once() {
    let mut node = with_token();
    node.lock(1, Wait::Queue);

    assert_eq!(node.receive(2, request(2, 3)), [timer(Timer::Acknowledge, DELAY)]);
    assert_eq!(node.receive(2, request(2, 5)), []);
    assert_eq!(node.receive(0, request(0, 1)), []);
    assert_eq!(node.fire(Timer::Acknowledge), [recorded(0, 1), recorded(2, 5)]);
    assert_eq!(node.fire(Timer::Acknowledge), []);

    // A repeated request means that the confirmation was lost.
    assert_eq!(node.receive(2, request(2, 5)), [recorded(2, 5)]);
}

#[test]
fn served_request_is_not_confirmed() {
    let mut node = with_token();
    node.lock(1, Wait::Queue);
    node.receive(2, request(2, 5));

    let token =
        Token { sequence: 8, wanted: vec![0, 0, 5], kind: Kind::Plain, ..Token::new(3, 0, false) };
    let passed = send(2, Body::Pass { number: 1, lock: name("a"), token });
    assert_eq!(node.unlock(1), [released(1, 8), passed, timer(Timer::Repeat, REPEAT)]);
    assert_eq!(node.fire(Timer::Acknowledge), []);

    // A late copy of the request follows the token.
    let forwarded = Body::Request { lock: name("a"), requester: 2, number: 5, hops: 2 };
    assert_eq!(node.receive(2, request(2, 5)), [send(2, forwarded)]);
}

/// The acknowledgement of a pass is lost. After the repetition, no more messages are sent.
#[test]
fn lost_acknowledgement_is_repeated() {
    let mut net = Stepper::new(2, Mode::Rest);
    net.input(1, lock(&lock_with_home(2, 0), 1));
    net.deliver_except(|body| matches!(body, Body::PassAck(_)));

    let before = net.sent;
    net.tick(100);
    assert_eq!(net.sent, before + 2, "the pass and its acknowledgement");
}
