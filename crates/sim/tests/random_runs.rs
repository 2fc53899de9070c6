//! Whole nodes with random faults: one run per seed.
//!
//! `roundelay sim sweep` runs more seeds, and `roundelay sim run` prints a single run. The test
//! `one_seed` also prints runs without a certain rule, and groups that begin with one node:
//!
//! ```text
//! SEED=3 MUTATION=NoMajority PARTS=order cargo test --workspace --test simulator -- one_seed --nocapture
//! SEED=3 JOINERS=1 cargo test --workspace --test simulator -- one_seed --nocapture
//! ```

use roundelay_core::{Time, mutation::Mutation};
use roundelay_sim::{
    Fault, Scenario, attempt,
    fault::Tally,
    goal::Counts,
    scenario::{Protocols, Selection},
    trace,
};
use std::{env, thread, time::Duration};

const SEEDS: u64 = 1000;

#[test]
fn thousand_seeds_pass_and_cover_all_faults() {
    let run = |first: u64| {
        let seeds = (first..SEEDS).step_by(2);
        seeds.map(|seed| (seed, attempt(&Scenario::new(seed), &mut |_| ()))).collect::<Vec<_>>()
    };
    let odd = thread::spawn(move || run(1));
    let even = run(0);

    let mut counts = Counts::default();
    let mut faults = Tally::default();
    let mut failures = Vec::new();
    for (seed, result) in even.into_iter().chain(odd.join().unwrap()) {
        match result {
            Ok(report) => {
                counts.add(&report.counts);
                faults.add(&report.faults);
            }
            Err(failure) => failures.push(format!("seed {seed}: {failure}")),
        }
    }

    assert!(failures.is_empty(), "{failures:#?}\nroundelay sim run --seed SEED prints a run");
    let blocked = 1000 * counts.stuck / SEEDS;
    assert!(blocked <= 20, "{blocked} of 1000 groups have lost a quorum for good");
    assert_exercised(&counts);
    assert_injected(&faults);
}

/// These runs meet orders of events that are too rare for the first thousand seeds.
#[test]
fn rare_runs_pass() {
    for seed in [
        11_278, 27_959, 35_549, 72_119, 84_769, 97_219, 303_009, 316_619, 334_660, 436_579,
        459_835, 468_509, 476_216, 493_552,
    ] {
        let ended = attempt(&Scenario::of_sweep(seed, Selection::ALL), &mut |_| ());
        assert!(ended.is_ok(), "seed {seed}: {ended:?}");
    }
}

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
            Err(failure) => failures.push(format!("seed {seed}: {failure}")),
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

/// Prints the run of `SEED`, if that is set.
#[test]
fn one_seed() {
    let Ok(seed) = env::var("SEED") else { return };
    let seed = seed.parse().expect("SEED is a number");
    let protocols = env::var("PARTS").map_or(Protocols::ALL, |text| {
        let has = |part| text.split(',').any(|listed| listed == part);
        Protocols { lock: has("lock"), order: has("order"), gossip: has("gossip") }
    });

    let mut scenario = Scenario::with(seed, Selection { protocols, nodes: None });
    if env::var_os("JOINERS").is_some() {
        scenario = scenario.with_joiners();
    }
    if let Ok(name) = env::var("MUTATION") {
        let mutation = Mutation::ALL.iter().find(|listed| format!("{listed:?}") == name);
        assert!(mutation.is_some(), "MUTATION is one of {:?}", Mutation::ALL);
        scenario.settings.mutation = mutation.copied();
    }

    println!("{}", trace::heading(&scenario, &scenario.scenario_parts()));
    let result = attempt(&scenario, &mut |step| println!("{}", trace::describe(&scenario, step)));
    println!("{result:?}");
}

/// The runs are a test of the protocols only if every operation happens often enough.
fn assert_exercised(counts: &Counts) {
    for (count, least, what) in [
        (counts.leaves, 200, "leaves"),
        (counts.refused_starts, 100, "refused starts"),
        (counts.views, 1000, "views"),
        (counts.joins, 200, "joins"),
        (counts.grants, 5_000, "grants"),
        (counts.hand_offs, 2_000, "hand-offs"),
        (counts.busy, 100, "refused tries"),
        (counts.cancelled, 100, "cancelled waits"),
        (counts.hops, 5_000, "hops"),
        (counts.holds, 500, "holds"),
        (counts.renewals, 5_000, "renewals"),
        (counts.broken, 20, "broken holds"),
        (counts.returned, 20, "returned holds"),
        (counts.resumed, 20, "resumed holds"),
        (counts.outlasted, 30, "failures that holders outlast"),
        (counts.lost, 10, "lost guards"),
        (counts.regenerated, 50, "regenerated tokens"),
        (counts.deliveries, 20_000, "deliveries"),
        (counts.evicted, 5, "evictions of slow members"),
        (counts.rumors, 20_000, "received rumors"),
    ] {
        assert!(count >= least, "only {count} {what} in {SEEDS} runs");
    }
}

fn assert_injected(faults: &Tally) {
    for fault in Fault::ALL {
        let least = match fault {
            Fault::Crash | Fault::RestartWithDisk | Fault::RestartWithoutDisk => 20,
            Fault::CrashBetweenEffects | Fault::Force | Fault::Restore => 20,
            Fault::PowerCut => 100,
            // A save can fail only during the bootstrap, in a group that can lose a member.
            Fault::FailedSave => 5,
            Fault::Pause => 500,
            _ => 300,
        };
        let count = faults.of(fault);
        assert!(count >= least, "only {count} × {fault:?} in {SEEDS} runs");
    }
}
