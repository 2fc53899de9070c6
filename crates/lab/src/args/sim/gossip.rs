//! The command line of `roundelay sim gossip`.

use crate::args::page_file;
use clap::{Args, Parser};
use roundelay_program::args::{OutputArgs, decimal, duration, item, lenient, number, path, whole};
use roundelay_sim::gossip::{Links, NODES_MAX, Options, Strategy};
use std::{ffi::OsString, ops::RangeInclusive, path::PathBuf, str::FromStr, time::Duration};

#[derive(Clone, Debug, Args)]
#[command(args_override_self = true)]
#[command(after_help = "\
Examples:
  roundelay sim gossip
      spread 20 rumors among a thousand nodes
  roundelay sim gossip --strategy all --html report.html
      compare all strategies, with charts
  roundelay sim gossip --nodes 10000 --kill 50%
      kill half of the nodes at once
  roundelay sim gossip --nodes 100000 --loss 5% --datagrams
      lose one message in twenty for good
  roundelay sim gossip --partition 5s
      split the network in two halves for five seconds
  roundelay sim gossip --standstill 10s --loss 5%
      pause every tenth node for ten seconds
  roundelay sim gossip --join 999
      let all but one of a thousand nodes join at the same time
  roundelay sim gossip --churn 1% --rumors 400 --every 50ms
      replace ten nodes per second for 20 seconds
  roundelay sim gossip --nodes 100000 --rumors 5
      needs 2 GiB of memory and some patience

The strategies tree and rumor run the same code as real nodes, including repair. The others are \
published algorithms, for comparison: flood, push-pull, coin and counter (rumor mongering), hyparview \
(with Plumtree).

A file for --scenario uses the names of the flags. Flags on the command line take precedence:
  nodes = 10000
  kill = \"50%\"
  strategy = \"tree,hyparview\"

The same options give the same run, with the same hash, on every machine.

Exit codes: 0 success; 1 with strategy tree or rumor, a node missed a rumor or never learned of all \
members; 2 invalid usage; 130 interrupted.")]
pub struct Gossip {
    /// Number of nodes
    #[arg(long, value_name = "N", default_value = "1000", value_parser = nodes)]
    pub nodes: u32,

    /// How rumors spread: one or more names, separated by commas, or all
    #[arg(long, value_name = "NAMES", default_value = "tree")]
    pub strategy: Strategies,

    /// For rumor, coin and counter: how long nodes keep spreading a rumor; larger is longer
    #[arg(long, value_name = "K", default_value_t = 4, value_parser = number::<u32>(1..=1000))]
    pub k: u32,

    /// Number of rumors
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = number::<u32>(1..=100_000))]
    pub rumors: u32,

    /// Time between two rumors
    #[arg(long, value_name = "TIME", default_value = "100ms", value_parser = duration)]
    pub every: Duration,

    /// Number of nodes that take turns publishing rumors [default: a different node for each rumor]
    #[arg(long, value_name = "N", value_parser = number(1..=u32::MAX))]
    pub senders: Option<u32>,

    /// Size of a rumor
    #[arg(long, value_name = "BYTES", default_value_t = 64, value_parser = number::<u32>(4..=1 << 20))]
    pub payload: u32,

    /// Range of the latency; each link has its own value within it
    #[arg(long, value_name = "A..B", default_value = "10..50ms", value_parser = latency)]
    pub latency: RangeInclusive<Duration>,

    /// Share of messages that are lost, like 5%
    #[arg(long, value_name = "PART", default_value = "0%", value_parser = fraction)]
    pub loss: u32,

    /// Do not repeat lost messages, as with UDP
    #[arg(long)]
    pub datagrams: bool,

    /// Share of nodes that die just before the first rumor, like 50%
    #[arg(long, value_name = "PART", default_value = "0%", value_parser = fraction)]
    pub kill: u32,

    /// Let other nodes notice a death only after this time, instead of at once by the closed connection
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub silence: Option<Duration>,

    /// Split the network in two halves for this time, starting just before the first rumor
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub partition: Option<Duration>,

    /// Pause every tenth node for this time, starting just before the first rumor, with its links up
    #[arg(long, value_name = "TIME", value_parser = duration)]
    pub standstill: Option<Duration>,

    /// Share of links that deliver nothing in one direction although they are up, like 1%
    #[arg(long, value_name = "PART", default_value = "0%", value_parser = fraction)]
    pub deaf: u32,

    /// Number of nodes that join just before the first rumor, all at once and through the same node
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = number(0..=u32::MAX))]
    pub join: u32,

    /// Share of nodes that leave or die each second while rumors are published, like 1%; as many new ones
    /// join
    #[arg(long, value_name = "PART", default_value = "0%", value_parser = fraction)]
    pub churn: u32,

    /// Time that the last rumor has to reach every node
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = duration)]
    pub patience: Duration,

    /// Seed that determines the whole run
    #[arg(long, value_name = "S", default_value_t = 1, value_parser = number(0..=u64::MAX))]
    pub seed: u64,

    /// Write a report with charts to this file
    #[arg(long, value_name = "FILE", value_parser = page_file())]
    pub html: Option<PathBuf>,

    /// Read options from this TOML file; flags take precedence
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub scenario: Option<PathBuf>,

    #[command(flatten)]
    pub output: OutputArgs,
}

impl Gossip {
    /// The options of the simulation with this strategy.
    pub fn options(&self, strategy: &str) -> Options {
        Options {
            seed: self.seed,
            nodes: self.nodes,
            strategy: strategy_named(strategy, self.k).expect("the names were checked"),
            rumors: self.rumors,
            every: self.every,
            senders: self.senders.unwrap_or(self.rumors),
            payload: self.payload,
            latency: self.latency.clone(),
            loss: self.loss,
            links: if self.datagrams { Links::Datagrams } else { Links::Tcp },
            kill: self.kill,
            silence: self.silence.unwrap_or_default(),
            join: self.join,
            churn: self.churn,
            partition: self.partition.unwrap_or_default(),
            standstill: self.standstill.unwrap_or_default(),
            deaf: self.deaf,
            patience: self.patience,
            mutation: None,
        }
    }

    /// Parses a scenario file together with the command line, which takes precedence.
    pub fn with_file(file: &str, flags: Vec<OsString>) -> Result<Self, String> {
        #[derive(Parser)]
        #[command(no_binary_name = true, disable_help_flag = true, mut_args = lenient)]
        struct Line {
            #[command(flatten)]
            gossip: Gossip,
        }
        let table: toml::Table = file.parse().map_err(|error| format!("{error}"))?;
        let mut line = Vec::new();
        for (name, value) in table {
            line.push(OsString::from(match value {
                toml::Value::Boolean(true) => format!("--{name}"),
                toml::Value::Boolean(false) => continue,
                toml::Value::String(text) => format!("--{name}={text}"),
                other => format!("--{name}={other}"),
            }));
        }
        let parsed = Line::try_parse_from(line.into_iter().chain(flags));
        parsed.map(|line| line.gossip).map_err(|error| {
            // Keeps clap's message and suggestion, on one line and without the usage.
            let text = error.to_string();
            let lines = text.trim_start_matches("error: ").lines().map(str::trim);
            let message = lines.take_while(|line| !line.starts_with("Usage:"));
            message.filter(|line| !line.is_empty()).collect::<Vec<_>>().join("; ")
        })
    }
}

/// Names of strategies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Strategies(pub Vec<String>);

const NAMES: [&str; 7] = ["tree", "rumor", "flood", "push-pull", "coin", "counter", "hyparview"];

fn strategy_named(name: &str, k: u32) -> Option<Strategy> {
    Some(match name {
        "tree" | "prefix" => Strategy::Tree,
        "rumor" => Strategy::Rumor { k },
        "flood" => Strategy::Flood,
        "push-pull" => Strategy::PushPull,
        "coin" => Strategy::Coin { k },
        "counter" => Strategy::Counter { k },
        "hyparview" => Strategy::HyParView,
        _ => return None,
    })
}

impl FromStr for Strategies {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.trim() == "all" {
            return Ok(Self(NAMES.map(str::to_owned).into()));
        }
        let names: Vec<String> = text.split(',').map(item).collect::<Result<_, _>>()?;
        match names.iter().find(|name| strategy_named(name, 1).is_none()) {
            Some(name) => {
                Err(format!("unknown strategy {name:?}; use one of {}, or all", NAMES.join(", ")))
            }
            None => Ok(Self(names)),
        }
    }
}

fn nodes(text: &str) -> Result<u32, String> {
    let nodes = whole(text).filter(|nodes| (2..=NODES_MAX).contains(nodes));
    nodes.ok_or_else(|| format!("{text:?} is not a number of nodes from 2 to {NODES_MAX}"))
}

/// Parses a fraction like `5%` or `0.05`, in millionths.
#[expect(clippy::cast_sign_loss, reason = "it is at least zero")]
fn fraction(text: &str) -> Result<u32, String> {
    let (number, millionths) =
        text.trim().strip_suffix('%').map_or((text, 1e6), |text| (text, 1e4));
    let part = decimal(number).map(|number| (number * millionths).round());
    part.filter(|part| (0.0..1e6).contains(part))
        .map(|part| part as u32)
        .ok_or_else(|| format!("{text:?} is not a percentage below 100%; write it like 5%"))
}

/// Parses a range like `10..50ms`, or a single duration.
fn latency(text: &str) -> Result<RangeInclusive<Duration>, String> {
    let Some((low, high)) = text.split_once("..") else {
        return duration(text).map(|time| time..=time);
    };
    let unit = high.trim_start_matches(|c: char| !c.is_ascii_alphabetic());
    let has_unit = low.contains(|c: char| c.is_ascii_alphabetic());
    let low = duration(&if has_unit { low.to_owned() } else { format!("{low}{unit}") })?;
    let high = duration(high)?;
    if low > high {
        return Err(format!("{text:?} starts above its end; write it like 10..50ms"));
    }
    Ok(low..=high)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fractions_and_ranges_are_parsed() {
        assert_eq!((fraction("5%"), fraction("0.5")), (Ok(50_000), Ok(500_000)));
        for text in ["", "100%", "1", "-1%", "half", "NaN", "%"] {
            assert!(fraction(text).is_err(), "{text}");
        }
        let [ten, fifty] = [10, 50].map(Duration::from_millis);
        assert_eq!(latency("10..50ms"), Ok(ten..=fifty));
        assert_eq!(latency("10ms..0.05s"), Ok(ten..=fifty));
        assert_eq!(latency("10ms"), Ok(ten..=ten));
        for text in ["", "..", "50..10ms", "..5ms"] {
            assert!(latency(text).is_err(), "{text}");
        }
    }

    #[test]
    fn flags_override_the_file() {
        let file = "nodes = 500\nkill = \"30%\"\ndatagrams = true\nstrategy = \"tree,flood\"";
        let flags = ["--nodes", "1_000"].map(OsString::from).to_vec();
        let both = Gossip::with_file(file, flags).unwrap();
        assert_eq!((both.nodes, both.kill, both.datagrams), (1000, 300_000, true));
        assert_eq!(both.strategy.0, ["tree", "flood"]);
        let error = Gossip::with_file("nods = 5", Vec::new()).unwrap_err();
        assert!(error.contains("--nods") && error.contains("--nodes"), "{error}");
    }
}
