//! Decides which lines are offered and called. This has no I/O, and gets the time from its caller.

use super::{
    crontab::Entry,
    table::{Job, Remark},
};
use crate::{
    commands::times::{POLL, Times},
    report::LockReport,
};
use roundelay::LockName;
use roundelay_client::api::v1::{self, job::Origin};
use roundelay_program::output::Printable as _;
use std::{collections::BTreeMap, mem, time::Duration};

/// The interval between reads of the rules of the time zones. Each one parses all schedules again.
const ZONES_INTERVAL_MS: u64 = 3_600_000;

/// The lines that are in force, in the order of the file.
#[derive(Default)]
pub(super) struct Lines {
    all: Vec<Line>,
    zones_read_ms: u64,
}

struct Line {
    entry: Entry,
    times: Times,
    stage: Stage,
    /// When the line got its schedule. A new job counts its times from then on.
    read_ms: u64,
    /// Whether a time has come while the last call had not ended.
    was_busy: bool,
    /// The reason why the group has refused the last offer, or nothing.
    refusal: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The group has not recorded the schedule yet. A call could have the wrong zone, and would wait for the agent anyway.
    New,
    /// The latest time may still need a run.
    Behind,
    /// The line waits for its next time.
    Current,
}

/// A call that is due.
pub(super) struct Call<'a> {
    pub(super) job: &'a Job,
    pub(super) zone: &'a str,
    pub(super) origin: Origin,
    pub(super) catches_up: bool,
    /// Earlier times that have had no call.
    passed: Vec<u64>,
    /// The reason for that.
    cause: &'static str,
}

/// The changes in the answers of the group.
#[derive(Default)]
pub(super) struct News {
    pub(super) warnings: Vec<Remark>,
    /// The lines that are no longer refused.
    pub(super) accepted: Vec<Remark>,
}

impl Lines {
    /// Puts a new version of the file in force, and returns the jobs that it lacks.
    pub(super) fn replace(&mut self, entries: Vec<Entry>, now_ms: u64) -> Vec<LockName> {
        let mut former: BTreeMap<LockName, Line> =
            self.all.drain(..).map(|line| (line.entry.job.name.clone(), line)).collect();

        for entry in entries {
            let has_same_times = |line: &Line| {
                line.entry.calendar.schedule() == entry.calendar.schedule()
                    && line.entry.origin == entry.origin
            };
            let kept = former.remove(&entry.job.name).filter(has_same_times);

            self.all.push(match kept {
                Some(line) => Line { entry, ..line },
                None => Line::new(entry, now_ms),
            });
        }
        former.into_keys().collect()
    }

    pub(super) fn offers(&self) -> Vec<v1::OfferedJob> {
        self.all.iter().map(Line::offer).collect()
    }

    /// Takes the results for [`Self::offers`].
    pub(super) fn accept(&mut self, results: Vec<v1::OfferResult>, now_ms: u64) -> News {
        let rereads_zones = now_ms.abs_diff(self.zones_read_ms) >= ZONES_INTERVAL_MS;
        if rereads_zones {
            self.zones_read_ms = now_ms;
        }

        let mut news = News::default();
        for (line, result) in self.all.iter_mut().zip(results) {
            if rereads_zones {
                line.times.reread_zone();
            }
            line.accept(result, now_ms, &mut news);
        }
        news
    }

    /// Returns the calls to make now, and how long to sleep after that. A line has only one call at a time.
    pub(super) fn take_due(
        &mut self,
        now_ms: u64,
        has_call: impl Fn(&LockName) -> bool,
    ) -> (Vec<Call<'_>>, Duration) {
        let mut due = Vec::new();
        let mut shortest = POLL;

        for line in &mut self.all {
            let pause = match line.stage {
                Stage::New => POLL,
                Stage::Behind => Duration::ZERO,
                Stage::Current => line.times.pause(now_ms).unwrap_or(POLL),
            };

            if !pause.is_zero() {
                shortest = shortest.min(pause);
            } else if has_call(&line.entry.job.name) {
                line.was_busy = true;
            } else {
                due.push(line.call(now_ms));
            }
        }
        (due, shortest)
    }
}

impl Line {
    fn new(entry: Entry, now_ms: u64) -> Self {
        let times = Times::new(entry.calendar.clone(), now_ms);
        Self {
            entry,
            times,
            stage: Stage::New,
            read_ms: now_ms,
            was_busy: false,
            refusal: String::new(),
        }
    }

    /// The options of the line are left out, because only its calls need them.
    fn offer(&self) -> v1::OfferedJob {
        let Entry { job, calendar, origin, .. } = &self.entry;
        let is_new = self.stage == Stage::New;
        let offered = v1::Job {
            name: job.name.to_string(),
            schedule: calendar.schedule().expression.to_string(),
            timezone: calendar.zone().name().to_string(),
            timezone_origin: (*origin).into(),
            catch_up: is_new,
            called_ms: is_new.then_some(self.read_ms),
            ..v1::Job::default()
        };
        v1::OfferedJob { lock: job.lock.to_string(), job: Some(offered) }
    }

    /// A line that is refused still makes its calls, so that it runs as soon as the cause is gone.
    fn accept(&mut self, result: v1::OfferResult, now_ms: u64, news: &mut News) {
        let v1::OfferResult { timezone, is_due, refusal, warning } = result;
        if self.entry.origin.yields_to_job() && !timezone.is_empty() {
            self.times.follow(&timezone);
        }

        // A time may have come since the line was read.
        let is_late = self.stage == Stage::New && self.times.pause(now_ms) == Some(Duration::ZERO);
        if is_due || is_late {
            self.stage = Stage::Behind;
        } else if self.stage == Stage::New {
            self.stage = Stage::Current;
        }

        let number = self.entry.number;
        if !warning.is_empty() {
            news.warnings.push(Remark::at(number, warning));
        }
        if refusal == self.refusal {
            return;
        }

        let name = &self.entry.job.name;
        if refusal.is_empty() {
            news.accepted.push(Remark::at(number, format!("the group now accepts the job {name}")));
        } else {
            news.warnings.push(Remark::at(number, format!("the job {name} cannot run: {refusal}")));
        }
        self.refusal = refusal;
    }

    fn call(&mut self, now_ms: u64) -> Call<'_> {
        let catches_up = self.stage == Stage::Behind;
        self.stage = Stage::Current;

        let cause = if mem::take(&mut self.was_busy) {
            "it was still running the job, or waiting to run it"
        } else if catches_up {
            "it was waiting for its agent or its group"
        } else {
            "it was suspended or overloaded, or its clock was set"
        };

        let passed = if catches_up { self.times.catch_up(now_ms) } else { self.times.call(now_ms) };
        let zone = self.times.zone().name().as_str();
        Call { job: &self.entry.job, zone, origin: self.entry.origin, catches_up, passed, cause }
    }
}

impl Call<'_> {
    /// Names the times that this call leaves out. Like the messages of a caller, each begins with its job.
    pub(super) fn dropped(&self) -> Vec<String> {
        let report = |time_ms: &u64| LockReport::Dropped {
            lock: self.job.lock.to_string(),
            job: self.job.name.to_string(),
            scheduled_ms: *time_ms,
            timezone: self.zone.into(),
        };
        let explain = |report: LockReport| {
            format!("{}: {}, because {}", self.job.name, report.describe(), self.cause)
        };
        self.passed.iter().map(report).map(explain).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::cron::table::Variables;
    use roundelay::calendar::Zone;

    const HOUR: u64 = 3_600_000;
    /// A midnight in UTC.
    const START: u64 = 1_798_761_600_000;

    fn entry(schedule: &str, command: &str) -> Entry {
        let job = Job {
            name: LockName::default_lock(),
            lock: LockName::default_lock(),
            schedule: schedule.into(),
            timezone: None,
            options: Vec::new(),
            command: command.into(),
            input: String::new(),
            variables: Variables::default(),
        };
        Entry::new(7, job, &Ok((Zone::utc(), Origin::Machine))).unwrap()
    }

    /// One hourly line, whose first offer has had this result.
    fn accepted(result: v1::OfferResult) -> Lines {
        let mut lines = Lines::default();
        lines.replace(vec![entry("@hourly", "old")], START);
        lines.accept(vec![result], START);
        lines
    }

    /// Returns the command that is called at this time, and whether the call catches up.
    fn called(lines: &mut Lines, now_ms: u64) -> Option<(String, bool)> {
        let call = lines.take_due(now_ms, |_| false).0.pop()?;
        Some((call.job.command.clone(), call.catches_up))
    }

    fn announces(lines: &Lines) -> bool {
        lines.offers()[0].job.as_ref().unwrap().catch_up
    }

    #[test]
    fn line_waits_for_the_group_and_then_catches_up() {
        let mut lines = Lines::default();
        lines.replace(vec![entry("@hourly", "old")], START);
        assert!(announces(&lines));
        assert_eq!(called(&mut lines, START + 2 * HOUR), None);

        lines.accept(vec![v1::OfferResult::default()], START + 2 * HOUR);
        assert!(!announces(&lines));
        assert_eq!(called(&mut lines, START + 2 * HOUR), Some(("old".into(), true)));
        assert_eq!(called(&mut lines, START + 2 * HOUR + 1), None);
    }

    #[test]
    fn only_a_missed_time_is_called_at_the_start() {
        for is_due in [false, true] {
            let mut lines = accepted(v1::OfferResult { is_due, ..<_>::default() });
            assert_eq!(called(&mut lines, START + 1).is_some(), is_due);
            assert_eq!(called(&mut lines, START + HOUR), Some(("old".into(), false)));
        }
    }

    #[test]
    fn busy_line_is_called_when_its_call_has_ended() {
        let mut lines = accepted(v1::OfferResult::default());
        let (due, pause) = lines.take_due(START + 3 * HOUR, |_| true);
        assert!(due.is_empty() && pause == POLL);

        let (due, _) = lines.take_due(START + 3 * HOUR, |_| false);
        assert_eq!(due[0].passed, [START + HOUR, START + 2 * HOUR]);

        let text = &due[0].dropped()[0];
        assert!(text.starts_with("default: dropped ") && text.contains("still running"), "{text}");
    }

    #[test]
    fn new_line_counts_its_times_from_when_it_was_read() {
        let called_ms = |lines: &Lines| lines.offers()[0].job.as_ref().unwrap().called_ms;
        let mut lines = Lines::default();
        lines.replace(vec![entry("@hourly", "old")], START);
        lines.replace(vec![entry("@hourly", "new")], START + HOUR);
        assert_eq!(called_ms(&lines), Some(START));

        let now_ms = START + 3 * HOUR - 1;
        lines.accept(vec![v1::OfferResult::default()], now_ms);
        assert_eq!(called_ms(&lines), None);
        assert_eq!(lines.take_due(now_ms, |_| false).0[0].passed, [START + HOUR]);
    }

    #[test]
    fn only_a_new_schedule_is_announced_again() {
        let mut lines = accepted(v1::OfferResult::default());

        assert!(lines.replace(vec![entry("@hourly", "new")], START + HOUR).is_empty());
        assert!(!announces(&lines));
        assert_eq!(called(&mut lines, START + HOUR), Some(("new".into(), false)));

        lines.replace(vec![entry("@daily", "new")], START + HOUR);
        assert!(announces(&lines));
        assert_eq!(lines.replace(Vec::new(), START + HOUR), [LockName::default_lock()]);
    }

    #[test]
    fn line_follows_the_zone_of_its_job() {
        let timezone = "Asia/Kolkata".into();
        let mut lines = accepted(v1::OfferResult { timezone, ..<_>::default() });

        let (due, _) = lines.take_due(START + HOUR / 2, |_| false);
        assert_eq!(due[0].zone, "Asia/Kolkata");
    }

    #[test]
    fn refusal_and_its_end_are_named_once() {
        let mut lines = accepted(v1::OfferResult::default());
        let refused = || vec![v1::OfferResult { refusal: "no room".into(), ..<_>::default() }];

        let expected = Remark::at(7, "the job default cannot run: no room");
        assert_eq!(lines.accept(refused(), START).warnings, [expected]);
        assert!(lines.accept(refused(), START).warnings.is_empty());

        let granted = || vec![v1::OfferResult::default()];
        let expected = Remark::at(7, "the group now accepts the job default");
        assert_eq!(lines.accept(granted(), START).accepted, [expected]);
        assert!(lines.accept(granted(), START).accepted.is_empty());
    }
}
