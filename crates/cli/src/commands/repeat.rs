//! `roundelay lock --repeat`: stays, and calls its job at each time of the schedule.

use super::{
    front::{self, FORWARDED_SIGNALS, USER_SIGNALS},
    job_call::{dropped, job_name, recorded_zone},
    program::{is_program, shell_hint},
    reporter::Reporter,
};
use crate::{
    args::client::Lock,
    exit::{self, catch},
    failure::error_text,
    os,
    report::LockReport,
};
use anyhow::Context as _;
use futures_util::{FutureExt as _, StreamExt as _, stream::BoxStream};
use roundelay::{
    LockName, Name,
    calendar::{Calendar, Zone},
    host::clock::wall_ms,
    jobs::HISTORY_MAX,
};
use rustix::process::Signal;
use std::{ffi::OsString, iter, ops::Range, path::Path, process::ExitCode, time::Duration};
use tokio::time::sleep;

/// The longest sleep. The clock may be set, or the machine suspended, meanwhile.
const POLL: Duration = Duration::from_secs(1);
/// The exit code for invalid usage.
const USAGE: u8 = 2;
const NO_TIME: &str = "the schedule has no further time";

pub(super) async fn run(args: Lock, line: &[OsString]) -> anyhow::Result<ExitCode> {
    let (own_zone, origin) = args.job.zone()?;
    let schedule = args.job.schedule.as_deref().unwrap_or_default();
    let mut calendar = Calendar::new(schedule, own_zone.clone())?;
    let follows_job = origin.yields_to_job();

    let stop_signals = FORWARDED_SIGNALS.into_iter().filter(|it| !USER_SIGNALS.contains(it));
    let mut stops = catch(&stop_signals.collect::<Vec<_>>())?;

    // Each call is a new process. If it found another zone than this one, it would not belong to the time that has come.
    let line_in = |zone: &Zone| {
        let mut line = line.to_vec();
        if follows_job {
            line.insert(2, format!("--default-timezone={}", zone.name()).into());
        }
        line
    };

    // The first call names the zone of this machine, so that it warns if the job has another one.
    let mut first_line = line_in(&own_zone);
    first_line.insert(2, "--catch-up".into());

    let reporter = Reporter { format: args.format, is_terminal: false };
    if follows_job {
        unless_stopped(&mut stops, follow_zone(&mut calendar, &args)).await;
    }
    let mut called_ms = wall_ms();
    let mut served_ms = called_ms;
    reporter.announce(&repeating(&calendar, called_ms, &args)?);
    check_program(&args, reporter);

    let mut ended = front::call(&args, &first_line).await?;
    if ended.code == USAGE && !ended.has_held {
        return Ok(USAGE.into());
    }

    loop {
        // The signal has gone to the command, which has ended by now.
        if stops.next().now_or_never().flatten().is_some() {
            return Ok(ended.code.into());
        }
        if follows_job && unless_stopped(&mut stops, follow_zone(&mut calendar, &args)).await {
            reporter.announce(&repeating(&calendar, called_ms, &args)?);
        }

        called_ms = unless_stopped(&mut stops, next_time(&mut calendar, called_ms)).await?;
        for time_ms in passed(&calendar, served_ms..called_ms) {
            reporter.announce(&dropped(time_ms, calendar.zone().name().as_str(), &args));
        }
        served_ms = time_of_call(&calendar, called_ms);

        match front::call(&args, &line_in(calendar.zone())).await {
            Ok(called) => ended = called,
            // The machine may have room for a process again at the next time.
            Err(error) => reporter.error(&error_text(&error)),
        }
    }
}

/// Waits for something between two calls. A signal ends this process at once.
async fn unless_stopped<T>(
    stops: &mut BoxStream<'static, Signal>,
    work: impl Future<Output = T>,
) -> T {
    tokio::select! {
        Some(signal) = stops.next() => exit::by_signal(signal),
        done = work => done,
    }
}

/// Moves the schedule to the time zone that the job has. Returns whether that is another one.
async fn follow_zone(calendar: &mut Calendar, args: &Lock) -> bool {
    let zone = recorded_zone(args).await.filter(|zone| zone.name() != calendar.zone().name());
    let Some(moved) = zone.and_then(|zone| args.job.calendar(zone)) else { return false };

    *calendar = moved;
    true
}

fn repeating(calendar: &Calendar, called_ms: u64, args: &Lock) -> anyhow::Result<LockReport> {
    Ok(LockReport::Repeating {
        lock: args.name.to_string(),
        job: job_name(args),
        next_ms: calendar.next_after(called_ms).context(NO_TIME)?,
        timezone: calendar.zone().name().to_string(),
    })
}

/// Warns of a program that is missing. It may be installed later, so this is no error.
fn check_program(args: &Lock, reporter: Reporter) {
    if let Some(program) = args.command.first().map(Path::new).filter(|it| !is_program(it)) {
        let program = program.display();
        let remedy = shell_hint(&args.command).unwrap_or_else(|| "check its path".into());
        reporter.advise(&format!(
            "warning: {program} is not an executable file, so its runs will fail; {remedy}"
        ));
    }
}

/// Returns the first times that have passed between two calls, during a long run or while the machine was suspended.
fn passed(calendar: &Calendar, calls: Range<u64>) -> impl Iterator<Item = u64> {
    let own_ms = time_of_call(calendar, calls.end);
    let times = iter::successors(calendar.next_after(calls.start), |it| calendar.next_after(*it));
    times.take_while(move |time_ms| *time_ms < own_ms).take(HISTORY_MAX)
}

/// Returns the time that a call belongs to. Shortly before a time, it leaves out the latest one.
fn time_of_call(calendar: &Calendar, called_ms: u64) -> u64 {
    let machine = Name::new("caller").expect("a short name");
    let call = calendar.request(LockName::default_lock(), machine, called_ms, false);
    call.and_then(|call| call.scheduled_ms()).unwrap_or(called_ms)
}

/// Waits for the first time of the schedule after a call, and returns the time on the clock.
async fn next_time(calendar: &mut Calendar, mut called_ms: u64) -> anyhow::Result<u64> {
    loop {
        // With `--close`, this process adopts the processes that a command leaves behind.
        os::reap_children();

        // An update of the system may have changed the rules of the zone, and each call reads the new ones.
        if let Ok(current) = Calendar::of(calendar.schedule()) {
            *calendar = current;
        }

        // The clock may have been set back.
        let now_ms = wall_ms();
        called_ms = called_ms.min(now_ms);

        let next_ms = calendar.next_after(called_ms).context(NO_TIME)?;
        match next_ms.saturating_sub(now_ms) {
            0 => return Ok(now_ms),
            left_ms => sleep(POLL.min(Duration::from_millis(left_ms))).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_time_without_a_call_is_named() {
        const MINUTE: u64 = 60_000;
        const START: u64 = 1_798_761_600_000;
        let hourly = Calendar::new("@hourly", Zone::utc()).unwrap();

        for (minute, expected) in [(60, &[][..]), (110, &[]), (118, &[60]), (190, &[60, 120])] {
            let times = passed(&hourly, START..START + minute * MINUTE);
            assert_eq!(times.map(|it| (it - START) / MINUTE).collect::<Vec<_>>(), expected);
        }
    }
}
