//! Checks the keys and the disks of the other members.

use super::{
    certificate::certificate,
    checks::disk,
    evidence::Evidence,
    finding::{Check, finding},
    probe::{PROBE_TIMEOUT, Probe, probe},
};
use roundelay::{Credentials, host::clock::wall_time};
use roundelay_client::{
    api::v1::{self, Finding},
    connection::{Agent, Client, MemberTarget},
};
use roundelay_program::output::first_names;
use std::time::Duration;
use tokio::time::timeout;

/// A member gives up on its own disk before this time.
const EXAMINE_TIMEOUT: Duration = Duration::from_secs(9);

/// The way in which an agent calls the other members.
#[derive(Debug)]
pub struct Inspector {
    pub(crate) credentials: Option<Credentials>,
    /// Whether they test their disks and read their files.
    pub(crate) is_thorough: bool,
}

impl Inspector {
    /// Completes the answer of a member. Links outlive their keys, so only a new connection shows whether those match.
    pub(super) async fn inspect(&self, address: &str, answer: &mut Probe) {
        match timeout(PROBE_TIMEOUT, self.connect(address)).await {
            Ok(Some(mut calls)) if self.is_thorough => {
                let reply = timeout(EXAMINE_TIMEOUT, calls.examine(v1::ExamineRequest {})).await;
                answer.examined = reply.ok().and_then(Result::ok).map(tonic::Response::into_inner);
            }
            Ok(None) if self.credentials.is_some() => {
                // The member may just have stopped.
                answer.has_other_key =
                    probe(&answer.name, address).await.is_ok_and(|it| it.in_group);
            }
            _ => {}
        }
    }

    async fn connect(&self, address: &str) -> Option<Client> {
        let target =
            MemberTarget { address: address.into(), credentials: self.credentials.clone() };
        let mut calls = Box::pin(Agent::reach_member(&target)).await.ok()?.calls;

        // With TLS 1.3, only the first call shows whether the member trusts this agent.
        calls.status(v1::StatusRequest { local: true }).await.ok()?;
        Some(calls)
    }
}

/// Returns the problems of the other members.
pub(super) fn check(evidence: &Evidence<'_>) -> Vec<Finding> {
    let mut findings = Vec::from_iter(other_keys(evidence));

    for Probe { name, examined, .. } in evidence.answers() {
        let Some(examined) = examined else { continue };
        for (check, verdict) in [
            (Check::Certificate, certificate(examined.certificate.as_ref(), wall_time())),
            (Check::Disk, disk(examined.disk.as_ref())),
        ] {
            if let Err(problem) = verdict {
                findings.push(finding(check, name, Err(format!("on {name}: {problem}"))));
            }
        }
    }
    findings
}

fn other_keys(evidence: &Evidence<'_>) -> Option<Finding> {
    // An own certificate that has expired has its finding already, and so has a link that fails.
    let own = evidence.examined.certificate.as_ref()?.in_use.as_ref()?;
    let others = evidence.answers().filter(|it| it.has_other_key).map(|it| it.name.as_str());
    let names: Vec<&str> = others.filter(|name| evidence.refusal(name).is_none()).collect();
    if names.is_empty() || !own.problem.is_empty() {
        return None;
    }

    let cause = if own.valid_until == 0 {
        "the keys differ. Give all machines the same key file"
    } else {
        "one side does not accept the certificate of the other. Check the authorities and the expiry dates"
    };
    let text = format!(
        "new connections to {} fail, because {cause} before any agent restarts",
        first_names(&names)
    );
    Some(finding(Check::Certificate, "", Err(text)))
}
