//! Mutation tests: a check that has never failed proves nothing.
//!
//! Each test leaves out one protocol rule, and expects a certain invariant to be violated, or a
//! certain goal to be missed, within a number of seeds. Runs that fail in another way do not count.
//! Some invariants do not depend on a single rule: `bent.rs` violates them from outside the node.

pub(crate) mod bent;
mod gossip;
mod lock;
mod order;
mod table;

use roundelay_core::mutation::Mutation;
use roundelay_sim::{
    Scenario, attempt,
    run::Failure,
    scenario::{Protocols, Selection},
};

/// Declares one test for each mutation, and a list of them. Runs use only the given protocols.
macro_rules! mutations {
    (
        in runs with $protocols:expr;
        $($test:ident: $mutation:ident $check:ident $what:literal within $seeds:literal seeds,)*
    ) => {
        pub(super) const TESTED: &[super::Row] = &[$(super::Row {
            mutation: Mutation::$mutation,
            found: concat!(stringify!($check), " ", $what),
            seeds: $seeds,
        }),*];

        $(
            #[test]
            fn $test() {
                super::$check(Mutation::$mutation, $protocols, $seeds, $what);
            }
        )*
    };
}
pub(crate) use mutations;

/// The check that detects a mutation, and the number of seeds that suffice.
#[derive(Clone, Copy, Debug)]
struct Row {
    mutation: Mutation,
    found: &'static str,
    seeds: u64,
}

fn rows() -> impl Iterator<Item = &'static Row> {
    [lock::TESTED, order::TESTED, gossip::TESTED].into_iter().flatten()
}

/// Expects a violation of the invariant with this name.
#[track_caller]
fn breaks(mutation: Mutation, protocols: Protocols, seeds: u64, invariant: &str) {
    expect(mutation, protocols, seeds, invariant, |failure| match failure {
        Failure::Violation { violation, .. } => violation.invariant == invariant,
        _ => false,
    });
}

/// Expects that a goal whose description contains `words` is not reached after the faults.
#[track_caller]
fn never_reaches(mutation: Mutation, protocols: Protocols, seeds: u64, words: &str) {
    expect(mutation, protocols, seeds, words, |failure| match failure {
        Failure::Unreached(goals) => goals.iter().any(|goal| goal.what.contains(words)),
        _ => false,
    });
}

/// Expects that an idle group goes on sending messages that contain `words`.
#[track_caller]
fn never_rests(mutation: Mutation, protocols: Protocols, seeds: u64, words: &str) {
    expect(mutation, protocols, seeds, words, |failure| match failure {
        Failure::Restless { message, .. } => message.contains(words),
        _ => false,
    });
}

/// Runs one seed after the other without the rule, until one fails as expected.
#[track_caller]
fn expect(
    mutation: Mutation,
    protocols: Protocols,
    seeds: u64,
    what: &str,
    is_expected: impl Fn(&Failure) -> bool,
) {
    let mut others: Vec<String> = Vec::new();
    for seed in 0..seeds {
        let mut scenario = Scenario::with(seed, Selection { protocols, nodes: None });
        scenario.settings.mutation = Some(mutation);
        match attempt(&scenario, &mut |_| ()) {
            Err(failure) if is_expected(&failure) => return,
            Err(failure) => others.push(format!("seed {seed}: {failure}")),
            Ok(_) => {}
        }
    }
    others.truncate(5);
    panic!(
        "no run without {mutation:?} fails by {what}; {seeds} seeds, other failures: {others:#?}"
    );
}
