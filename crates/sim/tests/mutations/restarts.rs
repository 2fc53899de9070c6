//! Leaves out the rules about stops, restarts, the witness and the lead. `stack/tests` in the core has scripts for V14 and W2, and
//! `model/witness.rs` leaves out the other rules of the witness.

use super::ORDER;
use roundelay_core::mutation::RestartMutation;
use roundelay_sim::{Scenario, attempt, scenario::Selection, work::Task};
use std::time::Duration;

const SEEDS: u64 = 300;

type Draw = fn(u64) -> Scenario;

/// Each mutation with the property that it violates, and the runs that show it.
pub(super) const TESTED: [(RestartMutation, &str, Draw); 14] = [
    (RestartMutation::LossWaitsForAll, "majority_continues", Scenario::fleet),
    (RestartMutation::LossWaitsForNobody, "one_chain", group),
    (RestartMutation::LossWithoutMargin, "view_synchrony", Scenario::fleet),
    (RestartMutation::LeavesBeforeSuccessor, "place_handed_over", Scenario::fleet),
    (RestartMutation::LeavesOneByOne, "members_stop_together", Scenario::fleet),
    (RestartMutation::StopsAtOwnEnd, "common_end", Scenario::fleet),
    (RestartMutation::GuessesOrder, "kept_order", group),
    (RestartMutation::ForgetsPosition, "kept_order", group),
    (RestartMutation::KeepsOwnOrder, "kept_order", group),
    (RestartMutation::LeaseWithoutPeer, "fences", Scenario::trio),
    (RestartMutation::LastMemberForgets, "majority_continues", Scenario::trio),
    (RestartMutation::SecondVoterJoinsLater, "two_of_three", Scenario::trio),
    (RestartMutation::SendsBelowLead, "kept_clocks", group),
    (RestartMutation::LeadsPastUnsent, "kept_clocks", late_with_logs),
];

fn group(seed: u64) -> Scenario {
    Scenario::with(seed, Selection { protocols: ORDER, nodes: None })
}

/// Draws a group whose members all have durable logs, and are late from the start.
fn late_with_logs(seed: u64) -> Scenario {
    let mut scenario = group(seed);
    for node in &mut scenario.nodes {
        node.config.group.as_mut().unwrap().order.as_mut().unwrap().durable = true;
        node.plan.from_install.push((Duration::ZERO, Task::Late(true)));
    }
    scenario
}

#[test]
fn missing_rules_about_restarts_are_found() {
    for (mutation, property, draw) in TESTED {
        let mut others = Vec::new();
        let failures = (0..SEEDS).map(draw).filter_map(|mut scenario| {
            scenario.settings.restart_mutation = Some(mutation);
            attempt(&scenario, &mut |_| ()).err()
        });

        let is_found =
            failures.inspect(|it| others.push(it.to_string())).any(|it| it.property() == property);
        assert!(is_found, "no run with {mutation:?} violates {property}, but: {others:#?}");
    }
}
