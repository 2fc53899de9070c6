//! The agent of Roundelay: a daemon that joins a group and serves the programs of its machine.
//!
//! [`run`] is `roundelay agent`. A program that starts its own node can serve the same clients with
//! an [`AgentState`].
//!
//! Apart from the flags, no module imports one that this table lists above it.
//!
//! | module | contents |
//! | --- | --- |
//! | [`args`] | the flags |
//! | `lifecycle` | starts the node, runs the event loop, and leaves the group or restarts |
//! | `state` | builds the parts below, and gives each one the others that it uses |
//! | `server` | the listeners, the connections and the gRPC service |
//! | `http` | probes, metrics and the [`dashboard`] |
//! | `admission` | the rights of a connection |
//! | `picture` | the state of the group as the dashboard shows it, and the words that the commands share with it |
//! | `events` | watches the node for events |
//! | `status` | the state of the agent, for clients, probes and the checks |
//! | `values` | reads and changes values for clients |
//! | `locks` | acquires and holds locks for clients, runs jobs, and drains |
//! | [`health`] | the findings of `roundelay doctor`, and their summary |
//! | `messages` | publishes and sends for clients, and serves their subscriptions |
//! | `archive` | the older ordered messages, on disk and at other members |
//! | `group` | the quorum, agents in the wrong group, and observers |
//! | `message_log` | the last ordered messages, from the node or from a member |
//! | `join_list` | the machines that `--join` lists now |
//! | `event_log` | the recent events, for the dashboard and the log |
//! | `systemd` | notifies the service manager |
//! | `peer` | the calls between agents |
//!
//! The gRPC API for clients is defined in the crate `roundelay-client`.

#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "these tests use the real machine"))]

mod admission;
mod archive;
pub mod args;
pub mod chat;
mod event_log;
mod events;
mod group;
pub mod health;
mod http;
mod join_list;
mod lifecycle;
mod locks;
mod message_log;
mod messages;
mod options;
mod os;
mod payloads;
mod peer;
mod picture;
mod server;
mod state;
mod status;
mod systemd;
mod values;
pub mod web;

pub use self::http::{dashboard, guarded};
pub use admission::users::LocalUsers;
pub use lifecycle::{ROUNDED_FENCES, check, has_rounded_fences, hosted, reload::ReadSettings, run};
pub use options::Options;
pub use picture::{findings::FindingLine, job_text, labels::Labels};
pub use server::entrance::{GUESTS, accept};
pub use state::AgentState;
pub use status::order_wait::order_wait;
