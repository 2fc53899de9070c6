//! The jobs with their histories and next runs, those with a problem first.

use super::{health::Findings, labels::Labels};
use crate::{event_log::Level, health::jobs::findings_of};
use roundelay::host::clock::wall_ms;
use roundelay_client::api::v1;
use roundelay_program::output::{exactly, output_elsewhere, run_output, run_result};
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

/// Points in time are milliseconds since 1970.
#[derive(Serialize)]
struct Job {
    name: String,
    lock: String,
    schedule: String,
    state: &'static str,
    level: Level,
    next_ms: Option<u64>,
    #[serde(flatten)]
    findings: Findings,
    /// The newest first.
    runs: Vec<Run>,
    /// Where to find the output of the last failed run, if that has none here.
    output_elsewhere: Option<String>,
}

#[derive(Serialize)]
struct Run {
    called_ms: u64,
    machine: String,
    duration_ms: Option<u64>,
    result: String,
    level: Level,
    out_of_turn: bool,
    output: Option<String>,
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
    // A list of jobs has only the last run of each.
    let history = if job.history.is_empty() { job.last.as_slice() } else { &job.history };

    let schedule = match job.period_ms {
        _ if !job.schedule.is_empty() => format!("{} {}", job.schedule, job.timezone),
        0 => String::new(),
        period_ms => format!("every {}", exactly(period_ms)),
    };
    let runs = history.iter().rev().enumerate().map(|(age, it)| run(it, job.running && age == 0));
    let (state, level) = state(job);

    Job {
        name: job.name.clone(),
        lock: job.lock.clone(),
        schedule,
        state,
        level,
        next_ms: job.next_ms.filter(|_| job.paused_ms.is_none()),
        findings: Findings::new(findings_of(job).collect(), labels),
        runs: runs.collect(),
        output_elsewhere: output_elsewhere(history),
    }
}

fn state(job: &v1::JobInfo) -> (&'static str, Level) {
    let has_failed =
        !job.running && job.last.as_ref().is_some_and(|last| last.exit_code != Some(0));
    let level = if has_problem(job) { Level::Bad } else { Level::Wait };

    match &job.last {
        _ if job.paused_ms.is_some() => ("paused", level),
        _ if has_failed => ("failed", level),
        _ if job.overdue_ms.is_some_and(|overdue_ms| overdue_ms < wall_ms()) => ("overdue", level),
        _ if !job.findings.is_empty() => ("needs attention", level),
        _ if job.running => ("running", Level::Good),
        Some(_) => ("succeeded", Level::Good),
        None => ("not run yet", Level::Plain),
    }
}

fn run(run: &v1::Run, is_running: bool) -> Run {
    let level = match run.exit_code {
        Some(0) => Level::Good,
        None if is_running => Level::Plain,
        _ => Level::Bad,
    };

    Run {
        called_ms: run.called_ms,
        machine: run.machine.clone(),
        duration_ms: run.duration_ms,
        result: run_result(run, is_running),
        level,
        out_of_turn: run.out_of_turn,
        output: run.output.as_deref().map(run_output),
    }
}
