//! `roundelay bench`: measures the protocols and checks their guarantees in the same run.
//!
//! The nodes are processes, as in production, or threads of this process. Each node measures with
//! the machine's monotonic clock, which all of them share. The results are combined at the end, so
//! a measurement sends nothing but protocol messages.
#![allow(
    clippy::cast_precision_loss,
    clippy::cast_sign_loss,
    reason = "figures for people, from counts far below 2^52 and clocks that are never negative"
)]

mod agent;
pub(crate) mod assertion;
mod fleet;
mod gossip;
mod lock;
mod machine;
mod member;
mod multicast;
mod progress;
mod table;

use crate::{
    args::{
        Format,
        bench::{Bench, Judge, Workload},
    },
    output::print_line,
    shutdown::Shutdown,
};
pub use assertion::Assertion;
use hdrhistogram::Histogram;
use serde::Serialize;
use std::process::ExitCode;
use table::Table;

/// The exit code after an interrupt.
const INTERRUPTED: u8 = 130;

/// Runs a benchmark. The exit code tells whether the guarantees and the assertions held.
pub async fn run(args: Bench, shutdown: Shutdown) -> anyhow::Result<ExitCode> {
    let run = async {
        match args.what {
            Workload::Lock(args) => lock::run(args).await,
            Workload::Multicast(args) => multicast::run(args).await,
            Workload::Gossip(args) => gossip::run(args).await,
            Workload::Agent(args) => Box::pin(agent::run(args)).await,
        }
    };
    tokio::select! {
        ended = run => ended,
        // Dropping the benchmark ends everything that it started.
        () = shutdown.requested() => Ok(ExitCode::from(INTERRUPTED)),
    }
}

/// Prints the result as JSON or as a table, and checks the assertions.
fn finish(
    result: &impl Serialize,
    people: Option<&Table>,
    broken: &[String],
    judge: &Judge,
) -> anyhow::Result<ExitCode> {
    let fields = serde_json::to_value(result)?;
    let mut wrong: Vec<String> = broken.to_vec();
    for assertion in &judge.assertions {
        wrong.extend(assertion.judge(&fields).err());
    }
    if let (Some(people), Some(path)) = (people, &judge.html) {
        people.page(&fields, &wrong).write(path)?;
    }
    match people {
        Some(people) if judge.output.format == Format::Human => print_line(&people.text())?,
        _ => print_line(&serde_json::to_string(result)?)?,
    }
    anyhow::ensure!(wrong.is_empty(), "{}", wrong.join("; "));
    Ok(ExitCode::SUCCESS)
}

/// The longest time that the histograms can represent, in nanoseconds: one hour.
const TIME_MAX: u64 = 3_600_000_000_000;

/// A histogram of times in nanoseconds with three significant digits and constant size.
fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, TIME_MAX, 3).expect("bounds that were tried")
}

/// A quantile in microseconds, or 0 of an empty histogram.
fn micros(times: &Histogram<u64>, quantile: f64) -> f64 {
    times.value_at_quantile(quantile) as f64 / 1e3
}

/// A ratio, or 0 if `of` is 0.
fn per(amount: f64, of: f64) -> f64 {
    if of > 0.0 { amount / of } else { 0.0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::OutputArgs;
    use serde_json::json;

    #[test]
    fn violations_fail_the_run() {
        let output = OutputArgs { format: Format::Json };
        let judge = Judge { assertions: Vec::new(), html: None, quiet: true, output };
        let result = json!({ "rate": 1_000_000 });
        assert!(finish(&result, None, &[], &judge).is_ok());
        let broken = ["fence 7 was given twice".to_owned()];
        let error = finish(&result, None, &broken, &judge).unwrap_err();
        assert_eq!(error.to_string(), broken[0]);
    }
}
