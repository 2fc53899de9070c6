//! Describes violated guarantees, as text or as JSON.

use super::{Case, stdout::Event};
use roundelay_sim::{run::Failure, shrink::Shrunk};

/// Describes the violated guarantee and the command that reproduces it.
pub(super) fn describe(case: &Case, failure: &Failure, is_json: bool) -> String {
    let (promise, source, what) = (failure.property(), failure.source(), failure.to_string());
    let (seed, reproduction) = (case.seed, case.reproduction());
    if is_json {
        let event = Event::new("violation").with("seed", seed).with("promise", promise);
        let event = event.with("source", source).with("what", what);
        return event.with("reproduction", reproduction).to_string();
    }
    format!(
        "seed {seed} violates a guarantee: {promise}\n  what       {what}\n  \
         defined    {source}\n  reproduce  {reproduction}"
    )
}

/// Describes the smallest scenario found that still fails.
pub(super) fn describe_shrunk(whole: Case, shrunk: Shrunk, is_json: bool) -> String {
    let Shrunk { removed, fault_time: storm, failure, runs } = shrunk;
    let case = Case { removed, storm, ..whole };
    let (parts, left) = (case.whole.scenario_parts().len(), case.remaining().len());
    let (what, reproduction) = (failure.to_string(), case.reproduction());
    if is_json {
        let event =
            Event::new("shrunk").with("seed", case.seed).with("promise", failure.property());
        let event = event.with("what", what).with("ingredients", parts).with("left", left);
        return event.with("runs", runs).with("reproduction", reproduction).to_string();
    }
    format!(
        "reduced: {left} of {parts} faults and tasks are enough (tried {runs} runs)\n  \
         what       {what}\n  reproduce  {reproduction}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_sim::Selection;

    fn described(is_json: bool) -> String {
        let case = Case::new(11, Selection::ALL);
        let failure = Failure::Panic { place: "here:1:2".into(), message: "a < b".into() };
        let first = describe(&case, &failure, is_json);
        let mut removed = case.whole.scenario_parts();
        removed.pop_last();
        let shrunk = Shrunk { removed, fault_time: None, failure, runs: 7 };
        format!("{first}\n{}", describe_shrunk(case, shrunk, is_json))
    }

    #[test]
    fn failure_is_explained_as_text() {
        let text = described(false);
        for line in [
            "seed 11 violates a guarantee: no_panic\n",
            "  what       panics at here:1:2: a < b\n",
            "  defined    crates/core/src/protocol.rs, 5: infallible\n",
            "  reproduce  roundelay sim run --seed 11\n",
            "reduced: 1 of ",
            "  reproduce  roundelay sim run --seed 11 --only ",
        ] {
            assert!(text.contains(line), "{line:?} is missing: {text}");
        }
    }

    #[test]
    fn failure_is_explained_as_json() {
        let text = described(true);
        let lines: Vec<serde_json::Value> =
            text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert_eq!(lines[0]["event"], "violation");
        assert_eq!(lines[0]["reproduction"], "roundelay sim run --seed 11");
        assert_eq!(lines[1]["event"], "shrunk");
        assert_eq!((&lines[1]["left"], &lines[1]["runs"]), (&1.into(), &7.into()));
    }
}
