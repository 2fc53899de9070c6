//! The total order in a group of three.

use crate::{
    testing::{soon, until},
    trio::{NAMES, all_leave, builders, group_of_three, read_positions, start},
};
use roundelay::{Delivered, Group, Limits, MessageId};
use std::time::Duration;

#[tokio::test]
async fn views_are_part_of_the_total_order() {
    let [p1, p2, p3] = group_of_three().await;
    let mut deliveries = p1.deliveries();

    p3.multicast().send("before").await.unwrap();
    drop(p3);
    until("the next view", || p1.view().is_some_and(|view| view.number > 1)).await;
    let position = soon("the position", p2.multicast().send("after")).await.unwrap();

    let mut items = Vec::new();
    while items.len() < 4 {
        items.push(match soon("the next item", deliveries.next()).await.unwrap() {
            Delivered::Message(delivery) => String::from_utf8(delivery.payload.to_vec()).unwrap(),
            Delivered::View(installed) => {
                let names = installed.view.members.iter().map(|member| member.name.to_string());
                names.collect::<Vec<_>>().join(" ")
            }
            other => panic!("{other:?}"),
        });
    }
    assert_eq!(items, ["p1 p2 p3", "before", "p1 p2", "after"]);
    assert_eq!(position, 2);

    // A later reader gets the last view at the right place, once.
    let mut late = p2.deliveries();
    let mut kinds = Vec::new();
    for _ in 0..3 {
        kinds.push(soon("the next item", late.next()).await.unwrap().message().is_some());
    }
    assert_eq!(kinds, [true, false, true]);
    all_leave([p1, p2]).await;
}

#[tokio::test]
async fn all_members_deliver_the_same_order() {
    const EACH: usize = 300;

    let nodes = group_of_three().await;

    let readers = nodes.clone().map(|node| {
        let mut deliveries = node.deliveries();
        tokio::spawn(async move {
            let mut seen = Vec::new();
            while seen.len() < 3 * EACH {
                let delivery = deliveries.next_message().await.expect("the node runs");
                assert_eq!(delivery.position, seen.len() as u64 + 1);
                seen.push((delivery.sender, delivery.sequence, delivery.payload));
            }
            seen
        })
    });

    let senders = nodes.clone().map(|node| {
        tokio::spawn(async move {
            let multicast = node.multicast();
            let mut last = 0;
            for n in 0..EACH {
                // Some messages are split into fragments.
                let size = if n % 50 == 7 { 200_000 } else { n };
                let text = vec![b'a' + (n % 26) as u8; size];
                if n % 10 == 0 {
                    let position = multicast.send(text).await.unwrap();
                    assert!(position > last);
                    last = position;
                } else {
                    multicast.submit(text).await.unwrap();
                }
            }
        })
    });

    for sender in senders {
        soon("everything is sent", sender).await.unwrap();
    }
    let mut orders = Vec::new();
    for reader in readers {
        orders.push(soon("everything is delivered", reader).await.unwrap());
    }

    assert!(orders[0] == orders[1] && orders[1] == orders[2], "the orders differ");
    let history = nodes[0].history().await;
    assert_eq!(history.len(), 3 * EACH);

    all_leave(nodes).await;
}

#[tokio::test]
async fn each_message_of_a_batch_has_its_own_position_and_id() {
    let nodes = group_of_three().await;
    let mut deliveries = nodes[1].deliveries();

    let payloads: Vec<_> = (0..600).map(|index| index.to_string().into()).collect();
    let mut id = MessageId::new("lines", 1);
    let multicast = nodes[0].multicast().with_id(id);
    let positions = multicast.enqueue_all(payloads.clone()).await.unwrap().await;
    assert_eq!(positions.len(), payloads.len());

    for (payload, position) in payloads.into_iter().zip(positions) {
        let delivery = soon("the next message", deliveries.next_message()).await.unwrap();
        assert_eq!(
            (delivery.position, deliveries.id(), delivery.payload),
            (position.unwrap(), Some(id), payload)
        );
        id = id.next();
    }
    all_leave(nodes).await;
}

#[tokio::test]
async fn slow_reader_holds_back_senders() {
    let limits =
        Limits { unread_bytes_max: 64 << 10, unstable_bytes_max: 256 << 10, ..Limits::default() };
    let builders = builders(&Group::of(NAMES)).map(|builder| builder.limits(limits.clone()));
    let nodes = start(builders).await;
    let mut deliveries = nodes[1].deliveries();
    let first = nodes[0].multicast();
    first.send(&b"first"[..]).await.unwrap();

    let sender = tokio::spawn(async move {
        for n in 0..2_000_u32 {
            first.submit(vec![(n % 251) as u8; 1_000]).await.unwrap();
        }
    });

    tokio::time::sleep(Duration::from_millis(500)).await;
    assert!(!sender.is_finished(), "2 MB must not fit into a window of 256 KiB");

    read_positions(&mut deliveries, 1..=2_001).await;
    soon("the sender", sender).await.unwrap();

    // Without a reader, all messages count as read.
    drop(deliveries);
    for _ in 0..500 {
        soon("an unread send", nodes[0].multicast().submit(vec![0; 1_000])).await.unwrap();
    }

    // A new reader continues where the last one stopped.
    read_positions(&mut nodes[1].deliveries(), 2_002..=2_501).await;
    all_leave(nodes).await;
}

#[tokio::test]
async fn leaving_node_delivers_its_messages() {
    let [p1, p2, p3] = group_of_three().await;
    let mut deliveries = p2.deliveries();

    for n in 0..800_u32 {
        p1.multicast().submit(n.to_be_bytes().to_vec()).await.unwrap();
    }
    all_leave([p1]).await;

    for n in 0..800_u32 {
        let delivery = soon("the next message", deliveries.next_message()).await.unwrap();
        assert_eq!(delivery.payload[..], n.to_be_bytes());
    }
    all_leave([p2, p3]).await;
}
