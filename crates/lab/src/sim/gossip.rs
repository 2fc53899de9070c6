//! `roundelay sim gossip`: simulates gossip among thousands of nodes with one or several
//! strategies.

#![expect(clippy::cast_precision_loss, reason = "counts far below 2^52")]

mod page;

use super::{INTERRUPTED, Stdout, Stop, progress::Meter};
use crate::{
    args::{Format, sim::Gossip},
    failure::Usage,
    output::grouped,
};
use roundelay_sim::gossip::{self, Progress, Report};
use serde::Serialize;
use std::{
    ffi::OsString,
    fs,
    process::ExitCode,
    time::{Duration, Instant},
};

/// The number of arguments before those of this command: `roundelay sim gossip`.
const OWN_ARGUMENTS: usize = 3;

/// The result and the cost of a run.
struct Outcome {
    strategy: String,
    report: Report,
    took: Duration,
}

/// Runs one strategy after the other and compares them.
pub(super) fn run(args: &Gossip, out: &mut Stdout, stop: &Stop) -> anyhow::Result<ExitCode> {
    let args = &with_scenario(args)?;
    for strategy in &args.strategy.0 {
        args.options(strategy).check().map_err(Usage)?;
    }
    let mut outcomes = Vec::new();
    if args.output.format == Format::Human {
        out.line(HEADING);
    }
    for strategy in &args.strategy.0 {
        let since = Instant::now();
        let Some(report) = simulate(args, strategy, stop) else {
            return Ok(ExitCode::from(INTERRUPTED));
        };
        let outcome = Outcome { strategy: strategy.clone(), report, took: since.elapsed() };
        print(&outcome, args, out);
        out.flush();
        outcomes.push(outcome);
    }
    if let Some(path) = &args.html {
        page::page(args, &outcomes).write(path)?;
    }
    if args.output.format == Format::Human {
        let memory = memory()
            .map_or(String::new(), |bytes| format!(", peak memory {} MiB", grouped(bytes >> 20)));
        let took: Duration = outcomes.iter().map(|outcome| outcome.took).sum();
        out.line(&format!("\n{} nodes, {took:.1?}{memory}", grouped(args.nodes.into())));
    }
    let is_ours = |outcome: &&Outcome| matches!(&*outcome.strategy, "tree" | "prefix" | "rumor");
    let mut ours = outcomes.iter().filter(is_ours);
    Ok(if ours.all(|outcome| outcome.report.is_complete()) {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// Runs one strategy and shows its progress. Returns `None` after an interrupt.
fn simulate(args: &Gossip, strategy: &str, stop: &Stop) -> Option<Report> {
    let template = "{prefix:<10} {bar:30} {human_pos} of {human_len} {msg}, {eta} left";
    let meter = Meter::new(template, Duration::from_secs(30));
    meter.bar.set_prefix(strategy.to_owned());
    let report = gossip::run(&args.options(strategy), &mut |progress| {
        let (done, all, what) = match progress {
            Progress::Linking { done, all } => (done.into(), all.into(), "nodes connected"),
            Progress::Spreading { deliveries, expected } => (deliveries, expected, "deliveries"),
        };
        if meter.bar.message() != what {
            // The speed changes with each phase.
            meter.bar.reset();
            meter.bar.set_message(what);
        }
        meter.bar.set_length(all);
        meter.bar.set_position(done);
        meter.line(|| format!("{strategy}: {done} of {all} {what}"));
        !stop.is_requested()
    });
    meter.finish();
    report
}

/// Combines the command line with the options of the scenario file.
fn with_scenario(args: &Gossip) -> Result<Gossip, Usage> {
    let Some(path) = &args.scenario else { return Ok(args.clone()) };
    let own: Vec<OsString> = std::env::args_os().skip(OWN_ARGUMENTS).collect();
    let file = fs::read_to_string(path)
        .map_err(|error| Usage(format!("cannot read {}: {error}", path.display())))?;
    Gossip::with_file(&file, own).map_err(|error| Usage(format!("{}: {error}", path.display())))
}

const HEADING: &str = "\
strategy    coverage  to all: p50      p99   copies  control  last hop  bytes/node  hash";

fn print(outcome: &Outcome, args: &Gossip, out: &mut Stdout) {
    let Outcome { strategy, report, took } = outcome;
    let bytes_per_node = report.bytes / u64::from(report.living);
    if args.output.format == Format::Json {
        let millis = |time: Option<Duration>| time.map(|time| time.as_secs_f64() * 1000.0);
        return out.object(&Figures {
            strategy,
            nodes: args.nodes,
            living: report.living,
            settled_ms: millis(report.settled()),
            rumors: args.rumors,
            seed: args.seed,
            expected: report.expected,
            deliveries: report.deliveries,
            coverage: report.coverage(),
            to_all_p50_ms: millis(report.time_to_all(50)),
            to_all_p99_ms: millis(report.time_to_all(99)),
            copies_per_delivery: report.copies_per_delivery(),
            control_per_delivery: report.control_per_delivery(),
            last_hop: report.last_hop(),
            bytes_per_node,
            mistaken_deaths: report.mistaken,
            events: report.events,
            virtual_seconds: report.time.as_secs_f64(),
            wall_seconds: took.as_secs_f64(),
            memory_bytes: memory(),
            hash: format!("{:016x}", report.hash),
        });
    }
    let time = |percent| report.time_to_all(percent).map_or("never".into(), millis);
    out.line(&format!(
        "{strategy:<10}  {:>8}  {:>11}  {:>7}  {:>7.3}  {:>7.3}  {:>8}  {:>10}  {:016x}",
        percent(report.coverage()),
        time(50),
        time(99),
        report.copies_per_delivery(),
        report.control_per_delivery(),
        report.last_hop(),
        grouped(bytes_per_node),
        report.hash,
    ));
    if let Some(settled) = report.settled {
        let known = settled.map_or("never".into(), |time| format!("after {}", millis(time)));
        out.line(&format!("{:10}  every node knew all members: {known}", ""));
    }
}

fn millis(time: Duration) -> String {
    format!("{} ms", time.as_millis())
}

/// Formats a share. Rounding never yields 100 %.
fn percent(part: f64) -> String {
    if part >= 1.0 { "100 %".into() } else { format!("{:.3} %", (part * 1e5).floor() / 1e3) }
}

/// The peak memory of this process, if the system reports it.
fn memory() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    let kibibytes: u64 = line.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kibibytes << 10)
}

/// A result as JSON.
#[derive(Serialize)]
#[serde(tag = "event", rename = "result")]
struct Figures<'a> {
    strategy: &'a str,
    nodes: u32,
    living: u32,
    settled_ms: Option<f64>,
    rumors: u32,
    seed: u64,
    expected: u64,
    deliveries: u64,
    coverage: f64,
    to_all_p50_ms: Option<f64>,
    to_all_p99_ms: Option<f64>,
    copies_per_delivery: f64,
    control_per_delivery: f64,
    last_hop: u32,
    bytes_per_node: u64,
    mistaken_deaths: u64,
    events: u64,
    virtual_seconds: f64,
    wall_seconds: f64,
    memory_bytes: Option<u64>,
    hash: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounding_never_yields_all() {
        assert_eq!(percent(1.0), "100 %");
        assert_eq!(percent(0.999_999_9), "99.999 %");
        assert_eq!(percent(0.5), "50.000 %");
    }
}
