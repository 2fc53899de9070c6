//! The command line of `roundelay bench`.

use crate::{args::page_file, bench::assertion::Assertion};
use clap::{Args, Subcommand, ValueEnum};
use roundelay_program::args::{OutputArgs, Security, duration, item, number, path, whole};
use std::{path::PathBuf, time::Duration};

#[derive(Debug, Subcommand)]
#[command(after_help = "\
Examples:
  roundelay bench lock --nodes 5
      let five processes compete for a lock
  roundelay bench multicast --size 1024
      let three processes send messages of 1 KiB
  roundelay bench gossip
      publish rumors among 32 nodes in one process
  roundelay bench agent
      send, publish and lock through the API of three agents
  roundelay bench lock --assert 'p50<40us' --assert 'fairness>0.95'
      fail if the lock is slower or less fair
  roundelay bench lock --html lock.html
      write a page with the figures and a chart

The guarantees are checked in the same run. `roundelay bench WORKLOAD --help` explains the figures.

Exit codes: 0 success; 1 a guarantee was violated or an assertion failed; 2 invalid usage; 130 \
interrupted.")]
pub enum Workload {
    /// Measure how fast and how fairly a lock is passed on
    Lock(BenchLock),
    /// Measure the throughput and latency of totally ordered messages
    Multicast(BenchMulticast),
    /// Measure how fast rumors reach every node, and how many per second
    Gossip(BenchGossip),
    /// Measure the throughput and latency that a client of an agent gets
    Agent(BenchAgent),
    /// Measure what the locks of many long commands cost the members
    Holds(BenchHolds),
    /// Measure a fleet of agents, and replace all of them under load
    Fleet(BenchFleet),
}

/// Adds the definitions of the fields of a result to the long help.
fn with_fields(help: &str, fields: &[&str]) -> String {
    format!(
        "{help}\n\nFields of the result:\n{}\n{}",
        fields.concat(),
        include_str!("fields/common.txt").trim_end()
    )
}

/// The nodes of a benchmark, and where they run.
#[derive(Clone, Debug, Args)]
pub struct Members {
    /// Number of nodes, each in its own process
    #[arg(long, value_name = "N", default_value_t = 3, conflicts_with = "group")]
    #[arg(value_parser = number::<u16>(1..=33))]
    pub nodes: u16,

    /// Run all nodes in this process, each on its own thread
    #[arg(long, conflicts_with = "node")]
    pub in_process: bool,

    /// Run only this node of --group, counted from 1, and print its figures as a JSON object
    #[arg(long, value_name = "K", requires = "group", value_parser = number(0..=usize::MAX))]
    pub node: Option<usize>,

    /// Addresses of all nodes, separated by commas; pass the same list to every node
    #[arg(long, value_name = "HOST:PORT,…", requires = "node", value_delimiter = ',')]
    #[arg(value_parser = item)]
    pub group: Vec<String>,

    #[command(flatten)]
    pub security: Security,

    /// Encrypt all traffic, with a group key that is created for this run
    #[arg(long, conflicts_with_all = ["node", "group_key", "ca"])]
    pub tls: bool,

    /// Run nodes on their own threads instead of those of their clients
    #[arg(long)]
    pub own_thread: bool,

    /// Which cores the nodes run on
    #[arg(long, value_enum, default_value_t = Pin::Any)]
    pub pin: Pin,
}

/// Flags that check and report the result.
#[derive(Debug, Args)]
pub struct ReportArgs {
    /// Fail unless the result satisfies this condition, like 'p50<40us' or 'rate>100000'; can be repeated
    #[arg(long = "assert", value_name = "FIELD<VALUE")]
    pub assertions: Vec<Assertion>,

    /// Write a page with the figures and a chart to this file
    #[arg(long, value_name = "FILE", value_parser = page_file())]
    pub html: Option<PathBuf>,

    /// Do not show progress
    #[arg(long)]
    pub quiet: bool,

    #[command(flatten)]
    pub output: OutputArgs,
}

/// Which cores the nodes run on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Pin {
    /// Let the operating system decide
    Any,
    /// Run all nodes on one core
    One,
    /// Run each node on its own core, as long as there are enough
    Own,
}

const LOCK_HELP: &str = "\
Examples:
  roundelay bench lock --nodes 5
      let five processes compete for a lock
  roundelay bench lock --clients 4 --hold 100us --assert 'p50<200us'
  roundelay bench lock --relock
      measure a single client that already has the token
  roundelay bench lock --in-process --nodes 16
      use sixteen threads instead of processes
  roundelay bench lock --node 2 --insecure \\
      --group 10.77.0.1:7900,10.77.0.2:7900,10.77.0.3:7900
      run the second of three nodes; start the others in the same way

A hand-off is the time from the release of the lock until another client gets it. The benchmark checks \
for every grant that nobody else holds the lock, and that fencing tokens have no gaps.";

#[derive(Debug, Args)]
#[command(after_help = LOCK_HELP, after_long_help = with_fields(LOCK_HELP, &[include_str!("fields/lock.txt"), include_str!("fields/node.txt")]))]
pub struct BenchLock {
    #[command(flatten)]
    pub members: Members,

    /// Number of clients per node
    #[arg(long, value_name = "N", default_value_t = 1)]
    #[arg(value_parser = number::<u16>(1..=1000))]
    pub clients: u16,

    /// How long a client holds the lock [default: not at all]
    #[arg(long, value_name = "TIME", value_parser = hold_time)]
    pub hold: Option<Duration>,

    /// Measure a single client, at the node that already has the token
    #[arg(long, conflicts_with_all = ["clients", "hold"])]
    pub relock: bool,

    /// How long to measure
    #[arg(long = "for", value_name = "TIME", value_parser = duration, default_value = "3s")]
    pub duration: Duration,

    /// How long to run before the measurement
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "500ms")]
    pub warmup: Duration,

    #[command(flatten)]
    pub report: ReportArgs,
}

const MULTICAST_HELP: &str = "\
Examples:
  roundelay bench multicast --nodes 5 --size 64 --window 256 --count 100000
  roundelay bench multicast --senders 1 --window 1 --count 3000
      measure the latency of single messages in an idle group
  roundelay bench multicast --in-process --assert 'rate>100000'
  roundelay bench multicast --tls
      encrypt all traffic
  roundelay bench multicast --node 2 --insecure \\
      --group 10.77.0.1:7900,10.77.0.2:7900,10.77.0.3:7900
      run the second of three nodes; start the others in the same way

The benchmark checks that every node delivers all messages, unchanged and in the same order.";

#[derive(Debug, Args)]
#[command(after_help = MULTICAST_HELP, after_long_help = with_fields(MULTICAST_HELP, &[include_str!("fields/multicast.txt"), include_str!("fields/node.txt")]))]
pub struct BenchMulticast {
    #[command(flatten)]
    pub members: Members,

    /// Size of a message in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 64)]
    #[arg(value_parser = number::<u32>(1..=16 << 20))]
    pub size: u32,

    /// Number of nodes that send, starting with the first; 0 means all
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = number(0..=u16::MAX))]
    pub senders: u16,

    /// Number of messages that a sender has in flight
    #[arg(long, value_name = "N", default_value_t = 256)]
    #[arg(value_parser = number(1..=u32::MAX))]
    pub window: u32,

    /// Number of messages per sender, including the warm-up
    #[arg(long, value_name = "N", default_value_t = 50_000)]
    #[arg(value_parser = number::<u64>(1..=1_000_000_000_000))]
    pub count: u64,

    /// Number of messages per sender before the measurement [default: a tenth of --count]
    #[arg(long, value_name = "N", value_parser = number(0..=u64::MAX))]
    pub warmup: Option<u64>,

    #[command(flatten)]
    pub report: ReportArgs,
}

/// The topology of the gossip benchmark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Graph {
    /// A random graph in which all nodes have the same number of neighbors
    Regular,
    /// A tree, with the smallest possible number of links
    Tree,
    /// A network that nodes join through the first one, choosing their own links
    Join,
}

const GOSSIP_HELP: &str = "\
Examples:
  roundelay bench gossip
      measure 32 nodes, with one thread per core
  roundelay bench gossip --threads 1 --graph tree
      run all nodes on one thread, connected as a tree
  roundelay bench gossip --nodes 200 --graph join
      let the nodes join a network and choose their links
  unshare -rn sh -c 'ip link set lo up && roundelay bench gossip --output json'
      count only packets of the benchmark

The benchmark has four phases: idle nodes; one rumor at a time; a closed loop with --window rumors in \
flight; and a burst from one node. It checks that every rumor reaches every node once and unchanged.";

#[derive(Debug, Args)]
#[command(after_help = GOSSIP_HELP, after_long_help = with_fields(GOSSIP_HELP, &[include_str!("fields/gossip.txt")]))]
pub struct BenchGossip {
    /// Number of nodes, all in this process
    #[arg(long, value_name = "N", default_value_t = 32)]
    #[arg(value_parser = number::<u16>(2..=256))]
    pub nodes: u16,

    /// Number of threads that the nodes share [default: one per core]
    #[arg(long, value_name = "N", value_parser = number::<u16>(1..=64))]
    pub threads: Option<u16>,

    /// How the nodes are connected
    #[arg(long, value_enum, default_value_t = Graph::Regular)]
    pub graph: Graph,

    /// Neighbors per node: an even number for a regular graph, a maximum for a tree
    #[arg(long, value_name = "N", default_value_t = 4)]
    #[arg(value_parser = number::<u16>(2..=32))]
    pub degree: u16,

    /// Seed of the random graph
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = number(0..=u64::MAX))]
    pub seed: u64,

    /// Size of a rumor in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 64)]
    #[arg(value_parser = number::<u32>(8..=64 << 10))]
    pub size: u32,

    /// Encrypt all traffic, with a group key that is created for this run
    #[arg(long)]
    pub tls: bool,

    /// How long to wait before the idle phase and before the burst
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "5s")]
    pub settle: Duration,

    /// How long to measure idle nodes
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "10s")]
    pub idle: Duration,

    /// Number of rumors that different nodes publish one at a time
    #[arg(long, value_name = "N", default_value_t = 200)]
    #[arg(value_parser = number::<u32>(1..=100_000))]
    pub count: u32,

    /// Time between two of these rumors
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "25ms")]
    pub gap: Duration,

    /// Number of rumors in flight during the closed loop
    #[arg(long, value_name = "N", default_value_t = 64)]
    #[arg(value_parser = number::<u32>(1..=65_536))]
    pub window: u32,

    /// How long to run the closed loop
    #[arg(long = "for", value_name = "TIME", value_parser = duration, default_value = "8s")]
    pub duration: Duration,

    /// Number of rumors in the burst
    #[arg(long, value_name = "N", default_value_t = 1000)]
    #[arg(value_parser = number::<u32>(1..=50_000))]
    pub burst: u32,

    #[command(flatten)]
    pub report: ReportArgs,
}

const AGENT_HELP: &str = "\
Examples:
  roundelay bench agent
  roundelay bench agent --size 1024 --assert 'send_rate>50000'

The benchmark starts its own agents on this machine. A client streams messages to the first one, and checks that the last \
one delivers each of them once, unchanged and in order. Then it measures single calls.";

#[derive(Debug, Args)]
#[command(after_help = AGENT_HELP, after_long_help = with_fields(AGENT_HELP, &[include_str!("fields/agent.txt")]))]
pub struct BenchAgent {
    /// Number of agents
    #[arg(long, value_name = "N", default_value_t = 3)]
    #[arg(value_parser = number::<u16>(2..=33))]
    pub nodes: u16,

    /// Size of a message in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 64)]
    #[arg(value_parser = number::<u32>(8..=1 << 20))]
    pub size: u32,

    /// Number of messages in each stream
    #[arg(long, value_name = "N", default_value_t = 100_000)]
    #[arg(value_parser = number::<u64>(1..=10_000_000))]
    pub count: u64,

    /// Number of single calls of each kind
    #[arg(long, value_name = "N", default_value_t = 2000)]
    #[arg(value_parser = number(1..=u32::MAX))]
    pub calls: u32,

    #[command(flatten)]
    pub report: ReportArgs,
}

const HOLDS_HELP: &str = "\
Examples:
  roundelay bench holds
  roundelay bench holds --observers 100 --holds 10000 --assert 'member_cpu<0.1'

The benchmark starts its own agents on this machine. Clients of the observers acquire one lock each, and keep it. Then it \
measures the processor time of the members, and checks that no client loses its lock.";

#[derive(Debug, Args)]
#[command(after_help = HOLDS_HELP, after_long_help = with_fields(HOLDS_HELP, &[include_str!("fields/holds.txt")]))]
pub struct BenchHolds {
    /// Number of members
    #[arg(long, value_name = "N", default_value_t = 3)]
    #[arg(value_parser = number::<u16>(1..=33))]
    pub nodes: u16,

    /// Number of observers
    #[arg(long, value_name = "N", default_value_t = 10)]
    #[arg(value_parser = number::<u16>(1..=1000))]
    pub observers: u16,

    /// Number of holds
    #[arg(long, value_name = "N", default_value_t = 1000)]
    #[arg(value_parser = number::<u32>(1..=50_000))]
    pub holds: u32,

    /// Duration of the measurement; a hold expires after 10 seconds without a renewal
    #[arg(long, value_name = "N", default_value_t = 15)]
    #[arg(value_parser = number(1..=u32::MAX))]
    pub seconds: u32,

    #[command(flatten)]
    pub report: ReportArgs,
}

const FLEET_HELP: &str = "\
Examples:
  roundelay bench fleet
  roundelay bench fleet --agents 500 --assert 'replace_s<10'

The benchmark starts its own agents on this machine, all with the same command line and a group key. Each needs about \
25 MB. It measures the start, a join, an idle observer, a job, ordered messages, and the replacement of a dead member.

Then it replaces every agent by a new one, a tenth at a time, with SIGTERM and SIGKILL in turn. Meanwhile clients check \
that a lock stays exclusive, that a job runs once per period, and that subscribers miss nothing.";

#[derive(Debug, Args)]
#[command(after_help = FLEET_HELP, after_long_help = with_fields(FLEET_HELP, &[include_str!("fields/fleet.txt")]))]
pub struct BenchFleet {
    /// Number of agents that start together
    #[arg(long, value_name = "N", default_value_t = 30)]
    #[arg(value_parser = number::<u16>(10..=2000))]
    pub agents: u16,

    /// Keep the output of the agents in this directory, one file each
    #[arg(long, value_name = "DIR", value_parser = path())]
    pub logs: Option<PathBuf>,

    #[command(flatten)]
    pub report: ReportArgs,
}

/// Parses a duration, which may also be given in microseconds.
fn hold_time(text: &str) -> Result<Duration, String> {
    match text.trim().strip_suffix("us").and_then(whole::<u32>) {
        Some(micros @ 1..) => Ok(Duration::from_micros(micros.into())),
        _ => duration(text).map_err(|reason| reason.replace("500ms", "100us, 500ms")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn microseconds_are_parsed() {
        assert_eq!(hold_time("100us"), Ok(Duration::from_micros(100)));
        assert_eq!(hold_time("1.5ms"), Ok(Duration::from_micros(1500)));
        for text in ["0us", "us", "-1us", "1.5us", "."] {
            assert!(hold_time(text).is_err(), "{text}");
        }
    }
}
