//! The cost and latency of a broadcast as Maelstrom defines them.

#![allow(
    clippy::cast_precision_loss,
    clippy::cast_sign_loss,
    reason = "figures for people, of counts far below 2^52"
)]

use super::bench::{Bench, Faults};
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    env,
    time::{Duration, Instant},
};

const NODES: usize = 25;
const HOP: Duration = Duration::from_millis(100);
/// Operations per second. Half of them are reads.
const RATE: f64 = 100.0;
const LOAD: Duration = Duration::from_secs(20);
const TAIL: Duration = Duration::from_secs(12);

/// `LOSS=5` loses 5 % of the messages, `CUT=12` disconnects 12 nodes twice for 5 s, and
/// `FLAGS='--batch 300ms'` passes flags to the nodes.
#[test]
#[ignore = "a measurement of half a minute, for a machine with nothing else to do"]
#[allow(clippy::print_stdout, reason = "a measurement says what it has found")]
fn broadcast_cost() {
    let setting = |name| env::var(name).map_or(0, |value| value.parse().expect("a number"));
    let (loss, cut) = (setting("LOSS"), setting("CUT") as usize);
    let flags = env::var("FLAGS").map_or(String::new(), |flags| format!(" {flags}"));
    let mut bench = Bench::start(&format!("broadcast{flags}"), NODES, HOP);
    let start = Instant::now();
    let mut next = start;
    while start.elapsed() < LOAD {
        let is_cut = matches!(start.elapsed().as_secs(), 3..8 | 11..16);
        bench.faults = Faults { loss, cut: if is_cut { cut } else { 0 } };
        let chance = (bench.below(1 << 32) + 1) as f64 / (1_u64 << 32) as f64;
        next += Duration::from_secs_f64(-chance.ln() / RATE);
        bench.run(next.saturating_duration_since(Instant::now()));
        let (node, id) = (bench.below(NODES as u64) as usize, bench.operations.len());
        let body = match bench.below(2) {
            0 => json!({"type": "broadcast", "message": id}),
            _ => json!({"type": "read"}),
        };
        bench.ask(node, body);
    }
    bench.run(TAIL);
    let operations = bench.operations.len() - NODES;
    let cost = bench.carried as f64 / operations as f64;
    let last: Vec<usize> =
        (0..NODES).map(|node| bench.ask(node, json!({"type": "read"}))).collect();
    bench.wait(|bench| last.iter().all(|id| bench.operations[*id].answer.is_some()));

    let times = times_until_stable(&bench);
    let at = |share: f64| times[((times.len() - 1) as f64 * share) as usize].as_millis();
    println!(
        "loss {loss} %, cut {cut}{flags}: {operations} operations, {cost:.2} messages each, stable after \
         p50 {} p95 {} p99 {} max {} ms",
        at(0.5),
        at(0.95),
        at(0.99),
        at(1.0)
    );
    let said: BTreeSet<u64> = broadcasts(&bench).map(|(_, value)| value).collect();
    for id in last {
        assert_eq!(known(bench.says(id)), said, "some are lost");
    }
}

/// For each broadcast, the time between its acknowledgement and the last read that did not see it,
/// sorted.
fn times_until_stable(bench: &Bench) -> Vec<Duration> {
    let reads = bench.operations.iter().filter(|operation| operation.body["type"] == "read");
    let reads: Vec<(Instant, BTreeSet<u64>)> =
        reads.map(|read| (read.asked, known(&read.answer.as_ref().unwrap().1))).collect();
    let time = |(said, value): (Instant, u64)| {
        let without = reads.iter().filter(|(_, known)| !known.contains(&value));
        let last = without.map(|(asked, _)| *asked).max();
        last.map_or(Duration::ZERO, |asked| asked.saturating_duration_since(said))
    };
    let mut times: Vec<Duration> = broadcasts(bench).map(time).collect();
    times.sort();
    times
}

/// The values, each with the time of its acknowledgement.
fn broadcasts(bench: &Bench) -> impl Iterator<Item = (Instant, u64)> {
    let said = bench.operations.iter().filter(|operation| operation.body["type"] == "broadcast");
    said.map(|said| (said.answer.as_ref().unwrap().0, said.body["message"].as_u64().unwrap()))
}

fn known(says: &Value) -> BTreeSet<u64> {
    says["messages"].as_array().unwrap().iter().map(|value| value.as_u64().unwrap()).collect()
}
