//! Locks, jobs, messages and values for Rust programs, through the Roundelay agent of their machine.
//!
//! ```no_run
//! use roundelay_client::{Client, Error};
//!
//! # async fn write_backup(_: u64) {}
//! # async fn f() -> Result<(), Error> {
//! let client = Client::connect().await?;
//!
//! let guard = client.lock("backup").await?;
//! tokio::select! {
//!     () = write_backup(guard.fence()) => guard.release().await?,
//!     error = guard.lost() => return Err(error),
//! }
//!
//! client.set("backup/state", "complete").await?;
//! # Ok(())
//! # }
//! ```
//!
//! [`Client`] has all calls. They need a Tokio runtime, and continue across a restart of the agent.

#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "these tests use the real machine"))]

mod client;
#[cfg(not(feature = "internal"))]
mod credentials;
mod retry;
mod target;
mod trust;
mod under_lock;

#[cfg(not(feature = "internal"))]
use credentials::Credentials;
#[cfg(feature = "internal")]
use roundelay::Credentials;

pub use client::{
    Client,
    error::{Error, ErrorKind},
    holds::{AcquireBuilder, BreakBuilder, Hold, Holder},
    jobs::{Job, JobBuilder, Run, Schedule, Turn},
    lock::{Guard, LockBuilder},
    members::{Member, MemberState, Role},
    read::{Delivery, Message, Value},
    stream::{DeliveriesBuilder, Event, Stream, SubscribeBuilder},
    version::Version,
    write::{Audience, PublishAllBuilder, PublishBuilder, Published, SendBuilder, Sent},
};

// The agent, the commands and the Python package use these modules, which may change in any release.
#[doc(hidden)]
pub use client::binding;
#[doc(hidden)]
pub mod address;
#[doc(hidden)]
pub mod api;
#[doc(hidden)]
pub mod boot;
#[doc(hidden)]
pub mod calls;
#[doc(hidden)]
pub mod connection;
#[doc(hidden)]
pub mod connector;
#[doc(hidden)]
pub mod description;
#[doc(hidden)]
pub mod doubt;
#[doc(hidden)]
pub mod enclosing;
#[doc(hidden)]
pub mod explanation;
#[doc(hidden)]
pub mod fault;
#[doc(hidden)]
pub mod forks;
#[doc(hidden)]
pub mod history;
#[doc(hidden)]
pub mod holds;
#[doc(hidden)]
pub mod link;
#[doc(hidden)]
pub mod locking;
#[doc(hidden)]
pub mod presence;
#[doc(hidden)]
pub mod series;
#[doc(hidden)]
pub mod settings;
#[doc(hidden)]
pub mod socket_owner;
#[doc(hidden)]
pub mod state_dir;
#[doc(hidden)]
pub mod streams;
#[doc(hidden)]
pub mod text;
#[doc(hidden)]
pub mod values;
#[doc(hidden)]
pub mod waits;
#[doc(hidden)]
pub mod writer;
#[doc(hidden)]
pub mod writing;

/// The target of the log lines of the agent and its clients, as in `--log roundelay::agent=debug`.
#[doc(hidden)]
pub const LOG_TARGET: &str = "roundelay::agent";

/// Compiles the example of the manual. The file is a link, so that the package contains it.
#[cfg(doctest)]
#[doc = include_str!("../rust.md")]
struct Manual;
