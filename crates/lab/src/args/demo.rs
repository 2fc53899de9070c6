//! The command line of `demo`.

use clap::Args;
use roundelay_program::{
    args::{OutputArgs, duration, lease, number, path},
    files::{ParseError, Peers},
};
use std::{path::PathBuf, time::Duration};

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  roundelay demo --tour --open
      kill the lock holder, split the network, and explain each step in the
      terminal and in a browser (about a minute)
  roundelay demo
      run until Ctrl-C; without a terminal, for 10 seconds
  roundelay demo --nodes 3 --for 5s --output json
  roundelay demo --for 10s --record runs && roundelay sim replay runs/*.rec

Press Enter, or Next in the browser, to continue the tour. Without a terminal, or with --for, it continues by itself.

Exit code 0 means that every guarantee held.")]
pub struct Demo {
    /// Number of agents
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = number::<u16>(2..=33))]
    pub nodes: u16,

    /// How long to run [default: until Ctrl-C; without a terminal 10s; with --tour until it ends]
    #[arg(long = "for", value_name = "TIME", value_parser = duration)]
    pub duration: Option<Duration>,

    /// Kill the lock holder, split the network and heal it, explaining each step
    #[arg(long)]
    pub tour: bool,

    /// Record each agent to a file in this directory, for `roundelay sim replay`
    #[arg(long, value_name = "DIR", value_parser = path())]
    pub record: Option<PathBuf>,

    /// Show the group in a browser
    #[arg(long)]
    pub open: bool,

    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Debug, Args)]
pub struct DemoNode {
    /// Name of this node
    #[arg(long)]
    pub name: String,

    /// All nodes as NAME=HOST:PORT, separated by commas
    #[arg(long, value_parser = peers)]
    pub group: Peers,

    /// Addresses to dial instead, in the same format
    #[arg(long, value_parser = peers)]
    pub reach: Option<Peers>,

    /// Lease of the group
    #[arg(long, default_value = "5s", value_parser = lease)]
    pub lease: Duration,

    /// Directory of the counter, the ledger and the data of all nodes
    #[arg(long, value_parser = path())]
    pub dir: PathBuf,

    /// File to record to
    #[arg(long, value_parser = path())]
    pub record: Option<PathBuf>,

    /// Work slowly enough for people to follow
    #[arg(long)]
    pub gently: bool,
}

fn peers(list: &str) -> Result<Peers, ParseError> {
    Peers::parse(&list.replace(',', "\n"))
}
