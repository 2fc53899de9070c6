//! The command line of the agent.

use clap::Args;
use roundelay::{Group, core::view::MEMBERS_MAX};
use roundelay_client::address::Address;
use roundelay_program::args::{Format, OutputArgs, SECURITY, Security, lease, time};
use std::{
    ffi::OsStr,
    path::{Path, PathBuf},
    time::Duration,
};

/// Marks a `--join` target as a DNS name that lists several agents.
pub const DNS_PREFIX: &str = "dns:";

/// `roundelay agent`
#[derive(Debug, Args)]
#[command(after_help = "\
The agent runs until Ctrl-C, SIGTERM or `roundelay leave`. Other commands on this machine use it \
without a key, and http://127.0.0.1:7464/ shows the group in a browser.

Try it on one machine:
  roundelay agent --name web1
  roundelay lock nightly -- ./backup.sh           in a second terminal

On a network, the agents of a group share a key. The first agent creates the group, and the others \
join through any member:
  roundelay key generate
      then copy group.key to every machine
  roundelay agent --name web1 --listen 10.0.0.4 --group-key group.key
  roundelay agent --name web2 --listen 10.0.0.5 --group-key group.key \\
      --join 10.0.0.4

Machines that start at the same time can create the group together. It starts when all are running:
  roundelay agent --name web1 --join machines.txt ...
      the same file everywhere, with one `name host port` per line
  roundelay agent --name web1 --join dns:web.internal --expect 3 ...
      a DNS name that resolves to the addresses of all agents

A group works best with up to 33 members. Beyond that, add agents with --observer.

Every flag can also be set in roundelay.toml or as an environment variable, such as \
ROUNDELAY_DATA_DIR for --data-dir. `roundelay config show` prints the settings in use. `man roundelay-agent` \
describes restarts, SIGHUP and the HTTP endpoints for monitoring.")]
pub struct Agent {
    /// Name of this agent, unique in its group
    #[arg(long)]
    pub name: String,

    /// Join a group through this member, or the first of several that answers. With a FILE of all members, or
    /// dns:NAME and --expect, create a group together with them
    #[arg(long, value_name = "HOST[:PORT]|FILE", value_delimiter = ',', alias = "machines")]
    pub join: Vec<String>,

    /// Join as an observer: publish and receive messages, and use locks through a member, without counting
    /// towards the majority. A group can have thousands of observers
    #[arg(long, requires = "join", conflicts_with = "expect")]
    pub observer: bool,

    /// With --join dns:NAME: number of agents that create the group
    #[arg(long, value_name = "N", requires = "join", value_parser = expected)]
    pub expect: Option<usize>,

    /// Address of this machine to listen on; the other agents must be able to reach it [default:
    /// 127.0.0.1:7464, or the address in FILE]
    #[arg(long, value_name = "HOST[:PORT]", value_parser = valid_address)]
    pub listen: Option<String>,

    /// Address that the other agents dial, if it is not the one to listen on (0.0.0.0, port forwarding)
    #[arg(long, value_name = "HOST[:PORT]", value_parser = Address::parse)]
    pub advertise: Option<Address>,

    /// How long an unreachable member keeps its locks; the agent that creates the group decides
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = lease)]
    pub lease: Duration,

    /// On SIGTERM, wait up to this time for commands whose locks are not holds, such as beside a member of an earlier
    /// version. Other commands go on without the agent [default: stop them immediately]
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub drain: Option<Duration>,

    /// Start the fencing tokens of a new group above N, because a resource remembers tokens of a group that no
    /// longer exists
    #[arg(long, value_name = "N", requires = "data_dir", conflicts_with = "observer", value_parser = fence_above)]
    pub fence_above: Option<u64>,

    /// Remember the group across restarts in this directory; each agent needs its own
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,

    /// Keep messages from `roundelay send` in the data directory, too. With this flag on every agent, they
    /// survive a power failure of the whole group. Each message then waits for two disk writes
    #[arg(long, requires = "data_dir", conflicts_with = "observer")]
    pub durable: bool,

    #[command(flatten)]
    pub security: Security,

    /// Also serve local commands at this Unix socket. They name it with --agent PATH
    #[arg(long, help_heading = SECURITY, value_name = "PATH")]
    pub socket: Option<PathBuf>,

    /// Permissions of the socket: 600 admits the user of the agent, and 660 also its group
    #[arg(long, help_heading = SECURITY, value_name = "MODE", default_value = "600", requires = "socket", value_parser = mode)]
    pub socket_mode: u32,

    /// Serve local commands only at the socket, and no longer at 127.0.0.1. This needs a key or certificates
    #[arg(long, help_heading = SECURITY, requires = "socket")]
    pub socket_only: bool,

    /// Log level: error, warn, info, debug, or a filter such as warn,roundelay=debug [default: warn]
    #[arg(long, value_name = "LEVEL")]
    pub log: Option<String>,

    /// Format of everything on stderr: text for people, or one JSON object per line [default: human]
    #[arg(long, value_enum, value_name = "FORMAT")]
    pub log_format: Option<Format>,

    /// Settings file [default: roundelay.toml, or /etc/roundelay/roundelay.toml]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,

    #[command(flatten)]
    pub output: OutputArgs,
}

/// Accepts an address, and keeps it as written.
fn valid_address(text: &str) -> Result<String, String> {
    Address::parse(text).map(|_| text.to_owned())
}

/// Whether `--join` names a file that lists all members.
pub fn is_file(target: &str) -> bool {
    // No host name ends in one of these.
    let is_text = |ending: &OsStr| {
        ["txt", "json", "csv"].iter().any(|known| ending.eq_ignore_ascii_case(known))
    };
    target.contains('/') || Path::new(target).extension().is_some_and(is_text)
}

fn expected(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(count @ 1..=MEMBERS_MAX) => Ok(count),
        _ => Err(format!("{text:?} is not a number of agents from 1 to {MEMBERS_MAX}")),
    }
}

fn mode(text: &str) -> Result<u32, String> {
    // TOML writes octal numbers with this prefix.
    let digits = text.strip_prefix("0o").unwrap_or(text);
    match u32::from_str_radix(digits, 8) {
        // Without access for its owner, the agent could not tell that its old socket is unused.
        Ok(mode @ 0o600..=0o777) => Ok(mode),
        _ => Err(format!("{text:?} is not a mode for the socket; use 600, 660 or 666")),
    }
}

fn fence_above(text: &str) -> Result<u64, String> {
    let max = Group::FENCES_ABOVE_MAX;
    match text.parse() {
        Ok(fence) if fence <= max => Ok(fence),
        _ => Err(format!("{text:?} is not a fencing token from 0 to {max}")),
    }
}
