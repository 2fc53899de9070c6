//! The command line.

pub(crate) mod client;
pub(crate) mod help;
pub(crate) mod parser;
pub(crate) mod receive;
pub(crate) mod tips;
pub(crate) mod tools;
#[cfg(test)]
mod uniformity;

use clap::{Args, Parser, Subcommand, ValueEnum, builder::ArgPredicate};
use roundelay_agent::args::Agent;
use roundelay_lab::args::{
    bench,
    demo::{Demo, DemoNode},
    maelstrom, sim,
};
use roundelay_program::args::{OutputArgs, Security, decimal, duration, lease, path};
use std::{path::PathBuf, time::Duration};

/// The minimum of `--evict-slow`: two heartbeat intervals.
const EVICT_SLOW_MIN: Duration = Duration::from_secs(2);
/// The highest rate of generated messages per peer and second.
const RATE_MAX: f64 = 100_000.0;

/// Locks, publish/subscribe and totally ordered messages for a group of machines, without a central server
#[derive(Parser)]
#[command(name = "roundelay", version, propagate_version = true, max_term_width = 80)]
#[command(after_help = "\
Examples:
  roundelay demo --tour                   watch five agents survive faults
  roundelay agent                         start a group; in another terminal:
  roundelay lock nightly -- ./backup.sh   run a command on one machine at a time
  roundelay publish deploys 'web 2.1'     publish a message to every machine
  roundelay send 'config v7'              send one; all see the same order

Commands that talk to an agent use the one on this machine unless --agent names another.

Logs go to stderr. ROUNDELAY_LOG (or RUST_LOG) sets the level: error, warn, info or debug. \
ROUNDELAY_LOG_FORMAT=json prints each line as a JSON object.

Exit codes: 0 success; 1 failure, or a check found a problem; 2 invalid usage, an invalid file or a \
port in use; 3 no agent; 4 timeout; 5 no value for `get`; 6 conflict for `set`. `roundelay lock` has its own.")]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Subcommand)]
pub(crate) enum Command {
    #[command(flatten)]
    Program(Program),
    #[command(flatten)]
    Client(client::Client),
    /// Chat with the group in the terminal
    Chat(tools::Chat),
    /// Watch problems, locks, jobs and machines, updated every second
    Top(tools::Top),
    /// Run five agents on this machine and check the guarantees
    Demo(Demo),
    /// Test the protocols in a simulator that injects faults
    #[command(subcommand)]
    Sim(sim::SimCommand),
    /// Export recordings of the protocols as space-time diagrams
    #[command(subcommand)]
    Trace(sim::TraceCommand),
    /// Measure throughput and latency on this machine
    #[command(subcommand)]
    Bench(bench::Workload),
    /// Create the key that the agents of a group share
    #[command(subcommand)]
    Key(tools::KeyCommand),
    /// Show the agent's settings and where each one comes from
    #[command(subcommand)]
    Config(tools::Config),
    /// Print a completion script for a shell
    Completions(tools::Completions),
    /// Print a man page, or install all of them
    Man(tools::Manual),
    /// Test the protocols with the Maelstrom workbench
    Maelstrom(maelstrom::Maelstrom),
}

/// Programs that run until they are stopped and accept commands on standard input.
#[derive(Subcommand)]
pub(crate) enum Program {
    /// Run the agent that makes this machine part of a group
    Agent(Agent),
    /// Run a token ring, where the peer with the token holds the lock
    Tokenring(Tokenring),
    /// Spread messages to all peers by gossip
    #[command(visible_alias = "gossiping")]
    Gossip(Gossip),
    /// Run a multicast, where all peers print the same sequence
    Multicast(Multicast),
    /// Run one node of the demo, controlled by `demo` over stdin
    #[command(hide = true)]
    DemoNode(DemoNode),
}

#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum ModeArg {
    /// The token always moves around the ring, and every hop is shown
    Circulate,
    /// The token stays where it was last used until another peer requests it
    Rest,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum StrategyArg {
    /// Send along a spanning tree that forms as the first messages spread
    Tree,
    /// Rumor mongering: a peer stops forwarding a message with probability 1/k each time it reaches a peer
    /// that already has it
    Rumor,
}

/// Flags that the three teaching programs share.
#[derive(Args)]
pub(crate) struct Shared {
    /// Listen on this address instead of the one in the file
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) listen: Option<String>,

    #[command(flatten)]
    pub(crate) security: Security,

    #[command(flatten)]
    pub(crate) output: OutputArgs,

    /// Keep running after stdin ends
    #[arg(long)]
    pub(crate) stay: bool,

    /// Record everything the protocols receive, message texts included, for `roundelay sim replay`
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub(crate) record: Option<PathBuf>,
}

/// The file that lists the peers, and the name of this peer in it.
#[derive(Args)]
pub(crate) struct Identity {
    /// Name of this peer in the file, as with --name
    #[arg(value_name = "NAME", conflicts_with = "name")]
    node: Option<String>,

    /// File that lists all peers
    #[arg(long, visible_alias = "peers", value_name = "FILE", default_value = "machines.txt")]
    #[arg(value_parser = path())]
    pub(crate) machines: PathBuf,

    /// Name of this peer in the file [default: ask for it]
    #[arg(long)]
    name: Option<String>,
}

impl Identity {
    pub(crate) fn name(&self) -> Option<&str> {
        self.name.as_deref().or(self.node.as_deref())
    }
}

#[derive(Args)]
#[command(after_help = "\
Type these commands while it runs:
  start         create the ring and its token; once, at any one peer
  start without p4,p5
                the same, if they are absent; they join when they come
  lock          wait for the token and keep it
  unlock        pass the token on, or stop waiting
  status        show what this peer knows
  ring          show the peers in ring order
  help          list the commands
  quit          leave the ring
  force p4,p5   recover without a majority; only if p4, p5 are off for good

Examples:
  roundelay tokenring
      ask for the names; the peers are in machines.txt
  roundelay tokenring --name p1 --next p2
  printf 'start\\nlock\\nunlock\\n' | roundelay tokenring --name p1 --next p2
  roundelay tokenring --name p1 --next p2 --data-dir p1.data
      remember the ring across restarts

machines.txt has one peer per line: name host port, name host:port, or name host (port 7464). JSON \
and CSV work, too.

If a peer dies or leaves, the ring closes around it. If it held the lock, the next peer gets it when \
the lock has expired. Without a majority of its peers the ring waits.")]
pub(crate) struct Tokenring {
    #[command(flatten)]
    pub(crate) identity: Identity,

    /// Peer that gets the token after this one [default: ask for it]
    #[arg(long, value_name = "NAME")]
    pub(crate) next: Option<String>,

    /// How the token moves; the peer where you type `start` decides for the ring
    #[arg(long, value_enum, default_value_t = ModeArg::Circulate)]
    pub(crate) mode: ModeArg,

    /// How long an idle peer keeps a circulating token
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = duration)]
    pub(crate) hold: Duration,

    /// How long an unreachable peer keeps the lock; the peer where you type `start` decides for the ring
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = lease)]
    pub(crate) lease: Duration,

    /// Remember the ring across restarts in this directory; each peer needs its own
    #[arg(long, value_name = "DIR", value_parser = path())]
    pub(crate) data_dir: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) shared: Shared,
}

#[derive(Args)]
#[command(after_help = "\
Type a text to send it to every peer, or one of these commands:
  /send TEXT        send TEXT, even if it begins with a slash
  /generate RATE    send RATE random messages per second
  /stop             stop sending random messages
  /peers  /rumors  /status  /help  /quit

Examples:
  roundelay gossip
      ask for the names; the peers are in machines.txt
  roundelay gossip p1 --neighbors p2,p3
  roundelay gossip p1 --neighbors p2 --strategy rumor --k 3 --generate 10
  roundelay gossip p1 --join p1
      start a network that other peers can join
  roundelay gossip p2 --join p1
      join it through any of its peers
  roundelay gossip p9 --join 10.0.0.4:7001 --listen 10.0.0.9 \\
      --group-key group.key

Links work both ways, so only one of two neighbors has to name the other. With --join, peers find \
their neighbors themselves and replace those that die. Use --join on all peers or on none.")]
pub(crate) struct Gossip {
    #[command(flatten)]
    pub(crate) identity: Identity,

    /// Neighbors of this peer, separated by commas; empty for none [default: ask for it]
    #[arg(long, value_name = "A,B", num_args = 1)]
    pub(crate) neighbors: Option<String>,

    /// Join the network through this peer instead of naming neighbors
    #[arg(long, value_name = "NAME|HOST:PORT", conflicts_with = "neighbors")]
    pub(crate) join: Option<String>,

    /// How messages spread; with either strategy, peers also fetch what they missed
    #[arg(long, value_enum, default_value_t = StrategyArg::Tree)]
    #[arg(default_value_if("k", ArgPredicate::IsPresent, "rumor"))]
    pub(crate) strategy: StrategyArg,

    /// The k of the rumor strategy, from 1 to 1000; 1.5 is possible, too
    #[arg(long, value_name = "K", value_parser = k)]
    pub(crate) k: Option<f64>,

    /// Send this many random messages per second, until /stop; 1/30 is one in 30 seconds
    #[arg(long, value_name = "RATE", value_parser = rate)]
    pub(crate) generate: Option<f64>,

    /// Texts for random messages, one per line
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub(crate) words: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) shared: Shared,
}

#[derive(Args)]
#[command(after_help = "\
Type a text to send it to all peers, or one of these commands:
  /generate RATE    send RATE random messages per second
  /stop             stop sending random messages
  /start without p4,p5
                    start although they are absent; they join when they come
  /force p4,p5      recover without a majority; only if p4, p5 are off for good
  /peers  /clock  /queue  /history  /help  /quit

Examples:
  roundelay multicast
      ask for the name; the peers are in peers.json
  roundelay multicast p1 --no-generate
  roundelay multicast p2 --generate 10 --output json
  roundelay multicast p2 --generate 10 --data-dir p2.data --durable
      keep all messages, even if every peer loses power

peers.json is [{\"name\": \"p1\", \"host\": \"127.0.0.1\", \"port\": 7001}, …] or \
{\"p1\": \"127.0.0.1:7001\", …}. A machines.txt works, too.

Messages flow once all peers have connected. If a peer dies, the others carry on; when it restarts, \
it receives what it missed.

http://127.0.0.1:PORT/ shows the messages in a browser, and `roundelay chat --agent 127.0.0.1:PORT` \
joins from another terminal. PORT is that of a peer on this machine.")]
pub(crate) struct Multicast {
    /// Name of this peer in the file, as with --name
    #[arg(value_name = "NAME", conflicts_with = "name")]
    node: Option<String>,

    /// Name of this peer in the file [default: ask for it]
    #[arg(long)]
    name: Option<String>,

    /// File that lists all peers
    #[arg(long, visible_alias = "machines", value_name = "FILE", default_value = "peers.json")]
    #[arg(value_parser = path())]
    pub(crate) peers: PathBuf,

    /// Send this many random messages per second, until /stop; 1/30 is one in 30 seconds
    #[arg(long, value_name = "RATE", value_parser = rate, conflicts_with = "no_generate")]
    pub(crate) generate: Option<f64>,

    /// Texts for random messages, one per line
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub(crate) words: Option<PathBuf>,

    /// Send no random messages, and do not ask
    #[arg(long)]
    pub(crate) no_generate: bool,

    /// A shorter time detects dead peers sooner; the first peer in the file decides
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = lease)]
    pub(crate) lease: Duration,

    /// Remember the group across restarts in this directory; each peer needs its own
    #[arg(long, value_name = "DIR", value_parser = path())]
    pub(crate) data_dir: Option<PathBuf>,

    /// Keep messages in the data directory, too. With this flag on every peer, no delivered message is lost
    /// even if all of them lose power. Each message then waits for two disk writes
    #[arg(long, requires = "data_dir")]
    pub(crate) durable: bool,

    /// Continue without a peer that has blocked delivery for this long. It rejoins when it keeps up again. More
    /// than half of the peers need this flag [default: wait for slow peers]
    #[arg(long, value_name = "TIME", value_parser = evict_slow)]
    pub(crate) evict_slow: Option<Duration>,

    #[command(flatten)]
    pub(crate) shared: Shared,
}

impl Multicast {
    pub(crate) fn name(&self) -> Option<&str> {
        self.name.as_deref().or(self.node.as_deref())
    }
}

/// Parses the value of `--evict-slow`.
fn evict_slow(text: &str) -> Result<Duration, String> {
    let too_short = "this must be at least 2s, because peers report their progress once a second";
    let after = duration(text)?;
    if after >= EVICT_SLOW_MIN { Ok(after) } else { Err(too_short.into()) }
}

/// Parses a rate in messages per second: `5`, `0.5`, `0,5` or `1/30`.
pub(crate) fn rate(text: &str) -> Result<f64, String> {
    let (count, seconds) = text.split_once('/').unwrap_or((text, "1"));
    let rate = decimal(count).and_then(|count| Some(count / decimal(seconds)?));
    match rate {
        Some(rate) if rate > 0.0 && rate <= RATE_MAX => Ok(rate),
        _ => Err(format!(
            "{text:?} is not a rate; use messages per second, above 0 and at most {RATE_MAX}"
        )),
    }
}

/// Parses the k of the rumor strategy.
fn k(text: &str) -> Result<f64, String> {
    match decimal(text) {
        Some(k) if (1.0..=1000.0).contains(&k) => Ok(k),
        _ => Err(format!("{text:?} is not a number from 1 to 1000, such as 2 or 1.5")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory as _;

    #[test]
    fn command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn eviction_needs_two_seconds() {
        assert_eq!(evict_slow("2s"), Ok(Duration::from_secs(2)));
        assert!(evict_slow("1.9s").is_err());
    }

    #[test]
    fn rates_are_parsed() {
        for text in ["0.5", "0,5", "1/2", "1 / 2", "0,500", "0,25/0.5"] {
            assert_eq!(rate(text), Ok(0.5), "{text}");
        }
        for text in [
            "1,000", "1/0", "0/0", "1/", "/2", "1/2/3", "1,2,3", "-1/-0", "", "0", "-1", "NaN",
            "inf", "100001", "many",
        ] {
            assert!(rate(text).is_err(), "{text}");
        }
    }

    #[test]
    fn k_implies_the_rumor_strategy() {
        let parse = |text: &str| match Cli::parse_from(text.split(' ')).command {
            Command::Program(Program::Gossip(gossip)) => (gossip.strategy, gossip.k),
            _ => panic!("{text} is another command"),
        };
        assert_eq!(parse("roundelay gossip"), (StrategyArg::Tree, None));
        assert_eq!(parse("roundelay gossiping --k 2"), (StrategyArg::Rumor, Some(2.0)));
        assert_eq!(parse("roundelay gossip --k 1,5"), (StrategyArg::Rumor, Some(1.5)));
        assert!(["0", "0.9", "1001", "NaN", "x"].into_iter().all(|text| k(text).is_err()));
    }
}
