//! Runs `roundelay maelstrom` on a test bench that delays, loses and blocks messages.

mod accounting;
mod bench;
mod map;

use crate::harness::{SOON, ms, wait_until};
use bench::{Bench, Faults, Operation};
use map::is_linearizable;
use serde_json::{Value, json};
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

const HOP: Duration = ms(5);

#[test]
fn echo_uses_protocol_errors() {
    let mut bench = Bench::start("echo", 1, HOP);
    let reply = bench.call(0, json!({"type": "echo", "echo": {"a": [1, null, "ö"]}}));
    assert_eq!(reply, json!({"type": "echo_ok", "echo": {"a": [1, null, "ö"]}, "in_reply_to": 1}));
    assert_eq!(bench.call(0, json!({"type": "topology", "topology": {}}))["type"], "topology_ok");
    for (wrong, code) in [
        (json!({"type": "broadcast", "message": 1}), 10),
        (json!({"type": "fly"}), 10),
        (json!({"type": "echo"}), 12),
        (json!({"type": "init", "node_id": "n0", "node_ids": ["n0"]}), 12),
    ] {
        let reply = bench.call(0, wrong);
        assert_eq!((&reply["type"], &reply["code"]), (&json!("error"), &json!(code)), "{reply}");
    }
}

#[test]
fn ids_are_unique_during_partition() {
    let mut bench = Bench::start("unique-ids", 3, HOP);
    let mut ids = BTreeSet::new();
    let mut generate = |bench: &mut Bench| {
        for node in 0..3 {
            for _ in 0..20 {
                let reply = bench.call(node, json!({"type": "generate"}));
                assert!(ids.insert(reply["id"].as_str().unwrap().to_owned()), "{reply}");
            }
        }
    };
    generate(&mut bench);
    bench.faults.cut = 1;
    generate(&mut bench);
}

/// Adds numbers at all nodes while the network fails, and waits until all nodes have all of them.
fn check_growing_set(workload: &str, add: &str, element: &str, all: &str) {
    let mut bench = Bench::start(workload, 5, HOP);
    for value in 0..60 {
        bench.faults = Faults { loss: 10, cut: if (20..40).contains(&value) { 2 } else { 0 } };
        let node = bench.below(5) as usize;
        bench.request(node, json!({"type": add, element: value}));
        bench.run(ms(10));
    }
    bench.faults = Faults::default();
    let start = Instant::now();
    let wanted: BTreeSet<u64> = (0..60).collect();
    for node in 0..5 {
        loop {
            let reply = bench.call(node, json!({"type": "read"}));
            let known = reply[all].as_array().unwrap().iter().map(|value| value.as_u64().unwrap());
            if known.collect::<BTreeSet<_>>() == wanted {
                break;
            }
            assert!(start.elapsed() < SOON, "n{node} is missing values: {reply}");
            bench.run(ms(20));
        }
    }
}

#[test]
fn broadcast_survives_loss() {
    check_growing_set("broadcast", "broadcast", "message", "messages");
}

/// The first node, which collects values, is disconnected from most others for a while.
#[test]
fn batches_survive_loss() {
    check_growing_set("broadcast --batch 50ms", "broadcast", "message", "messages");
}

#[test]
fn set_contains_all_values() {
    check_growing_set("g-set", "add", "element", "value");
}

/// One client per node accesses a shared key. `next` returns the faults of each step, or `None` at the end.
fn use_map(
    bench: &mut Bench,
    pause: Duration,
    mut next: impl FnMut(u64, &Bench) -> Option<Faults>,
) {
    let mut last = [None; 3];
    for step in 0.. {
        let Some(faults) = next(step, bench) else { break };
        bench.faults = faults;
        for (node, last) in last.iter_mut().enumerate() {
            let is_done = |id: usize| bench.operations[id].answer.is_some();
            if !last.is_none_or(is_done) {
                continue;
            }
            let (value, from) = (bench.below(5), bench.below(5));
            let body = match bench.below(3) {
                0 => json!({"type": "read", "key": 7}),
                1 => json!({"type": "write", "key": 7, "value": value}),
                _ => json!({"type": "cas", "key": 7, "from": from, "to": value}),
            };
            *last = Some(bench.request(node, body));
        }
        bench.run(pause);
    }
    bench.faults = Faults::default();
    bench.wait_answers(0);
    assert!(is_linearizable(&bench.operations[3..]), "{:#?}", bench.operations);
}

#[test]
fn map_is_linearizable_despite_loss() {
    let mut bench = Bench::start("lin-kv", 3, HOP);
    assert_eq!(bench.call(0, json!({"type": "read", "key": 7}))["code"], 20);
    let cut = |step| usize::from((20..40).contains(&step));
    // A busy machine completes fewer operations in each round.
    wait_until("ten successful operations", || {
        use_map(&mut bench, ms(20), |step, _| {
            (step < 60).then_some(Faults { loss: 5, cut: cut(step) })
        });
        let replies = (0..bench.operations.len()).map(|id| bench.reply(id));
        replies.filter(|reply| reply["type"] != "error").count() > 10
    });
}

#[test]
fn map_survives_partition() {
    let mut bench = Bench::start("lin-kv", 3, HOP);
    bench.call(0, json!({"type": "write", "key": 7, "value": 0}));
    let begin = Instant::now();
    let is_executed = |op: &&Operation| {
        // These codes mean that the operation has failed, or that its outcome is unknown.
        let is_definite = |reply: &Value| !matches!(reply["code"].as_u64(), Some(11 | 13));
        op.requested > begin && op.answer.as_ref().is_some_and(|(_, reply)| is_definite(reply))
    };

    // The partition lasts for 70 steps, and until the majority has answered.
    let mut healed_at = None;
    use_map(&mut bench, ms(100), |step, bench| {
        if let Some(healed_at) = healed_at {
            return (step < healed_at + 20).then(Faults::default);
        }

        let done: BTreeSet<usize> =
            bench.operations.iter().filter(is_executed).map(|op| op.node).collect();
        assert!(!done.contains(&0), "the minority has answered");
        assert!(begin.elapsed() < SOON, "of the majority, only {done:?} has answered");
        if step >= 70 && done.len() == 2 {
            healed_at = Some(step);
        }
        Some(Faults { loss: 0, cut: 1 })
    });

    assert_eq!(bench.call(0, json!({"type": "write", "key": 7, "value": 1}))["type"], "write_ok");
    assert_eq!(bench.call(2, json!({"type": "read", "key": 7}))["value"], 1);
}

#[test]
fn checker_detects_stale_read() {
    let start = Instant::now();
    let operation = |node, body: Value, from, to, reply: Value| {
        let answer = Some((start + ms(to), reply));
        Operation { node, body, requested: start + ms(from), answer }
    };
    let done = json!({"type": "write_ok"});
    let write = |value: u64, from, to| {
        operation(0, json!({"type": "write", "value": value}), from, to, done.clone())
    };
    let read = |value: u64, from, to| {
        operation(1, json!({"type": "read"}), from, to, json!({"type": "read_ok", "value": value}))
    };
    assert!(is_linearizable(&[write(1, 0, 1), write(2, 2, 5), read(1, 3, 4)]));
    assert!(!is_linearizable(&[write(1, 0, 1), write(2, 2, 3), read(1, 4, 5)]));
}
