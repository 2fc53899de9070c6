//! The summary and the findings, the most urgent first.

use super::{findings::FindingLine, labels::Labels};
use crate::{
    event_log::Level,
    health::{embargo, sort_by_urgency},
};
use roundelay_client::{
    api::v1::{self, Severity},
    description::observed,
};
use serde::Serialize;

#[derive(Serialize)]
pub(super) struct Health {
    /// The agent that serves the page.
    node: String,
    summary: String,
    level: Level,
    #[serde(flatten)]
    findings: Findings,
    age_ms: u64,
    outdated: bool,
}

#[derive(Serialize)]
pub(super) struct Findings {
    findings: Vec<Finding>,
    lines: Vec<FindingLine>,
}

#[derive(Serialize)]
struct Finding {
    subject: String,
    level: Level,
    text: String,
}

pub(super) fn describe(
    diagnosis: v1::Diagnosis,
    status: &v1::StatusResponse,
    labels: &Labels,
) -> Health {
    let level = diagnosis.severity().into();
    let v1::Diagnosis { summary, mut findings, age_ms, outdated, .. } = diagnosis;
    sort_by_urgency(&mut findings);

    if let Some(text) = embargo(status) {
        let severity = Severity::Warning.into();
        let finding = v1::Finding { subject: "locks".into(), severity, ..<_>::default() };
        findings.insert(0, observed(text).applied_to(finding));
    }

    let summary = labels.in_text(&summary);
    let findings = Findings::new(findings, labels);
    Health { node: labels.of(&status.node).into(), summary, level, findings, age_ms, outdated }
}

impl Findings {
    pub(super) fn new(findings: Vec<v1::Finding>, labels: &Labels) -> Self {
        let lines = FindingLine::list(&findings, labels);
        Self { findings: findings.into_iter().map(Finding::from).collect(), lines }
    }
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
