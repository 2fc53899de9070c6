//! Tests of the public API, with real nodes on loopback.

#![allow(clippy::unwrap_used, reason = "a test that cannot continue fails")]

mod data_dir;
#[cfg(unix)]
mod examples;
mod generated;
mod group;
mod joining;
mod links;
mod network;
mod own_reader;
mod ports;
mod slow;
mod snapshots;

use ports::free_ports as ports;
use roundelay::{Name, Node, PeerState};
use std::time::Duration;
use tokio::time::timeout;

/// Waits for up to a minute, because the machine may be busy.
async fn soon<T>(what: &str, future: impl Future<Output = T>) -> T {
    let waited = timeout(Duration::from_mins(1), future).await;
    waited.unwrap_or_else(|_| panic!("not in time: {what}"))
}

/// Waits until `node` sees `peer` in this state.
async fn sees(node: &Node, peer: &str, state: PeerState) {
    let mut events = node.events();
    let id = Name::new(peer).unwrap().id();
    let seen = async {
        while !node.status().await.peers.contains(&(id, state)) {
            events.next().await;
        }
    };
    soon(&format!("{} sees {peer} {state:?}", node.name()), seen).await;
}
