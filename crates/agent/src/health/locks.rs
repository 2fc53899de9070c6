//! Reports stuck locks, and a `--lease` that has no effect.

use super::finding::Check;
use roundelay_client::api::v1::{Finding, Severity};
use roundelay_program::output::{exactly, first_names};

/// Returns the findings for these locks and their reasons. One line stands for those beyond the limit.
pub(super) fn check(stuck: &[(String, String)], lines_max: Option<usize>) -> Vec<Finding> {
    let (shown, hidden) = stuck.split_at(lines_max.unwrap_or(usize::MAX).min(stuck.len()));
    let warn = |lock: &str, text| Check::Lock.finds(lock, Severity::Warning, text);
    let mut findings: Vec<Finding> =
        shown.iter().map(|(lock, reason)| warn(lock, reason.clone())).collect();

    if !hidden.is_empty() {
        let names: Vec<&String> = hidden.iter().map(|(lock, _)| lock).collect();
        findings.push(warn("", format!("`roundelay locks` also explains {}", first_names(&names))));
    }
    findings
}

/// Says so if the `--lease` of an agent differs from the lease of its group. That is zero while it is unknown.
pub(crate) fn ignored_lease(own_ms: Option<u64>, group_ms: u64) -> Option<String> {
    let own = exactly(own_ms.filter(|ms| *ms != group_ms && group_ms > 0)?);
    let group = exactly(group_ms);

    Some(format!(
        "--lease {own} has no effect, because the group keeps the lease of {group} with which it was created. Set \
         it to {group}; `roundelay lock --ttl` and --grace give a command more time"
    ))
}
