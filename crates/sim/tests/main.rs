//! The tests of the simulator, in one program, since each program takes long to link.
//!
//! The first part of a test's name is its module, so a filter selects a module:
//!
//! ```text
//! cargo test --workspace --test simulator -- golden
//! ```

#![allow(clippy::print_stdout, reason = "some tests report counts")]
#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod bandwidth;
mod fleet;
mod golden;
mod gossip;
mod jobs;
mod model;
mod modified;
mod mutations;
mod operator;
mod random_runs;
mod replay;
mod restart;
mod rules;
mod shrink;
mod sweep;
