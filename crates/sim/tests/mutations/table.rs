//! Prints the invariants and the mutations, and checks that the tests cover all of them.
//!
//! ```text
//! cargo test --workspace --test simulator -- mutations::table --nocapture
//! ```

use super::{MODEL_CHECKED, Symptom, TESTED, restarts};
use roundelay_core::mutation::Mutation;
use roundelay_sim::invariant::Invariants;

/// No mutation violates these invariants. Their unit tests contain histories that do.
const UNIT_TESTED: [&str; 6] =
    ["one_group", "admission", "retirement", "recovery", "answers", "on_schedule"];

/// Lists each invariant with its definition, its source in the literature, and the mutations that
/// violate it.
#[test]
fn all_invariants_are_tested() {
    let mut table = vec!["INVARIANTS, checked after every simulated step".to_owned()];
    for [name, definition, paper] in Invariants::properties() {
        let rows = TESTED.iter().filter(|(_, symptom, _)| *symptom == Symptom::Violates(name));
        let mut mutations: Vec<String> =
            rows.map(|(mutation, ..)| format!("{mutation:?}")).collect();
        let rows = restarts::TESTED.iter().filter(|(_, property, _)| *property == name);
        mutations.extend(rows.map(|(mutation, ..)| format!("{mutation:?}")));

        let unit_tested = UNIT_TESTED.contains(&name);
        assert_eq!(mutations.is_empty(), unit_tested, "mutations that violate {name}");
        let violated_by = if unit_tested { "unit tests only".into() } else { mutations.join(", ") };
        table.push(format!("\n{name}\n  defined in   {definition}\n  literature   {paper}"));
        table.push(format!("  violated by  {violated_by}"));
    }
    println!("{}", table.join("\n"));
}

/// Lists each mutation with the check that detects it, the necessary number of seeds, and the
/// missing rule.
#[test]
fn all_mutations_are_tested() {
    let mut table = vec!["MUTATIONS: each leaves out one rule, which a check detects\n".to_owned()];
    table.push(format!("{:24}{:38}{:>6}  rule", "mutation", "symptom", "seeds"));
    for mutation in Mutation::ALL {
        let (symptom, seeds) = match TESTED.iter().find(|(tested, ..)| tested == mutation) {
            Some((_, symptom, seeds)) => (format!("{symptom:?}"), seeds.to_string()),
            None if MODEL_CHECKED.contains(mutation) => ("model checker".into(), String::new()),
            None => panic!("{mutation:?} has no test"),
        };
        let name = format!("{mutation:?}");
        table.push(format!("{name:24}{symptom:38}{seeds:>6}  {}", mutation.rule().trim()));
    }
    println!("{}", table.join("\n"));
}
