//! Finds problems, and says how to solve them.

use super::{
    causes::Causes,
    certificate::{certificate, keys},
    data,
    evidence::{Evidence, Facts, Probes},
    finding::{Check, LINES_MAX, Verdict, finding},
    fitness, fleet, jobs, locks, nodes, others,
    probe::Probe,
};
use roundelay::host::clock::wall_time;
use roundelay_client::{
    api::v1::{self, Finding, Severity},
    description::observed,
};
use std::time::Duration;

/// With a larger difference between clocks, logs are hard to compare, and certificates may become
/// invalid.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(5);

/// Runs all checks. A brief result fits a screen, whatever the number of agents.
pub(super) fn check_all(facts: &Facts, probes: &Probes, is_brief: bool) -> Vec<Finding> {
    let Facts { status, list, examined, jobs, stuck, subscribers, .. } = facts;
    let evidence = Evidence {
        status,
        nodes: &list.members,
        examined,
        last_view: facts.last_view,
        better_informed: facts.better_informed.as_deref(),
        awaits_data: facts.awaits_data,
        probes,
        mismatches: &facts.mismatches,
    };
    let causes = Causes::find(&evidence);
    let lines_max = is_brief.then_some(LINES_MAX);

    // The usual remedies for an agent outside of its group are wrong if the group refuses it.
    let mut findings = match facts.refusal.clone() {
        Some(refusal) => vec![finding(Check::Group, &status.node, Err(refusal))],
        None => causes.leading_findings(),
    };
    findings.extend(nodes::other_groups(status, &examined.failed_links));

    let check_node = |node| Some(causes.explain_node(node, nodes::check(node, &evidence)?));
    let mut others: Vec<&v1::Member> = list.members.iter().collect();
    others.sort_by_key(|node| !probes.contains_key(&node.name));
    let others = others.into_iter().filter_map(check_node).collect();
    findings.extend(if is_brief { nodes::condense(others) } else { others });
    findings.extend(nodes::absent(&evidence));
    findings.extend(fleet::check(list).map(|finding| causes.explain_size(finding)));
    findings.extend(facts.weak_members.as_ref().map(|(best, names)| fleet::weakened(*best, names)));

    let answers: Vec<&Probe> = evidence.answers().collect();
    let certificate = certificate(examined.certificate.as_ref(), wall_time());
    // Another protocol is a cause, so its finding leads.
    if facts.mismatches.is_empty() {
        findings.push(finding(Check::Versions, "", versions(status, &answers)));
    }
    findings.extend([
        finding(Check::Clocks, "", clocks(&answers)),
        finding(Check::Certificate, "", certificate),
    ]);
    findings.extend(keys::check(facts, &answers));
    findings.extend(fitness::check("", examined));
    findings.extend(others::check(&evidence));
    findings.extend(data::check(status, examined));
    let lease = locks::ignored_lease(examined.lease_ms, status.lease_ms);
    findings.extend(lease.map(|it| Check::Lease.finds("", Severity::Warning, it)));

    // Without a majority, the records may be old, and the first finding explains why jobs do not run.
    if status.quorum {
        findings.extend(jobs::check(jobs, lines_max));
        findings.extend(Check::Lock.warns(stuck, lines_max));
    }
    findings.extend(Check::Subscriber.warns(subscribers, lines_max));
    findings
}

fn versions(status: &v1::StatusResponse, answers: &[&Probe]) -> Verdict {
    let node = &status.node;
    let version = &status.version;
    let others = answers.iter().filter(|it| it.version != *version);
    let others: Vec<String> = others.map(|it| format!("{} {}", it.name, it.version)).collect();
    if others.is_empty() {
        Ok(observed(format!("all members that answer run {version}")))
    } else {
        let versions = format!("{node} runs {version}, {}", others.join(", "));
        Err(observed(versions).with_hint("complete the upgrade"))
    }
}

fn clocks(answers: &[&Probe]) -> Verdict {
    let wrong = answers.iter().filter(|it| it.skew > CLOCK_SKEW_MAX);
    let wrong: Vec<_> = wrong.map(|it| format!("{} by {} s", it.name, it.skew.as_secs())).collect();
    match answers.iter().map(|it| it.skew + it.took).max() {
        None => Ok(observed("no other member to compare with")),
        Some(max) if wrong.is_empty() => {
            Ok(observed(format!("at most {} ms apart", max.as_millis() + 1)))
        }
        Some(_) => {
            let skew = format!("different from the clock of this machine: {}", wrong.join(", "));
            Err(observed(skew).with_hint("synchronize all machines with NTP"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unfinished_upgrade_is_named() {
        let status =
            v1::StatusResponse { node: "web1".into(), version: "0.2.0".into(), ..<_>::default() };
        let other = |name: &str, version: &str| Probe {
            name: name.into(),
            version: version.into(),
            ..<_>::default()
        };
        let new = other("web2", "0.2.0");
        let old = other("web3", "0.2.1");
        assert!(versions(&status, &[&new]).is_ok());
        let text = versions(&status, &[&new, &old]).unwrap_err().text;
        assert_eq!(text, "web1 runs 0.2.0, web3 0.2.1; complete the upgrade");
    }
}
