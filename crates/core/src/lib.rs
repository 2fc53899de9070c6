//! The protocols of Roundelay, without any I/O.
//!
//! * [`tokenring`]: locks by a token on a ring, with fencing tokens. [`holders`] asks who has one.
//! * [`holds`]: locks that all members store, so that they outlive the member that granted them.
//! * [`jobs`]: records that let work under a lock run once per period. The [`scheduler`] adds schedules.
//! * [`gossip`]: messages that reach every connected node exactly once.
//! * [`values`]: the newest retained message of each topic, on every node.
//! * [`multicast`]: totally ordered messages by Lamport clocks.
//! * [`bootstrap`] creates a group, [`change`] lets its members agree on each change, [`detector`]
//!   monitors the peers, and [`stack`] combines all protocols.
//! * [`roles`] keeps a few nodes as members, and lets the others observe. [`fitness`] keeps unfit ones out.
//! * [`link`] tells a driver how to share a busy link between them.
//!
//! Each protocol is a [`protocol::Protocol`]: a deterministic state machine that takes one input
//! and returns a list of effects. This crate is `no_std` and has no clock, socket, thread or global
//! randomness.

#![no_std]
#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests leave out rules"))]

extern crate alloc;

pub mod bootstrap;
pub mod branch;
pub mod change;
pub mod detector;
pub mod disk;
#[cfg(feature = "serde")]
mod extended;
pub mod fitness;
pub mod gossip;
pub mod holders;
pub mod holds;
pub mod id;
pub mod jobs;
pub mod link;
pub mod multicast;
pub mod mutation;
pub mod protocol;
#[cfg(feature = "recording")]
pub mod recording;
pub mod roles;
pub mod rules;
pub mod scheduler;
pub mod stack;
pub mod stray;
mod tally;
#[cfg(test)]
mod testing;
pub mod time;
pub mod tokenring;
pub mod trace;
pub mod values;
pub mod view;

pub use id::{InstanceId, Name, NodeId};
pub use protocol::{Context, Effect, EffectOf, Input, InputOf, Protocol, Rng, To};
pub use time::Time;
pub use view::{Member, View};
