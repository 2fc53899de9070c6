//! The reports about jobs.

use roundelay::host::clock::wall_ms;
use roundelay_agent::job_text::{DueText, HistoryLine, JobText, KeptOutput, LastRun, took};
use roundelay_client::api::v1;
use roundelay_program::output::{align, escape, fence_fields, lasting};
use serde::Serialize;

/// A job with its last run. Points in time are milliseconds of Unix time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct JobLine {
    pub(crate) lock: String,
    pub(crate) running: bool,
    /// None while a new job waits for its first time.
    pub(crate) last: Option<RunLine>,
    pub(crate) success: Option<RunLine>,
    pub(crate) name: String,
    pub(crate) schedule: Option<String>,
    pub(crate) timezone: Option<String>,
    /// The period of a job without a schedule.
    pub(crate) every_ms: Option<u64>,
    pub(crate) next_ms: Option<u64>,
    pub(crate) overdue_ms: Option<u64>,
    pub(crate) paused_ms: Option<u64>,
    pub(crate) findings: Vec<JobFinding>,
    /// The last runs, oldest first, if the user has asked for this job.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) history: Vec<RunLine>,
    /// The times without a run that belong to the history.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    dropped: Vec<DroppedLine>,
    /// The schedule or the period has applied since this time.
    since_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    retired_ms: Option<u64>,
    /// The same for people.
    #[serde(skip)]
    text: JobText,
}

/// Consecutive times of a schedule that had no run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct DroppedLine {
    first_ms: u64,
    last_ms: u64,
    reason: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct JobFinding {
    pub(crate) text: String,
    pub(crate) warning: bool,
}

/// One run of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct RunLine {
    machine: String,
    called_ms: u64,
    period_ms: u64,
    #[serde(flatten, serialize_with = "fence_fields")]
    fence: u64,
    duration_ms: Option<u64>,
    exit_code: Option<u32>,
    next_due_ms: Option<u64>,
    scheduled_ms: Option<u64>,
    attempt: Option<u32>,
    out_of_turn: bool,
    broken: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    leftover: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    mismatch: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    output: Option<String>,
}

impl RunLine {
    /// Says why a call was skipped after this success.
    pub(super) fn skipped(&self, job: &str) -> String {
        let Self { machine, called_ms, duration_ms, next_due_ms, mismatch, .. } = self;
        let when = ago(*called_ms);
        let took = cell(duration_ms.map(took).as_deref());
        let due = due(*next_due_ms);

        let advice = "If this is another job, give it its own name with --job; otherwise use the same flags everywhere";
        let mismatch = mismatch.as_ref().map_or_default(|text| format!(". But {text}. {advice}"));
        escape(&format!(
            "skipped {job}: {machine} ran it {when} (exit code 0 after {took}); it is due again {due}{mismatch}"
        ))
    }

    /// Says why a job runs again after this run.
    pub(super) fn unfinished(&self, job: &str) -> String {
        let when = ago(self.called_ms);
        escape(&format!(
            "running {job} again: the run on {} {when} did not report back",
            self.machine
        ))
    }
}

impl From<v1::JobInfo> for JobLine {
    fn from(job: v1::JobInfo) -> Self {
        let finding = |v1::JobFinding { text, warning, .. }| JobFinding { text, warning };
        let dropped = |v1::DroppedTimes { first_ms, last_ms, reason }| DroppedLine {
            first_ms,
            last_ms,
            reason,
        };

        Self {
            text: JobText::new(&job),
            lock: job.lock,
            running: job.running,
            last: job.last.map(RunLine::from),
            success: job.success.map(RunLine::from),
            name: job.name,
            every_ms: Some(job.period_ms).filter(|ms| *ms > 0 && job.schedule.is_empty()),
            schedule: unless_empty(job.schedule),
            timezone: unless_empty(job.timezone),
            next_ms: job.next_ms,
            overdue_ms: job.overdue_ms,
            paused_ms: job.paused_ms,
            findings: job.findings.into_iter().map(finding).collect(),
            history: job.history.into_iter().map(RunLine::from).collect(),
            dropped: job.dropped.into_iter().map(dropped).collect(),
            since_ms: job.since_ms,
            retired_ms: job.retired_ms,
        }
    }
}

impl From<v1::Run> for RunLine {
    fn from(run: v1::Run) -> Self {
        Self {
            machine: run.machine,
            called_ms: run.called_ms,
            period_ms: run.period_ms,
            fence: run.fence,
            duration_ms: run.duration_ms,
            exit_code: run.exit_code,
            next_due_ms: run.next_due_ms,
            scheduled_ms: run.scheduled_ms,
            attempt: Some(run.attempt).filter(|attempt| *attempt > 0),
            out_of_turn: run.out_of_turn,
            broken: run.broken,
            leftover: unless_empty(run.leftover),
            mismatch: unless_empty(run.mismatch),
            output: run.output,
        }
    }
}

/// Formats the jobs as a table, followed by their histories, outputs and findings.
pub(super) fn describe(jobs: &[JobLine]) -> String {
    if jobs.is_empty() {
        return "no jobs; `roundelay cron FILE` runs a crontab, and `roundelay lock NAME --schedule @daily -- COMMAND` a single job".into();
    }

    let titles =
        ["JOB", "SCHEDULE", "LAST RUN", "MACHINE", "TOOK", "RESULT", "DUE"].map(String::from);
    let mut parts =
        vec![align(&[titles].into_iter().chain(jobs.iter().map(row)).collect::<Vec<_>>())];
    let texts = || jobs.iter().map(|job| &job.text);
    parts.extend(texts().filter(|it| !it.history.is_empty()).map(|it| history(&it.history)));
    parts.extend(texts().filter_map(|it| it.output.as_ref()).map(output));
    parts.extend(texts().filter_map(|it| it.output_elsewhere.clone()));

    let findings = jobs.iter().flat_map(|job| {
        job.findings.iter().map(|finding| escape(&format!("{}: {}", job.name, finding.text)))
    });
    parts.extend(unless_empty(findings.collect::<Vec<_>>().join("\n")));
    parts.join("\n\n")
}

/// The cells of a job in a table.
pub(crate) fn row(job: &JobLine) -> [String; 7] {
    let name = if job.name == job.lock {
        job.name.clone()
    } else {
        format!("{} (lock {})", job.name, job.lock)
    };
    let [when, machine, took, result] = match &job.text.last {
        Some(LastRun { called_ms, machine, took, result }) => {
            [ago(*called_ms), escape(machine), cell(took.as_deref()), result.clone()]
        }
        None => ["never", "-", "-", "-"].map(String::from),
    };
    let next = match job.text.due {
        DueText::Unknown => cell(None),
        DueText::Words { words } => words.into(),
        DueText::Countdown { time_ms } => due(Some(time_ms)),
        DueText::Since { words, time_ms } => format!("{words} {}", ago(time_ms)),
    };
    [escape(&name), cell(job.text.schedule.as_deref()), when, machine, took, result, next]
}

fn history(lines: &[HistoryLine]) -> String {
    let row = |line: &HistoryLine| {
        let [called, machine, took] =
            [&line.called, &line.machine, &line.took].map(|it| cell(it.as_deref()));
        [called, machine, took, escape(&line.result), escape(&line.purpose)]
    };

    let titles = ["CALLED", "MACHINE", "TOOK", "RESULT", "FOR"].map(String::from);
    align(&[titles].into_iter().chain(lines.iter().map(row)).collect::<Vec<_>>())
}

/// Quotes the output that a job has kept. The margin keeps its lines from passing for those of this command.
fn output(KeptOutput { called, machine, text }: &KeptOutput) -> String {
    let title = escape(&format!("Output of the failed run of {called} on {machine}:"));
    format!("{title}\n  | {}", text.replace('\n', "\n  | "))
}

fn cell(text: Option<&str>) -> String {
    escape(text.unwrap_or("-"))
}

fn due(time_ms: Option<u64>) -> String {
    let left = time_ms.and_then(|time| time.checked_sub(wall_ms()));
    left.map_or_else(|| "now".into(), |ms| format!("in {}", lasting(ms.saturating_add(999))))
}

pub(super) fn ago(time_ms: u64) -> String {
    match wall_ms().saturating_sub(time_ms) {
        ..1000 => "just now".into(),
        ms => format!("{} ago", lasting(ms)),
    }
}

fn unless_empty(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn described(outputs: &[Option<&str>]) -> String {
        let run = |output: Option<&str>| v1::Run {
            machine: "web2".into(),
            exit_code: Some(1),
            output: output.map(String::from),
            ..<_>::default()
        };
        let job =
            v1::JobInfo { history: outputs.iter().copied().map(run).collect(), ..<_>::default() };
        describe(&[job.into()])
    }

    #[test]
    fn output_is_quoted_and_cannot_control_the_terminal() {
        let text = described(&[None, Some("a\tb\r\n\u{1b}[2Jno\rspace\n")]);
        assert!(text.ends_with("on web2:\n  | a    b\n  | \\u{1b}[2Jno\\rspace"), "{text}");
    }

    #[test]
    fn failed_run_without_output_says_where_to_look() {
        assert!(described(&[Some("earlier"), None]).contains("only on web2"));
        assert!(described(&[Some("")]).ends_with("(no output)"));
    }
}
