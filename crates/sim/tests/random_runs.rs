//! Whole nodes with random faults: one run per seed.
//!
//! `roundelay sim sweep` runs more seeds, and `roundelay sim run` prints a single run.

use roundelay_core::Time;
use roundelay_sim::{
    Scenario, attempt,
    scenario::{Protocols, Selection},
};
use std::time::Duration;

#[test]
fn same_seed_gives_same_report() {
    let run = |seed| attempt(&Scenario::new(seed), &mut |_| ()).unwrap();
    assert_eq!(run(1), run(1));
    assert_ne!(run(1), run(2));
}

/// A group begins with one member, and the others join it one after the other, despite faults.
#[test]
fn nodes_join_a_group_of_one() {
    let seeds = 200;
    let mut joins = 0;
    let mut failures = Vec::new();

    for seed in 0..seeds {
        let scenario = Scenario::new(seed).with_joiners();
        if !scenario.group {
            continue;
        }

        match attempt(&scenario, &mut |_| ()) {
            Ok(report) => joins += report.counts.joins,
            Err(failure) => {
                failures.push(format!("roundelay sim run --seed {seed} --joiners: {failure}"));
            }
        }
    }

    assert!(failures.is_empty(), "{} of {seeds}: {failures:#?}", failures.len());
    assert!(joins >= seeds, "only {joins} instances joined in {seeds} runs");
}

/// While no node runs, no goal is unmet. A run must not take that for success.
#[test]
fn run_waits_for_nodes_that_start_after_the_faults() {
    let late = Duration::from_mins(2);
    let whole = Scenario::new(1);
    let mut scenario = whole.without(&whole.scenario_parts());
    for node in &mut scenario.nodes {
        node.start = Time::ZERO + late;
    }

    let report = attempt(&scenario, &mut |_| ()).unwrap();
    assert!(report.time > late, "the run has ended after {:?}", report.time);
}

/// The others remove a slow member while it waits for its successor (V11). That is no early leave (R10).
#[test]
fn leaver_may_be_removed_as_slow() {
    let selection = Selection { protocols: Protocols::ALL, nodes: None };
    let mut scenario = Scenario::of_sweep(8_100_949, selection);

    // These seeds decide only the timing, and with that whether the removal comes first.
    let evicts = |seed| {
        scenario.seed = seed;
        attempt(&scenario, &mut |_| ()).unwrap().counts.evicted > 0
    };
    assert!((0..20).any(evicts));
}
