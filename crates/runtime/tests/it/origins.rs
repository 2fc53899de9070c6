//! Ordered messages that a member sends on behalf of another node.

use crate::{
    testing::{local, name, soon, until},
    trio::{all_leave, group_of_three},
};
use bytes::Bytes;
use roundelay::{Deliveries, Group, Limits, Node};
use std::path::Path;
use tempfile::tempdir;

/// A payload and its origin.
type Message = (Bytes, Option<&'static str>);

/// Queues all messages, so that they are in flight together.
async fn submit(node: &Node, messages: &[Message]) {
    for (payload, origin) in messages {
        let multicast = match origin {
            Some(origin) => node.multicast().on_behalf_of(name(origin)),
            None => node.multicast(),
        };
        soon("room for the message", multicast.submit(payload.clone())).await.unwrap();
    }
}

async fn expect(mut deliveries: Deliveries, sender: &str, messages: &[Message]) {
    for (position, (payload, origin)) in (1..).zip(messages) {
        let delivery = soon("the next message", deliveries.next_message()).await.unwrap();
        assert_eq!((delivery.position, delivery.sender), (position, name(sender).id()));
        assert!(delivery.payload == payload, "the payload at {position} has changed");
        assert_eq!(deliveries.origin(), origin.map(name).as_ref(), "at {position}");
    }
}

/// Messages with two origins and without one. The first is empty.
fn mixed(count: usize) -> Vec<Message> {
    let origins = [Some("edge1"), None, Some("edge2")].into_iter().cycle();
    (0..count).map(|bytes| vec![0; bytes].into()).zip(origins).collect()
}

async fn durable(name: &str, home: &Path, group: Group) -> Node {
    local(name).group(group).data_dir(home.join(name)).durable(true).start().await.unwrap()
}

#[tokio::test]
async fn members_get_the_origin_of_messages_of_any_size() {
    let nodes = group_of_three().await;
    let mut messages = mixed(50);
    messages.push((vec![7; Limits::default().message_bytes_max].into(), Some("edge3")));

    let waiting = nodes[1].deliveries();
    submit(&nodes[0], &messages).await;
    expect(waiting, "p1", &messages).await;

    // These readers begin with the history.
    expect(nodes[0].deliveries(), "p1", &messages).await;
    expect(nodes[2].deliveries(), "p1", &messages).await;
    all_leave(nodes).await;
}

#[tokio::test]
async fn origin_survives_a_view_change_in_flight() {
    let [p1, p2, p3] = group_of_three().await;
    let messages = mixed(30);

    // Nothing is delivered until a view begins without the third member.
    drop(p3);
    submit(&p1, &messages).await;

    expect(p2.deliveries(), "p1", &messages).await;
    expect(p1.deliveries(), "p1", &messages).await;
    all_leave([p1, p2]).await;
}

#[tokio::test]
async fn origin_survives_catch_up_and_restarts() {
    let home = tempdir().unwrap();
    let messages = mixed(30);

    let p1 = durable("p1", home.path(), Group::create()).await;
    submit(&p1, &messages).await;
    expect(p1.deliveries(), "p1", &messages).await;

    let join = Group::join([p1.listen_addr().to_string()]);
    let p2 = durable("p2", home.path(), join.clone()).await;
    expect(p2.deliveries(), "p1", &messages).await;
    until("a view of both", || p2.view().is_some()).await;
    all_leave([p2, p1]).await;

    // Each node runs alone, so it has only its own log.
    for (member, group) in [("p2", join), ("p1", Group::create())] {
        let node = durable(member, home.path(), group).await;
        expect(node.deliveries(), "p1", &messages).await;
        soon("the node stops", node.leave()).await;
    }
}
