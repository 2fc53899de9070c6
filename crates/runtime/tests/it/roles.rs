//! Fleets of automatic nodes.

use crate::{
    addresses,
    testing::{local, soon, until},
    trio::stopped,
};
use roundelay::{
    Builder, Group, LockError, Node, NotReady, ResizeError, SendError, StartError,
    roles::{SIZE_DEFAULT, Storage, storage_of},
};
use std::time::Duration;

fn joining(name: &str, contact: &Node) -> Builder {
    local(name).group(Group::join([contact.listen_addr().to_string()]).automatic(true))
}

async fn fleet(count: usize) -> Vec<Node> {
    let first = local("p1").group(Group::create().automatic(true)).start().await.unwrap();

    let mut nodes = vec![first];
    for number in 2..=count {
        nodes.push(joining(&format!("p{number}"), &nodes[0]).start().await.unwrap());
    }
    nodes
}

/// Waits until this many of the nodes are the members, and all others observe them.
async fn settle(nodes: &[Node], size: usize) {
    let is_settled = |node: &Node| {
        let Some(plan) = node.plan() else { return false };
        let voters = nodes.iter().filter(|other| plan.voter(other.name()).is_some());
        let is_voter = plan.voter(node.name()).is_some();

        let is_complete = plan.voters.len() == size && voters.count() == size;
        let has_role = node.observes() != is_voter && node.view().is_some() == is_voter;
        is_complete && has_role && node.plan() == nodes[0].plan()
    };

    until(&format!("{size} members"), || nodes.iter().all(is_settled)).await;
}

fn position(nodes: &[Node], observes: bool) -> usize {
    nodes.iter().position(|node| node.observes() == observes).unwrap()
}

#[tokio::test]
async fn fleet_keeps_its_members() {
    let mut nodes = fleet(10).await;
    settle(&nodes, SIZE_DEFAULT).await;

    let observer = &nodes[position(&nodes, true)];
    assert_eq!(observer.lock("a").await.unwrap_err(), LockError::Leaving);
    assert_eq!(observer.multicast().send("lost").await, Err(SendError::Leaving));
    assert_eq!(observer.resize(5).await, Err(ResizeError::Outside));
    assert_eq!(observer.wait_ready(Duration::ZERO).await, Err(NotReady::Observing));

    // A node stops without leaving when its last handle is dropped.
    drop(nodes.remove(position(&nodes, false)));
    settle(&nodes, SIZE_DEFAULT).await;

    for size in [3, 9] {
        nodes[position(&nodes, false)].resize(size).await.unwrap();
        settle(&nodes, size).await;
    }

    let mut fence = 0;
    for node in &nodes {
        let guard = soon("the lock", node.lock("a")).await.unwrap();
        assert!(guard.fence() > fence);
        fence = guard.fence();
    }
}

#[tokio::test]
async fn listed_nodes_wait_for_the_expected_number() {
    let [first, second] = addresses();
    let listed = |name: &str, address: &str| {
        let group = Group::of(["p1", "p2"]).automatic(true).expect(3).zone(format!("rack-{name}"));
        Node::builder(name).listen(address).peer("p1", &first).peer("p2", &second).group(group)
    };

    let p1 = listed("p1", &first).start().await.unwrap();
    let p2 = listed("p2", &second).start().await.unwrap();
    assert!(p1.wait_ready(Duration::from_secs(2)).await.is_err());

    let p3 = joining("p3", &p2).start().await.unwrap();
    let plan = soon("three members", p3.wait_plan(|plan| plan.voters.len() == 3)).await;

    let voter = plan.voter(p2.name()).unwrap();
    assert_eq!(voter.zone.as_ref().unwrap().as_str(), "rack-p2");
    assert_eq!(storage_of(voter.instance), Some(Storage::Memory));
}

#[tokio::test]
async fn observer_returns_without_any_member_that_it_knew() {
    let mut nodes = fleet(3).await;
    settle(&nodes, 3).await;
    nodes[0].resize(3).await.unwrap();

    let contact = nodes[0].listen_addr().to_string();
    for name in ["p4", "p5", "p6"] {
        nodes.push(joining(name, &nodes[0]).start().await.unwrap());
    }
    settle(&nodes, 3).await;

    let dir = tempfile::tempdir().unwrap();
    let edge = local("edge").gossip(roundelay::Gossip::join([&contact])).data_dir(dir.path());
    let observer = edge.clone().start().await.unwrap();
    let saved = || std::fs::read_to_string(dir.path().join("members.txt")).unwrap_or_default();
    until("the contacts", || nodes.iter().all(|node| saved().contains(node.name().as_str()))).await;

    let events = observer.events();
    drop(observer);
    stopped(events).await;

    for _ in 0..3 {
        nodes.remove(0).leave().await;
        settle(&nodes, 3).await;
    }

    let observer = edge.start().await.unwrap();
    soon("the plan", observer.wait_plan(|plan| Some(plan) == nodes[0].plan().as_deref())).await;
}

#[tokio::test]
async fn invalid_settings_are_refused() {
    let with = |group: Group| local("p1").group(group).start();

    let bad_zone = with(Group::create().zone("two words")).await;
    assert!(matches!(bad_zone, Err(StartError::Name { name, .. }) if name == "two words"));
    let too_many = with(Group::create().expect(usize::MAX)).await;
    assert!(matches!(too_many, Err(StartError::Limit { name: "expect", .. })));

    let closed = with(Group::of(["p1"])).await.unwrap();
    soon("the view", closed.wait_installed()).await;
    assert_eq!(closed.resize(2).await, Err(ResizeError::Size(2)));
    assert_eq!(closed.resize(3).await, Err(ResizeError::Closed));
}
