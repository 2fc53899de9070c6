//! The job in the request of `roundelay lock`, and the answers that end its call without a run.

use super::reporter::Reporter;
use crate::{args::client::Lock, report::LockReport};
use roundelay::{
    calendar::{Calendar, Zone},
    host::clock::wall_ms,
    jobs::Request,
};
use roundelay_client::{
    api::{
        jobs::Withheld,
        v1::{self, job::Origin},
    },
    fault::{CallError, Fault, WorkError as _},
    locking::Holder,
};
use roundelay_program::Usage;
use std::{
    hash::{DefaultHasher, Hash as _, Hasher as _},
    time::Duration,
};
use tokio::time::timeout;

/// The longest wait for the time zone of a job. Without an answer, the caller goes on with the zone that it has.
const ZONE_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the job, if the flags ask for one.
pub(super) fn job(args: &Lock) -> Result<Option<v1::Job>, Usage> {
    if !args.job.is_job() {
        return Ok(None);
    }
    if !args.job.now && (args.try_only || args.timeout == Some(Duration::ZERO)) {
        let flag = if args.job.every.is_some() { "--every" } else { "--schedule" };
        return Err(Usage(format!(
            "{flag} cannot be used with --try or --timeout 0: a job waits, so that it can take over if the run \
                 before it fails"
        )));
    }

    let flags = &args.job;
    let mut job = v1::Job {
        name: job_name(args),
        attempts: flags.attempts.map_or(0, u32::from),
        retry_delay_ms: flags.retry_delay.map_or(0, |delay| delay.as_millis() as u64),
        ..v1::Job::default()
    };

    if flags.now {
        job.now = true;
    } else if let Some(schedule) = &flags.schedule {
        let (zone, origin) = flags.zone()?;
        job.schedule.clone_from(schedule);
        job.timezone = zone.name().to_string();
        job.timezone_origin = origin.into();
        job.command_hash = command_hash(args);
        job.catch_up = flags.catch_up;
        job.repeats = flags.repeat;
        job.max_delay_ms = flags.max_delay.map(|delay| delay.as_millis() as u64);
    } else {
        job.every_ms = flags.every.unwrap_or_default().as_millis() as u64;
        job.timezone = flags.zone().map_or_default(|(zone, _)| zone.name().to_string());
    }
    Ok(Some(job))
}

/// Returns a hash of the command, so that the agent can find another line for the same job. 0 turns that off.
///
/// The first call of `--repeat` may follow an edit of its command, so only the later ones count. A line of a crontab always
/// has a `--job`, and its variables and its directory belong to its command.
fn command_hash(args: &Lock) -> u64 {
    let flags = &args.job;
    let has_opted_out = flags.name.is_some() && flags.cron_home.is_none();
    if has_opted_out || flags.catch_up {
        return 0;
    }

    let mut hasher = DefaultHasher::new();
    (&args.command, &flags.cron_variables, &flags.cron_home).hash(&mut hasher);
    hasher.finish().max(1)
}

/// Returns the name of the job, which is also that of its lock unless it has `--job`.
pub(super) fn job_name(args: &Lock) -> String {
    args.job.name.as_ref().unwrap_or(&args.name).to_string()
}

/// Returns the environment that tells the command of a job which run it is.
pub(super) async fn variables(
    call: Option<&Request>,
    holder: &Holder,
    args: &Lock,
) -> Vec<(&'static str, String)> {
    let Some((call, due)) = call.zip(holder.due.as_ref()) else { return Vec::new() };
    let flags = &args.job;
    let was_due = due.scheduled_ms.is_some();
    let mut time_ms = due.scheduled_ms.unwrap_or(call.call.time_ms);
    let mut attempt = due.attempt.max(1);

    // In the zone of this machine, the time may have another date than on the others.
    let (mut zone, origin) = flags.zone().unwrap_or_else(|_| (Zone::utc(), Origin::Machine));
    if origin.yields_to_job() && !due.timezone.is_empty() {
        zone = Zone::new(&due.timezone).unwrap_or(zone);
    } else if origin.yields_to_job() && flags.schedule.is_some() {
        zone = recorded_zone(args).await.unwrap_or(zone);
    }

    // The group may know another schedule, but the command expects a time of its own one.
    if flags.now
        && let Some(calendar) = flags.calendar(zone.clone())
        && (!was_due || calendar.latest(time_ms) != Some(time_ms))
    {
        time_ms = calendar.latest(wall_ms()).unwrap_or(time_ms);
        attempt = 1;
    }

    vec![
        ("ROUNDELAY_SCHEDULED", zone.rfc3339(time_ms).unwrap_or_default()),
        ("ROUNDELAY_ATTEMPT", attempt.to_string()),
    ]
}

/// Asks for the time zone of a job's schedule. The connection that holds the lock may make no other calls.
pub(super) async fn recorded_zone(args: &Lock) -> Option<Zone> {
    let list = async {
        let mut calls = args.target.reach().await.ok()?.calls;
        let request = v1::JobsRequest { name: job_name(args), ..Default::default() };
        calls.jobs(request).await.ok()
    };
    let listed = timeout(ZONE_TIMEOUT, Box::pin(list)).await.ok()??.into_inner();

    let job = listed.jobs.first().filter(|job| !job.timezone.is_empty())?;
    Zone::new(&job.timezone).ok()
}

/// Warns of a schedule that probably means something else. This runs before a call, and again if that is `due`.
pub(super) fn check_schedule(
    call: Option<&Request>,
    due: Option<&v1::Due>,
    args: &Lock,
    reporter: Reporter,
) {
    let flags = &args.job;
    // `cron` warns when it reads its file.
    let Some(call) = call.filter(|_| flags.cron_home.is_none()) else { return };

    let is_wanted = if flags.quiet && !flags.repeat {
        // Cron sends a mail only for the first run with this schedule.
        due.is_some_and(|due| due.previous.as_ref().is_none_or(|run| !run.mismatch.is_empty()))
    } else {
        due.is_none() && (flags.catch_up || !flags.repeat)
    };

    if is_wanted
        && let Some(calendar) = call.schedule().and_then(|schedule| Calendar::of(schedule).ok())
        && let Some(message) = calendar.warning(call.call.time_ms, flags.repeat)
    {
        reporter.announce(&LockReport::Warning {
            lock: args.name.to_string(),
            job: job_name(args),
            message,
        });
    }
}

/// Names the time that `--repeat` loses by an error, because nobody sees the exit code of its calls.
pub(super) fn report_dropped(
    call: Option<&Request>,
    error: &CallError,
    args: &Lock,
    reporter: Reporter,
) {
    let is_deliberate = matches!(
        error.fault(),
        Some(Fault::NotDue(_) | Fault::Withheld(_) | Fault::Misconfigured | Fault::NeedsKey)
    );
    let call = call.filter(|call| call.repeats && !is_deliberate);
    let Some((scheduled_ms, schedule)) = call.and_then(|it| it.scheduled_ms().zip(it.schedule()))
    else {
        return;
    };

    reporter.announce(&dropped(scheduled_ms, schedule.zone.as_str(), args));
}

pub(super) fn dropped(scheduled_ms: u64, timezone: &str, args: &Lock) -> LockReport {
    let lock = args.name.to_string();
    LockReport::Dropped { lock, job: job_name(args), scheduled_ms, timezone: timezone.into() }
}

/// Reports what a caller should know about the run before its own.
pub(super) fn report_previous(run: v1::Run, args: &Lock, reporter: Reporter) {
    let lock = args.name.to_string();
    let job = job_name(args);

    if !run.mismatch.is_empty() {
        let message = run.mismatch.clone();
        reporter.announce(&LockReport::Mismatch { lock: lock.clone(), job: job.clone(), message });
    }
    if run.exit_code.is_none() && !run.broken {
        reporter.announce(&LockReport::Unfinished { lock, job, run: run.into() });
    }
}

/// Reports that the job has already succeeded, and returns the exit code.
pub(super) fn conclude_not_due(success: &v1::Run, args: &Lock, reporter: Reporter) -> u8 {
    if !(args.job.quiet && success.mismatch.is_empty()) {
        let lock = args.name.to_string();
        reporter.announce(&LockReport::Skipped {
            lock,
            job: job_name(args),
            success: success.clone().into(),
        });
    }
    args.job.skipped_exit_code
}

/// Reports why the job does not run, and returns the exit code.
pub(super) fn conclude_withheld(
    reason: Withheld,
    message: String,
    args: &Lock,
    reporter: Reporter,
) -> u8 {
    let is_awaited = args.job.repeat && !args.job.catch_up;
    if !(args.job.quiet && is_routine(reason, is_awaited)) {
        let lock = args.name.to_string();
        reporter.announce(&LockReport::Withheld {
            lock,
            job: job_name(args),
            reason: reason.word(),
            message,
        });
    }

    let is_expected = matches!(reason, Withheld::Paused | Withheld::New | Withheld::Settled);
    if is_expected { args.job.skipped_exit_code } else { args.conflict_exit_code }
}

/// Returns whether `--quiet` hides a reason. It never hides that a time which `--repeat` has awaited gets no run.
fn is_routine(reason: Withheld, is_awaited: bool) -> bool {
    match reason {
        Withheld::Paused => true,
        Withheld::New | Withheld::Settled => !is_awaited,
        Withheld::Exhausted | Withheld::Broken | Withheld::Late | Withheld::Tried => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quiet_hides_a_settled_time_only_at_the_start() {
        assert_eq!(
            [false, true].map(|is_awaited| is_routine(Withheld::Settled, is_awaited)),
            [true, false]
        );
    }
}
