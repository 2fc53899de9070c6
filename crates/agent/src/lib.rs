//! The agent of Roundelay: a daemon that joins a group and serves the programs on its machine.

pub mod api;
pub mod args;
pub mod boot;
pub mod config;
pub mod connection;
pub mod daemon;
pub mod dashboard;
pub mod failure;
pub mod files;
#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod fuzz_times;
pub mod key;
pub mod log;
pub mod output;
pub mod program;
pub mod shutdown;
pub mod text;
pub mod web;
