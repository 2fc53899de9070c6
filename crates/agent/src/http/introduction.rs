//! Agents identify each other through this page.

use crate::{status::StatusSource, web::Introduction};
use roundelay::{Name, PeerState, host::clock::wall_time};

/// Introduces an agent whose node does not run yet.
pub(crate) fn before_start(name: &Name, knows_group: bool) -> Introduction {
    Introduction {
        name: name.to_string(),
        version: env!("CARGO_PKG_VERSION").into(),
        view: 0,
        stored: (!knows_group).then_some(0),
        quorum: false,
        observes: false,
        connected: Vec::new(),
        time: wall_time(),
        drains: false,
        delayed_heartbeats: 0,
        keys: Vec::new(),
    }
}

pub(super) async fn of_running(source: &StatusSource) -> Introduction {
    let node = &source.node;
    let stored = node.last_view().await.map_or(0, |last| last.stored);
    let status = node.status().await;

    let (view, quorum) = source.view(&status);
    let connected = status.peers.iter().filter(|(_, state)| *state == PeerState::Up);
    Introduction {
        view,
        stored: Some(stored),
        quorum,
        observes: node.observes(),
        connected: connected.map(|(peer, _)| node.name_of(*peer)).collect(),
        drains: source.drain.is_active(),
        delayed_heartbeats: node.delayed_heartbeats().await,
        keys: node.credentials().map_or_default(|credentials| credentials.key_fingerprints()),
        ..before_start(node.name(), true)
    }
}
