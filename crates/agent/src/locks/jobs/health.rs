//! When a job runs next, when it is overdue, and what is wrong with it.

use super::{format_time, jobs_command, timing_of};
use roundelay::{
    calendar::Calendar,
    jobs::{Attempt, Job, Schedule, Timing},
};
use roundelay_client::api::v1::JobFinding;
use std::collections::BTreeSet;

/// A time of a schedule is overdue after this, or when the following time has come.
const DELAY_MAX_MS: u64 = 3_600_000;
/// Machines disagree if so many runs in a row go from one schedule to another and back.
const COMPARED_RUNS: usize = 4;

/// A job at one moment.
pub(super) struct Health<'a> {
    job: &'a Job,
    calendar: Option<Calendar>,
    /// Whether its last run still holds the lock.
    is_running: bool,
    now_ms: u64,
}

impl<'a> Health<'a> {
    pub(super) fn new(job: &'a Job, is_running: bool, now_ms: u64) -> Self {
        let calendar = schedule_of(job).and_then(|schedule| Calendar::of(schedule).ok());
        Self { job, calendar, is_running, now_ms }
    }

    /// Returns the next time of the schedule, or the end of the period.
    pub(super) fn next_ms(&self) -> Option<u64> {
        match &self.calendar {
            Some(calendar) => {
                let done_ms = self.job.success().map_or(0, Attempt::slot_ms);
                let next_ms = calendar.next_after(self.now_ms)?;
                // An early call may have run that time already.
                if done_ms == next_ms { calendar.next_after(next_ms) } else { Some(next_ms) }
            }
            None => next_due_ms(self.job.success()?),
        }
    }

    /// Returns when the job counts as overdue, unless it succeeds before.
    pub(super) fn overdue_ms(&self) -> Option<u64> {
        if self.job.paused().is_some() {
            return None;
        }

        let Some(calendar) = &self.calendar else {
            let period_ms = self.job.in_turn().next_back()?.run.call.period_ms;
            return Some(self.settled_ms()?.saturating_add(period_ms.saturating_mul(2)));
        };
        let missed_ms = calendar.next_after(self.settled_ms()?)?;
        Some(calendar.next_after(missed_ms)?.min(missed_ms + DELAY_MAX_MS))
    }

    pub(super) fn findings(&self) -> Vec<JobFinding> {
        let problems = [self.failure().or_else(|| self.delay()), self.disagreement()];
        let warnings = [self.leftover(), self.pause()];

        let problems =
            problems.into_iter().flatten().map(|text| JobFinding { text, warning: false });
        let warnings =
            warnings.into_iter().flatten().map(|text| JobFinding { text, warning: true });
        problems.chain(warnings).collect()
    }

    /// Returns the time up to which nothing is missing. A success out of turn and a resumption count, too.
    fn settled_ms(&self) -> Option<u64> {
        let job = self.job;
        let first = job.announcement.as_ref().map(|announcement| announcement.after_ms);
        let first = first.or_else(|| Some(job.in_turn().next()?.slot_ms().saturating_sub(1)));

        let times = [
            job.success().map(Attempt::slot_ms).or(first),
            job.attempts.iter().rfind(|it| it.has_succeeded()).map(Attempt::slot_ms),
            job.last().filter(|_| self.is_running).map(Attempt::slot_ms),
            job.pause.as_ref().map(|resumed| resumed.time_ms),
        ];
        times.into_iter().flatten().max()
    }

    /// Reports the runs that have failed since the last success, unless another one is under way.
    fn failure(&self) -> Option<String> {
        if self.is_running || self.job.paused().is_some() {
            return None;
        }

        let failed = self.job.history().iter().rev().take_while(|attempt| !attempt.has_succeeded());
        let failed: Vec<&Attempt> = failed.filter(|attempt| !attempt.is_out_of_turn).collect();
        let last = failed.first()?;

        let machine = &last.run.call.machine;
        let end = match last.run.outcome {
            Some(outcome) => format!("failed with exit code {}", outcome.exit_code),
            None if last.is_broken => "was stopped with `unlock --break`".into(),
            None => "did not report back".into(),
        };
        let machines: BTreeSet<_> =
            failed.iter().map(|attempt| &attempt.run.call.machine).collect();
        let others = match machines.len() {
            1 => String::new(),
            count => format!("; it has failed on {count} machines since its last success"),
        };

        let time = self.time(last.slot_ms());
        Some(format!(
            "the run for {time} on {machine} {end}{others}. Repair the command, and run it again with --now"
        ))
    }

    fn delay(&self) -> Option<String> {
        self.overdue_ms().filter(|overdue_ms| *overdue_ms < self.now_ms)?;

        let settled_ms = self.settled_ms()?;
        let missed = match self.calendar.as_ref().and_then(|it| it.next_after(settled_ms)) {
            Some(missed_ms) => format!("no run for {}", self.time(missed_ms)),
            None => format!("no success since {}", self.time(settled_ms)),
        };
        let remedy = if self.is_running {
            "An earlier run still holds the lock; `roundelay unlock --break` stops it, and --time-limit prevents that".into()
        } else {
            format!(
                "Check that some machine calls it, or retire it with {}",
                self.command("--forget")
            )
        };
        Some(format!("overdue: {missed}. {remedy}"))
    }

    fn disagreement(&self) -> Option<String> {
        let recent = self.job.in_turn().rev().take(COMPARED_RUNS);
        let recent: Vec<&Attempt> = recent.collect();
        let (last, earlier) = recent.split_first()?;

        let is_alike = |other: &&&Attempt| match (last.schedule(), other.schedule()) {
            (Some(one), Some(other)) => agree(one, other, self.now_ms),
            (one, other) => one == other,
        };
        let mut earlier = earlier.iter().skip_while(is_alike);
        let other = earlier.next()?;
        earlier.find(is_alike)?;

        Some(format!(
            "machines disagree, so it runs too often: {} uses {}, and {} uses {}. Give all the same --schedule and --timezone",
            last.run.call.machine,
            timing_of(last),
            other.run.call.machine,
            timing_of(other)
        ))
    }

    fn leftover(&self) -> Option<String> {
        leftover(self.job).filter(|_| self.is_running)
    }

    fn pause(&self) -> Option<String> {
        let pause = self.job.paused()?;
        let time = self.time(pause.time_ms);
        Some(format!(
            "paused on {} at {time}; {} ends that",
            pause.machine,
            self.command("--resume")
        ))
    }

    fn time(&self, time_ms: u64) -> String {
        format_time(time_ms, schedule_of(self.job))
    }

    fn command(&self, flag: &str) -> String {
        jobs_command(self.job.name.as_str(), flag)
    }
}

/// Returns the schedule of the last call that was not out of turn.
pub(super) fn schedule_of(job: &Job) -> Option<&Schedule> {
    match job.in_turn().next_back() {
        Some(last) => last.schedule(),
        None => job.announcement.as_ref().map(|announcement| &announcement.schedule),
    }
}

/// Returns when a job is due again, if this run is a success that counts.
pub(super) fn next_due_ms(attempt: &Attempt) -> Option<u64> {
    if !attempt.has_succeeded() || attempt.is_out_of_turn {
        return None;
    }

    let call = &attempt.run.call;
    let Some(slot) = &attempt.slot else { return Some(call.next_due_ms()) };
    let allowance_ms =
        if slot.schedule.is_some() { 0 } else { Timing::allowance_ms(call.period_ms) };
    Some(slot.time_ms.saturating_add(call.period_ms - allowance_ms))
}

/// Names the process that keeps the lock of an unfinished run, and the remedy.
pub(super) fn leftover(job: &Job) -> Option<String> {
    let last = job.last().filter(|last| last.run.outcome.is_none())?;
    Some(format!(
        "its command on {} has ended, but {} still holds the lock. End that process, and add --close to the job",
        last.run.call.machine,
        last.leftover.as_ref()?
    ))
}

/// Returns whether two schedules mean the same.
pub(super) fn agree(one: &Schedule, other: &Schedule, now_ms: u64) -> bool {
    let calendars = || Calendar::of(one).ok().zip(Calendar::of(other).ok());
    one == other || calendars().is_some_and(|(one, other)| one.agrees_with(&other, now_ms))
}
