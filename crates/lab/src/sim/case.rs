//! One simulated run: its scenario, the command that reproduces it, and the report of its failure.

use crate::json::Object;
use roundelay_sim::{
    Scenario, Selection,
    run::Failure,
    scenario::{Protocols, ScenarioPart},
    shrink::Shrunk,
    story::Rule,
};
use std::{collections::BTreeSet, fmt::Write as _, time::Duration};

/// The scenario of a seed, possibly reduced.
pub(super) struct Case {
    pub(super) seed: u64,
    pub(super) selection: Selection,
    /// Whether the group begins with one node.
    pub(super) has_joiners: bool,
    pub(super) whole: Scenario,
    pub(super) removed: BTreeSet<ScenarioPart>,
    /// Ends the faults early, after this time.
    pub(super) fault_time: Option<Duration>,
}

impl Case {
    /// The complete scenario of a seed.
    pub(super) fn new(seed: u64, selection: Selection) -> Self {
        let whole = Scenario::of_sweep(seed, selection);
        Self {
            seed,
            selection,
            has_joiners: false,
            whole,
            removed: BTreeSet::new(),
            fault_time: None,
        }
    }

    /// The scenario of a seed whose group begins with one node. It is never a fleet, which plans its own beginning.
    pub(super) fn with_joiners(seed: u64, selection: Selection) -> Self {
        let whole = Scenario::with(seed, selection).with_joiners();
        Self { has_joiners: true, whole, ..Self::new(seed, selection) }
    }

    /// The rule that the nodes leave out.
    pub(super) fn missing_rule(&self) -> Option<Rule> {
        self.whole.settings.mutation.map(Rule::of)
    }

    pub(super) fn scenario(&self) -> Scenario {
        self.whole.without(&self.removed).with_fault_time(self.fault_time)
    }

    /// The scenario with its original parts, whose names stay the same when others are removed.
    pub(super) fn unreduced(&self) -> Scenario {
        self.whole.clone().with_fault_time(self.fault_time)
    }

    /// The parts that were not removed.
    pub(super) fn remaining(&self) -> BTreeSet<ScenarioPart> {
        self.whole.scenario_parts().difference(&self.removed).copied().collect()
    }

    /// The command that reproduces the run.
    pub(super) fn reproduction(&self) -> String {
        let mut line = format!("roundelay sim run --seed {}", self.seed);
        let Protocols { lock, order, gossip } = self.selection.protocols;
        if self.selection.protocols != Protocols::ALL {
            let names = [("lock", lock), ("multicast", order), ("gossip", gossip)];
            let names: Vec<&str> =
                names.into_iter().filter_map(|(name, selected)| selected.then_some(name)).collect();
            let _ = write!(line, " --protocol {}", names.join(","));
        }
        if let Some(nodes) = self.selection.nodes {
            let _ = write!(line, " --nodes {nodes}");
        }
        if self.has_joiners {
            line.push_str(" --joiners");
        }
        if let Some(fault_time) = self.fault_time {
            let _ = write!(line, " --storm {}ms", fault_time.as_secs_f64() * 1000.0);
        }

        let mut without = Vec::from_iter(self.missing_rule().map(|rule| rule.name.to_owned()));
        if !self.removed.is_empty() {
            let removed = self.whole.part_names(&self.removed);
            let only = self.whole.part_names(&self.remaining());
            if only.is_empty() || removed.len() <= only.len() {
                without.push(removed);
            } else {
                let _ = write!(line, " --only {only}");
            }
        }
        if !without.is_empty() {
            let _ = write!(line, " --without {}", without.join(","));
        }
        line
    }

    /// Describes the violated guarantee and the command that reproduces it.
    pub(super) fn describe_failure(&self, failure: &Failure, is_json: bool) -> String {
        let (promise, source, what) = (failure.property(), failure.source(), failure.to_string());
        let (seed, reproduction) = (self.seed, self.reproduction());
        if is_json {
            let event = Object::event("violation").with("seed", seed).with("promise", promise);
            let event = event.with("source", source).with("what", what);
            return event.with("reproduction", reproduction).to_string();
        }
        format!(
            "seed {seed} violates a guarantee: {promise}\n  what       {what}\n  \
             defined    {source}\n  reproduce  {reproduction}"
        )
    }

    /// Describes the smallest scenario found that still fails.
    pub(super) fn describe_shrunk(self, shrunk: Shrunk, is_json: bool) -> String {
        let Shrunk { removed, fault_time, failure, runs } = shrunk;
        let case = Self { removed, fault_time, ..self };
        let (parts, left) = (case.whole.scenario_parts().len(), case.remaining().len());
        let (what, reproduction) = (failure.to_string(), case.reproduction());
        if is_json {
            let event =
                Object::event("shrunk").with("seed", case.seed).with("promise", failure.property());
            let event = event.with("what", what).with("ingredients", parts).with("left", left);
            return event.with("runs", runs).with("reproduction", reproduction).to_string();
        }
        format!(
            "reduced: {left} of {parts} faults and tasks are enough (tried {runs} runs)\n  \
             what       {what}\n  reproduce  {reproduction}"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn described(is_json: bool) -> String {
        let case = Case::new(11, Selection::ALL);
        let failure = Failure::Panic { place: "here:1:2".into(), message: "a < b".into() };
        let first = case.describe_failure(&failure, is_json);
        let mut removed = case.whole.scenario_parts();
        removed.pop_last();
        let shrunk = Shrunk { removed, fault_time: None, failure, runs: 7 };
        format!("{first}\n{}", case.describe_shrunk(shrunk, is_json))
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
