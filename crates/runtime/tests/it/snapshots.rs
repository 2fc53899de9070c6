//! Applications that derive a map from the total order, and restore it from snapshots.

use crate::{
    testing::soon,
    trio::{NAMES, builders, start},
};
use roundelay::{Builder, Delivered, Group, Limits, Node, SNAPSHOT_BYTES_MAX, SnapshotError};
use std::{collections::BTreeMap, time::Duration};
use tokio::task::JoinHandle;

/// The number of retained messages.
const KEPT: usize = 50;

/// Starts a group. Also returns the configuration of p3, to restart it.
async fn group() -> ([Node; 3], Builder) {
    let limits = Limits { history_messages_max: KEPT, ..Limits::default() };
    let builders =
        builders(&Group::of(NAMES)).map(|builder| builder.limits(limits.clone()).snapshots(true));
    let p3 = builders[2].clone();
    (start(builders).await, p3)
}

/// The state of an application after the last message.
#[derive(Debug, Default, PartialEq, Eq)]
struct Outcome {
    map: BTreeMap<String, u64>,
    position: u64,
    /// The positions of the snapshots that it has restored.
    restored: Vec<u64>,
}

/// Applies the messages `KEY VALUE` to a map, until the message `end`.
fn keep_map(node: &Node, gives_snapshots: bool) -> JoinHandle<Outcome> {
    let mut deliveries = node.deliveries();
    tokio::spawn(async move {
        let mut outcome = Outcome::default();
        loop {
            match deliveries.next().await.expect("the node runs") {
                Delivered::Message(delivery) => {
                    assert_eq!(delivery.position, outcome.position + 1);
                    outcome.position = delivery.position;

                    let text = String::from_utf8(delivery.payload.to_vec()).unwrap();
                    let Some((key, value)) = text.split_once(' ') else { return outcome };
                    outcome.map.insert(key.into(), value.parse().unwrap());
                }
                Delivered::Snapshot(request) if gives_snapshots => {
                    assert_eq!(request.position(), outcome.position);
                    let lines = outcome.map.iter().map(|(key, value)| format!("{key} {value}\n"));
                    request.answer(lines.collect::<String>()).unwrap();
                }
                Delivered::Restored { position, state } => {
                    let lines = std::str::from_utf8(&state).unwrap().lines();
                    let entries = lines.map(|line| line.split_once(' ').unwrap());
                    outcome.map = entries
                        .map(|(key, value)| (key.to_owned(), value.parse().unwrap()))
                        .collect();
                    outcome.position = position;
                    outcome.restored.push(position);
                }
                Delivered::Missed { from, to } => panic!("{from} to {to} were missed"),
                Delivered::Snapshot(_) | Delivered::View(_) => {}
            }
        }
    })
}

/// Sends messages. Together they make a map that is too large for one frame.
async fn send(node: &Node, from: u64, to: u64) {
    for value in from..to {
        let key = format!("{}-{}", value % 3000, "key".repeat(30));
        node.multicast().submit(format!("{key} {value}")).await.unwrap();
    }
}

#[tokio::test]
async fn late_member_restores_a_snapshot() {
    let ([p1, p2, p3], p3_builder) = group().await;
    let first = keep_map(&p1, false);
    let second = keep_map(&p2, true);

    // The group needed p3 for its creation.
    p3.leave().await;
    soon("many messages", send(&p1, 0, 5000)).await;

    let p3 = p3_builder.start().await.unwrap();
    let third = keep_map(&p3, true);

    // The others continue, but slowly enough for p3 to catch up on a busy machine.
    let more = async {
        for hundred in 50.. {
            send(&p2, 100 * hundred, 100 * (hundred + 1)).await;
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        () = more => {}
        _ = soon("p3 rejoins", p3.wait_installed()) => {}
    }

    soon("its message", p3.multicast().send("from-p3 1")).await.unwrap();
    soon("the last message", p1.multicast().send("end")).await.unwrap();

    let outcomes = async { tokio::try_join!(first, second, third) };
    let (first, second, third) = soon("the end", outcomes).await.unwrap();
    assert_eq!((first.restored.len(), first.map.len()), (0, 3001));
    assert_eq!(first, second);
    assert!(!third.restored.is_empty());
    assert_eq!((&third.map, third.position), (&first.map, first.position));

    for node in [p1, p2, p3] {
        node.leave().await;
    }
}

#[tokio::test]
async fn largest_snapshot_is_transferred() {
    let ([p1, p2, p3], p3_builder) = group().await;

    for node in [&p1, &p2] {
        let mut deliveries = node.deliveries();
        let large = node.name().as_str() == "p1";
        tokio::spawn(async move {
            loop {
                let Some(Delivered::Snapshot(request)) = deliveries.next().await else { continue };
                let bytes = SNAPSHOT_BYTES_MAX + usize::from(large);
                let answered = request.answer(vec![7; bytes]);
                let refused = Err(SnapshotError::TooLarge { bytes });
                assert_eq!(answered, if large { refused } else { Ok(()) });
            }
        });
    }

    p3.leave().await;
    soon("messages", send(&p1, 0, 2 * KEPT as u64)).await;

    let p3 = p3_builder.start().await.unwrap();
    let mut deliveries = p3.deliveries();
    let restored = async {
        loop {
            match deliveries.next().await.unwrap() {
                Delivered::Restored { state, .. } => return state,
                Delivered::View(_) => {}
                other => panic!("{other:?}"),
            }
        }
    };

    let state = soon("the state", restored).await;
    assert!(state.len() == SNAPSHOT_BYTES_MAX && state.iter().all(|byte| *byte == 7));
    soon("p3 rejoins", p3.wait_installed()).await;
}
