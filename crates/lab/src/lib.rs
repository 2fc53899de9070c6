//! The experiments of Roundelay: the simulator's reports and playground, benchmarks, the demo, and Maelstrom.

pub mod args;
pub mod bench;
pub mod demo;
pub mod generator;
pub mod maelstrom;
mod page;
mod ports;
pub mod sim;
pub mod words;

use roundelay_agent::{
    daemon as agent, dashboard, failure, files, key, log, output, program, shutdown,
};
