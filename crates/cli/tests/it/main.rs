//! Tests of the `roundelay` program, with real processes. They form one test program, so that it
//! is linked only once. They mostly wait, so more threads than cores make them faster.
//!
//! ```text
//! cargo test --workspace --test it -- operations::doctor
//! ```

#![allow(clippy::unwrap_used, reason = "a test that cannot continue fails")]
#![allow(clippy::print_stdout, reason = "tests show what they measured with --nocapture")]

mod agent;
mod bench;
mod chaos;
mod chat;
mod classroom;
mod client;
mod dashboard;
mod data_dir;
mod demo;
mod durable;
mod force;
mod full_disk;
mod gossip;
mod harness;
mod holds;
mod input;
mod joining;
mod lecture;
mod links;
mod lists;
mod maelstrom;
mod messages;
mod multicast;
mod operations;
mod outages;
mod output;
mod partition;
mod platforms;
mod released;
mod replay;
mod restart;
mod route;
mod sim;
mod stray;
mod terminal;
mod tokenring;
