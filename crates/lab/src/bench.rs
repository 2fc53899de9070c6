//! `roundelay bench`: measures the protocols and checks their guarantees in the same run.
//!
//! The nodes are processes, as in production, or threads of this process. Each node measures with
//! the machine's monotonic clock, which all of them share. The results are combined at the end, so
//! a measurement sends nothing but protocol messages.
#![allow(
    clippy::cast_precision_loss,
    clippy::cast_sign_loss,
    reason = "measurements are positive and far below 2^52"
)]

mod agent;
pub(crate) mod assertion;
mod cost;
mod fleet;
mod gossip;
mod holds;
mod lock;
mod member;
mod multicast;
mod processes;
mod progress;
mod table;

use crate::{
    INTERRUPTED,
    args::bench::{ReportArgs, Workload},
    json::Object,
};
use futures_util::future::LocalBoxFuture;
use hdrhistogram::Histogram;
use roundelay_program::{Shutdown, args::Format, output::print};
use serde::{Deserialize, Serialize};
use std::process::ExitCode;
use table::Table;
use tokio::task::spawn_blocking;

/// Runs a benchmark. The exit code tells whether the guarantees and the assertions held.
pub fn run(
    workload: Workload,
    shutdown: Shutdown,
) -> LocalBoxFuture<'static, anyhow::Result<ExitCode>> {
    let run = async {
        match workload {
            Workload::Lock(args) => lock::run(args).await,
            Workload::Multicast(args) => multicast::run(args).await,
            Workload::Gossip(args) => gossip::run(args).await,
            Workload::Agent(args) => Box::pin(agent::run(args)).await,
            Workload::Holds(args) => Box::pin(holds::run(args)).await,
            Workload::Fleet(args) => Box::pin(fleet::run(args)).await,
        }
    };

    // Without the box, the calling crate would compile the benchmarks again, with its own optimization level.
    Box::pin(async move {
        tokio::select! {
            ended = run => ended,
            // Dropping the benchmark ends everything that it started.
            () = shutdown.requested() => Ok(ExitCode::from(INTERRUPTED)),
        }
    })
}

/// Starts the result of a benchmark with `n` nodes. `args/fields` defines all fields.
fn result_of(what: &str, n: usize) -> Object {
    Object::default().with("sys", "roundelay").with("what", what).with("n", n)
}

/// Prints the result as a table or as JSON. Fails if there are violations or an assertion is false.
async fn finish(
    result: Object,
    table: Option<Table>,
    mut violations: Vec<String>,
    args: &ReportArgs,
) -> anyhow::Result<ExitCode> {
    let result = result.to_string();
    let fields = serde_json::from_str(&result)?;
    violations.extend(args.assertions.iter().filter_map(|it| it.check(&fields).err()));
    if let (Some(table), Some(path)) = (&table, &args.html) {
        table.page(&fields, &violations).write(path)?;
    }

    let text = match table {
        Some(table) if args.output.format == Format::Human => table.text(),
        _ => result,
    };
    // On another thread, so that a signal can end the wait for a slow reader.
    spawn_blocking(move || print(text + "\n")).await?;

    anyhow::ensure!(violations.is_empty(), "{}", violations.join("; "));
    Ok(ExitCode::SUCCESS)
}

/// The usual percentiles of a latency, in microseconds.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Latency {
    p50us: f64,
    p99us: f64,
    p999us: f64,
}

impl Latency {
    const COLUMNS: &[&str] = &["p50", "p99", "p99.9"];

    fn of(times: &Histogram<u64>) -> Self {
        Self { p50us: micros(times, 0.5), p99us: micros(times, 0.99), p999us: micros(times, 0.999) }
    }

    fn row(self) -> [f64; 3] {
        [self.p50us, self.p99us, self.p999us]
    }
}

/// The longest time that the histograms can represent, in nanoseconds: one hour.
const TIME_MAX: u64 = 3_600_000_000_000;

/// A histogram of times in nanoseconds with three significant digits and constant size.
fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, TIME_MAX, 3).expect("the bounds are valid")
}

/// A quantile in microseconds, or 0 for an empty histogram.
fn micros(times: &Histogram<u64>, quantile: f64) -> f64 {
    times.value_at_quantile(quantile) as f64 / 1e3
}

/// Divides `amount` by `count`. Returns 0 if `count` is 0.
fn per(amount: u64, count: f64) -> f64 {
    if count > 0.0 { amount as f64 / count } else { 0.0 }
}

/// Mixes a value into a running hash that depends on the order of the values.
fn mix(hash: u64, value: u64) -> u64 {
    (hash.rotate_left(5) ^ value).wrapping_mul(0x517c_c1b7_2722_0a95)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn violations_fail_the_run() {
        let output = roundelay_program::args::OutputArgs { format: Format::Json };
        let args = ReportArgs { assertions: Vec::new(), html: None, quiet: true, output };
        let finish = |violations| finish(Object::default(), None, violations, &args);
        assert!(finish(Vec::new()).await.is_ok());
        assert_eq!(finish(vec!["overlap".into()]).await.unwrap_err().to_string(), "overlap");
    }
}
