//! Checks whether the answers for one key are linearizable.

use super::bench::Operation;
use serde_json::Value;
use std::{collections::HashSet, time::Instant};

#[derive(Clone, Debug, PartialEq)]
enum Outcome {
    Done,
    Value(Value),
    /// The error code.
    Error(u64),
}

/// Applies an operation to the value of the key.
fn apply(key: &mut Value, body: &Value) -> Outcome {
    match body["type"].as_str().unwrap() {
        "write" => *key = body["value"].clone(),
        _ if key.is_null() => return Outcome::Error(20),
        "read" => return Outcome::Value(key.clone()),
        _ if *key != body["from"] => return Outcome::Error(22),
        _ => *key = body["to"].clone(),
    }
    Outcome::Done
}

/// An operation that may have been executed.
struct Step<'a> {
    body: &'a Value,
    requested: Instant,
    /// `None` if there was no answer, or an indefinite one.
    answered: Option<(Instant, Outcome)>,
}

impl<'a> Step<'a> {
    fn of(Operation { body, requested, answer, .. }: &'a Operation) -> Option<Self> {
        let answered = answer.as_ref().map(|(at, reply)| {
            let outcome = match reply["type"].as_str().unwrap() {
                "error" => Outcome::Error(reply["code"].as_u64().unwrap()),
                "read_ok" => Outcome::Value(reply["value"].clone()),
                _ => Outcome::Done,
            };
            (*at, outcome)
        });
        match answered {
            // The operation was not executed.
            Some((_, Outcome::Error(11))) => None,
            None | Some((_, Outcome::Error(13))) => (body["type"] != "read").then_some(Self {
                body,
                requested: *requested,
                answered: None,
            }),
            answered => Some(Self { body, requested: *requested, answered }),
        }
    }
}

/// Searches for a linearization. Operations without a definite answer may be part of it or not.
///
/// The search never visits a state twice (G. Lowe, *Testing for linearizability*, 2017, section 3).
pub(crate) fn is_linearizable(operations: &[Operation]) -> bool {
    let steps: Vec<Step<'_>> = operations.iter().filter_map(Step::of).collect();
    let begin = (vec![false; steps.len()], Value::Null);
    let (mut seen, mut open) = (HashSet::new(), vec![begin]);
    while let Some((taken, key)) = open.pop() {
        let left = || steps.iter().enumerate().filter(|(at, _)| !taken[*at]);
        let answers = left().filter_map(|(_, step)| Some(step.answered.as_ref()?.0));
        let Some(first) = answers.min() else { return true };
        // An operation that was requested after the first answer must come later.
        for (at, step) in left().filter(|(_, step)| step.requested <= first) {
            let effect = |it: &Step<'_>| {
                ["type", "value", "from", "to"].map(|field| it.body.get(field).cloned())
            };
            let is_twin =
                |other: &Step<'_>| other.answered.is_none() && effect(other) == effect(step);
            if step.answered.is_none() && left().any(|(other, it)| other < at && is_twin(it)) {
                continue; // Of equal unanswered operations, trying the first one is enough.
            }
            let mut key = key.clone();
            let outcome = apply(&mut key, step.body);
            if step.answered.as_ref().is_none_or(|(_, observed)| *observed == outcome) {
                let mut taken = taken.clone();
                taken[at] = true;
                if seen.insert((taken.clone(), key.to_string())) {
                    open.push((taken, key));
                }
            }
        }
    }
    false
}
