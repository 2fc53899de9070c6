//! The command line of `maelstrom`.

use clap::{Args, ValueEnum};
use roundelay_program::args::time;
use std::time::Duration;

#[derive(Clone, Copy, Debug, Args)]
#[command(after_help = "\
Examples:
  maelstrom test -w broadcast --bin node.sh \\
      --node-count 25 --time-limit 20 --rate 100 --latency 100
  maelstrom test -w lin-kv --bin node.sh \\
      --node-count 5 --time-limit 60 --nemesis partition

Maelstrom starts nodes without arguments, so put the command in node.sh:
  #!/bin/sh
  exec roundelay maelstrom broadcast

To send a single message by hand:
  echo '{\"src\":\"c1\",\"dest\":\"n1\",\"body\":{\"type\":\"echo\",\"msg_id\":1,\"echo\":1}}' |
    roundelay maelstrom echo

Maelstrom, a workbench of the Jepsen project, starts the nodes, delivers their messages, injects \
network faults, and checks the answers that clients receive. The node uses the same protocols as all \
other commands, and stops when its input ends.")]
pub struct Maelstrom {
    /// Service to run
    #[arg(value_enum, value_name = "WORKLOAD")]
    pub workload: Workload,

    /// For broadcast and g-set: collect values at one node for this time and send them together. 300ms
    /// saves nine of ten messages and adds about half a second
    #[arg(long, value_name = "TIME", default_value = "0ms", value_parser = time)]
    pub batch: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Workload {
    /// Send every message back
    Echo,
    /// Generate unique numbers from fencing tokens
    UniqueIds,
    /// Spread values to every node with gossip
    Broadcast,
    /// Keep a set that only grows, with gossip
    GSet,
    /// Keep a linearizable map, with totally ordered messages
    LinKv,
}
