//! Retained values converge under partitions, restarts and wrong clocks.

use roundelay_sim::values::run;
use std::env;

#[test]
fn values_converge() {
    let seeds = env::var("VALUE_SEEDS").map_or(200, |seeds| seeds.parse().unwrap());
    let reports =
        (0..seeds).map(|seed| run(seed, true).unwrap_or_else(|why| panic!("seed {seed}: {why}")));
    let (changes, restarts, fetched) = reports.fold((0, 0, 0), |sum, report| {
        (sum.0 + report.changes, sum.1 + report.restarts, sum.2 + report.fetched)
    });

    println!("{seeds} runs: {changes} changes, {restarts} restarts, {fetched} fetched values");
    assert!(changes > 20 * seeds && restarts > 3 * seeds && fetched > 10 * seeds);
}

#[test]
fn rumors_alone_are_not_enough() {
    let failures = (0..20).filter_map(|seed| run(seed, false).err());
    assert!(failures.filter(|why| why.contains("different values")).count() > 2);
}
