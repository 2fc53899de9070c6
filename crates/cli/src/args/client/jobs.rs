//! The flags that make a job of `roundelay lock`, and the command that lists and steers jobs.

use super::WatchArgs;
use clap::{ArgGroup, Args};
use roundelay::{
    LockName,
    calendar::{Calendar, CalendarError, Zone},
};
use roundelay_client::api::{
    jobs::{default_zone, job_name},
    v1::job::Origin,
};
use roundelay_program::{
    Usage,
    args::{duration, number, period},
};
use std::{ffi::OsString, num::NonZeroU32, time::Duration};

#[derive(Args)]
#[command(group = job_kinds())]
#[expect(clippy::struct_excessive_bools, reason = "each one is a flag")]
pub(crate) struct JobFlags {
    /// Run COMMAND once in the group at each scheduled time ('0 2 * * 1-5', @daily)
    #[arg(long, value_name = "CRON", value_parser = schedule, conflicts_with = "every")]
    pub(crate) schedule: Option<String>,

    /// Time zone of the schedule, such as Europe/Berlin [default: the variable `CRON_TZ`, or else the zone that the job
    /// already has, or else that of this machine]
    #[arg(long, value_name = "ZONE", value_parser = Zone::named, requires = "is_job")]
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

    /// Wait this long after a failed run (10s, 5m), and twice as long after each further one [default: no pause]
    #[arg(long, value_name = "TIME", value_parser = duration, requires = "is_job")]
    pub(crate) retry_delay: Option<Duration>,

    /// Store the last 4 KiB of a failed run's output in the group, where `roundelay jobs NAME` shows it.
    ///
    /// Every machine can then read any secrets in it. COMMAND writes to pipes instead of a terminal.
    #[arg(long, requires = "is_job")]
    pub(crate) keep_output: bool,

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

    /// --repeat passes its zone to each call, in place of that of the machine. The zone may have rules instead of a name.
    #[arg(long, hide = true, value_name = "ZONE", value_parser = Zone::new, requires = "repeat")]
    default_timezone: Option<Zone>,

    /// Marks a call of `cron`, and names the directory in which its command starts.
    #[arg(long, hide = true, requires = "repeat")]
    pub(crate) cron_home: Option<OsString>,

    /// A variable of the crontab, as NAME=VALUE. Only the command gets it.
    #[arg(long = "cron-variable", hide = true, requires = "repeat")]
    pub(crate) cron_variables: Vec<String>,
}

impl JobFlags {
    pub(crate) fn is_job(&self) -> bool {
        self.schedule.is_some() || self.every.is_some() || self.now
    }

    /// Returns the zone of this caller, and where it comes from. The job may have another one.
    pub(crate) fn zone(&self) -> Result<(Zone, Origin), Usage> {
        if let Some(zone) = &self.timezone {
            return Ok((zone.clone(), Origin::Caller));
        }
        let Some(zone) = &self.default_timezone else { return default_zone().map_err(Usage) };

        let is_local = Zone::local().is_ok_and(|local| local.name() == zone.name());
        Ok((zone.clone(), if is_local { Origin::Machine } else { Origin::Job }))
    }

    /// Returns the schedule in a zone, if there is a schedule.
    pub(crate) fn calendar(&self, zone: Zone) -> Option<Calendar> {
        Calendar::new(self.schedule.as_ref()?, zone).ok()
    }
}

#[derive(Args)]
#[command(after_help = "\
Examples:
  roundelay jobs
  roundelay jobs nightly               its runs, missed ones, and kept output
  roundelay jobs nightly --pause       skip all runs until --resume
  roundelay jobs nightly --forget      retire the job

For an extra run of a job, add --now to its `roundelay lock` command.
For a line of a crontab, use `roundelay lock LOCK --job NAME --now -- COMMAND`.")]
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

    /// Remove this job and its history; a line that remains creates it again, and starts a new period for --every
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

fn max_delay(text: &str) -> Result<Duration, &'static str> {
    period(text).or(Err("use a time from 1s to 366d, such as 30m or 4h"))
}
