//! Networks that nodes join through one address.

use crate::{
    testing::{local, soon},
    trio::stopped,
};
use roundelay::{Event, Gossip, MemberState, Node, Rumors, Topic};
use std::{collections::BTreeSet, time::Duration};
use tokio::time::{sleep, timeout};

/// After a change, neighbors compare their data frequently for this time, and links may still change.
const SETTLE: Duration = Duration::from_secs(4);

async fn join(name: &str, through: Option<&Node>) -> Node {
    local(name).gossip(gossip(through)).spawn().await.unwrap()
}

fn gossip(through: Option<&Node>) -> Gossip {
    Gossip::join(through.map(|node| node.listen_addr().to_string()))
}

/// Starts a network of this size. All nodes join through the first one.
async fn network(prefix: &str, size: usize) -> Vec<Node> {
    let mut nodes = Vec::new();
    for n in 0..size {
        nodes.push(join(&format!("{prefix}{n}"), nodes.first()).await);
    }
    nodes
}

/// Waits until each node knows exactly these members.
async fn know_each_other(nodes: &[Node]) {
    let all: BTreeSet<&str> = nodes.iter().map(|node| node.name().as_str()).collect();
    for node in nodes {
        let known = async {
            loop {
                let members = node.members().await;
                if all == members.iter().map(|member| member.name.as_str()).collect() {
                    return;
                }
                sleep(Duration::from_millis(50)).await;
            }
        };
        soon(&format!("{} knows all {}", node.name(), all.len()), known).await;
    }
}

/// Publishes rumors at several nodes, and checks that every node gets each of them once.
async fn all_receive(nodes: &[Node], rumors: usize, prefix: &str) {
    let mut streams: Vec<Rumors> = nodes.iter().map(Node::subscribe_all).collect();

    for rumor in 0..rumors {
        let node = &nodes[rumor * 7919 % nodes.len()];
        node.publish(Topic::default(), format!("{prefix} {rumor}")).await.unwrap();
        sleep(Duration::from_millis(5)).await;
    }

    for (node, stream) in nodes.iter().zip(&mut streams) {
        let mut received = BTreeSet::new();
        let all = async {
            while received.len() < rumors {
                let rumor = stream.next().await.unwrap().unwrap();
                if rumor.payload.starts_with(prefix.as_bytes()) {
                    assert!(received.insert(rumor.payload), "duplicate at {}", node.name());
                }
            }
        };
        soon(&format!("{} receives all of {prefix:?}", node.name()), all).await;
    }

    // No rumor arrives a second time.
    sleep(Duration::from_millis(200)).await;
    for (node, stream) in nodes.iter().zip(&mut streams) {
        while let Ok(rumor) = timeout(Duration::ZERO, stream.next()).await {
            let again = rumor.unwrap().unwrap().payload.starts_with(prefix.as_bytes());
            assert!(!again, "duplicate of {prefix:?} at {}", node.name());
        }
    }
}

#[tokio::test]
async fn forty_nodes_get_each_rumor_once() {
    let nodes = network("n", 40).await;
    know_each_other(&nodes).await;
    sleep(SETTLE).await;
    all_receive(&nodes, 80, "calm").await;

    let mut links = Vec::new();
    for node in &nodes {
        links.push(node.status().await.gossip.unwrap().neighbors.len());
    }
    assert!(links.iter().sum::<usize>() < 20 * nodes.len(), "{links:?}");
}

/// No process listens at the advertised address, as with a firewall.
#[tokio::test]
async fn node_behind_firewall_takes_part() {
    let mut nodes = network("n", 6).await;
    for name in ["hidden1", "hidden2"] {
        let node = local(name).advertise("127.0.0.1:1");
        nodes.push(node.gossip(gossip(nodes.first())).spawn().await.unwrap());
    }
    know_each_other(&nodes).await;

    let mut events: Vec<_> = nodes.iter().map(Node::events).collect();
    all_receive(&nodes, 50, "at first").await;
    sleep(SETTLE).await;
    all_receive(&nodes, 50, "calm").await;

    for (node, events) in nodes.iter().zip(&mut events) {
        while let Ok(event) = timeout(Duration::ZERO, events.next()).await {
            if let Some(Event::Member { name, state, .. }) = event {
                assert_eq!(state, MemberState::Alive, "{name}, according to {}", node.name());
            }
        }
    }
}

#[tokio::test]
async fn network_survives_loss_of_a_third() {
    #[cfg(unix)]
    {
        use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
        let limit = getrlimit(Resource::Nofile);
        setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }).unwrap();
    }

    let mut nodes = network("m", 60).await;
    know_each_other(&nodes).await;

    // Includes the node through which all others have joined.
    drop(nodes.drain(..20));
    tokio::join!(all_receive(&nodes, 200, "after"), know_each_other(&nodes));
    all_receive(&nodes, 50, "later").await;
}

#[tokio::test]
async fn later_node_of_same_name_stops() {
    let a = join("a", None).await;
    let twin = join("twin", Some(&a)).await;
    know_each_other(&[a.clone(), twin.clone()]).await;

    let later = join("twin", Some(&twin)).await;
    stopped(later.events()).await;
    let reason = later.failure().unwrap().to_string();
    assert!(reason.contains(&twin.listen_addr().to_string()), "{reason}");
    assert!(reason.contains("choose another name for this one"), "{reason}");

    assert!(twin.failure().is_none());
    know_each_other(&[a.clone(), twin.clone()]).await;
    all_receive(&[a, twin], 10, "still").await;
}

#[tokio::test]
async fn joining_and_leaving_are_reported() {
    let a = join("a", None).await;
    let mut events = a.events();
    let b = join("b", Some(&a)).await;
    let c = join("c", Some(&a)).await;
    know_each_other(&[a.clone(), b.clone(), c.clone()]).await;

    b.leave().await;
    let mut seen = Vec::new();
    let left = async {
        while seen.len() < 3 {
            if let Event::Member { name, state, .. } = events.next().await.unwrap() {
                seen.push((name, state));
            }
        }
    };

    soon("b leaves", left).await;
    assert_eq!(seen.pop(), Some(("b".into(), MemberState::Left)));
    know_each_other(&[a, c]).await;
}
