//! The states of a peer over time, and its round trip.

use super::*;
use crate::protocol::Effect;
use crate::testing::{Driver, messages, seconds};
use core::ops::RangeInclusive;

const PEER: NodeId = NodeId::from_raw(7);
const HEARD: InputOf<Detector> = Input::Command(Command::Heard(PEER));

/// Returns a detector whose peer came up at time zero.
fn connected() -> Driver<Detector> {
    let config = Config { heartbeat: Duration::from_secs(1), suspect_min: Duration::from_secs(3) };
    let mut detector = Driver::of(Detector::new(config));

    detector.changes(0, Input::Start(None));
    assert_eq!(detector.changes(0, Input::LinkUp(PEER)), [State::Up]);
    detector
}

impl Driver<Detector> {
    /// Returns the state changes that `input` causes at this second.
    fn changes(&mut self, second: u64, input: InputOf<Detector>) -> Vec<State> {
        self.now = seconds(second);
        let state = |effect| match effect {
            Effect::Emit(Event::Changed { peer: PEER, state }) => Some(state),
            _ => None,
        };
        self.handle(input).into_iter().filter_map(state).collect()
    }

    fn ticks(&mut self, seconds: RangeInclusive<u64>) -> Vec<State> {
        seconds.flat_map(|second| self.changes(second, Input::Timer(Timer::Tick))).collect()
    }
}

#[test]
fn closed_link_is_down() {
    let mut detector = connected();
    assert_eq!(detector.changes(1, Input::LinkDown(PEER)), [State::Down]);
    assert_eq!(detector.changes(2, Input::LinkDown(PEER)), []);
    assert_eq!(detector.changes(2, HEARD), [], "a late message changes nothing");
}

#[test]
fn silent_peer_is_suspect_until_heard() {
    let mut detector = connected();
    assert_eq!(detector.ticks(1..=3), []);
    assert_eq!(detector.ticks(4..=4), [State::Suspect]);
    assert_eq!(detector.changes(5, HEARD), [State::Up]);
}

#[test]
fn timeout_adapts_to_intervals() {
    let mut detector = connected();
    for second in (3..=60).step_by(3) {
        detector.ticks(second - 2..=second);
        detector.changes(second, HEARD);
    }

    // This peer usually sends every three seconds, so four are not suspicious.
    assert_eq!(detector.ticks(61..=64), []);
    assert_eq!(detector.ticks(65..=79), [State::Suspect]);
}

#[test]
fn suspended_node_suspects_nobody() {
    let mut detector = connected();
    detector.ticks(1..=1);
    assert_eq!(detector.ticks(60..=60), []);
    assert_eq!(detector.ticks(61..=69), [State::Suspect]);
}

#[test]
fn goodbye_is_not_a_failure() {
    let mut detector = connected();
    let goodbye = Input::Message { from: PEER, message: Message::Goodbye };

    assert_eq!(detector.changes(1, goodbye), [State::Left]);
    assert_eq!(detector.changes(1, Input::LinkDown(PEER)), []);
    assert_eq!(detector.changes(2, Input::LinkUp(PEER)), [State::Up], "it has restarted");
}

#[test]
#[should_panic(expected = "a peer is up or suspect exactly if it has a link")]
fn peer_that_is_up_without_link_is_detected() {
    let mut detector = connected().machine;
    detector.peer(PEER).has_link = false;

    detector.check_invariants(Some(PEER));
}

/// Two peers with unrelated clocks. Each message takes 30 ms.
#[test]
fn heartbeats_measure_round_trips() {
    let ms = |ms: u64| Time::from_nanos(ms * 1_000_000);
    let mut detectors = [connected(), connected()];
    let clock = [ms(5), ms(u64::from(u32::MAX) / 1000 - 2000)];

    for second in 1..=6 {
        for (node, other, at) in [(0, 1, 1000 * second), (1, 0, 1000 * second + 400)] {
            detectors[node].now = clock[node] + Duration::from_millis(at);
            let (_, message) = messages(detectors[node].fire(Timer::Tick)).next().unwrap();

            detectors[other].now = clock[other] + Duration::from_millis(at + 30);
            detectors[other].handle(Input::Message { from: PEER, message });

            let latency = detectors[other].machine.latency();
            let known = second > 1 || node == 1;
            assert_eq!(latency, known.then_some(Duration::from_millis(30)), "{second}");
        }
    }
}

fn at_ms(ms: u64) -> Time {
    Time::ZERO + Duration::from_millis(ms)
}

impl Driver<Detector> {
    /// Fires the next tick after this delay. Returns whether the node is late then.
    fn tick_after(&mut self, delay_ms: u64) -> bool {
        self.now = self.machine.due + Duration::from_millis(delay_ms);
        self.fire(Timer::Tick);
        self.machine.is_late(&[], self.now)
    }
}

#[test]
fn third_delayed_tick_makes_a_node_late_for_a_while() {
    let mut detector = connected();
    let verdicts = [20, 900, 21, 0, 21].map(|delay| detector.tick_after(delay));
    assert_eq!(verdicts, [false, false, false, false, true]);

    let still_late = (0..20).filter(|_| detector.tick_after(0)).count();
    assert_eq!(still_late, 12, "until the first delay is 16 ticks ago");
}

#[test]
fn only_varied_ticks_show_a_quota_that_divides_the_heartbeat() {
    for varies in [false, true] {
        let mut detector = connected();
        detector.machine.vary_ticks(varies);

        // The process runs for the first 20 ms of every 100 ms.
        for _ in 0..16 {
            let phase = detector.machine.due.as_nanos() / 1_000_000 % 100;
            detector.tick_after(if phase < 20 { 0 } else { 100 - phase });
            assert!(detector.machine.due <= detector.now + Duration::from_secs(1));
        }
        assert_eq!(detector.machine.is_late(&[], detector.now), varies);
    }
}

#[test]
fn quota_of_any_period_makes_a_node_late() {
    for period in (100..=1500).step_by(10) {
        let mut detector = connected();
        detector.machine.vary_ticks(true);

        // The process runs for the first fifth of each period. The first tick falls into a stall.
        let mut tick = || {
            let since_first = detector.machine.due.as_nanos() / 1_000_000 - 1000;
            let phase = (since_first + period / 2) % period;
            detector.tick_after(if phase < period / 5 { 0 } else { period - phase })
        };
        let verdicts: Vec<bool> = (0..60).map(|_| tick()).collect();
        let missed = verdicts[16..].iter().filter(|is_late| !**is_late).count();
        assert!(missed <= 15, "{missed} ticks have missed a period of {period} ms");
    }
}

#[test]
fn delays_on_most_links_make_a_node_late() {
    let others = [7, 8, 9, 10].map(NodeId::from_raw);
    let mut detector = connected();
    let mut answer = |from: NodeId, arrives_ms: u64, trip_ms: u32| {
        detector.now = at_ms(arrives_ms);
        let answers = micros(detector.now) - 1000 * trip_ms;
        let message = Message::Heartbeat(Beat { sent: 1, answers, kept: 0 });

        detector.handle(Input::Command(Command::Heard(from)));
        detector.handle(Input::Message { from, message });
        [&others[..1], &others[..2], &others].map(|it| detector.machine.is_late(it, detector.now))
    };

    // A long round trip is no delay, and neither are 100 ms on top of it.
    for peer in others {
        assert_eq!([answer(peer, 1000, 300), answer(peer, 1000, 400)], [[false; 3]; 2]);
    }

    assert_eq!(answer(others[0], 2000, 500), [false, false, false]);
    assert_eq!(answer(others[1], 2000, 500), [false, true, false]);
    assert_eq!(answer(others[2], 2000, 500), [false, true, true]);
    assert_eq!(answer(others[2], 12_000, 300), [false, false, false]);
}
