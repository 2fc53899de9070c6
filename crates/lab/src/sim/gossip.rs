//! `roundelay sim gossip`: simulates gossip among thousands of nodes with one or several
//! strategies.

#![expect(clippy::cast_precision_loss, reason = "counts far below 2^52")]

mod page;

use super::{progress::Meter, stdout::Stdout};
use crate::{INTERRUPTED, args::sim::Gossip, json::Object, os};
use roundelay_program::{Shutdown, Usage, files, output::grouped};
use roundelay_sim::gossip::{self, Progress, Report};
use std::{
    process::ExitCode,
    time::{Duration, Instant},
};

/// The number of arguments before those of this command: `roundelay sim gossip`.
const COMMAND_WORDS: usize = 3;

/// The result and the cost of a run.
struct Outcome {
    strategy: String,
    report: Report,
    took: Duration,
}

/// Runs one strategy after the other and compares them.
pub(super) fn run(args: &Gossip, stop: &Shutdown) -> anyhow::Result<ExitCode> {
    let args = &with_scenario(args)?;
    for strategy in &args.strategy.0 {
        args.options(strategy).check().map_err(Usage)?;
    }
    let (mut out, mut outcomes) = (Stdout::new(args.output.format), Vec::new());
    if !out.is_json {
        out.line(HEADING);
    }
    for strategy in &args.strategy.0 {
        let since = Instant::now();
        let Some(report) = simulate(args, strategy, stop) else {
            return Ok(ExitCode::from(INTERRUPTED));
        };
        let outcome = Outcome { strategy: strategy.clone(), report, took: since.elapsed() };
        out.line(if out.is_json { outcome.event(args).to_string() } else { outcome.text() });
        out.flush();
        outcomes.push(outcome);
    }
    if let Some(path) = &args.html {
        page::page(args, &outcomes).write(path)?;
    }
    if !out.is_json {
        let peak_memory = peak_memory()
            .map_or(String::new(), |bytes| format!(", peak memory {} MiB", grouped(bytes >> 20)));
        let took: Duration = outcomes.iter().map(|outcome| outcome.took).sum();
        out.line(format!("\n{} nodes, {took:.1?}{peak_memory}", grouped(args.nodes.into())));
    }
    // The other strategies only serve for comparison and promise nothing.
    let mut ours =
        outcomes.iter().filter(|it| matches!(&*it.strategy, "tree" | "prefix" | "rumor"));
    Ok(super::exit_code(ours.all(|outcome| outcome.report.is_complete())))
}

/// Runs one strategy and shows its progress. Returns `None` after an interrupt.
fn simulate(args: &Gossip, strategy: &str, stop: &Shutdown) -> Option<Report> {
    let template = "{prefix:<10} {bar:30} {human_pos} of {human_len} {msg}, {eta} left";
    let meter = Meter::new(template, Duration::from_secs(30));
    meter.bar.set_prefix(strategy.to_owned());
    gossip::run(&args.options(strategy), &mut |progress| {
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
    })
}

/// Combines the command line with the options of the scenario file.
fn with_scenario(args: &Gossip) -> Result<Gossip, Usage> {
    let Some(path) = &args.scenario else { return Ok(args.clone()) };
    let own = std::env::args_os().skip(COMMAND_WORDS).collect();
    let file = files::read_text(path)
        .map_err(|error| Usage(format!("cannot read {}: {error}", path.display())))?;
    Gossip::with_file(&file, own).map_err(|error| Usage(format!("{}: {error}", path.display())))
}

const HEADING: &str = "\
strategy    coverage  to all: p50      p99   copies  control  last hop  bytes/node  hash";

impl Outcome {
    fn bytes_per_node(&self) -> u64 {
        self.report.bytes / u64::from(self.report.living)
    }

    /// The columns of the table, in the terminal and on the page.
    fn cells(&self) -> [String; 8] {
        let report = &self.report;
        [
            self.strategy.clone(),
            percent(report.coverage()),
            report.time_to_all(50).map_or("never".into(), millis),
            report.time_to_all(99).map_or("never".into(), millis),
            format!("{:.3}", report.copies_per_delivery()),
            format!("{:.3}", report.control_per_delivery()),
            report.last_hop().to_string(),
            grouped(self.bytes_per_node()),
        ]
    }

    fn text(&self) -> String {
        let [strategy, coverage, p50, p99, copies, control, hop, bytes] = self.cells();
        let row = format!(
            "{strategy:<10}  {coverage:>8}  {p50:>11}  {p99:>7}  {copies:>7}  {control:>7}  \
             {hop:>8}  {bytes:>10}  {:016x}",
            self.report.hash
        );
        let Some(settled) = self.report.settled else { return row };
        let when = settled.map_or("never".into(), |time| format!("after {}", millis(time)));
        format!("{row}\n{:10}  every node knew all members: {when}", "")
    }

    fn event(&self, args: &Gossip) -> Object {
        let report = &self.report;
        let millis = |time: Option<Duration>| time.map(|time| time.as_secs_f64() * 1000.0);
        Object::event("result")
            .with("strategy", &self.strategy)
            .with("nodes", args.nodes)
            .with("living", report.living)
            .with("settled_ms", millis(report.settled()))
            .with("rumors", args.rumors)
            .with("seed", args.seed)
            .with("expected", report.expected)
            .with("deliveries", report.deliveries)
            .with("coverage", report.coverage())
            .with("to_all_p50_ms", millis(report.time_to_all(50)))
            .with("to_all_p99_ms", millis(report.time_to_all(99)))
            .with("copies_per_delivery", report.copies_per_delivery())
            .with("control_per_delivery", report.control_per_delivery())
            .with("last_hop", report.last_hop())
            .with("bytes_per_node", self.bytes_per_node())
            .with("mistaken_deaths", report.mistaken)
            .with("events", report.events)
            .with("virtual_seconds", report.time.as_secs_f64())
            .with("wall_seconds", self.took.as_secs_f64())
            .with("memory_bytes", peak_memory())
            .with("hash", format!("{:016x}", report.hash))
    }
}

fn millis(time: Duration) -> String {
    format!("{} ms", time.as_millis())
}

/// Formats a share. Rounding never yields 100 %.
fn percent(part: f64) -> String {
    if part >= 1.0 { "100 %".into() } else { format!("{:.3} %", (part * 1e5).floor() / 1e3) }
}

/// The peak memory of this process in bytes, if the system reports it.
fn peak_memory() -> Option<u64> {
    os::memory_kb("self", "VmHWM").map(|kb| kb << 10)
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
