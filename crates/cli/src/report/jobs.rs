//! The reports about jobs.

use roundelay_client::api::v1;
use roundelay_program::output::{align, escape, lasting};
use serde::Serialize;
use std::time::UNIX_EPOCH;

/// A job with its last run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct JobLine {
    pub(crate) lock: String,
    pub(crate) running: bool,
    pub(crate) last: RunLine,
    pub(crate) success: Option<RunLine>,
}

/// One run of a job. Points in time are milliseconds of Unix time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct RunLine {
    pub(crate) machine: String,
    pub(crate) called_ms: u64,
    pub(crate) period_ms: u64,
    pub(crate) fence: u64,
    pub(crate) duration_ms: Option<u64>,
    pub(crate) exit_code: Option<u32>,
    pub(crate) next_due_ms: Option<u64>,
}

impl RunLine {
    /// Says why a call was skipped after this success.
    pub(super) fn skipped(&self, lock: &str) -> String {
        let Self { machine, called_ms, duration_ms, next_due_ms, .. } = self;
        let lock = escape(lock);
        let machine = escape(machine);
        let when = ago(*called_ms);
        let took = took(*duration_ms);
        let due = due(*next_due_ms);
        format!(
            "skipped {lock}: {machine} ran it {when} (exit code 0 after {took}); it is due again {due}"
        )
    }

    /// Says why a job runs again after this run.
    pub(super) fn unfinished(&self, lock: &str) -> String {
        let lock = escape(lock);
        let machine = escape(&self.machine);
        let when = ago(self.called_ms);
        format!("running {lock} again: the run on {machine} {when} did not report back")
    }
}

impl From<v1::JobInfo> for JobLine {
    fn from(v1::JobInfo { lock, last, success, running }: v1::JobInfo) -> Self {
        let last = last.unwrap_or_default().into();
        let success = success.map(RunLine::from);
        Self { lock, running, last, success }
    }
}

impl From<v1::Run> for RunLine {
    fn from(run: v1::Run) -> Self {
        let v1::Run { machine, called_ms, period_ms, fence, duration_ms, exit_code, next_due_ms } =
            run;
        Self { machine, called_ms, period_ms, fence, duration_ms, exit_code, next_due_ms }
    }
}

/// Formats the jobs as a table.
pub(super) fn table(jobs: &[JobLine]) -> String {
    if jobs.is_empty() {
        return "no jobs; `roundelay lock NAME --every 24h -- COMMAND` creates one".into();
    }
    let titles = ["JOB", "EVERY", "LAST RUN", "MACHINE", "TOOK", "RESULT", "DUE"].map(String::from);
    align(&[titles].into_iter().chain(jobs.iter().map(row)).collect::<Vec<_>>())
}

fn row(JobLine { lock, running, last, success }: &JobLine) -> [String; 7] {
    let result = match last.exit_code {
        Some(code) => format!("exit code {code}"),
        None if *running => "running".into(),
        None => "did not report back".into(),
    };
    let due = match success {
        _ if *running => "-".into(),
        Some(run) if now_ms().saturating_sub(run.called_ms) / 2 > last.period_ms => {
            format!("overdue: last success {}", ago(run.called_ms))
        }
        _ => due(success.as_ref().and_then(|run| run.next_due_ms)),
    };

    let every = as_flag_value(last.period_ms);
    let when = ago(last.called_ms);
    [escape(lock), every, when, escape(&last.machine), took(last.duration_ms), result, due]
}

/// Formats a time exactly, such as `1h30m`.
fn as_flag_value(mut ms: u64) -> String {
    let units = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000), ("ms", 1)];
    let parts = units.map(|(name, unit)| {
        let count = ms / unit;
        ms %= unit;
        if count == 0 { String::new() } else { format!("{count}{name}") }
    });
    parts.concat()
}

fn took(ms: Option<u64>) -> String {
    match ms {
        None => "-".into(),
        Some(ms @ ..1000) => format!("{ms} ms"),
        Some(ms) => lasting(ms),
    }
}

fn due(time_ms: Option<u64>) -> String {
    let left = time_ms.and_then(|time| time.checked_sub(now_ms()));
    left.map_or_else(|| "now".into(), |ms| format!("in {}", lasting(ms.saturating_add(999))))
}

pub(super) fn ago(time_ms: u64) -> String {
    match now_ms().saturating_sub(time_ms) {
        ..1000 => "just now".into(),
        ms => format!("{} ago", lasting(ms)),
    }
}

fn now_ms() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}
