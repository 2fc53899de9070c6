//! Tests of the simulator with a small protocol.

mod durability;

use super::*;
use crate::{
    dice::ms,
    invariant::testing::record,
    network::{Jam, Path, Rule},
};
use roundelay_core::{
    multicast::{Line, LogEntry},
    view::Record,
};
use std::ops::RangeBounds;

/// Sends its number to the others every ten milliseconds, and reports how many it has received.
#[derive(Clone, Debug, Default)]
struct Counter {
    peers: Vec<NodeId>,
    sent: u64,
    received: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Alarm {
    Batch,
    Tick,
    Far,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Request {
    CancelTick,
    Append(u64),
    Save,
}

impl Protocol for Counter {
    type Message = u64;
    type Timer = Alarm;
    type Command = Request;
    type Event = (Time, InputOf<Self>);

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Context<'_, Self>) {
        cx.emit((cx.now(), input.clone()));
        match input {
            Input::Start(_) => {
                cx.set_timer(Alarm::Tick, ms(10));
                cx.set_timer(Alarm::Far, ms(5000));
                cx.set_timer(Alarm::Far, ms(55));
            }
            Input::Timer(Alarm::Tick) => {
                cx.set_timer(Alarm::Tick, ms(10));
                cx.set_timer(Alarm::Batch, Duration::ZERO);
            }
            Input::Timer(Alarm::Batch) => {
                self.sent += 1;
                let jitter = cx.random_below(3);
                for peer in self.peers.clone() {
                    cx.send(peer, self.sent * 10 + jitter);
                }
            }
            Input::Message { .. } => self.received += 1,
            Input::Command(Request::CancelTick) => cx.cancel_timer(Alarm::Tick),
            Input::Command(Request::Append(number)) => cx.append(entry(number)),
            Input::Command(Request::Save) => cx.save(record()),
            _ => {}
        }
    }
}

pub(super) fn entry(number: u64) -> LogEntry {
    LogEntry { number, line: Line::Unlogged }
}

pub(crate) fn id(n: u64) -> NodeId {
    NodeId::from_raw(n)
}

pub(crate) fn at(millis: u64) -> Time {
    Time::ZERO + ms(millis)
}

fn group(seed: u64, size: u64) -> Simulator<Counter> {
    let mut sim = Simulator::new(Dice::new(seed), Settings::default());
    for n in 0..size {
        let peers = (0..size).filter(|peer| *peer != n).map(id).collect();
        sim.add(id(n), Counter { peers, ..Counter::default() }, Clock::default(), at(n));
    }
    sim
}

/// Runs until `limit` milliseconds, and returns the inputs of node `n` with their times.
fn inputs<P: Protocol>(sim: &mut Simulator<P>, n: u64, limit: u64) -> Vec<(Time, InputOf<P>)> {
    let mut seen = Vec::new();
    while let Some(step) = sim.step_until(at(limit)) {
        if step.node == id(n) {
            seen.push((step.time, step.input));
        }
    }
    seen
}

fn fired(seen: &[(Time, InputOf<Counter>)], alarm: Alarm) -> Vec<Time> {
    seen.iter().filter(|(_, input)| *input == Input::Timer(alarm)).map(|(time, _)| *time).collect()
}

/// Returns the numbers of the messages that arrived in this period.
fn received(seen: &[(Time, InputOf<Counter>)], period: impl RangeBounds<Time>) -> Vec<u64> {
    let number = |(time, input): &(Time, InputOf<Counter>)| match input {
        Input::Message { message, .. } if period.contains(time) => Some(message / 10),
        _ => None,
    };
    seen.iter().filter_map(number).collect()
}

#[test]
fn same_seed_gives_same_run() {
    let run = |seed| {
        let mut sim = group(seed, 4);
        sim.network.latency = (Duration::from_micros(50), ms(30));
        sim.network.add([
            Rule::loss(200),
            Rule::duplication(100),
            Rule::straggling((50, ms(1000))),
        ]);
        sim.pause_at(at(300), id(2), ms(200));
        inputs(&mut sim, 0, 2000);
        (sim.steps(), sim.trace_hash())
    };
    assert!(run(1).0 > 1000);
    assert_eq!(run(1), run(1));
    assert_ne!(run(1).1, run(2).1);
}

#[test]
fn timer_fires_once_at_its_last_time() {
    let times = fired(&inputs(&mut group(1, 1), 0, 9000), Alarm::Far);
    assert!(times.len() == 1 && (at(55)..at(57)).contains(&times[0]), "{times:?}");
}

#[test]
fn cancelled_timer_never_fires() {
    let mut sim = group(1, 1);
    sim.command_at(at(25), id(0), Request::CancelTick);
    assert_eq!(fired(&inputs(&mut sim, 0, 9000), Alarm::Tick).len(), 2);
    assert_eq!(sim.queue.next_time(), None);
}

#[test]
fn only_running_nodes_get_inputs() {
    let mut sim = group(1, 2);
    sim.input(id(1), Input::LinkUp(id(0)));
    assert_eq!(inputs(&mut sim, 1, 100)[0].1, Input::Start(None));
    sim.stop(id(1));
    assert!(!sim.runs(id(1)));
    assert_eq!(inputs(&mut sim, 1, 200), []);
}

#[test]
fn restart_keeps_disk_but_not_timers() {
    let mut sim = group(1, 1);
    sim.command_at(at(5), id(0), Request::Save);
    inputs(&mut sim, 0, 8);
    sim.stop(id(0));
    sim.restart(id(0), Counter::default(), true);
    // The timer of the first instance was due after 10 ms, that of the second after 18 ms.
    assert_eq!(inputs(&mut sim, 0, 17), [(at(8), Input::Start(Some(Box::new(record().into()))))]);
}

#[test]
fn restart_drops_messages_in_flight() {
    let mut sim = group(1, 2);
    sim.network.latency = (ms(50), ms(50));
    inputs(&mut sim, 0, 40);
    sim.stop(id(1));
    // Messages were sent after 11, 21 and 31 ms. The last one would arrive after 81 ms.
    assert_eq!(received(&inputs(&mut sim, 0, 75), ..), [1, 2]);
    sim.restart(id(1), Counter::default(), true);
    assert!(received(&inputs(&mut sim, 0, 200), ..).is_empty());
}

#[test]
fn link_to_stopped_node_stays_down() {
    let mut sim = group(1, 2);
    sim.input_at(at(15), id(0), Input::LinkUp(id(1)));
    inputs(&mut sim, 0, 10);
    sim.stop(id(1));
    assert!(!inputs(&mut sim, 0, 30).iter().any(|(_, input)| matches!(input, Input::LinkUp(_))));
}

#[test]
fn paused_node_gets_messages_on_waking() {
    let mut sim = group(1, 2);
    sim.pause_at(at(100), id(1), ms(500));
    let seen = inputs(&mut sim, 1, 650);
    assert!(!seen.iter().any(|(time, _)| (at(100)..at(600)).contains(time)));
    assert!(received(&seen, at(600)..=at(600)).len() >= 45);
}

#[test]
fn paused_timer_fires_late_and_once() {
    let mut sim = group(1, 1);
    sim.pause_at(at(15), id(0), ms(60_000));
    let seen = inputs(&mut sim, 0, 60_020);
    // The second tick was due after 20 ms, and the other timer after 55 ms.
    assert_eq!(fired(&seen, Alarm::Tick)[1..], [at(60_015)]);
    assert_eq!(fired(&seen, Alarm::Far), [at(60_015)]);
    assert_eq!(sim.tally().of(Fault::Pause), 1);
}

#[test]
fn jammed_messages_arrive_together() {
    let mut sim = group(1, 2);
    sim.network.latency = (ms(0), ms(9));
    let path = Path { from: Some(id(0)), to: Some(id(1)) };
    sim.network.add([Rule::jam(Jam { path, shuffled: false, since: at(100), until: at(900) })]);
    let seen = inputs(&mut sim, 1, 1000);
    assert!(received(&seen, at(50)..at(100)).len() >= 4);
    assert!(received(&seen, at(110)..at(900)).is_empty());
    // The last message may take longer than the jam.
    let at_once = received(&seen, at(900)..=at(900));
    assert!(at_once.len() >= 70 && at_once.is_sorted(), "{at_once:?}");
    assert_eq!(sim.tally().of(Fault::Jam) as usize, at_once.len());
}

#[test]
fn messages_overtake_each_other() {
    let mut sim = group(1, 2);
    sim.network.latency = (ms(1), ms(90));
    let numbers = received(&inputs(&mut sim, 1, 2000), ..);
    assert!(numbers.len() > 100 && !numbers.is_sorted());
}

#[test]
fn appended_entry_is_durable_later() {
    let mut sim = group(1, 1);
    sim.command_at(at(2), id(0), Request::Append(9));
    let (time, input) = inputs(&mut sim, 0, 9).pop().unwrap();
    assert_eq!(input, Input::Appended(9));
    assert!(time > at(2) && time <= at(7));
}

#[test]
fn message_to_unknown_node_is_lost() {
    let mut sim = group(1, 1);
    sim.nodes[0].machine.peers.push(id(77));
    inputs(&mut sim, 0, 50);
    assert!(sim.running().all(|(_, machine)| machine.sent > 2 && machine.received == 0));
}

#[test]
fn each_node_reads_its_own_clock() {
    let mut sim = group(1, 0);
    let clock = Clock { epoch: Duration::from_secs(100), slow_ppm: 100_000 };
    sim.add(id(9), Counter::default(), clock, at(0));
    let mut shown = Vec::new();
    while let Some(step) = sim.step_until(at(60)) {
        let Effect::Emit((now, _)) = &step.effects[0] else { panic!("it always emits") };
        shown.push((step.time, *now));
    }
    assert_eq!(shown[0], (at(0), at(100_000)));
    // On a clock that is slow by a tenth, ten milliseconds take more than eleven.
    assert!(shown[1].0 > at(11) && shown[1].1 >= at(100_010));
}
