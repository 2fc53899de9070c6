//! The runs of `roundelay sim sweep`: they pass, cover all faults, and need few excuses.
//!
//! The second test runs only the fleets among a range of seeds:
//!
//! ```text
//! FLEET_SEEDS=9000000..9010000 cargo test --release -p roundelay-sim --test simulator -- --ignored --nocapture chosen_fleets
//! ```

use roundelay_sim::{
    Fault, Scenario, Selection, attempt,
    excuse::{Excuse, Excuses},
    fault::Tally,
    goal::Counts,
};
use std::{env, iter, ops::Range, sync::Mutex, thread};

const SEEDS: u64 = 1000;

/// Returns how many of the thousand runs may need an excuse. A hundred of them are fleets.
fn budget(excuse: Excuse) -> u64 {
    match excuse {
        Excuse::MajorityLost => 22,
        Excuse::WitnessLost => 7,
        Excuse::CutForgotten => 1,
        Excuse::Stranded => 1,
        Excuse::LostInRestore => 1,
        Excuse::WaitForLeaver => 1,
        Excuse::OnlyCopyOnThird => 1,
        Excuse::StorageRose => 1,
        Excuse::SlowReader => 1,
        Excuse::EraseToReunite => 4,
        Excuse::ForceToReunite => 6,
        Excuse::FullLockTable => 16,
        Excuse::LonePublisher => 1,
        Excuse::HoldsInSplit => 15,
        Excuse::HistoryAfterRestore => 32,
        Excuse::HistoryAfterOverlap => 3,
        Excuse::DroppedRumors => 70,
        Excuse::NoBootstrap => 20,
        Excuse::LastDiskLoss => 16,
        Excuse::Crash => 210,
        Excuse::Leave => 70,
        Excuse::Intervention => 32,
        Excuse::RestartOfObservers => 3,
        Excuse::Survivor => 7,
        Excuse::CrashLoop => 20,
        Excuse::HandOver => 10,
        Excuse::Departure => 10,
        Excuse::Shutdown => 18,
        Excuse::LastMemberLoss => 10,
        Excuse::MajorityLoss => 1,
        Excuse::Split => 10,
    }
}

#[test]
fn thousand_seeds_pass_and_cover_all_faults() {
    let Totals { counts, faults, .. } = sweep(0..SEEDS, |_| true);

    assert_exercised(&counts);
    assert_injected(&faults);
}

#[test]
#[ignore = "a long run; see docs/internals/testing.md"]
fn chosen_fleets_pass() {
    let seeds = env::var("FLEET_SEEDS").unwrap_or_default();
    let (first, end) = seeds.split_once("..").expect("FLEET_SEEDS is a range such as 0..10000");

    sweep(first.parse().unwrap()..end.parse().unwrap(), |seed| seed % 10 == 9);
}

#[derive(Default)]
struct Totals {
    counts: Counts,
    faults: Tally,
    excuses: Excuses,
    failed: Vec<u64>,
}

/// Runs the chosen seeds of a range on all cores. All of them have to pass, within the budgets for that range.
fn sweep(range: Range<u64>, is_chosen: fn(&u64) -> bool) -> Totals {
    let thousands = (range.end - range.start).div_ceil(SEEDS);
    let seeds = Mutex::new(range.filter(is_chosen));
    let next = || seeds.lock().unwrap().next();

    let totals = Mutex::default();
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().unwrap().get() {
            scope.spawn(|| iter::from_fn(next).for_each(|seed| run(seed, &totals)));
        }
    });

    let totals: Totals = totals.into_inner().unwrap();
    println!("excuses: {:?}", totals.excuses);
    assert!(totals.failed.is_empty(), "these seeds have failed: {:?}", totals.failed);
    for &excuse in Excuse::ALL {
        let runs = totals.excuses.of(excuse);
        assert!(runs <= thousands * budget(excuse), "{excuse:?} exceeds its budget");
    }
    totals
}

fn run(seed: u64, totals: &Mutex<Totals>) {
    let scenario = Scenario::of_sweep(seed, Selection::ALL);
    let result = attempt(&scenario, &mut |_| ());

    let mut totals = totals.lock().unwrap();
    match result {
        Ok(report) => {
            totals.counts.add(&report.counts);
            totals.faults.add(&report.faults);
            totals.excuses.add(&report.excuses);
        }
        Err(failure) => {
            println!("roundelay sim run --seed {seed}: {failure}");
            totals.failed.push(seed);
        }
    }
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
        (counts.values, 3_000, "changes of values"),
        (counts.promoted, 100, "promotions"),
        (counts.retired, 100, "retirements"),
        (counts.replaced, 30, "replaced machines"),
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
            Fault::FailedSave => 20,
            Fault::Pause => 500,
            _ => 300,
        };
        let count = faults.of(fault);
        assert!(count >= least, "only {count} × {fault:?} in {SEEDS} runs");
    }
}
