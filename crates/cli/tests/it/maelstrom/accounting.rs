//! The cost and latency of a broadcast as Maelstrom defines them.

#![allow(
    clippy::cast_precision_loss,
    clippy::cast_sign_loss,
    reason = "all counts are far below 2^52"
)]

use super::bench::{Bench, Faults};
use crate::harness::setting;
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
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
fn broadcast_cost() {
    let (loss, cut, flags) =
        (setting("LOSS", 0), setting("CUT", 0), setting("FLAGS", String::new()));
    let mut bench = Bench::start(&format!("broadcast {flags}"), NODES, HOP);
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
        bench.request(node, body);
    }
    bench.run(TAIL);
    let operations = bench.operations.len() - NODES;
    let cost = bench.carried as f64 / operations as f64;
    let last: Vec<usize> =
        (0..NODES).map(|node| bench.request(node, json!({"type": "read"}))).collect();
    bench.wait_answers(last[0]);

    let times = times_until_stable(&bench);
    let at = |share: f64| times[((times.len() - 1) as f64 * share) as usize].as_millis();
    println!(
        "loss {loss} %, cut {cut} {flags}: {operations} operations, {cost:.2} messages each, \
         stable after p50 {} p95 {} p99 {} max {} ms",
        at(0.5),
        at(0.95),
        at(0.99),
        at(1.0)
    );
    let all: BTreeSet<u64> = broadcasts(&bench).map(|(_, value)| value).collect();
    for id in last {
        assert_eq!(known(bench.reply(id)), all, "values were lost");
    }
}

/// For each broadcast, the time between its acknowledgement and the last read that did not see it,
/// sorted.
fn times_until_stable(bench: &Bench) -> Vec<Duration> {
    let reads = bench.operations.iter().filter(|operation| operation.body["type"] == "read");
    let reads: Vec<(Instant, BTreeSet<u64>)> =
        reads.map(|read| (read.requested, known(&read.answer.as_ref().unwrap().1))).collect();
    let time = |(acknowledged, value): (Instant, u64)| {
        let without = reads.iter().filter(|(_, known)| !known.contains(&value));
        let last = without.map(|(requested, _)| *requested).max();
        last.map_or(Duration::ZERO, |requested| requested.saturating_duration_since(acknowledged))
    };
    let mut times: Vec<Duration> = broadcasts(bench).map(time).collect();
    times.sort();
    times
}

/// The values, each with the time of its acknowledgement.
fn broadcasts(bench: &Bench) -> impl Iterator<Item = (Instant, u64)> {
    let operations =
        bench.operations.iter().filter(|operation| operation.body["type"] == "broadcast");
    operations.map(|it| (it.answer.as_ref().unwrap().0, it.body["message"].as_u64().unwrap()))
}

fn known(reply: &Value) -> BTreeSet<u64> {
    reply["messages"].as_array().unwrap().iter().map(|value| value.as_u64().unwrap()).collect()
}
