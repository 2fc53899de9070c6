//! The command line of the agent.

use clap::{Arg, ArgAction, Args, Command, builder::TypedValueParser, parser::ValueSource};
use roundelay::{Group, Name};
use roundelay_client::address::{Address, has_directory};
use roundelay_program::args::{
    Format, OutputArgs, Security, age, check_path, item, lease, path, size, time, whole,
};
use std::{
    ffi::OsStr,
    path::{Path, PathBuf},
    time::Duration,
};

/// Marks a `--join` target as a DNS name that lists several agents.
pub const DNS_PREFIX: &str = "dns:";

/// The value of `--lease`.
#[derive(Clone, Copy, Debug)]
pub struct Lease {
    pub(crate) time: Duration,
    is_default: bool,
}

impl Lease {
    pub(crate) const DEFAULT: Duration = Duration::from_secs(5);

    /// The time in milliseconds, if the operator has set it.
    pub(crate) fn chosen_ms(self) -> Option<u64> {
        (!self.is_default).then_some(self.time.as_millis() as u64)
    }
}

/// Tells the default from the same value in a setting.
#[derive(Clone)]
struct LeaseParser;

impl TypedValueParser for LeaseParser {
    type Value = Lease;

    fn parse_ref(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        text: &OsStr,
    ) -> Result<Lease, clap::Error> {
        self.parse_ref_(command, arg, text, ValueSource::CommandLine)
    }

    fn parse_ref_(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        text: &OsStr,
        source: ValueSource,
    ) -> Result<Lease, clap::Error> {
        Ok(Lease {
            time: lease.parse_ref(command, arg, text)?,
            is_default: source == ValueSource::DefaultValue,
        })
    }
}

/// The largest value of `--expect`.
const EXPECTED_MAX: usize = 10_000;

/// `roundelay agent`
#[derive(Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each one is a flag")]
pub struct Agent {
    /// Name of this agent, unique in its group [default: the host name]
    #[arg(long)]
    pub name: Option<String>,

    /// Join a group through this agent, or the first of several that answers. With a FILE of all machines, or
    /// dns:NAME and --expect, create a group together with them
    #[arg(long, value_name = "HOST[:PORT]|FILE", value_delimiter = ',', alias = "machines")]
    #[arg(value_parser = join_target)]
    pub join: Vec<String>,

    /// Never become a member: use locks and messages through one, without counting towards the majority
    #[arg(long, requires = "join", conflicts_with = "expect")]
    pub observer: bool,

    /// Failure domain of this machine, such as its rack or data center. The group spreads its members over the zones
    #[arg(long, value_name = "NAME", value_parser = zone)]
    pub zone: Option<Name>,

    /// With --join dns:NAME: number of agents that must be running to create the group
    #[arg(long, value_name = "N", requires = "join", value_parser = expected)]
    pub expect: Option<usize>,

    /// With --join dns:NAME: create no group without the agents of these names, so that later ones only join
    #[arg(long, value_name = "NAMES", value_delimiter = ',', requires = "expect", value_parser = founder)]
    pub founders: Vec<Name>,

    /// Address of this machine to listen on; the other agents must be able to reach it [default:
    /// 127.0.0.1:7464, or the address in FILE]
    #[arg(long, value_name = "HOST[:PORT]", value_parser = valid_address)]
    pub listen: Option<String>,

    /// Address that the other agents dial, if it is not the one to listen on (0.0.0.0, port forwarding)
    #[arg(long, value_name = "HOST[:PORT]", value_parser = Address::parse)]
    pub advertise: Option<Address>,

    /// Half the default time to live of a lock, so a shorter lease frees the locks of a dead machine sooner; the
    /// agent that creates the group decides
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = LeaseParser)]
    pub lease: Lease,

    /// On SIGTERM, wait up to this time for commands whose locks cannot outlive the agent, such as those of gRPC
    /// clients that ask for no hold. Other commands go on without the agent [default: stop them immediately]
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub drain: Option<Duration>,

    /// Start the fencing tokens of a new group above N, because a resource remembers tokens of a group that no
    /// longer exists
    #[arg(long, value_name = "N", conflicts_with_all = ["observer", "in_memory"], value_parser = fence_above)]
    pub fence_above: Option<u64>,

    /// Directory for the data of this agent; each agent needs its own [default: below ~/.local/state/roundelay]
    #[arg(long, value_name = "DIR", value_parser = path())]
    pub data_dir: Option<PathBuf>,

    /// Save each message of `roundelay send` before it is confirmed. With --durable=false, `send` is faster, and a
    /// power failure of the whole group loses its messages
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, num_args = 0..=1, require_equals = true)]
    #[arg(default_value = "true", default_missing_value = "true", hide_possible_values = true)]
    pub durable: bool,

    /// Keep ordered messages on disk up to this size, such as 500MB or 20GiB. The last 10,000 always stay [default:
    /// 1GiB, or half of the file system if that is less]
    #[arg(long, value_name = "SIZE", conflicts_with_all = ["in_memory", "dev"], value_parser = size)]
    pub history_size: Option<u64>,

    /// Drop ordered messages from the disk after this time, such as 7d. The last 10,000 always stay [default: no limit]
    #[arg(long, value_name = "TIME", conflicts_with_all = ["in_memory", "dev"], value_parser = age)]
    pub history_age: Option<Duration>,

    /// Use no data directory, and forget everything at a restart
    #[arg(long, conflicts_with_all = ["data_dir", "durable"])]
    pub in_memory: bool,

    /// Run a throwaway agent for tests: it reads no settings, keeps nothing, joins nobody, and takes a free port
    #[arg(long, conflicts_with_all = ["join", "data_dir", "durable", "fence_above", "config"])]
    pub dev: bool,

    #[command(flatten)]
    pub security: Security,

    /// Also serve this local user, given by name or id. Root, the agent's user and the members of its Unix group
    /// are always served. '*' admits every user
    #[arg(long, value_name = "USER", value_delimiter = ',')]
    pub allow_user: Vec<String>,

    /// Let other machines read /metrics without the key
    #[arg(long)]
    pub public_metrics: bool,

    /// Also serve local commands at this Unix socket. They name it with --agent PATH
    #[arg(long, value_name = "PATH", value_parser = path())]
    pub socket: Option<PathBuf>,

    /// Permissions of the socket: 600 admits the user of the agent, and 660 also its group
    #[arg(long, value_name = "MODE", default_value = "600", requires = "socket", value_parser = mode)]
    pub socket_mode: u32,

    /// Serve local commands only at the socket, and no longer at 127.0.0.1. This needs a key or certificates
    #[arg(long, requires = "socket")]
    pub socket_only: bool,

    /// Log level: error, warn, info, debug, or a filter such as warn,roundelay=debug [default: warn]
    #[arg(long, value_name = "LEVEL")]
    pub log: Option<String>,

    /// Format of everything on stderr: text for people, or one JSON object per line [default: human]
    #[arg(long, value_enum, value_name = "FORMAT")]
    pub log_format: Option<Format>,

    /// Settings file [default: roundelay.toml, or /etc/roundelay/roundelay.toml]
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub config: Option<PathBuf>,

    #[command(flatten)]
    pub output: OutputArgs,
}

impl Agent {
    /// Whether the agent cannot know of an earlier instance, whose clients may still hold locks. A throwaway agent has none.
    pub(crate) fn is_stateless(&self) -> bool {
        self.data_dir.is_none() && !self.dev
    }
}

/// Accepts an address, and keeps it as written.
fn valid_address(text: &str) -> Result<String, String> {
    Address::parse(text).map(|_| text.trim().to_owned())
}

/// Parses one value of `--join`.
fn join_target(text: &str) -> Result<String, String> {
    let target = item(text)?;
    if is_file(&target) {
        check_path(Path::new(&target), Path::new(""))?;
    }
    Ok(target)
}

/// Whether `--join` names a file that lists the machines.
pub fn is_file(target: &str) -> bool {
    // No host name ends in one of these.
    let is_text = |ending: &OsStr| {
        ["txt", "json", "csv"].iter().any(|known| ending.eq_ignore_ascii_case(known))
    };
    has_directory(target) || Path::new(target).extension().is_some_and(is_text)
}

fn expected(text: &str) -> Result<usize, String> {
    match whole(text) {
        Some(count @ 1..=EXPECTED_MAX) => Ok(count),
        _ => Err(format!("{text:?} is not a number of agents from 1 to {EXPECTED_MAX}")),
    }
}

fn founder(text: &str) -> Result<Name, String> {
    Name::new(&item(text)?).map_err(|error| error.to_string())
}

fn zone(text: &str) -> Result<Name, String> {
    Name::new(text).map_err(|error| format!("{error}; write the zone like eu-west-1a or rack7"))
}

fn mode(text: &str) -> Result<u32, String> {
    // TOML writes octal numbers with this prefix.
    let digits = text.trim().trim_start_matches("0o");
    match u32::from_str_radix(digits, 8) {
        // Without access for its owner, the agent could not tell that its old socket is unused.
        Ok(mode @ 0o600..=0o777) => Ok(mode),
        _ => Err(format!("{text:?} is not a mode for the socket; use 600, 660 or 666")),
    }
}

/// Parses the value of `--fence-above`.
pub fn fence_above(text: &str) -> Result<u64, String> {
    let max = Group::FENCES_ABOVE_MAX;
    match whole(text) {
        Some(fence) if fence <= max => Ok(fence),
        _ => Err(format!("{text:?} is not a fencing token from 0 to {max}")),
    }
}
