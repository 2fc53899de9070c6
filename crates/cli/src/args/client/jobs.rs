//! The flags that make a job of `roundelay lock`, and the command that lists and steers jobs.

use super::WatchArgs;
use crate::commands::is_keeper;
use clap::{ArgGroup, Args};
use roundelay::{
    LockName,
    calendar::{Calendar, CalendarError, Zone},
};
use roundelay_client::api::jobs::job_name;
use roundelay_program::args::{number, period};
use std::{num::NonZeroU32, time::Duration};

#[derive(Args)]
#[command(group = job_kinds())]
#[expect(clippy::struct_excessive_bools, reason = "each one is a flag")]
pub(crate) struct JobFlags {
    /// Run COMMAND once in the group at each scheduled time ('0 2 * * 1-5', @daily)
    #[arg(long, value_name = "CRON", value_parser = schedule, conflicts_with = "every")]
    pub(crate) schedule: Option<String>,

    /// Time zone of the schedule, such as Europe/Berlin [default: that of this machine]
    #[arg(long, value_name = "ZONE", value_parser = zone, requires = "is_job")]
    pub(crate) timezone: Option<Zone>,

    /// Keep running for all scheduled times, without cron
    #[arg(long, requires = "schedule", conflicts_with = "every")]
    pub(crate) repeat: bool,

    /// Start no run later than this after its scheduled time (30m, 4h) [default: until the next one]
    #[arg(long, value_name = "TIME", value_parser = max_delay, requires = "schedule", conflicts_with = "every")]
    pub(crate) max_delay: Option<Duration>,

    /// Run COMMAND only if its last success is about this old (15m, 24h)
    #[arg(long, value_name = "PERIOD", value_parser = period)]
    pub(crate) every: Option<Duration>,

    /// Run the job now, even if it is not due.
    ///
    /// The group records the run, and a success stands for the run that was due, if there was one.
    #[arg(long)]
    pub(crate) now: bool,

    /// Name of the job, so that several jobs can share one lock [default: NAME]
    #[arg(long = "job", id = "job", value_name = "JOB", value_parser = job_name, requires = "is_job")]
    pub(crate) name: Option<LockName>,

    /// Allow N failed runs per scheduled time, on all machines together; each machine tries only once [default: no limit]
    #[arg(long, value_name = "N", requires = "is_job")]
    #[arg(value_parser = number(NonZeroU32::MIN..=NonZeroU32::MAX))]
    pub(crate) attempts: Option<NonZeroU32>,

    /// Exit code if the job is not due, or paused
    #[arg(long, value_name = "CODE", default_value_t = 0, requires = "is_job")]
    #[arg(value_parser = number(0..=u8::MAX))]
    pub(crate) skipped_exit_code: u8,

    /// Print nothing if the job is not due, or paused, so that cron sends no mail
    #[arg(long, requires = "is_job")]
    pub(crate) quiet: bool,

    /// Marks the first call of --repeat.
    #[arg(long, hide = true, requires = "repeat")]
    pub(crate) catch_up: bool,
}

impl JobFlags {
    pub(crate) fn is_job(&self) -> bool {
        self.schedule.is_some() || self.every.is_some() || self.now
    }

    pub(crate) fn zone(&self) -> Result<Zone, CalendarError> {
        self.timezone.clone().map_or_else(Zone::local, Ok)
    }

    /// Returns the schedule in its zone, if both are known.
    pub(crate) fn calendar(&self) -> Option<Calendar> {
        Calendar::new(self.schedule.as_ref()?, self.zone().ok()?).ok()
    }
}

#[derive(Args)]
#[command(after_help = "\
Examples:
  roundelay jobs
  roundelay jobs nightly               its last runs, and missed ones
  roundelay jobs nightly --pause       skip all runs until --resume
  roundelay jobs nightly --forget      retire the job

For an extra run of a job, add --now to its `roundelay lock` command.")]
#[command(group = ArgGroup::new("change").args(["pause", "resume", "forget"]).requires("name").conflicts_with("watch"))]
pub(crate) struct Jobs {
    /// Job to show with its history [default: list all]
    #[arg(value_name = "NAME", value_parser = job_name)]
    pub(crate) name: Option<LockName>,

    /// Skip this job on all machines; a run that has begun goes on
    #[arg(long)]
    pub(crate) pause: bool,

    /// End the pause of this job
    #[arg(long)]
    pub(crate) resume: bool,

    /// Remove this job and its history; the next `roundelay lock` runs it, and starts a new period for --every
    #[arg(long)]
    pub(crate) forget: bool,

    #[command(flatten)]
    pub(crate) display: WatchArgs,
}

/// The flags that make a job of a command.
fn job_kinds() -> ArgGroup {
    let kinds = ArgGroup::new("is_job").multiple(true).args(["schedule", "every", "now"]);
    kinds.conflicts_with_all(["shared", "permits"])
}

fn schedule(text: &str) -> Result<String, CalendarError> {
    Ok(Calendar::new(text, Zone::utc())?.schedule().expression.to_string())
}

fn zone(text: &str) -> Result<Zone, CalendarError> {
    // `--repeat` passes the zone of the machine to its calls, and that may have rules instead of a name.
    if is_keeper() { Zone::new(text) } else { Zone::named(text) }
}

fn max_delay(text: &str) -> Result<Duration, &'static str> {
    period(text).or(Err("use a time from 1s to 366d, such as 30m or 4h"))
}
