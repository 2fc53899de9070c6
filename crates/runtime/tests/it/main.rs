//! Tests of the public API, with real nodes on loopback.

#![allow(clippy::unwrap_used, reason = "a test that cannot continue fails")]

mod data_dir;
#[cfg(unix)]
mod examples;
mod generated;
mod gossip;
mod joining;
mod lifecycle;
mod links;
mod locks;
mod network;
mod order;
mod own_reader;
mod ports;
mod slow;
mod snapshots;
#[path = "../../src/testing.rs"]
mod testing;
mod trio;

use ports::free_ports as ports;
// `testing` finds these at the root of the crate.
use roundelay::{Builder, Event, Events, Gossip, Name, Node, PeerState};
