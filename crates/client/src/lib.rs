//! The client of a Roundelay agent. Commands, benchmarks and other agents all reach an agent
//! through this crate.
//!
//! | module | contents |
//! | --- | --- |
//! | [`connection`] | connects to an agent, and explains why a call has failed |
//! | [`link`] | waits for an agent that is away, and repeats the calls that are safe to repeat |
//! | [`api`] | the gRPC API of `proto/client.proto`, with its errors, cursors and grace periods |
//! | [`address`] | the addresses of agents and other nodes, as people write them |
//! | [`boot`] | the clock on which the deadlines of locks are measured |
//! | [`presence`] | shows a restarted agent that a command still runs |
//! | [`web`] | HTTP requests to the port of an agent |

pub mod address;
pub mod api;
pub mod boot;
pub mod connection;
pub mod link;
pub mod presence;
pub mod series;
pub mod web;

/// The target of the log lines of the agent and its clients, as in `--log roundelay::agent=debug`.
pub const LOG_TARGET: &str = "roundelay::agent";
