//! The command line of the simulator.

mod gossip;

use crate::args::page_file;
use clap::{Args, Subcommand, ValueEnum};
pub use gossip::Gossip;
use roundelay_program::args::{OutputArgs, check_path, number, path, whole};
use roundelay_sim::{Selection, scenario::Protocols};
use std::{
    ops::{Range, RangeInclusive},
    path::{Path, PathBuf},
    time::Duration,
};

#[derive(Debug, Subcommand)]
#[command(after_help = "\
Examples:
  roundelay sim play --open
      kill and disconnect simulated nodes in a browser
  roundelay sim story lost-holder
      follow a scripted fault step by step
  roundelay sim run --seed 7
      print one random run, event by event
  roundelay sim sweep --seeds 0..10000
      check ten thousand random runs
  roundelay sim replay p1.rec p2.rec p3.rec
      repeat and check a recorded run of real nodes
  roundelay sim gossip --nodes 10000 --kill 50%
      measure rumors among ten thousand nodes while half of them die
  roundelay sim fleet --machines 10000
      replace dead members in a fleet of ten thousand machines

The simulator runs the same protocol code as real nodes, in virtual time. The seed determines the \
work, the clocks and the faults: lost, duplicated and delayed messages, broken links, paused and \
crashed nodes. Every guarantee is checked after every step, and when the faults are over, all work \
must complete.")]
pub enum SimCommand {
    /// Simulate one random run with faults, and print every event
    Run(Run),
    /// Simulate one random run per seed, until a guarantee is violated
    Sweep(Sweep),
    /// Repeat recorded runs of real nodes, and check them like simulated ones
    Replay(Replay),
    /// Simulate gossip among thousands of nodes, and compare strategies
    Gossip(Box<Gossip>),
    /// Simulate a fleet of thousands of machines whose members die, and measure their load
    Fleet(Fleet),
    /// Run a scripted scenario with a few nodes, and print what they do
    Story(Story),
    /// Open the lecture in a browser: watch the algorithms, leave out a rule, kill and disconnect nodes
    Play(Play),
    /// `roundelay trace export`
    #[command(skip)]
    Export(Export),
}

#[derive(Debug, Subcommand)]
#[command(after_help = "Examples:\n  roundelay trace export p1.rec p2.rec p3.rec")]
pub enum TraceCommand {
    /// Convert recorded runs to a log with vector clocks, for space-time diagrams
    Export(Export),
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  roundelay demo --record runs --for 5s
  roundelay trace export runs/*.rec > run.log

Open run.log at https://bestchai.bitbucket.io/shiviz/ to see it as a diagram: one line per node, with \
time going down and arrows for messages. The log contains the texts of all messages, as recordings do.

Exit codes: 0 success; 1 a recording could not be replayed to its end; 2 a file could not be read.")]
pub struct Export {
    /// Recordings, one per node
    #[arg(value_name = "FILE", required = true, value_parser = path())]
    pub files: Vec<PathBuf>,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  roundelay sim story
      list the stories that come with the program
  roundelay sim story lost-holder
      run one of them
  roundelay sim story lost-holder --html a.html
      write a space-time diagram, too
  roundelay sim story overtaken --without wait-for-clocks
      leave out a rule; an unknown name lists them all
  roundelay sim story my.txt
      run a script of your own; --help shows one

A script:
  # The holder dies.
  nodes p1 p2 p3
  parts lock
  show pass
  founded by p1
  at 1s p2: lock default
  at 2s p2 crashes
  at 3s p3: lock default for 800ms
  until 10s

The output has one line per command (?), message (>), event (!) and fault (~). `show` selects the kinds \
of messages. Every guarantee is checked after every step. crates/sim/src/story/script.rs describes the \
whole script language.

Exit codes: 0 all guarantees held; 1 a guarantee was violated; 2 invalid usage or script.")]
pub struct Story {
    /// Name of a story, or a file with a script [default: list the stories]
    #[arg(value_name = "STORY", value_parser = story)]
    pub name: Option<String>,

    /// Leave out this rule of a protocol, to see what goes wrong
    #[arg(long, value_name = "RULE", requires = "name")]
    pub without: Option<String>,

    /// Write a page with a space-time diagram to this file
    #[arg(long, value_name = "FILE", requires = "name", value_parser = page_file())]
    pub html: Option<PathBuf>,

    #[command(flatten)]
    pub output: OutputArgs,
}

/// A fixed port keeps links valid after a restart. Agents on one machine count up from the next one.
const LECTURE_PORT: u16 = 7463;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  roundelay sim play --open
      begin with the first lesson
  roundelay sim play --seed 7 --nodes 3
      begin with a random story
  roundelay sim play my.txt
      begin with a script, as for `roundelay sim story`

At any step, select a member to kill, freeze or disconnect it. The address of the page contains the whole \
run. `make lecture` builds the same page as a folder for a web server.")]
pub struct Play {
    /// Name of a story, or a file with a script [default: the first lesson]
    #[arg(value_name = "STORY", value_parser = story)]
    pub story: Option<String>,

    /// Begin with the random story of this seed [default: 1]
    #[arg(long, value_name = "S", value_parser = number(0..=u64::MAX))]
    pub seed: Option<u64>,

    /// Number of members in the random story [default: 5]
    #[arg(long, value_name = "N", value_parser = number::<u16>(2..=9))]
    pub nodes: Option<u16>,

    /// Port on this machine; 0 chooses a free one
    #[arg(long, value_name = "PORT", default_value_t = LECTURE_PORT, value_parser = number(0..=u16::MAX))]
    pub port: u16,

    /// Open the page in a browser
    #[arg(long)]
    pub open: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  roundelay sim run --seed 7
  roundelay sim run --seed 7 --protocol lock --nodes 3
  roundelay sim run --seed 7 --without loss,blackout:2,task:p1 --quiet
  roundelay sim run --seed 7 --without wait-for-majority --quiet
  roundelay sim run --seed 7 --quiet --html run.html

The output begins with the names of the faults and tasks in the run, for --without and --only. A name \
without a number selects all of its kind; blackout:2-4 selects three of them. The rest of the run stays \
as similar as possible. --without also takes one rule of a protocol, as for `roundelay sim story`.

Exit codes: 0 no violation; 1 a guarantee was violated; 2 invalid usage.")]
pub struct Run {
    /// Seed that determines the whole run
    #[arg(long, value_name = "S", value_parser = number(0..=u64::MAX))]
    pub seed: u64,

    #[command(flatten)]
    pub selection: SelectionArgs,

    /// Begin the group with one node, and let the others join it
    #[arg(long)]
    pub joiners: bool,

    /// Leave out these faults and tasks, or a rule
    #[arg(long, value_name = "NAMES")]
    pub without: Option<String>,

    /// Leave out all other faults and tasks
    #[arg(long, value_name = "NAMES")]
    pub only: Option<String>,

    /// Stop the faults after this much virtual time at the latest
    #[arg(long = "storm", value_name = "TIME", value_parser = roundelay_program::args::duration)]
    pub fault_time: Option<Duration>,

    /// Print only the result, not every event
    #[arg(long)]
    pub quiet: bool,

    /// Write a page with the results and a space-time diagram to this file
    #[arg(long, value_name = "FILE", value_parser = page_file())]
    pub html: Option<PathBuf>,

    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  roundelay sim sweep --seeds 0..10000
  roundelay sim sweep --seeds 0..1000000 \\
      --protocol lock,multicast --nodes 5 --jobs 4

The sweep stops at the first seed that violates a guarantee. It prints the command that reproduces the \
run, and then reduces the run to the faults and tasks that are needed. The hash covers every event of \
every run; it is the same on every machine and with any --jobs. Without --protocol and --nodes, a seed \
that ends in 9 is a fleet: it has more machines than members, and its group keeps its own voters.

The summary counts the runs in which a group waits for ever, a check was waived, or an incident was \
skipped, each by its reason. These are no violations: a group that has lost most of its disks has to \
wait.

Exit codes: 0 no violation; 1 a guarantee was violated; 2 invalid usage; 130 interrupted.")]
pub struct Sweep {
    /// Seeds from A up to B, without B
    #[arg(long, value_name = "A..B", value_parser = seeds)]
    pub seeds: Range<u64>,

    #[command(flatten)]
    pub selection: SelectionArgs,

    /// Number of runs at the same time [default: one per CPU core]
    #[arg(long, value_name = "N", value_parser = number::<u16>(1..=1024))]
    pub jobs: Option<u16>,

    /// Go on after a seed fails, and list all that do, without reducing their runs
    #[arg(long)]
    pub keep_going: bool,

    /// Write a page with the work, the faults and the checked guarantees to this file
    #[arg(long, value_name = "FILE", value_parser = page_file())]
    pub html: Option<PathBuf>,

    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  roundelay demo --record runs --for 10s && roundelay sim replay runs/*.rec
  roundelay tokenring --name p1 --next p2 --record p1.rec
  roundelay sim replay p1.rec --trace
      print every input of a node and its reaction

A recording contains every message, timer and command that a node received. The replay passes them to the \
same protocol code and reports any difference in the node's reactions. It also merges the recordings into \
one history and checks the guarantees, such as one lock holder at a time and the same order of messages \
everywhere. Pass the recordings of all nodes, including those that were killed.

Exit codes: 0 same reactions, all guarantees held; 1 a difference or a violated guarantee; 2 invalid \
usage or a file that cannot be read.")]
pub struct Replay {
    /// Recordings, one per node
    #[arg(value_name = "FILE", required = true, value_parser = path())]
    pub files: Vec<PathBuf>,

    /// Print every input and the node's reaction
    #[arg(long)]
    pub trace: bool,

    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  roundelay sim fleet
  roundelay sim fleet --machines 10000

Each machine runs the protocols of an agent, with its default timing. Seven are members, in three zones. \
One member is killed, and another one loses power. The machines know each other from the start, and a \
message takes 0.2 to 0.8 ms. The agents themselves are not simulated, so the load lacks their clients and \
the calls from observers to members.

Exit codes: 0 both members were replaced; 1 one was not; 2 invalid usage; 130 interrupted.")]
pub struct Fleet {
    /// Number of machines
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = number(MACHINES))]
    pub machines: u32,

    /// Seed that determines the whole run
    #[arg(long, value_name = "S", default_value_t = 1, value_parser = number(0..=u64::MAX))]
    pub seed: u64,

    #[command(flatten)]
    pub output: OutputArgs,
}

/// The sizes of a simulated fleet. The time of a run grows with their square.
const MACHINES: RangeInclusive<u32> = roundelay_sim::fleet::MACHINES_MIN as u32..=20_000;

/// Flags that restrict the random scenarios.
#[derive(Debug, Args)]
pub struct SelectionArgs {
    /// Protocols to simulate; each seed uses some of them
    #[arg(long, value_enum, value_name = "NAMES", value_delimiter = ',', default_value = "all")]
    pub protocol: Vec<ProtocolArg>,

    /// Number of nodes [default: chosen by the seed]
    #[arg(long, value_name = "N", value_parser = number::<u16>(1..=33))]
    pub nodes: Option<u16>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ProtocolArg {
    /// Locks, by a token on a ring
    Lock,
    /// Totally ordered messages
    Multicast,
    /// Rumors
    Gossip,
    /// All three protocols
    All,
}

impl SelectionArgs {
    /// Converts the flags for the simulator.
    pub fn selection(&self) -> Selection {
        let has = |name| self.protocol.iter().any(|p| *p == name || *p == ProtocolArg::All);
        let protocols = Protocols {
            lock: has(ProtocolArg::Lock),
            order: has(ProtocolArg::Multicast),
            gossip: has(ProtocolArg::Gossip),
        };
        Selection { protocols, nodes: self.nodes.map(usize::from) }
    }
}

/// Parses the name of a story, which may be a path.
fn story(text: &str) -> Result<String, String> {
    check_path(Path::new(text), Path::new("")).map(|()| text.into())
}

/// Parses a range like `0..1000`.
fn seeds(text: &str) -> Result<Range<u64>, String> {
    let invalid = || format!("{text:?} is not a range of seeds; write it like 0..10000");
    let (start, end) = text.split_once("..").ok_or_else(invalid)?;
    let number = |text: &str| whole::<u64>(text).ok_or_else(invalid);
    match number(start)?..number(end)? {
        range if range.is_empty() => {
            Err(format!("{text} contains no seed; write it like 0..10000"))
        }
        range => Ok(range),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_ranges_are_parsed() {
        assert_eq!(seeds("0..10"), Ok(0..10));
        assert_eq!(seeds("7..8"), Ok(7..8));
        for text in ["", "7", "..", "1..", "..9", "9..1", "5..5", "a..b", "0..=9", "-1..3", "1...4"]
        {
            assert!(seeds(text).is_err(), "{text}");
        }
    }
}
