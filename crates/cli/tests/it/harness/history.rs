//! Checks the total order that the processes of a cluster have printed.

use super::{Process, cluster::Cluster};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The messages that all instances delivered.
#[derive(Default)]
pub(crate) struct Order {
    /// The message at each position.
    pub(crate) messages: BTreeMap<u64, Value>,
    /// The positions after which a loss was reported.
    pub(crate) losses: BTreeSet<u64>,
}

/// Checks the total order: each position has one message and each text one position, gaps were
/// reported, and the texts of an instance keep their order.
pub(crate) fn check_order(cluster: &Cluster) -> Order {
    let mut order = Order::default();
    for process in cluster.instances.iter().flatten() {
        check_instance(process, &mut order);
    }
    let mut positions: BTreeMap<&str, u64> = BTreeMap::new();
    let mut counters: BTreeMap<String, u64> = BTreeMap::new();
    let mut last = 0;
    for (position, message) in &order.messages {
        let text = message["text"].as_str().unwrap();
        let other = positions.insert(text, *position);
        assert_eq!(other, None, "{text:?} is at two positions, also at {position}");
        if *position != last + 1 {
            let announced = order.losses.range(..=last).next_back();
            assert!(announced.is_some(), "the gap after {last} was not reported as a loss");
        }
        last = *position;
        let (instance, count) = text.rsplit_once('.').expect("all texts of the test have a number");
        let count = count.parse().unwrap();
        let before = counters.insert(instance.to_owned(), count);
        assert!(before < Some(count), "{text:?} after number {before:?} of the same instance");
    }
    order
}

fn check_instance(process: &Process, order: &mut Order) {
    // The next expected position. The first one can be any.
    let mut next: Option<u64> = None;
    let mut may_skip = true;
    for event in process.events() {
        match event["event"].as_str().unwrap() {
            "delivered" => {
                let position = event["position"].as_u64().unwrap();
                let follows =
                    next.is_none_or(|next| position == next || may_skip && position > next);
                assert!(follows, "expected position {next:?}, got {event}");
                (next, may_skip) = (Some(position + 1), false);
                let known = order.messages.entry(position).or_insert_with(|| event.clone());
                assert_eq!(known, event, "two messages at one position");
            }
            "missed" => {
                assert!(next.is_none_or(|next| event["from"] == next), "{event} at {next:?}");
                next = Some(event["to"].as_u64().unwrap() + 1);
            }
            "loss" => {
                order.losses.insert(event["after"].as_u64().unwrap());
                may_skip = true;
            }
            _ => {}
        }
    }
}
