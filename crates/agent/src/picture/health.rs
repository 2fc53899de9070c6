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
use std::collections::BTreeMap;

#[derive(Serialize)]
pub(super) struct Health {
    /// The agent that serves the page.
    node: String,
    summary: String,
    /// The summary for the overview, which names the machines to start.
    title: String,
    level: Level,
    tolerance: Option<Tolerance>,
    #[serde(flatten)]
    findings: Findings,
    /// The index of the finding that says why the agent has no majority.
    urgent: Option<usize>,
    /// This agent, and those that have answered the checks, by name.
    answers: BTreeMap<String, Answer>,
    age_ms: u64,
    outdated: bool,
}

/// Which further failures the group survives.
#[derive(Serialize)]
struct Tolerance {
    text: String,
    has_spare: bool,
}

#[derive(Serialize)]
struct Answer {
    version: String,
    /// None for this agent.
    took_us: Option<u64>,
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
    let v1::Diagnosis { summary, mut findings, age_ms, outdated, answers, .. } = diagnosis;
    sort_by_urgency(&mut findings);

    let majority = findings.iter().find_map(|it| it.majority.clone()).unwrap_or_default();
    let title = match majority.needs.as_str() {
        "" => labels.in_text(&summary),
        needs => labels.in_text(&format!("No majority: start {needs}")),
    };
    let tolerance = (!majority.tolerance.is_empty()).then(|| Tolerance {
        text: labels.in_text(&majority.tolerance),
        has_spare: majority.spare_members > 0,
    });

    let embargo = embargo(status).map(|text| {
        let severity = Severity::Warning.into();
        observed(text).applied_to(v1::Finding {
            subject: "locks".into(),
            severity,
            ..<_>::default()
        })
    });
    let urgent = (!status.quorum && !outdated).then_some(usize::from(embargo.is_some()));

    Health {
        node: labels.of(&status.node).into(),
        summary: labels.in_text(&summary),
        title,
        level,
        tolerance,
        findings: Findings::new(embargo.into_iter().chain(findings).collect(), labels),
        urgent,
        answers: with_own_answer(answers, status),
        age_ms,
        outdated,
    }
}

fn with_own_answer(
    others: Vec<v1::CheckedAgent>,
    status: &v1::StatusResponse,
) -> BTreeMap<String, Answer> {
    let own = (status.node.clone(), Answer { version: status.version.clone(), took_us: None });
    let other = |v1::CheckedAgent { name, version, took_us }| {
        (name, Answer { version, took_us: Some(took_us) })
    };
    others.into_iter().map(other).chain([own]).collect()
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
