//! Jobs for clients, operators and Prometheus.
//!
//! `call` validates a call and words its answers. `list` describes the jobs, with the times and findings of `health`.
//! `announcer` tells the group of a call. `dropped` finds the times without a run. `steering` pauses jobs and adds reports to their runs.
//! `request` gives a call its time zone, `commands` compares the commands of this machine, and `offers` serves crontabs.

pub(crate) mod announcer;
pub(crate) mod call;
pub(crate) mod commands;
mod dropped;
mod health;
pub(crate) mod list;
pub(crate) mod metrics;
pub(crate) mod offers;
pub(crate) mod request;
pub(crate) mod run;
pub(crate) mod steering;

use roundelay::{
    LockName,
    calendar::Zone,
    jobs::{Attempt, Job, JobError, Schedule},
};
use roundelay_program::output::{exactly, shell_word};

/// The history of a job, without the runs that were withdrawn.
fn started_runs(job: &Job) -> impl DoubleEndedIterator<Item = &Attempt> {
    job.history().iter().filter(|attempt| !attempt.is_withdrawn())
}

/// Formats a time in the zone of a schedule, or else in that of this agent.
fn format_time(time_ms: u64, schedule: Option<&Schedule>) -> String {
    let zone = schedule.map_or_else(Zone::local, |schedule| Zone::new(schedule.zone.as_str()));
    zone.unwrap_or_else(|_| Zone::utc()).format(time_ms)
}

/// Names the schedule or the period of a run.
fn timing_of(attempt: &Attempt) -> String {
    match attempt.schedule() {
        Some(schedule) => format!("the schedule '{}' ({})", schedule.expression, schedule.zone),
        None => format!("a period of {}", exactly(attempt.run.call.period_ms)),
    }
}

/// Says why the group refuses a job, with the command for the remedy if there is one.
fn describe_refusal(error: &JobError, job: &LockName) -> String {
    match error {
        JobError::OtherLock(_) => {
            format!("{error} with {}", jobs_command(job.as_str(), "--forget"))
        }
        _ => error.to_string(),
    }
}

/// The command that applies a flag to a job.
fn jobs_command(name: &str, flag: &str) -> String {
    let word = shell_word(name);
    let words = if name.starts_with('-') { [flag, "--", &word] } else { [&word, flag, ""] };
    let words: Vec<&str> = words.into_iter().filter(|word| !word.is_empty()).collect();
    format!("`roundelay jobs {}`", words.join(" "))
}
