//! Leaves out rules. The checker must find a violation, and prints the shortest path to it.

use super::{
    adapter::Setup,
    check::{exhaust, find_violation},
    lock::{lock, on_demand},
    order::{ordering, send},
    views::changing,
};
use roundelay_core::mutation::Mutation;

/// Returns the invariant that the shortest path violates without this rule.
fn violated(mutation: Mutation, setup: Setup) -> &'static str {
    find_violation(&format!("{mutation:?}"), &Setup { mutation: Some(mutation), ..setup })
}

fn two_senders() -> Setup {
    ordering(&[&[send(1, "a")], &[send(1, "b")], &[]])
}

#[test]
fn duplicate_pass_is_detected() {
    let setup = on_demand(&[&[lock(1)], &[lock(1)], &[]]);
    assert_eq!(violated(Mutation::DuplicatePass, setup), "one_token");
}

/// A member that knew the missing message sends the other one, so causal order is violated first.
#[test]
fn early_clock_is_detected() {
    assert_eq!(violated(Mutation::ClockBeforeSequence, two_senders()), "causal_order");
}

#[test]
fn delivery_without_majority_is_detected() {
    assert_eq!(violated(Mutation::NoMajority, two_senders()), "uniformity");
}

/// A single message cannot reveal a missing majority: when the clocks permit its delivery, a
/// majority already has it (total order, T3).
#[test]
fn one_message_hides_missing_majority() {
    let setup =
        Setup { mutation: Some(Mutation::NoMajority), ..ordering(&[&[send(1, "a")], &[], &[]]) };
    exhaust("NoMajority, 1 message: not found", &setup);
}

/// Each of two members decides alone.
#[test]
fn decision_by_half_is_detected() {
    assert_eq!(violated(Mutation::HalfDecides, changing(&[&[], &[]], &[&[1], &[0]])), "one_chain");
}

/// The second coordinator learns of a possibly decided proposal, and proposes another one.
#[test]
fn second_proposal_is_detected() {
    let setup = changing(&[&[], &[], &[]], &[&[1], &[2], &[]]);
    assert_eq!(violated(Mutation::ProposesAnew, setup), "one_chain");
}

#[test]
fn forgotten_promise_is_detected() {
    let setup = Setup { restarts: vec![0, 0, 1], ..changing(&[&[], &[], &[]], &[&[1], &[], &[]]) };
    assert_eq!(violated(Mutation::RestartForgets, setup), "one_chain");
}
