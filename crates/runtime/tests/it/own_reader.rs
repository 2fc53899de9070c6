//! A task that both sends and reads ordered messages.

use crate::{
    testing::{local, soon},
    trio::read_positions,
};
use roundelay::{Group, Limits, Node, SendError};
use std::time::Duration;
use tokio::time::timeout;

/// Five of these exceed the limit of unread bytes.
const MESSAGE: &[u8] = &[7; 2000];

async fn member(name: &str, group: Group) -> Node {
    let limits =
        Limits { unread_bytes_max: 10_000, unstable_bytes_max: 30_000, ..Limits::default() };
    let node = local(name).group(group).limits(limits).start().await.unwrap();
    soon("the view", node.wait_installed()).await;
    node
}

async fn send(node: &Node, count: usize) {
    for _ in 0..count {
        soon("the position", node.multicast().send(MESSAGE)).await.unwrap();
    }
}

#[tokio::test]
async fn members_send_before_they_read() {
    let p1 = member("p1", Group::create()).await;
    let p2 = member("p2", Group::join([p1.listen_addr().to_string()])).await;

    let tasks = [p1.clone(), p2.clone()].map(|node| {
        tokio::spawn(async move {
            let mut deliveries = node.deliveries();
            send(&node, 30).await;
            read_positions(&mut deliveries, 1..=60).await;
        })
    });

    for task in tasks {
        task.await.unwrap();
    }
}

#[tokio::test]
async fn send_fails_if_its_task_never_reads() {
    let node = member("p1", Group::create()).await;
    let mut deliveries = node.deliveries();

    let mut sent = 0;
    let error = loop {
        match soon("an answer", node.multicast().send(MESSAGE)).await {
            Ok(position) => sent = position,
            Err(error) => break error,
        }
        assert!(sent < 200, "the backlog has no limit");
    };

    assert_eq!(error, SendError::Unknown);
    read_positions(&mut deliveries, 1..=sent + 1).await;
    send(&node, 30).await;
}

#[tokio::test]
async fn reader_holds_back_other_tasks() {
    let node = member("p1", Group::create()).await;
    let mut deliveries = node.deliveries();
    soon("the view", deliveries.next()).await;

    let sender = node.clone();
    let mut sending = tokio::spawn(async move { send(&sender, 30).await });
    assert!(timeout(Duration::from_millis(500), &mut sending).await.is_err());

    read_positions(&mut deliveries, 1..=30).await;
    sending.await.unwrap();
}
