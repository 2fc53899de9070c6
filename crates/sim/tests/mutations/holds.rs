//! Leaves out the rules of holds, at the members and at the clients.

use super::LOCK;
use roundelay_agent_core::session;
use roundelay_core::holds::Mutation;
use roundelay_sim::{Scenario, attempt, scenario::Selection};

const SEEDS: u64 = 1000;

/// Each mutation that random runs detect quickly, with the property that it violates.
const RANDOM: [(Mutation, &str); 7] = [
    (Mutation::KeepsFullTimers, "hold_expires"),
    (Mutation::GrantsDespiteHold, "hold_exclusion"),
    (Mutation::RenewsClosed, "hold_exclusion"),
    (Mutation::NoClockMargin, "hold_exclusion"),
    (Mutation::BreakEnds, "hold_exclusion"),
    (Mutation::NewcomerWithoutTable, "hold_exclusion"),
    (Mutation::NewcomerExpires, "hold_exclusion"),
];

/// The others need a rare coincidence. `stack/tests/holds` in the core has a script for each.
const SCRIPTED: [Mutation; 11] = [
    Mutation::TakenWithoutGuard,
    Mutation::ChangedByMajority,
    Mutation::RenewedByMajority,
    Mutation::EndsAtOnce,
    Mutation::AnyView,
    Mutation::WedgedReplies,
    Mutation::RepliesBeforeSave,
    Mutation::TrustsOwnDisk,
    Mutation::ReturnsClosed,
    Mutation::IgnoresNamedMembers,
    Mutation::ForgetsRenewalsAhead,
];

/// Returns whether any run with holds violates the property after this change.
fn is_violated(property: &str, change: impl Fn(&mut Scenario)) -> bool {
    let scenarios =
        (0..SEEDS).map(|seed| Scenario::with(seed, Selection { protocols: LOCK, nodes: None }));

    scenarios.filter(|scenario| !scenario.holds.is_empty()).any(|mut scenario| {
        change(&mut scenario);
        attempt(&scenario, &mut |_| ()).is_err_and(|failure| failure.property() == property)
    })
}

#[test]
fn missing_rules_of_members_are_found() {
    for (mutation, property) in RANDOM {
        let omit = |scenario: &mut Scenario| scenario.settings.hold_mutation = Some(mutation);
        assert!(is_violated(property, omit), "no run with {mutation:?} violates {property}");
    }
}

/// L3, L4, L14, L16, L17 and H11, in the session that the agent runs.
#[test]
fn missing_rules_of_holders_are_found() {
    for (mutation, property) in [
        (session::Mutation::IgnoresRenewals, "holder_goes_on"),
        (session::Mutation::CountsFromAnswer, "hold_exclusion"),
        (session::Mutation::ReturnsAtOnce, "hold_exclusion"),
        (session::Mutation::ReleasesAtOnce, "hold_exclusion"),
        (session::Mutation::AbandonsNothing, "holds_end"),
        (session::Mutation::IgnoresMissingMember, "holder_goes_on"),
    ] {
        let omit = |scenario: &mut Scenario| scenario.settings.session_mutation = Some(mutation);
        assert!(is_violated(property, omit), "no run with {mutation:?} violates {property}");
    }
}

#[test]
fn all_mutations_of_holds_are_tested() {
    for mutation in Mutation::ALL {
        let is_random = RANDOM.iter().any(|(random, _)| random == mutation);
        assert!(is_random || SCRIPTED.contains(mutation), "{mutation:?} has no test");
    }
}
