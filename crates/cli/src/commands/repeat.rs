//! `roundelay lock --repeat`: stays, and calls its job at each time of the schedule.

use super::{
    front::{self, FORWARDED_SIGNALS, USER_SIGNALS},
    job_call::{dropped, job_name, recorded_zone},
    program::{is_program, shell_hint},
    reporter::Reporter,
    times::Times,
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
    calendar::{Calendar, Zone},
    host::clock::wall_ms,
};
use rustix::process::Signal;
use std::{ffi::OsString, path::Path, process::ExitCode};
use tokio::time::sleep;

/// The exit code for invalid usage.
const USAGE: u8 = 2;
const NO_TIME: &str = "the schedule has no further time";

pub(super) async fn run(args: Lock, line: &[OsString]) -> anyhow::Result<ExitCode> {
    let (own_zone, origin) = args.job.zone()?;
    let schedule = args.job.schedule.as_deref().unwrap_or_default();
    let mut times = Times::new(Calendar::new(schedule, own_zone.clone())?, wall_ms());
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
        unless_stopped(&mut stops, follow_zone(&mut times, &args)).await;
    }
    times.restart(wall_ms());
    reporter.announce(&repeating(&times, &args)?);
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
        if follows_job && unless_stopped(&mut stops, follow_zone(&mut times, &args)).await {
            reporter.announce(&repeating(&times, &args)?);
        }

        let now_ms = unless_stopped(&mut stops, next_time(&mut times)).await?;
        for time_ms in times.call(now_ms) {
            reporter.announce(&dropped(time_ms, times.zone().name().as_str(), &args));
        }

        match front::call(&args, &line_in(times.zone())).await {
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
async fn follow_zone(times: &mut Times, args: &Lock) -> bool {
    recorded_zone(args).await.is_some_and(|zone| times.follow(zone.name().as_str()))
}

fn repeating(times: &Times, args: &Lock) -> anyhow::Result<LockReport> {
    Ok(LockReport::Repeating {
        lock: args.name.to_string(),
        job: job_name(args),
        next_ms: times.next_ms().context(NO_TIME)?,
        timezone: times.zone().name().to_string(),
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

/// Waits for the first time of the schedule after a call, and returns the time on the clock.
async fn next_time(times: &mut Times) -> anyhow::Result<u64> {
    loop {
        // With `--close`, this process adopts the processes that a command leaves behind.
        os::reap_children();
        times.reread_zone();

        let now_ms = wall_ms();
        let pause = times.pause(now_ms).context(NO_TIME)?;
        if pause.is_zero() {
            return Ok(now_ms);
        }
        sleep(pause).await;
    }
}
