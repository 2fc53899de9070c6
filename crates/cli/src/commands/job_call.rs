//! The job in the request of `roundelay lock`, and the answers that end its call without a run.

use super::reporter::Reporter;
use crate::{args::client::Lock, report::LockReport};
use roundelay::{calendar::Zone, host::clock::wall_ms, jobs::Request};
use roundelay_client::{
    api::{jobs::Withheld, v1},
    connection::Misconfigured,
    locking::{Holder, NotRun},
};
use roundelay_program::Usage;
use std::time::Duration;
use tokio::time::timeout;

/// The longest wait for the time zone of a job. Without an answer, the command gets the same moment in the local zone.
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
        ..v1::Job::default()
    };

    let zone = flags.zone().map(|zone| zone.name().to_string());
    if flags.now {
        job.now = true;
    } else if let Some(schedule) = &flags.schedule {
        job.schedule.clone_from(schedule);
        job.timezone = zone.map_err(unknown_zone)?;
        job.catch_up = flags.catch_up;
        job.repeats = flags.repeat;
        job.max_delay_ms = flags.max_delay.map(|delay| delay.as_millis() as u64);
    } else {
        job.every_ms = flags.every.unwrap_or_default().as_millis() as u64;
        job.timezone = zone.unwrap_or_default();
    }
    Ok(Some(job))
}

pub(super) fn unknown_zone(error: impl ToString) -> Usage {
    Usage(format!(
        "cannot use the time zone of this machine without --timezone: {}",
        error.to_string()
    ))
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
    let mut time_ms = due.scheduled_ms();
    let mut attempt = due.attempt;
    let mut zone = flags.zone().unwrap_or_else(|_| Zone::utc());

    if flags.now {
        // The client fills in the time of the call if the agent names none.
        let was_due = time_ms != call.call.time_ms;

        if let Some(calendar) = flags.calendar() {
            // The group may know another schedule, but the command expects a time of its own one.
            if !was_due || calendar.latest(time_ms) != Some(time_ms) {
                time_ms = calendar.latest(wall_ms()).unwrap_or(time_ms);
                attempt = 1;
            }
        } else if was_due && flags.timezone.is_none() {
            // In the zone of this machine, the time may have another date than the scheduled run would get.
            zone = timeout(ZONE_TIMEOUT, recorded_zone(args)).await.ok().flatten().unwrap_or(zone);
        }
    }

    vec![
        ("ROUNDELAY_SCHEDULED", zone.rfc3339(time_ms).unwrap_or_default()),
        ("ROUNDELAY_ATTEMPT", attempt.to_string()),
    ]
}

/// Asks for the time zone of a job's schedule. The connection that holds the lock may make no other calls.
async fn recorded_zone(args: &Lock) -> Option<Zone> {
    let mut calls = Box::pin(args.target.reach()).await.ok()?.calls;
    let request = v1::JobsRequest { name: job_name(args), ..Default::default() };
    let listed = calls.jobs(request).await.ok()?.into_inner();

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
    let Some(call) = call else { return };
    let flags = &args.job;

    let is_wanted = if flags.quiet && !flags.repeat {
        // Cron sends a mail only for the first run with this schedule.
        due.is_some_and(|due| due.previous.as_ref().is_none_or(|run| !run.mismatch.is_empty()))
    } else {
        due.is_none() && (flags.catch_up || !flags.repeat)
    };

    if is_wanted
        && let Some(message) =
            flags.calendar().and_then(|it| it.warning(call.call.time_ms, flags.repeat))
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
    error: &anyhow::Error,
    args: &Lock,
    reporter: Reporter,
) {
    let call =
        call.filter(|call| call.repeats && !error.is::<NotRun>() && !error.is::<Misconfigured>());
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

/// Reports the reason, and returns the exit code.
pub(super) fn conclude(not_run: &NotRun, args: &Lock, reporter: Reporter) -> u8 {
    let lock = args.name.to_string();
    let job = job_name(args);

    let (report, code) = match not_run {
        NotRun::Skipped(success) => {
            let success = v1::Run::clone(success).into();
            (LockReport::Skipped { lock, job, success }, args.job.skipped_exit_code)
        }
        NotRun::Withheld(reason, message) => {
            let is_expected =
                matches!(reason, Withheld::Paused | Withheld::New | Withheld::Settled);
            let code =
                if is_expected { args.job.skipped_exit_code } else { args.conflict_exit_code };
            let report = LockReport::Withheld {
                lock,
                job,
                reason: reason.word(),
                message: message.to_string(),
            };
            (report, code)
        }
    };

    let is_awaited = args.job.repeat && !args.job.catch_up;
    if !(args.job.quiet && is_routine(not_run, is_awaited)) {
        reporter.announce(&report);
    }
    code
}

/// Returns whether `--quiet` hides a reason. It never hides that a time which `--repeat` has awaited gets no run.
fn is_routine(not_run: &NotRun, is_awaited: bool) -> bool {
    match not_run {
        NotRun::Skipped(success) => success.mismatch.is_empty(),
        NotRun::Withheld(Withheld::Paused, _) => true,
        NotRun::Withheld(Withheld::New | Withheld::Settled, _) => !is_awaited,
        NotRun::Withheld(Withheld::Exhausted | Withheld::Broken | Withheld::Late, _) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quiet_hides_a_settled_time_only_at_the_start() {
        let settled = NotRun::Withheld(Withheld::Settled, "".into());
        assert_eq!([false, true].map(|is_awaited| is_routine(&settled, is_awaited)), [true, false]);
    }
}
