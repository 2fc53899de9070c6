//! The summary and the findings, the most urgent first.

use crate::{
    event_log::Level,
    health::{embargo, sort_by_urgency},
};
use roundelay_client::api::v1::{self, Severity};
use serde::Serialize;

#[derive(Serialize)]
pub(super) struct Health {
    /// The agent that serves the page.
    node: String,
    summary: String,
    level: Level,
    findings: Vec<Finding>,
    age_ms: u64,
    outdated: bool,
}

#[derive(Serialize)]
pub(super) struct Finding {
    subject: String,
    level: Level,
    text: String,
}

pub(super) fn describe(diagnosis: v1::Diagnosis, status: &v1::StatusResponse) -> Health {
    let level = diagnosis.severity().into();
    let v1::Diagnosis { summary, mut findings, age_ms, outdated, .. } = diagnosis;
    sort_by_urgency(&mut findings);

    let embargo =
        embargo(status).map(|text| Finding { subject: "locks".into(), level: Level::Wait, text });
    let findings = embargo.into_iter().chain(findings.into_iter().map(Finding::from)).collect();
    Health { node: status.node.clone(), summary, level, findings, age_ms, outdated }
}

impl From<v1::Finding> for Finding {
    fn from(finding: v1::Finding) -> Self {
        Self { level: finding.severity().into(), subject: finding.subject, text: finding.text }
    }
}

impl From<Severity> for Level {
    fn from(severity: Severity) -> Self {
        match severity {
            Severity::Unknown => Self::Plain,
            Severity::Good => Self::Good,
            Severity::Warning => Self::Wait,
            Severity::Problem => Self::Bad,
        }
    }
}
