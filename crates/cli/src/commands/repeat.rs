//! `roundelay lock --repeat`: stays, and calls its job at each time of the schedule.

use super::{
    front::{self, FORWARDED_SIGNALS, USER_SIGNALS, catch},
    job_call::{dropped, job_name, unknown_zone},
    reporter::Reporter,
};
use crate::{args::client::Lock, exit, failure::error_text, os, report::LockReport};
use anyhow::Context as _;
use futures_util::{FutureExt as _, StreamExt as _};
use roundelay::{calendar::Calendar, jobs::HISTORY_MAX};
use std::{
    ffi::OsString,
    iter,
    ops::Range,
    process::ExitCode,
    time::{Duration, UNIX_EPOCH},
};
use tokio::time::sleep;

/// The longest sleep. The clock may be set, or the machine suspended, meanwhile.
const POLL: Duration = Duration::from_secs(1);
/// The exit code for invalid usage.
const USAGE: u8 = 2;
const NO_TIME: &str = "the schedule has no further time";

pub(super) async fn run(args: Lock, line: &[OsString]) -> anyhow::Result<ExitCode> {
    let schedule = args.job.schedule.as_deref().unwrap_or_default();
    let calendar = Calendar::new(schedule, args.job.zone().map_err(unknown_zone)?)?;

    let stop_signals = FORWARDED_SIGNALS.into_iter().filter(|it| !USER_SIGNALS.contains(it));
    let mut stops = catch(&stop_signals.collect::<Vec<_>>())?;

    let mut first_line = line.to_vec();
    first_line.insert(2, "--catch-up".into());

    let mut called_ms = now_ms();
    let reporter = Reporter { format: args.format, is_terminal: false };
    reporter.announce(&LockReport::Repeating {
        lock: args.name.to_string(),
        job: job_name(&args),
        next_ms: calendar.next_after(called_ms).context(NO_TIME)?,
        timezone: calendar.zone().name().to_string(),
    });

    let mut ended = front::call(&args, &first_line).await?;
    if ended.code == USAGE && !ended.has_held {
        return Ok(USAGE.into());
    }

    loop {
        // The signal has gone to the command, which has ended by now.
        if stops.next().now_or_never().flatten().is_some() {
            return Ok(ended.code.into());
        }

        let previous_ms = called_ms;
        called_ms = tokio::select! {
            Some(signal) = stops.next() => exit::by_signal(signal),
            next_ms = next_time(&calendar, called_ms) => next_ms?,
        };
        report_passed(&calendar, previous_ms..called_ms, &args, reporter);

        match front::call(&args, line).await {
            Ok(called) => ended = called,
            // The machine may have room for a process again at the next time.
            Err(error) => reporter.error(&error_text(&error)),
        }
    }
}

/// Names the first times that have passed between two calls, during a long run or while the machine was suspended.
fn report_passed(calendar: &Calendar, calls: Range<u64>, args: &Lock, reporter: Reporter) {
    let latest_ms = calendar.latest(calls.end).unwrap_or(0);
    let times = iter::successors(calendar.next_after(calls.start), |it| calendar.next_after(*it));

    for scheduled_ms in times.take_while(|time_ms| *time_ms < latest_ms).take(HISTORY_MAX) {
        reporter.announce(&dropped(scheduled_ms, calendar.zone().name().as_str(), args));
    }
}

/// Waits for the first time of the schedule after a call, and returns the time on the clock.
async fn next_time(calendar: &Calendar, mut called_ms: u64) -> anyhow::Result<u64> {
    loop {
        // With `--close`, this process adopts the processes that a command leaves behind.
        os::reap_children();

        // The clock may have been set back.
        let now_ms = now_ms();
        called_ms = called_ms.min(now_ms);

        let next_ms = calendar.next_after(called_ms).context(NO_TIME)?;
        match next_ms.saturating_sub(now_ms) {
            0 => return Ok(now_ms),
            left_ms => sleep(POLL.min(Duration::from_millis(left_ms))).await,
        }
    }
}

fn now_ms() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}
