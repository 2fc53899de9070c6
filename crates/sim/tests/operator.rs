//! Runs in which an operator splits the group with `force` or with backups (V12).
//!
//! `SEEDS=0..20000 cargo test --workspace --test simulator -- branches_reunite` runs more of them.

use roundelay_core::{mutation::Mutation, tokenring::Mode};
use roundelay_sim::{
    Scenario, attempt,
    scenario::{Protocols, Selection},
    trace,
};
use std::env;

fn scenario(seed: u64, forces: bool, restores: bool) -> Option<Scenario> {
    let protocols = Protocols { gossip: false, ..Protocols::ALL };
    let nodes = Some(2 + seed as usize % 4);
    let mut scenario = Scenario::with(seed, Selection { protocols, nodes });
    if seed.is_multiple_of(5) {
        scenario = scenario.with_joiners();
    }
    (scenario.fault_plan.forces, scenario.fault_plan.restores) = (forces, restores);
    let suits = scenario.protocols.lock && scenario.mode == Mode::Rest;
    suits.then_some(scenario)
}

#[test]
fn branches_reunite() {
    let seeds = env::var("SEEDS").unwrap_or_else(|_| "0..100".into());
    let (from, to) = seeds.split_once("..").expect("SEEDS is a range");
    let (from, to): (u64, u64) = (from.parse().unwrap(), to.parse().unwrap());
    let failure = |seed| {
        let scenario = scenario(seed, seed % 3 != 0, seed % 3 != 1)?;
        let failure = attempt(&scenario, &mut |step| {
            if from + 1 == to {
                println!("{}", trace::describe(&scenario, step));
            }
        });
        Some(format!("seed {seed}: {}", failure.err()?))
    };
    let failures: Vec<String> = (from..to).filter_map(failure).collect();
    assert!(failures.is_empty(), "{failures:#?}\nA range of one seed prints its run.");
}

#[test]
fn force_and_backups_each_split_the_group() {
    for forces in [true, false] {
        let mut scenarios = (0..300).filter_map(|seed| scenario(seed, forces, !forces));
        assert!(scenarios.any(|mut scenario| {
            scenario.holds.clear();
            scenario.settings.mutation = Some(Mutation::NobodyGivesWay);
            attempt(&scenario, &mut |_| ()).is_err_and(|it| it.property() == "branches_reunite")
        }));
    }
}
