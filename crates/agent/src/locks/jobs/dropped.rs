//! Finds the times of a schedule that had no run, and their reasons (J20).

use roundelay::{
    calendar::Calendar,
    jobs::{Attempt, Cause, Gap, HISTORY_MAX, Job},
};
use roundelay_client::api::v1::DroppedTimes;
use std::{collections::BTreeSet, ops::Range};

/// Returns the dropped times since the start of the history, oldest first.
pub(super) fn list(job: &Job, now_ms: u64) -> Vec<DroppedTimes> {
    let record = Record::of(job, now_ms);
    let mut definitions = job.definitions.clone();
    definitions.extend(job.definition());
    definitions.dedup();

    // A time before a full history may have had a run.
    let oldest = job.history().first().filter(|_| job.history().len() == HISTORY_MAX);
    let created_ms = definitions.iter().map(|it| it.from_ms).find(|from_ms| *from_ms <= now_ms);
    let mut start_ms = oldest.map(Attempt::slot_ms).max(created_ms).unwrap_or(0);

    let mut dropped = Vec::new();
    for (index, definition) in definitions.iter().enumerate() {
        let end_ms = definitions.get(index + 1).map_or(u64::MAX, |next| next.from_ms).min(now_ms);
        if let Some(Ok(calendar)) = definition.schedule.as_ref().map(Calendar::of) {
            dropped.extend(record.within(&calendar, start_ms.max(definition.from_ms)..end_ms));
        }
        start_ms = start_ms.max(end_ms);
    }
    dropped
}

/// The runs and gaps of a job.
struct Record<'a> {
    job: &'a Job,
    runs: BTreeSet<u64>,
    /// Includes a pause that has not ended.
    gaps: Vec<Gap>,
    now_ms: u64,
}

impl<'a> Record<'a> {
    fn of(job: &'a Job, now_ms: u64) -> Self {
        let pause = job.paused().map(|pause| Gap::new(0, pause.time_ms, now_ms, Cause::Paused));
        let gaps = job.gaps.iter().copied().chain(pause).collect();
        Self { job, runs: job.in_turn().map(Attempt::slot_ms).collect(), gaps, now_ms }
    }

    /// An outage can span millions of times. So this cuts the interval wherever the reason may change, and looks only at the
    /// ends of each part.
    fn within(&self, calendar: &Calendar, interval: Range<u64>) -> Vec<DroppedTimes> {
        let singles = self.runs.iter().copied().chain(calendar.latest(self.now_ms));
        let spans =
            singles.map(|it| (it, it)).chain(self.gaps.iter().map(|it| (it.from_ms, it.until_ms)));
        let cuts = spans.flat_map(|(from_ms, until_ms)| [from_ms, until_ms.saturating_add(1)]);
        let cuts: BTreeSet<u64> = cuts.filter(|cut| interval.contains(cut)).collect();

        let starts = [&interval.start].into_iter().chain(&cuts);
        let parts = starts.zip(cuts.iter().chain([&interval.end]));
        let mut dropped: Vec<_> =
            parts.filter_map(|(start, end)| self.part(calendar, *start..*end)).collect();

        dropped.dedup_by(|next, kept| {
            let continues = next.reason == kept.reason
                && calendar.next_after(kept.last_ms) == Some(next.first_ms);
            if continues {
                kept.last_ms = next.last_ms;
            }
            continues
        });
        dropped
    }

    fn part(&self, calendar: &Calendar, part: Range<u64>) -> Option<DroppedTimes> {
        let first_ms = calendar.next_after(part.start.saturating_sub(1))?;
        if !part.contains(&first_ms) || self.runs.contains(&first_ms) {
            return None;
        }

        let reason = match self.cause(calendar, first_ms)? {
            Cause::Late => "late",
            Cause::Busy => "busy",
            Cause::Paused => "paused",
            Cause::MadeUp => "made_up",
            Cause::Changed => "changed",
            _ => "missed",
        };
        Some(DroppedTimes {
            first_ms,
            last_ms: calendar.latest(part.end - 1)?,
            reason: reason.into(),
        })
    }

    /// Returns None for a time that may still get its run.
    fn cause(&self, calendar: &Calendar, time_ms: u64) -> Option<Cause> {
        let gap = self.gaps.iter().rfind(|gap| (gap.from_ms..=gap.until_ms).contains(&time_ms));
        let has_passed = calendar.next_after(time_ms)? <= self.now_ms;

        // A pause also settles the times before it, but is not their reason.
        let settled = self.job.settled_by(time_ms, self.now_ms);
        let settled =
            settled.map(|cause| if cause == Cause::Paused { Cause::Missed } else { cause });

        let known = gap.map(|gap| gap.cause).or(settled);
        known.or(has_passed.then_some(Cause::Missed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::locks::jobs::health::tests::{FRIDAY, HOUR, job};

    #[test]
    fn each_time_without_a_run_has_a_reason() {
        let at = |hour| FRIDAY + hour * HOUR;
        let mut job = job("@hourly", &[(0, Some(0)), (1, Some(1)), (9, Some(0))]);
        job.gaps = vec![
            Gap::new(0, at(2) - 1, at(4) + 1, Cause::Paused),
            Gap::new(1, at(7), at(7), Cause::Late),
            Gap::new(2, at(8), at(8), Cause::Late),
            Gap::new(3, at(9), at(9), Cause::Busy),
        ];

        let expected = [(2, 4, "paused"), (5, 6, "missed"), (7, 8, "late"), (10, 999, "missed")];
        let expected = expected.map(|(first, last, reason)| DroppedTimes {
            first_ms: at(first),
            last_ms: at(last),
            reason: reason.into(),
        });
        assert_eq!(list(&job, at(1000) + 1), expected);
    }
}
