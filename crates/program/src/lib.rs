//! The frame of every Roundelay program. The agent, the commands and the experiments share it, so
//! that they read the same flags and files, and print in the same way.
//!
//! | module | contents |
//! | --- | --- |
//! | [`args`] | the flags for the output and for keys, and the parsers of numbers, times and paths |
//! | [`files`] | the files that list nodes, such as `machines.txt` |
//! | [`generator`] | random messages at random times |
//! | [`node`] | starts a node, runs the event loop around it, and leaves the group |
//! | [`output`] | prints reports as text or as JSON |
//! | [`log`] | the level and the format of log lines |

#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "these tests use the real machine"))]

pub mod args;
pub mod files;
pub mod generator;
pub mod log;
pub mod node;
pub mod os;
pub mod output;
mod shutdown;
mod text;

pub use shutdown::Shutdown;

/// An error of the caller: invalid usage, an invalid file, an unknown or duplicate name, or a port
/// in use. The message names the cause and the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Usage(pub String);
