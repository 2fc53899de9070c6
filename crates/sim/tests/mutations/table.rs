//! Prints the invariants and the mutations, and checks that the tests cover all of them.
//!
//! ```text
//! cargo test --workspace --test simulator -- mutations::table --nocapture
//! ```

use super::{lock, rows};
use roundelay_core::mutation::Mutation;
use roundelay_sim::invariant::Invariants;
use std::fmt::Write as _;

/// No mutation violates these invariants. Their unit tests contain histories that do.
const UNIT_TESTED: [&str; 2] = ["one_group", "answers"];

#[test]
fn all_invariants_and_mutations_are_tested() {
    println!("{}\n{}", invariants(), mutations());
}

/// Lists each invariant with its definition, its source in the literature, and the mutations that
/// violate it.
fn invariants() -> String {
    let mut table = String::from("INVARIANTS, checked after every simulated step\n");
    for [name, definition, paper] in Invariants::properties() {
        let violates = format!("breaks {name}");
        let mutations = rows().filter(|row| row.found == violates);
        let mutations: Vec<String> = mutations.map(|row| format!("{:?}", row.mutation)).collect();
        let unit_tested = UNIT_TESTED.contains(&name);
        assert_eq!(mutations.is_empty(), unit_tested, "mutations that violate {name}");
        let violated_by = if unit_tested { "unit tests only".into() } else { mutations.join(", ") };
        let _ = writeln!(table, "\n{name}\n  defined in   {definition}\n  literature   {paper}");
        let _ = writeln!(table, "  violated by  {violated_by}");
    }
    table
}

/// Lists each mutation with the check that detects it, the necessary number of seeds, and the
/// missing rule.
fn mutations() -> String {
    let mut table = String::from("MUTATIONS: each leaves out one rule, which a check detects\n\n");
    let _ = writeln!(table, "{:24}{:38}{:>6}  rule", "mutation", "detected by", "seeds");
    for mutation in Mutation::ALL {
        let row = rows().find(|row| row.mutation == *mutation);
        let is_tested = row.is_some() || lock::SHOWN_BY_STEPS.contains(mutation);
        assert!(is_tested, "{mutation:?} has no test");
        let (check, seeds) = match row {
            Some(row) => (check(row.found), row.seeds.to_string()),
            None => ("unit test in the core".into(), String::new()),
        };
        let name = format!("{mutation:?}");
        let _ = writeln!(table, "{name:24}{check:38}{seeds:>6}  {}", mutation.rule().trim());
    }
    table
}

/// Describes the check that detects a mutation.
fn check(found: &str) -> String {
    match found.split_once(' ') {
        Some(("breaks", invariant)) => format!("invariant {invariant}"),
        Some(("never_reaches", goal)) => format!("unreached goal: {goal}"),
        Some(("never_rests", message)) => format!("endless messages: {message}"),
        _ => unreachable!("mutations are detected in three ways"),
    }
}
