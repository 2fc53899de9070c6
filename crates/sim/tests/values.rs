//! Agents know when they have the retained values, and holders of a lock read the newest one.

use roundelay_sim::values::{
    agents::{self, Omission},
    holders,
};
use std::env;

#[test]
fn agents_vouch_only_for_what_they_have() {
    let seeds = env::var("AGENT_SEEDS").unwrap_or("0..500".into());
    let (first, end) = seeds.split_once("..").unwrap();

    let seeds = first.parse().unwrap()..end.parse().unwrap();
    let failures: Vec<_> =
        seeds.filter_map(|seed| Some((seed, agents::run(seed, None).err()?))).collect();
    assert_eq!(failures, []);
}

#[test]
fn last_member_waits_for_those_that_an_earlier_view_has_removed() {
    assert_eq!(agents::run(485_666, None), Ok(()));
}

#[test]
fn each_rule_of_agents_is_needed() {
    for (omission, failure) in [
        (Omission::Comparison, "lacks"),
        (Omission::HandOver, "is lost"),
        (Omission::WaitForHolders, "grants"),
    ] {
        let mut failures = (0..100).filter_map(|seed| agents::run(seed, Some(omission)).err());
        assert!(failures.any(|why| why.contains(failure)), "{omission:?}");
    }
}

#[test]
fn holder_reads_what_earlier_holders_have_confirmed() {
    let seeds = env::var("HOLDER_SEEDS").map_or(50, |seeds| seeds.parse().unwrap());
    let run = |seed| holders::run(seed, None).unwrap_or_else(|why| panic!("seed {seed}: {why}"));
    let changes: u64 = (0..seeds).map(run).sum();

    println!("{seeds} runs: {changes} confirmed changes");
    assert!(changes > 10 * seeds);
}

#[test]
fn each_exchange_of_a_holder_is_needed() {
    for omission in [holders::Omission::BeforeRead, holders::Omission::AfterChange] {
        let mut failures = (0..100).filter_map(|seed| holders::run(seed, Some(omission)).err());
        assert!(failures.any(|why| why.contains("older")), "{omission:?}");
    }
}
