//! A network for the tour's chapter on gossip. The agents of the demo are all neighbors, so their rumors take one hop.
//!
//! These are real nodes with connections on loopback. They run in this process, for as long as one rumor needs.

use crate::{STOPPED, machine::raise_file_limit};
use anyhow::Context as _;
use futures_util::future::join_all;
use roundelay::{Gossip, Node, Topic};
use roundelay_agent::dashboard::update::{Spread, SpreadNode};
use std::{io, net::TcpListener, slice, time::Duration};
use tokio::time::sleep;

const COLUMNS: usize = 5;
pub(super) const NODES: usize = 3 * COLUMNS;
/// The node in the middle publishes.
pub(super) const ORIGIN: usize = NODES / 2;
const LINK_POLL: Duration = Duration::from_millis(20);

pub(super) fn name(index: usize) -> String {
    format!("g{}", index + 1)
}

/// Publishes a text, and returns the way on which it has reached each node.
pub(super) async fn spread(text: &'static str) -> anyhow::Result<Spread> {
    let nodes = start().await.context("cannot start the chapter on gossip")?;
    let subscriptions: Vec<_> = nodes.iter().map(Node::subscribe_all).collect();
    nodes[ORIGIN].publish(Topic::default(), text).await?;

    let mut reached = Vec::new();
    for (index, mut rumors) in subscriptions.into_iter().enumerate() {
        let rumor = rumors.next().await.context(STOPPED)??;
        anyhow::ensure!(rumor.payload == text, "{} has received another text", name(index));

        reached.push(SpreadNode {
            name: name(index),
            column: index % COLUMNS,
            row: index / COLUMNS,
            neighbors: neighbors(index).map(name).collect(),
            hops: rumor.hops,
            from: nodes[index].brought_by(slice::from_ref(&rumor)).await.pop().flatten(),
        });
    }

    join_all(nodes.iter().map(Node::leave)).await;
    Ok(Spread { text: text.into(), nodes: reached })
}

/// Starts the nodes, and waits until each has the links to its neighbors.
async fn start() -> anyhow::Result<Vec<Node>> {
    raise_file_limit();
    let listeners: Vec<_> =
        (0..NODES).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<io::Result<_>>()?;
    let addresses: Vec<_> =
        listeners.iter().map(TcpListener::local_addr).collect::<io::Result<_>>()?;

    let mut nodes = Vec::new();
    for (index, listener) in listeners.into_iter().enumerate() {
        let gossip = Gossip::with_neighbors(neighbors(index).map(name));
        let mut builder = Node::builder(name(index)).listener(listener).gossip(gossip);
        for other in neighbors(index) {
            builder = builder.peer(name(other), addresses[other].to_string());
        }
        // On threads of their own, the nodes would compete for the cores, and detours would win.
        nodes.push(builder.spawn().await?);
    }

    for (index, node) in nodes.iter().enumerate() {
        let wanted = neighbors(index).count();
        while node.status().await.gossip.context(STOPPED)?.neighbors.len() < wanted {
            sleep(LINK_POLL).await;
        }
    }
    Ok(nodes)
}

/// The nodes beside, above and below this one.
fn neighbors(index: usize) -> impl Iterator<Item = usize> {
    (0..NODES).filter(move |other| {
        (index % COLUMNS).abs_diff(other % COLUMNS) + (index / COLUMNS).abs_diff(other / COLUMNS)
            == 1
    })
}
