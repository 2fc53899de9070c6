//! When a job runs next, when it is overdue, and what is wrong with it.

use super::{format_time, jobs_command, started_runs, timing_of};
use roundelay::{
    calendar::Calendar,
    jobs::{Attempt, Cause, Definition, Job, Schedule, Timing},
};
use roundelay_client::{
    api::v1::{JobFinding, job_info::Due},
    description::{Description, observed},
};
use roundelay_program::output::{first_names, shell_word};
use std::collections::BTreeSet;

/// A time of a schedule is overdue after this, or when the following time has come.
const DELAY_MAX_MS: u64 = 3_600_000;
/// Machines disagree if so many runs in a row go from one schedule to another and back.
const COMPARED_RUNS: usize = 4;

const MAKE_UP: &str = "To make up for it, add --now to its `roundelay lock` command";

/// A job at one moment.
pub(super) struct Health<'a> {
    job: &'a Job,
    pub(super) definition: Option<Definition>,
    calendar: Option<Calendar>,
    /// Whether its last run still holds the lock.
    is_running: bool,
    now_ms: u64,
}

impl<'a> Health<'a> {
    pub(super) fn new(job: &'a Job, is_running: bool, now_ms: u64) -> Self {
        let definition = job.definition();
        let calendar = definition.as_ref().and_then(|it| Calendar::of(it.schedule.as_ref()?).ok());
        Self { job, definition, calendar, is_running, now_ms }
    }

    pub(super) fn schedule(&self) -> Option<&Schedule> {
        self.definition.as_ref()?.schedule.as_ref()
    }

    /// Returns the period, or the distance from the last time that was called to the next one.
    pub(super) fn period_ms(&self) -> Option<u64> {
        let definition = self.definition.as_ref()?;
        let last = self.job.in_turn().next_back().filter(|last| definition.describes(last));
        Some(last.map_or(definition.period_ms, |last| last.run.call.period_ms))
    }

    /// Returns the first time that is not settled, or the end of the period.
    pub(super) fn due_ms(&self) -> Option<u64> {
        if let Some(calendar) = &self.calendar {
            return calendar.next_after(self.settled_ms()?);
        }

        let definition = self.definition.as_ref()?;
        let pause_ms = definition.period_ms - Timing::allowance_ms(definition.period_ms);
        let after = |slot_ms: u64| slot_ms.saturating_add(pause_ms);

        let in_turn = self.job.success().and_then(|success| {
            if definition.describes(success) {
                next_due_ms(success)
            } else {
                Some(after(success.slot_ms()))
            }
        });
        in_turn.max(self.job.made_up_ms(definition.period_ms).map(after))
    }

    /// Returns the next time of the schedule, or the end of the period.
    pub(super) fn next_ms(&self) -> Option<u64> {
        match &self.calendar {
            _ if self.job.retired_ms().is_some() => None,
            Some(calendar) => {
                let done_ms = self.job.success().map_or(0, Attempt::slot_ms);
                let next_ms = calendar.next_after(self.now_ms)?;
                // An early call may have run that time already.
                if done_ms == next_ms { calendar.next_after(next_ms) } else { Some(next_ms) }
            }
            None => self.due_ms(),
        }
    }

    /// Returns when the job counts as overdue, unless it succeeds before.
    pub(super) fn overdue_ms(&self) -> Option<u64> {
        if self.job.paused().is_some() || self.job.retired_ms().is_some() {
            return None;
        }

        let Some(calendar) = &self.calendar else {
            let period_ms = self.period_ms()?;
            return Some(self.settled_ms()?.saturating_add(period_ms.saturating_mul(2)));
        };

        // A run that is under way gets one more time. Repetitions that keep failing get no further ones.
        let mut missed_ms = self.due_ms()?;
        if self.is_running {
            missed_ms = calendar.next_after(missed_ms)?;
        }
        Some(calendar.next_after(missed_ms)?.min(missed_ms + DELAY_MAX_MS))
    }

    pub(super) fn due(&self) -> Due {
        // The next period begins only if the run that is under way succeeds.
        let has_period = !self.is_running && self.period_ms().is_some_and(|ms| ms > 0);

        if self.job.retired_ms().is_some() {
            Due::Retired
        } else if self.job.paused().is_some() {
            Due::Paused
        } else if self.is_overdue() {
            Due::Overdue
        } else if self.schedule().is_some() || has_period {
            Due::Next
        } else {
            Due::Unspecified
        }
    }

    pub(super) fn findings(&self) -> Vec<JobFinding> {
        let overdue = |it: Description| JobFinding { overdue: true, ..it.into() };
        let warning = |it: Description| JobFinding { warning: true, ..it.into() };

        if let Some(retirement) = self.retirement() {
            return vec![warning(retirement)];
        }

        let findings = [
            self.failure().map(JobFinding::from).or_else(|| self.delay().map(overdue)),
            self.disagreement().map(JobFinding::from),
            self.leftover().map(warning),
            self.pause().map(warning),
        ];
        findings.into_iter().flatten().collect()
    }

    fn is_overdue(&self) -> bool {
        self.overdue_ms().is_some_and(|overdue_ms| overdue_ms < self.now_ms)
    }

    fn settled_ms(&self) -> Option<u64> {
        self.job.settled_ms(self.now_ms)
    }

    /// Reports the runs that have failed since the job was last settled. A single one may still be made up for.
    fn failure(&self) -> Option<Description> {
        let ended = started_runs(self.job).rev().skip(self.is_running.into());
        let failed = ended.take_while(|attempt| !attempt.has_succeeded());
        let settled_ms = self.settled_ms();
        let is_open = |it: &Attempt| settled_ms < Some(it.slot_ms().max(it.run.call.time_ms));
        let failed: Vec<&Attempt> = failed.filter(|it| !it.is_out_of_turn && is_open(it)).collect();
        if self.job.paused().is_some() || self.is_running && failed.len() < 2 {
            return None;
        }

        let last = failed.first()?;

        let machine = &last.run.call.machine;
        let end = match last.run.outcome {
            Some(outcome) => format!("failed with exit code {}", outcome.exit_code),
            None if last.is_broken => "was stopped with `unlock --break`".into(),
            None => "did not report back".into(),
        };

        // The time of the run would push its result off the headline.
        let time = self.time(last.slot_ms());
        let mut failure = observed(format!("the run for {time} on {machine} {end}"))
            .with_headline(format!("the run on {machine} {end}"));

        let machines: BTreeSet<_> =
            failed.iter().map(|attempt| &attempt.run.call.machine).collect();
        if let count @ 2.. = machines.len() {
            failure = failure
                .with_detail(&format!("it has failed on {count} machines since its last success"));
        }
        Some(failure.with_remedy(self.make_up()))
    }

    fn delay(&self) -> Option<Description> {
        if !self.is_overdue() {
            return None;
        }

        let settled_ms = self.settled_ms()?;
        let missed = match self.calendar.as_ref().and_then(|it| it.next_after(settled_ms)) {
            Some(missed_ms) if self.is_running => {
                format!("no success for {}", self.time(missed_ms))
            }
            Some(missed_ms) => format!("no run for {}", self.time(missed_ms)),
            None => format!("no success since {}", self.time(settled_ms)),
        };
        let remedy = if self.is_running {
            format!(
                "A run is under way. If it hangs, stop it with {}, and add --time-limit",
                self.break_command()
            )
        } else if let Some(gap) = self.job.gaps.last().filter(|gap| gap.until_ms > settled_ms) {
            let cause = match gap.cause {
                Cause::Late => "was later than its --max-delay",
                _ => "did not get the lock",
            };
            format!("A caller {cause}. {}", self.make_up())
        } else if let Some(machines) = self.offering_machines() {
            format!(
                "A crontab on {machines} has its line, and the log of `roundelay cron` there says why it has not \
                 run. If that crontab no longer exists, retire the job with {}",
                self.command("--forget")
            )
        } else {
            format!(
                "The output of its callers may say why. If it has none any longer, retire it with {}",
                self.command("--forget")
            )
        };
        Some(observed(format!("overdue: {missed}")).with_remedy(remedy))
    }

    /// Says how to run the job by hand. A line of a crontab has no `roundelay lock` command yet.
    fn make_up(&self) -> String {
        if self.job.active_offers().next().is_none() {
            return MAKE_UP.into();
        }

        let lock = shell_word(self.job.lock().as_str());
        let name = shell_word(self.job.name.as_str());
        let job = if name == lock { String::new() } else { format!(" --job {name}") };
        format!("To make up for it, run `roundelay lock {lock}{job} --now -- COMMAND`")
    }

    fn offering_machines(&self) -> Option<String> {
        let machines: BTreeSet<&str> =
            self.job.active_offers().map(|offer| offer.machine.as_str()).collect();
        (!machines.is_empty()).then(|| first_names(&Vec::from_iter(machines)))
    }

    fn retirement(&self) -> Option<Description> {
        let time = self.time(self.job.retired_ms()?);
        let hint = format!("{} removes its history", self.command("--forget"));
        Some(
            observed(format!("retired at {time}, because no crontab has its line")).with_hint(hint),
        )
    }

    fn disagreement(&self) -> Option<Description> {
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

        let observation = format!(
            "machines disagree, so it runs too often: {} uses {}, and {} uses {}",
            last.run.call.machine,
            timing_of(last),
            other.run.call.machine,
            timing_of(other)
        );
        Some(
            observed(observation)
                .with_remedy("Give all machines the same --schedule and --timezone"),
        )
    }

    fn leftover(&self) -> Option<Description> {
        leftover(self.job).filter(|_| self.is_running)
    }

    fn pause(&self) -> Option<Description> {
        let pause = self.job.paused()?;
        let time = self.time(pause.time_ms);
        let hint = format!("{} ends that", self.command("--resume"));
        Some(observed(format!("paused on {} at {time}", pause.machine)).with_hint(hint))
    }

    fn time(&self, time_ms: u64) -> String {
        format_time(time_ms, self.schedule())
    }

    fn break_command(&self) -> String {
        let lock = self.job.lock().as_str();
        let separator = if lock.starts_with('-') { "-- " } else { "" };
        format!("`roundelay unlock --break {separator}{}`", shell_word(lock))
    }

    fn command(&self, flag: &str) -> String {
        jobs_command(self.job.name.as_str(), flag)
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
pub(super) fn leftover(job: &Job) -> Option<Description> {
    let last = job.last().filter(|last| last.run.outcome.is_none())?;
    let machine = &last.run.call.machine;
    let process = last.leftover.as_ref()?;

    let observation =
        format!("its command on {machine} has ended, but {process} still holds the lock");
    Some(observed(observation).with_remedy("End that process, and add --close to the job"))
}

/// Returns whether two schedules mean the same.
pub(super) fn agree(one: &Schedule, other: &Schedule, now_ms: u64) -> bool {
    let calendars = || Calendar::of(one).ok().zip(Calendar::of(other).ok());
    one == other || calendars().is_some_and(|(one, other)| one.agrees_with(&other, now_ms))
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use roundelay::{
        LockName, Name,
        jobs::{Call, Offer, Outcome, Run, Slot},
    };

    pub(crate) const HOUR: u64 = 3_600_000;
    /// Friday, 1 January 2027, 00:00 UTC.
    pub(crate) const FRIDAY: u64 = 1_798_761_600_000;

    /// A job with runs for these hours after [`FRIDAY`], and their exit codes.
    pub(crate) fn job(expression: &str, runs: &[(u64, Option<u32>)]) -> Job {
        let schedule = Schedule::new(expression.parse().unwrap(), "UTC".parse().unwrap());
        let attempt = |(number, &(hour, exit_code)): (u64, &(u64, Option<u32>))| {
            let time_ms = FRIDAY + hour * HOUR;
            let call = Call { machine: Name::new("web1").unwrap(), time_ms, period_ms: HOUR };
            let outcome = exit_code.map(|exit_code| Outcome { duration_ms: 1, exit_code });

            let mut attempt = Attempt::new(Run { number, fence: number, call, outcome });
            attempt.slot = Some(Slot::new(time_ms, 1, Some(schedule.clone())));
            attempt
        };

        let mut job = Job::new(LockName::default_lock());
        job.attempts = (1..).zip(runs).map(attempt).collect();
        job
    }

    fn findings(job: &Job, is_running: bool, hour: u64) -> String {
        let findings = Health::new(job, is_running, FRIDAY + hour * HOUR + 1).findings();
        findings.into_iter().map(|finding| finding.text).collect()
    }

    #[test]
    fn job_for_weekdays_is_overdue_only_on_monday() {
        let job = job("0 2 * * 1-5", &[(2, Some(0))]);

        assert_eq!(findings(&job, false, 3 * 24 + 2), "");
        assert!(
            findings(&job, false, 3 * 24 + 3)
                .starts_with("overdue: no run for Mon 2027-01-04 02:00")
        );
    }

    #[test]
    fn long_run_has_until_the_next_time() {
        let job = job("@daily", &[(0, Some(0)), (24, None)]);

        assert_eq!(findings(&job, true, 48), "");
        assert!(
            findings(&job, true, 49).contains("stop it with `roundelay unlock --break default`")
        );
        assert!(findings(&job, false, 24).contains("did not report back"));
    }

    #[test]
    fn repetitions_hide_neither_failures_nor_the_delay() {
        let job = job("@hourly", &[(0, Some(0)), (8, Some(124)), (9, Some(124)), (9, None)]);

        assert!(findings(&job, true, 9).contains("exit code 124"));
        assert_eq!(
            Health::new(&job, true, FRIDAY + 9 * HOUR).overdue_ms(),
            Some(FRIDAY + 3 * HOUR)
        );
    }

    #[test]
    fn findings_have_their_parts_as_fields() {
        let first =
            |job, hour: u64| Health::new(&job, false, FRIDAY + hour * HOUR).findings().remove(0);

        let failed = first(job("@daily", &[(0, Some(0)), (24, Some(3))]), 25);
        assert_eq!(failed.headline, "the run on web1 failed with exit code 3");
        assert_eq!(failed.text, format!("{}. {MAKE_UP}", failed.observation));
        assert_eq!(failed.remedy, MAKE_UP);
        assert!(!failed.overdue);

        assert!(first(job("@daily", &[(0, Some(0))]), 30).overdue);
    }

    #[test]
    fn job_of_a_crontab_gets_a_whole_command() {
        let mut job = job("@daily", &[(0, Some(0)), (24, Some(3))]);
        job.offers.push(Offer::new(Name::new("web1").unwrap(), "/etc/jobs".parse().unwrap()));
        assert!(findings(&job, false, 25).ends_with("`roundelay lock default --now -- COMMAND`"));

        job.attempts[1].lock = LockName::new("repo");
        assert!(findings(&job, false, 25).contains("`roundelay lock repo --job default --now "));
    }

    #[test]
    fn change_ends_the_alerts_and_can_be_overdue_without_a_run() {
        let mut job = job("@hourly", &[(0, Some(1))]);
        let daily = Schedule::new("@daily".parse().unwrap(), "UTC".parse().unwrap());
        job.definitions.push(Definition::new(
            job.name.clone(),
            Some(daily),
            24 * HOUR,
            FRIDAY + 5 * HOUR,
        ));

        assert_eq!(findings(&job, false, 24), "");
        assert!(findings(&job, false, 25).starts_with("overdue: no run for Sat 2027-01-02 00:00"));
    }

    #[test]
    fn failed_job_also_becomes_overdue() {
        let job = job("@daily", &[(0, Some(0)), (24, Some(3))]);
        let due = |hour: u64| Health::new(&job, false, FRIDAY + hour * HOUR + 1).due();

        assert_eq!([due(24), due(25)], [Due::Next, Due::Overdue]);
    }

    #[test]
    fn wrong_clock_hides_no_delay() {
        let job = job("@daily", &[(0, Some(0)), (24_000, Some(0))]);
        assert!(findings(&job, false, 30).starts_with("overdue"));
    }
}
