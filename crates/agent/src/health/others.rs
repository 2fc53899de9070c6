//! Checks the keys and the fitness of the other members.

use super::{
    certificate::certificate,
    evidence::{Distrust, Evidence},
    finding::{Check, finding},
    fitness,
    probe::Probe,
};
use roundelay::host::clock::wall_time;
use roundelay_client::{
    api::v1::{Finding, Severity},
    description::observed,
};
use roundelay_program::output::first_names;

/// Returns the problems of the other members.
pub(super) fn check(evidence: &Evidence<'_>) -> Vec<Finding> {
    let mut findings = Vec::from_iter(other_keys(evidence));

    for Probe { name, examined, .. } in evidence.answers() {
        let examined = match examined {
            Some(Ok(examined)) => examined,
            // A link that fails has its finding already.
            Some(Err(cause)) if evidence.refusal(name).is_none() => {
                let problem = observed(format!("on {name}: the check has failed"))
                    .quoting(cause)
                    .with_hint("run `roundelay doctor` there");
                findings.push(finding(Check::Disk, name, Err(problem)));
                continue;
            }
            _ => continue,
        };

        if let Err(problem) = certificate(examined.certificate.as_ref(), wall_time()) {
            let problem = problem.prefixed(&format!("on {name}: "));
            findings.push(finding(Check::Certificate, name, Err(problem)));
        }

        let of_fitness = fitness::check(name, examined).into_iter();
        findings.extend(of_fitness.filter(|it| it.severity() != Severity::Good));
    }
    findings
}

fn other_keys(evidence: &Evidence<'_>) -> Option<Finding> {
    // An own certificate that has expired has its finding already, and so has a link that fails.
    let own = evidence.examined.certificate.as_ref()?.in_use.as_ref()?;
    let others = evidence.probes.keys().map(String::as_str).filter(|it| evidence.is_distrusted(it));
    let names: Vec<&str> = others.filter(|name| evidence.refusal(name).is_none()).collect();
    if names.is_empty() || !own.problem.is_empty() {
        return None;
    }

    let Distrust { cause, remedy } = evidence.distrust();
    let problem =
        observed(format!("new connections to {} fail, because {cause}", first_names(&names)))
            .with_remedy(format!("{remedy} before a key is removed, or any agent restarts"));
    Some(finding(Check::Certificate, "", Err(problem)))
}
