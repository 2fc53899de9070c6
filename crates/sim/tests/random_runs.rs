//! Whole nodes with random faults: one run per seed.
//!
//! `roundelay sim sweep` runs more seeds, and `roundelay sim run` prints a single run. The test
//! `one_seed` also prints runs without a certain rule, and groups that begin with one node:
//!
//! ```text
//! SEED=3 MUTATION=NoMajority PARTS=order cargo test --workspace --test simulator -- one_seed --nocapture
//! SEED=3 JOINERS=1 cargo test --workspace --test simulator -- one_seed --nocapture
//! ```

use roundelay_core::mutation::Mutation;
use roundelay_sim::{
    Fault, Scenario, attempt,
    fault::Tally,
    goal::Counts,
    scenario::{Protocols, Selection},
    trace,
};
use std::{env, thread};

const SEEDS: u64 = 1000;

/// These seeds failed in long sweeps, and show rare cases.
#[test]
fn seeds_that_failed_before_pass() {
    for seed in [
        2_011_510, 2_501_360, 2_508_338, 5_023_089, 5_049_660, 5_060_305, 5_138_274, 5_147_584,
        5_189_699, 5_206_109, 5_281_768, 5_320_515, 5_514_541, 5_588_495, 5_625_733, 5_844_704,
        5_894_165, 5_896_496, 5_936_671, 9_104_501, 12_012_678, 32_018_164, 32_029_568, 32_030_466,
        32_034_468, 32_061_532, 32_073_340, 33_038_249, 34_028_073, 35_008_139, 35_028_031,
        35_030_283, 35_030_750, 35_038_502, 35_087_847, 35_093_550, 38_016_684, 40_053_562,
        40_082_700, 41_003_544, 41_006_415, 41_012_958, 43_001_668,
    ] {
        if let Err(failure) = attempt(&Scenario::new(seed), &mut |_| ()) {
            panic!("seed {seed}: {failure}");
        }
    }
}

#[test]
fn thousand_seeds_pass_and_cover_all_faults() {
    let run = |first: u64| {
        let seeds = (first..SEEDS).step_by(2);
        seeds.map(|seed| (seed, attempt(&Scenario::new(seed), &mut |_| ()))).collect::<Vec<_>>()
    };
    let odd = thread::spawn(move || run(1));
    let (mut counts, mut faults, mut failures) = (Counts::default(), Tally::default(), Vec::new());
    for (seed, result) in run(0).into_iter().chain(odd.join().unwrap()) {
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
    let (mut joins, mut failures) = (0, Vec::new());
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

/// Prints the run of `SEED`, if that is set.
#[test]
fn one_seed() {
    let Ok(seed) = env::var("SEED") else { return };
    let protocols = env::var("PARTS").map_or(Protocols::ALL, |text| {
        let has = |part| text.split(',').any(|listed| listed == part);
        Protocols { lock: has("lock"), order: has("order"), gossip: has("gossip") }
    });
    let seed = seed.parse().expect("SEED is a number");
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
