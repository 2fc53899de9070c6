//! Reduces failing runs to the faults and tasks that they need.

use roundelay_core::mutation::Mutation;
use roundelay_sim::{Scenario, attempt, run::Failure, shrink::shrink};

/// Returns the first seeds that violate an invariant with this mutation. Runs that miss a goal take much longer.
fn failing(mutation: Mutation) -> impl Iterator<Item = (Scenario, Failure)> {
    (0..1000).map(Scenario::new).filter_map(move |mut scenario| {
        scenario.settings.mutation = Some(mutation);
        let failure = attempt(&scenario, &mut |_| ()).err()?;
        matches!(failure, Failure::Violation { .. }).then_some((scenario, failure))
    })
}

#[test]
fn shrunk_failure_is_reproducible() {
    for (scenario, failure) in failing(Mutation::ClockBeforeSequence).take(2) {
        let shrunk = shrink(&scenario, failure.clone(), 400, &|| false);
        let before = scenario.scenario_parts().len();
        let left = before - shrunk.removed.len();
        assert!(left < before / 2 && shrunk.runs <= 400, "{left} of {before}: {shrunk:?}");
        assert_eq!(shrunk.failure.property(), failure.property());
        // Parses the names again, as the command line does.
        let names = scenario.part_names(&shrunk.removed);
        let again = scenario.without(&scenario.find(&names).unwrap());
        let again = again.with_fault_time(shrunk.fault_time);
        assert_eq!(attempt(&again, &mut |_| ()), Err(shrunk.failure), "{names}");
    }
}

#[test]
fn shrinking_stops_at_its_limits() {
    let (scenario, failure) = failing(Mutation::ClockBeforeSequence).next().unwrap();
    for (runs_max, stop) in [(0, false), (400, true)] {
        let shrunk = shrink(&scenario, failure.clone(), runs_max, &|| stop);
        assert!(shrunk.removed.is_empty() && shrunk.runs == 0);
        assert_eq!(shrunk.failure, failure);
    }
    let shrunk = shrink(&scenario, failure, 7, &|| false);
    assert_eq!(shrunk.runs, 7);
}
