//! The runs of `roundelay sim sweep`: they pass, cover all faults, and need few excuses.
//!
//! The second test runs only the fleets among a range of seeds:
//!
//! ```text
//! FLEET_SEEDS=9000000..9010000 cargo test --workspace --test simulator -- chosen_fleets --nocapture
//! ```

use roundelay_core::{
    Effect,
    change::Body,
    rules,
    stack::{Message, Stack},
};
use roundelay_sim::{
    Fault, Scenario, Selection, Step, attempt,
    excuse::{Excuse, Excuses},
    fault::Tally,
    goal::Counts,
};
use std::{env, sync::Mutex, thread};

const SEEDS: u64 = 1000;

/// Returns how many of the thousand runs may need an excuse. A hundred of them are fleets.
fn budget(excuse: Excuse) -> u64 {
    match excuse {
        Excuse::MajorityLost => 22,
        Excuse::WitnessLost => 7,
        Excuse::LostBesideFixedMember => 2,
        Excuse::LostInStop => 4,
        Excuse::LostInRestore => 1,
        Excuse::WaitForLeaver => 6,
        Excuse::WaitBesideOldMember => 4,
        Excuse::WaitBesideFixedMember => 1,
        Excuse::LeaveTimeoutInFaults => 14,
        Excuse::LeaveTimeout => 7,
        Excuse::EarlyHandOver => 4,
        Excuse::MixedDeparture => 22,
        Excuse::MixedShutdown => 15,
        Excuse::HoldsInSplit => 15,
        Excuse::HistoryAfterRestore => 32,
        Excuse::HistoryAfterOverlap => 3,
        Excuse::DroppedRumors => 70,
        Excuse::NoBootstrap => 20,
        Excuse::LastDiskLoss => 16,
        Excuse::Intervention => 25,
        Excuse::Resize => 1,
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
    let totals = Mutex::default();
    thread::scope(|scope| {
        scope.spawn(|| (0..SEEDS / 2).for_each(|seed| run(seed, &totals)));
        (SEEDS / 2..SEEDS).for_each(|seed| run(seed, &totals));
    });

    let Totals { counts, faults, excuses, old_proposals, failed } = totals.into_inner().unwrap();
    assert!(failed.is_empty(), "these seeds have failed: {failed:?}");
    for excuse in Excuse::ALL.iter().copied() {
        assert!(
            excuses.of(excuse) <= budget(excuse),
            "{excuse:?} exceeds its budget: {excuses:#?}"
        );
    }

    assert_exercised(&counts);
    assert_injected(&faults);
    assert!(old_proposals >= 3, "only {old_proposals} proposals with older rules");
}

#[test]
fn chosen_fleets_pass() {
    let Ok(seeds) = env::var("FLEET_SEEDS") else { return };
    let (first, end) = seeds.split_once("..").expect("FLEET_SEEDS is a range");
    let seeds = first.parse::<u64>().unwrap()..end.parse().unwrap();

    let totals = Mutex::default();
    seeds.filter(|seed| seed % 10 == 9).for_each(|seed| run(seed, &totals));

    let Totals { excuses, failed, .. } = totals.into_inner().unwrap();
    println!("excuses: {excuses:?}");
    assert!(failed.is_empty(), "these seeds have failed: {failed:?}");
}

#[derive(Default)]
struct Totals {
    counts: Counts,
    faults: Tally,
    excuses: Excuses,
    old_proposals: u64,
    failed: Vec<u64>,
}

fn run(seed: u64, totals: &Mutex<Totals>) {
    let mut old_proposals = 0;
    let scenario = Scenario::of_sweep(seed, Selection::ALL);
    let result = attempt(&scenario, &mut |step| old_proposals += u64::from(is_old_proposal(step)));

    let mut totals = totals.lock().unwrap();
    match result {
        Ok(report) => {
            totals.counts.add(&report.counts);
            totals.faults.add(&report.faults);
            totals.excuses.add(&report.excuses);
            totals.old_proposals += old_proposals;
        }
        Err(failure) => {
            println!("roundelay sim run --seed {seed}: {failure}");
            totals.failed.push(seed);
        }
    }
}

fn is_old_proposal(step: &Step<'_, Stack>) -> bool {
    let is_old = rules::known_to(step.machine.instance()) < rules::ROLES;
    is_old
        && step.effects.iter().any(|effect| {
            let Effect::Send { message: Message::Change(sent), .. } = effect else { return false };
            matches!(sent.body, Body::Accept { .. })
        })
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
