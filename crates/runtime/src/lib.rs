//! Distributed locks, gossip and totally ordered messages for a group of machines, without a server.
//!
//! An application embeds a [`Node`], which connects to its peers and offers up to three services:
//!
//! * **Locks.** [`Node::lock`] gives one client at a time exclusive access. Each grant has a fencing token, and the
//!   [`Guard`] reports when the lock is lost. [`Node::holders`] says who has it, and [`jobs`] run once per period,
//!   or once for each time of a [`calendar`].
//!   A lock can become a [hold](holds), which outlives the node that granted it.
//! * **Gossip.** [`Node::publish`] sends a rumor to every connected node, and [`Node::subscribe`] receives rumors.
//! * **Total order.** [`Node::multicast`] sends messages that all members deliver at the same positions
//!   ([`Node::deliveries`]).
//!
//! Locks and the total order need a [`Group`]. It continues while a majority of its members is running, removes
//! members that die, and admits them again when they return. In a large fleet, most nodes only observe: see [`roles`].
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use roundelay::{Group, Node};
//!
//! let node = Node::builder("p1")
//!     .listen("127.0.0.1:7001")
//!     .peer("p2", "127.0.0.1:7002")
//!     .peer("p3", "127.0.0.1:7003")
//!     .group(Group::of(["p1", "p2", "p3"]))
//!     .start()
//!     .await?;
//! node.wait_ready(std::time::Duration::from_secs(30)).await?;
//! let guard = node.lock("nightly").await?;
//! println!("locked with fencing token {}", guard.fence());
//! guard.release().await;
//! node.leave().await;
//! # Ok(())
//! # }
//! ```
//!
//! To connect machines over a network, nodes need [`Credentials`]: a shared group key, or certificates.
//!
//! The protocols are in [`core`], as state machines without I/O. This crate adds network, clock and storage. A node
//! runs on a thread of its own ([`Builder::start`]) or as a task of the application ([`Builder::spawn`]).
//!
//! # Features
//!
//! All features are enabled by default.
//!
//! * `tls`: [`Credentials`] and [`Builder::credentials`]. Only this feature needs a C compiler.
//! * `disk`: [`Builder::data_dir`] and [`Builder::durable`].
//! * `recording`: [`Builder::record`].

#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "these tests use the real machine"))]
#![warn(missing_docs)]
// If a feature is off, its builder methods are missing, and a stub in `disabled` replaces the
// modules that use its libraries.
#![cfg_attr(
    not(all(feature = "tls", feature = "disk", feature = "recording")),
    allow(dead_code, unreachable_pub, reason = "some code is only reached through a feature")
)]

pub use roundelay_core as core;

mod backlog;
#[doc(hidden)]
pub mod backoff;
mod batch;
mod bounded_queue;
mod builder;
pub mod calendar;
mod clock;
mod delivered;
mod driver;
mod error;
mod event;
#[doc(hidden)]
pub mod file;
mod gossip;
mod holders;
pub mod holds;
#[doc(hidden)]
pub mod host;
mod job_watchers;
pub mod jobs;
mod label;
mod lease;
mod limits;
mod lock;
mod mailbox;
mod mismatch;
mod multicast;
mod node;
#[doc(hidden)]
pub mod os;
mod plan;
mod progress;
mod readiness;
mod ready_flag;
mod request;
mod retired;
pub mod roles;
mod rumor;
#[cfg_attr(not(feature = "tls"), path = "disabled/security.rs")]
mod security;
mod shared;
mod storage;
mod stray;
mod sync;
#[cfg(test)]
mod testing;
mod traffic;
mod transport;
pub mod values;
mod wire;

pub use builder::{Builder, Gossip, Group};
pub use delivered::{Delivered, SnapshotRequest};
pub use driver::engine::{Engine, FrameError};
#[doc(hidden)]
pub use error::Distrust;
pub use error::{
    CredentialsError, Failure, ForceError, ForgetError, LockError, Loss, PublishError, SendError,
    SnapshotError, StartError, TopicError,
};
pub use event::{Event, Events, Installed, LinkStatus};
pub use gossip::{Publisher, Rumors, Spread};
pub use holders::{Holder, HolderChanges, Holders};
pub use limits::{Limits, RUMOR_BYTES_MAX};
pub use lock::Guard;
pub use mismatch::Mismatch;
pub use multicast::{Deliveries, Multicast};
pub use node::Node;
pub use readiness::NotReady;
pub use roles::ResizeError;
pub use roundelay_core::{
    InstanceId, Name, NodeId, Time, View, bootstrap::Trigger, change::JoinRefusal,
    detector::State as PeerState, gossip::MemberState, gossip::Stamp, gossip::Strategy,
    gossip::Topic, id::MessageId, multicast::Delivery, multicast::SNAPSHOT_BYTES_MAX,
    stray::Standing, tokenring::Access, tokenring::LockName, tokenring::Mode,
};
pub use rumor::{Lagged, Reach, Rumor};
#[cfg(feature = "tls")]
pub use security::Credentials;
pub use storage::StorageError;
#[cfg(feature = "disk")]
pub use storage::{forget_group, remembers_group, set_group_aside};
#[cfg(feature = "disk")]
#[doc(hidden)]
pub use storage::{is_in_use, other_owner, saved_addresses, set_damaged_record_aside};
pub use traffic::Traffic;
#[cfg(feature = "tls")]
#[doc(hidden)]
pub use transport::GuestTls;
pub use transport::{FailedLink, Guest, RefusedCalls};
#[doc(hidden)]
pub use transport::{LocalPeers, Profile};
pub use wire::PROTOCOL;

/// Compiles the examples of the manual. The file is a link, so that the package contains it.
#[cfg(doctest)]
#[doc = include_str!("../library.md")]
struct Manual;
