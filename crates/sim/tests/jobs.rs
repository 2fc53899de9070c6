//! A job runs each time once, whatever operators do with it.

use roundelay_sim::jobs::{Omission, Report, run};
use std::env;

#[test]
fn settled_times_stay_settled() {
    let seeds = env::var("JOB_SEEDS").unwrap_or("0..300".into());
    let (first, end) = seeds.split_once("..").unwrap();

    let seeds = first.parse().unwrap()..end.parse().unwrap();
    let reports: Vec<Report> = seeds
        .map(|seed| run(seed, None).unwrap_or_else(|why| panic!("seed {seed}: {why}")))
        .collect();

    let total = |count: fn(&Report) -> u64| reports.iter().map(count).sum::<u64>();
    let totals = [total(|it| it.runs), total(|it| it.made_up), total(|it| it.settled)];
    println!(
        "{} seeds; runs, times made up for, and calls for settled times: {totals:?}",
        reports.len()
    );
    assert!(totals.iter().all(|total| *total >= reports.len() as u64));

    let by_hand = [total(|it| it.cron_by_hand), total(|it| it.every_by_hand)];
    println!(
        "calls from cron that a run by hand has stood for, with a schedule and a period: {by_hand:?}"
    );
    assert!(by_hand.iter().all(|total| *total >= reports.len() as u64 / 4));

    let held_back = [total(|it| it.tried), total(|it| it.early)];
    println!("calls that had tried their time, and calls during a pause: {held_back:?}");
    assert!(held_back.iter().all(|total| *total >= reports.len() as u64 / 20));
}

#[test]
fn each_rule_of_callers_is_needed() {
    for (omission, failure) in [
        (Omission::Announcement, "before its schedule"),
        (Omission::CatchUp, "a settled time"),
        (Omission::Lock, "two successes"),
        (Omission::Transit, "after the next time"),
        (Omission::Wait, "repeats the work of a run by hand"),
    ] {
        let mut failures = (0..100).filter_map(|seed| run(seed, Some(omission)).err());
        assert!(failures.any(|why| why.contains(failure)), "{omission:?}");
    }
}
