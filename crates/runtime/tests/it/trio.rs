//! Helpers for tests with groups, most of which have three members.

use crate::{addresses, testing::soon};
use roundelay::{Builder, Deliveries, Events, Gossip, Group, LockError, Node};
use std::{ops::RangeInclusive, time::Duration};

pub(crate) const NAMES: [&str; 3] = ["p1", "p2", "p3"];

/// Configures the three members, each with its own port and the addresses of the others.
pub(crate) fn builders(group: &Group) -> [Builder; 3] {
    let addresses = addresses::<3>();
    [0, 1, 2].map(|own| {
        let mut builder = Node::builder(NAMES[own]).listen(&addresses[own]).group(group.clone());
        for (peer, address) in NAMES.iter().zip(&addresses) {
            builder = builder.peer(*peer, address);
        }
        builder
    })
}

/// Starts the members, and waits until all have installed the first view.
pub(crate) async fn start(builders: [Builder; 3]) -> [Node; 3] {
    let mut nodes = Vec::new();
    for builder in builders {
        nodes.push(builder.start().await.unwrap());
    }

    for node in &nodes {
        let view = soon("the view", node.wait_installed()).await;
        assert_eq!(view.number, 1);
        let names: Vec<_> = view.members.iter().map(|member| member.name.as_str()).collect();
        assert_eq!(names, NAMES);
    }

    nodes.try_into().unwrap()
}

/// Starts a group with locks, total order and gossip.
pub(crate) async fn group_of_three() -> [Node; 3] {
    group_with_lease(Duration::from_secs(5)).await
}

pub(crate) async fn group_with_lease(lease: Duration) -> [Node; 3] {
    let builders = builders(&Group::of(NAMES).lease(lease));
    start(builders.map(|builder| builder.gossip(Gossip::all_links()))).await
}

/// Lets the nodes leave one by one, and checks that each stops.
pub(crate) async fn all_leave(nodes: impl IntoIterator<Item = Node>) {
    for node in nodes {
        soon(&format!("{} leaves", node.name()), node.leave()).await;
        assert_eq!(node.lock("lock").await.unwrap_err(), LockError::Stopped);
    }
}

/// Checks that the next messages have these positions.
pub(crate) async fn read_positions(deliveries: &mut Deliveries, positions: RangeInclusive<u64>) {
    for position in positions {
        let delivery = soon("the next message", deliveries.next_message()).await.unwrap();
        assert_eq!(delivery.position, position);
    }
}

/// Waits until the stream of events ends, which it does when its node stops.
pub(crate) async fn stopped(mut events: Events) {
    soon("the node stops", async { while events.next().await.is_some() {} }).await;
}
