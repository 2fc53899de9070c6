//! Shows the group keys that the agents have loaded, so that an operator knows when the next step of a change is safe.

use crate::health::{evidence::Facts, finding::Check, probe::Probe};
use roundelay_client::{
    api::v1::{Finding, Severity},
    description::observed,
};
use roundelay_program::output::first_names;
use std::collections::BTreeMap;

/// The names of the agents, by the fingerprints of their keys. Those of a silent agent are empty.
type Users<'a> = BTreeMap<&'a [String], Vec<&'a str>>;

/// Returns the finding, if this agent has a group key.
pub(in crate::health) fn check(facts: &Facts, answers: &[&Probe]) -> Option<Finding> {
    let own = facts.inspector.as_ref()?.credentials.as_ref()?.key_fingerprints();
    if own.is_empty() {
        return None;
    }

    let mut agents: BTreeMap<&String, &Vec<String>> = facts.observer_keys.iter().collect();
    // An agent whose node has not started yet reads its file when it does.
    agents.extend(answers.iter().filter(|it| !it.keys.is_empty()).map(|it| (&it.name, &it.keys)));
    agents.insert(&facts.status.node, &own);

    let mut users = Users::new();
    for (name, keys) in agents {
        users.entry(keys).or_default().push(name);
    }
    Some(judge(users))
}

fn judge(mut users: Users<'_>) -> Finding {
    let silent = users.remove([].as_slice());
    let is_uniform = users.len() == 1;
    let is_changing = users.keys().any(|keys| keys.len() > 1);

    let mut parts: Vec<String> = users.iter().map(|(keys, names)| describe(keys, names)).collect();
    parts.extend(silent.as_ref().map(|names| format!("no answer from {}", first_names(names))));
    let state = observed(parts.join("; "));

    let remedy = match silent {
        _ if !is_uniform => "Before the next step, give all machines the same key file",
        Some(_) if is_changing => {
            "Before the next step, check the keys in the log of each silent agent"
        }
        _ => return Check::Keys.finds("", Severity::Good, state),
    };
    Check::Keys.finds("", Severity::Warning, state.with_remedy(remedy))
}

fn describe(keys: &[String], names: &[&str]) -> String {
    let (uses, trusts) = if names.len() == 1 { ("uses", "trusts") } else { ("use", "trust") };
    let text = format!("{} {uses} {}", first_names(names), keys[0]);

    match &keys[1..] {
        [] => text,
        others => format!("{text} and also {trusts} {}", others.join(", ")),
    }
}
