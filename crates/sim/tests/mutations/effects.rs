//! Changes the effects of nodes, for properties that no single rule protects.

use crate::modified::{self, Change, grant_all, unchanged};
use roundelay_core::{
    gossip::Message,
    protocol::{Effect, EffectOf},
    stack::{self, Stack},
    tokenring,
    view::EPOCH_VIEWS,
};
use roundelay_sim::{Scenario, run::Failure};

/// Returns the failures of modified nodes with the first 50 seeds.
fn failures(change: Change) -> impl Iterator<Item = Failure> {
    (0..50).filter_map(move |seed| modified::run(&Scenario::new(seed), change).failure)
}

/// Expects that a joined network of modified nodes misses this goal.
#[track_caller]
fn misses(goal: &str, change: Change) {
    let joined = (0..).map(Scenario::new).filter(|it| it.joined && it.nodes.len() < 8);
    let is_missed = |scenario| match modified::run(&scenario, change).failure {
        Some(Failure::Unreached(unmet)) => unmet.iter().any(|it| it.goal.name == goal),
        _ => false,
    };
    assert!(joined.take(20).any(is_missed), "no run misses {goal}");
}

fn drop_gossip(effects: &mut Vec<EffectOf<Stack>>, is_dropped: fn(&Message) -> bool) {
    effects.retain(|effect| match effect {
        Effect::Send { message: stack::Message::Gossip(message), .. } => !is_dropped(message),
        _ => true,
    });
}

#[test]
fn wrapper_alone_causes_no_failure() {
    assert_eq!(failures(unchanged).next(), None);
}

#[test]
fn two_holders_are_found() {
    // Other failures do not count, because unsafe nodes may also get stuck.
    let found = failures(grant_all).find(|it| matches!(it, Failure::Violation { .. })).unwrap();
    assert!(["exclusion", "answers", "fences"].contains(&found.property()), "{found:?}");
}

#[test]
fn missing_receipts_are_found() {
    let change: Change = |_, all| drop_gossip(all, |it| matches!(it, Message::Hearers { .. }));
    misses("followed_to_all", change);
}

#[test]
fn differing_tables_are_found() {
    misses("members_agree", |_, all| drop_gossip(all, |it| matches!(it, Message::Members { .. })));
}

#[test]
fn missing_copies_are_found() {
    misses("one_copy", |_, all| drop_gossip(all, |it| matches!(it, Message::Delegated { .. })));
}

#[test]
fn rumors_alone_do_not_spread_all_values() {
    let change: Change = |_, all| {
        all.retain(|it| !matches!(it, Effect::Send { message: stack::Message::Values(_), .. }));
    };

    let scenarios = (0..2000).map(Scenario::new).filter(Scenario::has_values);
    let mut failures = scenarios.filter_map(|scenario| modified::run(&scenario, change).failure);
    assert!(failures.any(|failure| failure.property() == "values_converge"));
}

#[test]
fn invariants_stay_on_after_force() {
    // Only a recovered group has fences of a later epoch.
    let change: Change = |_, all| {
        for effect in all {
            if let Effect::Emit(stack::Event::Lock(tokenring::Event::Granted { fence, .. })) =
                effect
            {
                *fence %= EPOCH_VIEWS << 40;
            }
        }
    };
    let is_found = |scenario| {
        modified::run(&scenario, change).failure.is_some_and(|it| it.property() == "fences")
    };

    let scenarios = || (0..2000).map(Scenario::new);
    assert!(scenarios().filter(|it| it.fault_plan.drills).any(is_found));
    assert!(scenarios().filter(|it| it.fault_plan.forces).any(is_found));
    assert!((0..200).map(Scenario::fleet).any(is_found));
}
