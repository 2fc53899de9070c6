//! Tests of the public API, with real nodes on loopback.

#![allow(clippy::disallowed_methods, reason = "these tests use the real machine")]
#![allow(clippy::unwrap_used, reason = "a test that cannot continue fails")]

mod calendar;
mod data_dir;
mod engine;
#[cfg(unix)]
mod examples;
mod generated;
mod gossip;
mod holds;
mod joining;
mod lifecycle;
mod links;
mod locks;
mod network;
mod order;
mod origins;
mod own_reader;
mod ports;
mod proxy;
mod roles;
mod slow;
mod snapshots;
#[path = "../../src/testing.rs"]
mod testing;
mod trio;

// `testing` finds these at the root of the crate.
use roundelay::{Builder, Event, Events, Gossip, Name, Node, PeerState};

/// Returns free addresses on the loopback interface, `host:port`.
fn addresses<const N: usize>() -> [String; N] {
    ports::free_ports().map(|port| format!("127.0.0.1:{port}"))
}
