//! Roundelay's experiments: simulations, benchmarks, the demo, and a node for Maelstrom.

pub mod args;
pub mod bench;
pub mod demo;
mod json;
mod machine;
pub mod maelstrom;
mod os;
mod page;
pub mod sim;
mod web;

/// The exit code after Ctrl-C.
const INTERRUPTED: u8 = 130;
/// The error when a node's stream of deliveries or events ends.
const STOPPED: &str = "the node stopped unexpectedly";

/// Returns the name of a benchmark or demo node: `n1` for index 0.
fn node_name(index: usize) -> String {
    format!("n{}", index + 1)
}
