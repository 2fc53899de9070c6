//! Gossip among three nodes.

use crate::{
    testing::soon,
    trio::{all_leave, group_of_three},
};
use roundelay::{PublishError, RUMOR_BYTES_MAX, Rumor, Rumors, Topic};
use std::collections::{BTreeMap, BTreeSet};

async fn next(rumors: &mut Rumors) -> Rumor {
    rumors.next().await.expect("the node runs").expect("no rumor is missed")
}

#[tokio::test]
async fn every_node_gets_each_rumor_once() {
    const EACH: u64 = 100;

    let nodes = group_of_three().await;

    let in_order = nodes.clone().map(|node| {
        let mut rumors = node.subscribe_fifo(None);
        tokio::spawn(async move {
            let mut last = BTreeMap::new();
            for _ in 0..3 * EACH {
                let rumor = next(&mut rumors).await;
                let before = last.insert(rumor.origin, rumor.sequence).unwrap_or(0);
                assert_eq!(rumor.sequence, before + 1);
            }
        })
    });

    let listeners = nodes.clone().map(|node| {
        let mut rumors = node.subscribe_all();
        tokio::spawn(async move {
            let mut received = BTreeSet::new();
            while received.len() < 3 * EACH as usize {
                let rumor = next(&mut rumors).await;
                assert_eq!(rumor.payload, format!("{} {}", rumor.origin, rumor.sequence));
                assert_eq!(rumor.hops == 0, rumor.origin == node.name().as_str());
                assert!(received.insert((rumor.origin, rumor.sequence)), "duplicate rumor");
            }
        })
    });

    for n in 1..=EACH {
        for node in &nodes {
            let sequence =
                node.publish(Topic::default(), format!("{} {n}", node.name())).await.unwrap();
            assert_eq!(sequence, n);
        }
    }

    for listener in listeners.into_iter().chain(in_order) {
        soon("all rumors", listener).await.unwrap();
    }

    all_leave(nodes).await;
}

#[tokio::test]
async fn delivery_of_a_rumor_can_be_tracked() {
    let nodes = group_of_three().await;
    let number = nodes[0].publish(Topic::default(), "hello").await.unwrap();

    let mut spread = nodes[0].spread(number).await.expect("the rumor exists");
    let reach = soon("full coverage", spread.until(|reach| reach.lacking == 0)).await.unwrap();
    assert_eq!((reach.heard, reach.missing.len()), (3, 0));
    assert!(nodes[0].spread(number + 1).await.is_none(), "no rumor has this number");

    // The group has only three members, so this waits until the node stops.
    let all_leave = all_leave(nodes.clone());
    let (more, ()) = tokio::join!(spread.until(|reach| reach.heard > 3), all_leave);
    assert_eq!(more, Err(PublishError::Stopped));
    assert!(nodes[0].spread(number).await.is_none(), "the node has stopped");
}

#[tokio::test]
async fn largest_rumor_arrives_complete() {
    let nodes = group_of_three().await;
    let mut large = vec![0; RUMOR_BYTES_MAX + 1];
    for (at, part) in large.chunks_mut(1000).enumerate() {
        part.fill(at as u8);
    }
    let large = bytes::Bytes::from(large);

    let refused = nodes[0].publish(Topic::default(), large.clone()).await;
    assert_eq!(refused, Err(PublishError::TooLarge { limit: RUMOR_BYTES_MAX }));

    let large = large.slice(1..);
    let subscribers = [1, 2].map(|node: usize| {
        let mut rumors = nodes[node].subscribe_all();
        let large = large.clone();
        tokio::spawn(async move {
            let mut numbers = Vec::new();
            while numbers.len() < 3 {
                let rumor = next(&mut rumors).await;
                assert!(rumor.payload == large || rumor.payload == "small");
                numbers.push(rumor.sequence);
            }

            numbers.sort_unstable();
            numbers
        })
    });

    let mut numbers = Vec::new();
    for text in [large, "small".into(), "small".into()] {
        numbers.push(soon("publishing", nodes[0].publish(Topic::default(), text)).await.unwrap());
    }
    // Each fragment of 60 KiB has a number.
    assert_eq!(numbers, [1093, 1094, 1095]);

    for subscriber in subscribers {
        assert_eq!(soon("the rumors", subscriber).await.unwrap(), numbers);
    }
    all_leave(nodes).await;
}

#[tokio::test]
async fn each_rumor_of_a_batch_has_its_own_number_and_id() {
    let nodes = group_of_three().await;
    let mut rumors = nodes[1].subscribe_fifo(None);

    let size = |index: usize| if index == 400 { 100_000 } else { index % 7 };
    let payloads: Vec<_> = (0..1000).map(|index| vec![index as u8; size(index)].into()).collect();
    let mut id = roundelay::MessageId::new("lines", 1);
    let publisher = nodes[0].publisher(Topic::default()).with_id(id);
    let numbers = publisher.enqueue_all(payloads.clone()).await.unwrap().await;
    assert_eq!(numbers.len(), payloads.len());

    for (payload, number) in payloads.into_iter().zip(numbers) {
        let rumor = soon("the next rumor", next(&mut rumors)).await;
        assert_eq!(
            (Ok(rumor.sequence), rumor.stamp().id, rumor.payload),
            (number, Some(id), payload)
        );
        id = id.next();
    }
}
