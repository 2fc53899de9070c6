//! The words for a job. `roundelay jobs`, `top` and the dashboard only arrange them, and count the time that passes.

use crate::event_log::Level;
use roundelay::calendar::Zone;
use roundelay_client::api::v1::{self, job_info::Due};
use roundelay_program::output::{exactly, lasting, output_elsewhere, run_output, run_result};
use serde::Serialize;

/// Points in time are milliseconds since 1970, or texts in the [`zone`] of the job. Names are not escaped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct JobText {
    /// The schedule with its time zone, or the period.
    pub schedule: Option<String>,
    pub last: Option<LastRun>,
    pub due: DueText,
    /// The runs and the dropped times, the newest first. A list of all jobs has neither.
    pub history: Vec<HistoryLine>,
    pub output: Option<KeptOutput>,
    /// Where to find the output of the last failed run, if the group does not have it.
    pub output_elsewhere: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LastRun {
    pub called_ms: u64,
    pub machine: String,
    pub took: Option<String>,
    pub result: String,
}

/// Says when a job is due.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum DueText {
    Unknown,
    Words {
        words: &'static str,
    },
    /// The time that is left until then.
    Countdown {
        time_ms: u64,
    },
    /// The words, followed by the age of that time.
    Since {
        words: &'static str,
        time_ms: u64,
    },
}

/// A run, or consecutive times of a schedule that had none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct HistoryLine {
    /// The time of the request. The command may have started much later, when it got the lock.
    pub called: Option<String>,
    pub machine: Option<String>,
    pub took: Option<String>,
    pub result: String,
    /// The scheduled times that the line is about. Empty for a first attempt that was called on time.
    pub purpose: String,
    level: Level,
}

/// The end of the output of a failed run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct KeptOutput {
    pub called: String,
    pub machine: String,
    /// Has no control characters but line breaks.
    pub text: String,
}

impl JobText {
    pub fn new(job: &v1::JobInfo) -> Self {
        let schedule = match job.period_ms {
            _ if !job.schedule.is_empty() => Some(format!("{} {}", job.schedule, job.timezone)),
            0 => None,
            period_ms => Some(format!("every {}", exactly(period_ms))),
        };
        let last = job.last.as_ref().map(|run| LastRun {
            called_ms: run.called_ms,
            machine: run.machine.clone(),
            took: run.duration_ms.map(took),
            result: run_result(run, job.running),
        });

        Self {
            schedule,
            last,
            due: due(job),
            history: history(job),
            output: kept_output(job),
            output_elsewhere: output_elsewhere(&job.history),
        }
    }
}

/// Returns the zone of a schedule, or else that of this machine.
pub fn zone(name: Option<&str>) -> Zone {
    name.map_or_else(Zone::local, Zone::new).unwrap_or_else(|_| Zone::utc())
}

/// Formats the duration of a run.
pub fn took(ms: u64) -> String {
    if ms < 1000 { format!("{ms} ms") } else { lasting(ms) }
}

fn zone_of(job: &v1::JobInfo) -> Zone {
    zone(Some(job.timezone.as_str()).filter(|name| !name.is_empty()))
}

fn due(job: &v1::JobInfo) -> DueText {
    let words = |words| DueText::Words { words };

    match job.due() {
        Due::Unspecified => DueText::Unknown,
        Due::Next => job.next_ms.map_or(words("now"), |time_ms| DueText::Countdown { time_ms }),
        Due::Overdue => job.success.as_ref().map_or(words("overdue"), |success| DueText::Since {
            words: "overdue: last success",
            time_ms: success.called_ms,
        }),
        Due::Paused => words("paused"),
        Due::Retired => words("retired"),
    }
}

fn history(job: &v1::JobInfo) -> Vec<HistoryLine> {
    // Loading a zone for each job would slow down a long list.
    if job.history.is_empty() && job.dropped.is_empty() {
        return Vec::new();
    }

    let zone = zone_of(job);
    let mut lines = Vec::new();
    let mut dropped = job.dropped.iter().rev().peekable();
    for (age, run) in job.history.iter().rev().enumerate() {
        let time_ms = run.scheduled_ms.unwrap_or(run.called_ms);
        while let Some(later) = dropped.next_if(|times| times.first_ms > time_ms) {
            lines.push(dropped_line(later, &zone));
        }
        lines.push(run_line(run, job.running && age == 0, &zone));
    }
    lines.extend(dropped.map(|earlier| dropped_line(earlier, &zone)));
    lines
}

fn run_line(run: &v1::Run, is_running: bool, zone: &Zone) -> HistoryLine {
    let purpose = match (run.scheduled_ms, run.attempt) {
        _ if run.out_of_turn => "--now".into(),
        (Some(time_ms), attempt @ 2..) => format!("{}, attempt {attempt}", zone.format(time_ms)),
        (Some(time_ms), _) if time_ms / 60_000 != run.called_ms / 60_000 => zone.format(time_ms),
        _ => String::new(),
    };
    let level = match run.exit_code {
        Some(0) => Level::Good,
        None if is_running => Level::Plain,
        _ => Level::Bad,
    };

    HistoryLine {
        called: Some(zone.format(run.called_ms)),
        machine: Some(run.machine.clone()),
        took: run.duration_ms.map(took),
        result: run_result(run, is_running),
        purpose,
        level,
    }
}

fn dropped_line(dropped: &v1::DroppedTimes, zone: &Zone) -> HistoryLine {
    let reason = match dropped.reason.as_str() {
        "late" => "too late",
        "busy" => "lock was busy",
        "made_up" => "made up for",
        "changed" => "schedule changed",
        other => other,
    };
    let mut times = vec![zone.format(dropped.first_ms), zone.format(dropped.last_ms)];
    times.dedup();

    HistoryLine {
        called: None,
        machine: None,
        took: None,
        result: format!("dropped: {reason}"),
        purpose: times.join(" to "),
        level: Level::Wait,
    }
}

fn kept_output(job: &v1::JobInfo) -> Option<KeptOutput> {
    let run = job.history.iter().rfind(|run| run.output.is_some())?;

    Some(KeptOutput {
        called: zone_of(job).format(run.called_ms),
        machine: run.machine.clone(),
        text: run_output(run.output.as_deref()?),
    })
}
