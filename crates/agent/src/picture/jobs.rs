//! The jobs with their histories and next runs, those with a problem first.

use super::{health::Findings, job_text::JobText, labels::Labels};
use crate::{event_log::Level, health::jobs::findings_of};
use roundelay_client::api::v1::{self, job_info::Due};
use serde::Serialize;

/// The most jobs on the page.
const JOBS_MAX: usize = 100;
/// Reading one history takes about as long as listing this many jobs.
pub(super) const HISTORY_ITEMS: usize = 100;

#[derive(Serialize)]
pub(super) struct Jobs {
    list: Vec<Job>,
    total: usize,
}

#[derive(Serialize)]
struct Job {
    name: String,
    lock: String,
    state: &'static str,
    level: Level,
    #[serde(flatten)]
    text: JobText,
    #[serde(flatten)]
    findings: Findings,
}

/// Selects the jobs for the page.
pub(super) fn most_urgent(mut jobs: Vec<v1::JobInfo>) -> Vec<v1::JobInfo> {
    jobs.sort_by_key(|job| (!has_problem(job), job.findings.is_empty()));
    jobs.truncate(JOBS_MAX);
    jobs
}

pub(super) fn describe(jobs: &[v1::JobInfo], total: usize, labels: &Labels) -> Jobs {
    Jobs { list: jobs.iter().map(|it| job(it, labels)).collect(), total }
}

fn has_problem(job: &v1::JobInfo) -> bool {
    job.findings.iter().any(|finding| !finding.warning)
}

fn job(job: &v1::JobInfo, labels: &Labels) -> Job {
    let (state, level) = state(job);

    Job {
        name: job.name.clone(),
        lock: job.lock.clone(),
        state,
        level,
        text: JobText::new(job),
        findings: Findings::new(findings_of(job).collect(), labels),
    }
}

fn state(job: &v1::JobInfo) -> (&'static str, Level) {
    let has_failed =
        !job.running && job.last.as_ref().is_some_and(|last| last.exit_code != Some(0));
    let level = if has_problem(job) { Level::Bad } else { Level::Wait };

    match (job.due(), &job.last) {
        (Due::Paused, _) => ("paused", level),
        (Due::Overdue, _) if has_failed => ("failed and overdue", level),
        (Due::Overdue, _) => ("overdue", level),
        _ if has_failed => ("failed", level),
        _ if !job.findings.is_empty() => ("needs attention", level),
        _ if job.running => ("running", Level::Good),
        (_, Some(_)) => ("succeeded", Level::Good),
        (_, None) => ("not run yet", Level::Plain),
    }
}
