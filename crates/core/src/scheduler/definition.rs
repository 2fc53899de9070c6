//! The definition of a job, and how calls change it (J17).

use super::{
    job::{Announcement, Attempt, DAY_MS, Job},
    request::{Request, Schedule, Timing},
    settled::{Cause, is_plausible},
};
use crate::{holds::Note, tokenring::LockName};

/// The number of definitions that a job remembers.
pub const DEFINITIONS_MAX: usize = 8;

/// The schedule or the period of a job. All times are in milliseconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Definition {
    /// Orders the definitions of a job.
    pub serial: u64,
    /// The number of the last run, pause or announcement before this definition.
    pub follows: u64,
    /// The lock of the job.
    pub lock: LockName,
    /// None for a job with a period.
    pub schedule: Option<Schedule>,
    /// The period, or the distance between two times of the schedule.
    pub period_ms: u64,
    /// The time of the call that has announced the definition.
    pub announced_ms: u64,
    /// The definition holds from this time.
    pub from_ms: u64,
    /// Times before this one are settled.
    pub owed_ms: u64,
}

/// A call that the group should know of, whether or not it gets its lock.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Notice {
    /// The call.
    pub request: Request,
    /// The lock of the job.
    pub lock: LockName,
    /// The current time, in milliseconds since 1970. The call may be older.
    pub now_ms: u64,
    /// A schedule that has the same times as that of the call, although it is written differently.
    pub synonym: Option<Schedule>,
    /// Whether the caller has stopped waiting, because the lock stayed busy.
    pub has_given_up: bool,
}

impl Definition {
    /// Creates a definition that holds from this time.
    pub fn new(lock: LockName, schedule: Option<Schedule>, period_ms: u64, from_ms: u64) -> Self {
        Self {
            serial: 0,
            follows: 0,
            lock,
            schedule,
            period_ms,
            announced_ms: from_ms,
            from_ms,
            owed_ms: from_ms,
        }
    }

    /// Returns whether a run had this schedule or period.
    pub fn describes(&self, attempt: &Attempt) -> bool {
        self.is(attempt.schedule(), attempt.run.call.period_ms)
    }

    fn is(&self, schedule: Option<&Schedule>, period_ms: u64) -> bool {
        self.schedule.as_ref() == schedule && (schedule.is_some() || self.period_ms == period_ms)
    }
}

impl Notice {
    /// Describes a call that still wants to run its job.
    pub fn new(request: Request, lock: LockName, now_ms: u64) -> Self {
        Self { request, lock, now_ms, synonym: None, has_given_up: false }
    }
}

impl Job {
    /// Returns the current definition. A job that has only run out of turn has none.
    pub fn definition(&self) -> Option<Definition> {
        self.implied_definition().or_else(|| self.definitions.last().cloned())
    }

    /// Returns the time zone for a caller that names none (J25).
    ///
    /// Two first callers may announce their zones at the same time. A later run then decides between them.
    pub fn zone(&self) -> Option<Note> {
        let definition = self.definition()?;
        let run = self.in_turn().next_back().filter(|last| last.run.number > definition.follows);
        let schedule = run.and_then(Attempt::schedule).or(definition.schedule.as_ref())?;
        Some(schedule.zone.clone())
    }

    /// Returns whether a call has to be announced. Most calls only repeat what the group knows.
    pub fn needs(&self, notice: &Notice) -> bool {
        let Notice { request, now_ms, .. } = notice;

        // This copy may be old. A run implies its definition in any case, but a change must stop a catch-up before that.
        request.catches_up() || request.is_too_late(*now_ms) || self.with_notice(notice) != *self
    }

    /// Returns the job with everything that a call tells about it.
    pub(super) fn with_notice(&self, notice: &Notice) -> Self {
        let request = &notice.request;
        let mut job = self.clone();
        if request.timing == Timing::OutOfTurn {
            return job;
        }

        // J6, J24: one write per day shows that the job is in use.
        let is_retired = self.retired_ms().is_some();
        if is_retired || request.call.time_ms >= job.last_call_ms().saturating_add(DAY_MS) {
            job.called_ms = job.called_ms.max(request.call.time_ms);
        }

        if let Some(implied) = job.implied_definition() {
            job.define(Definition { lock: notice.lock.clone(), ..implied });
        }
        if let Some(definition) = job.changed_by(notice, is_retired) {
            job.note_first_time(notice, &definition);
            job.define(definition);
        }

        if notice.has_given_up {
            job.drop_time(request, Cause::Busy);
        }
        job
    }

    /// Returns the definition of a call, if it replaces the current one. A retired job counts as new, and has missed no time.
    fn changed_by(&self, notice: &Notice, is_retired: bool) -> Option<Definition> {
        let Notice { request, lock, now_ms, synonym, .. } = notice;
        let current =
            self.definitions.last().filter(|it| !is_retired && is_plausible(it.from_ms, *now_ms));
        let called_ms = request.call.time_ms;
        let period_ms = request.call.period_ms;

        let from_ms = match request.scheduled_ms() {
            Some(_) if request.catches_up() => called_ms.saturating_add(1),
            Some(time_ms) if current.is_none() || request.is_punctual(called_ms) => time_ms,
            _ => called_ms,
        };
        let mut new =
            Definition::new(lock.clone(), request.schedule().cloned(), period_ms, from_ms);
        new.announced_ms = called_ms;
        let Some(current) = current else { return Some(new) };

        // A call that has been waiting since before a change must not undo it, unless it would then catch up.
        let would_catch_up =
            request.catches_up() && request.scheduled_ms() >= Some(current.owed_ms);
        let is_outdated = called_ms < current.announced_ms && !would_catch_up;
        let is_same = |definition: &Definition| definition.is(request.schedule(), period_ms);
        if is_same(current) || is_outdated {
            return None;
        }

        // A further spelling may have become current since the caller has compared the schedules.
        let mut spellings = self.definitions.iter().filter(|it| it.owed_ms == current.owed_ms);
        if synonym.is_some() && spellings.any(|it| it.schedule == *synonym) {
            return Some(Definition { from_ms: current.from_ms, owed_ms: current.owed_ms, ..new });
        }

        // Machines that disagree change the definition back and forth. If each change settled the times before it, a job
        // that keeps failing would never be overdue. Nobody catches up with those times, because this call has a later one.
        let changes_back = !request.catches_up() && self.definitions.iter().any(is_same);
        let is_failing = self.success().is_none_or(|it| it.slot_ms() < current.owed_ms);
        let owed_ms =
            if changes_back && is_failing { current.owed_ms } else { from_ms.max(current.owed_ms) };
        Some(Definition { owed_ms, ..new })
    }

    fn define(&mut self, definition: Definition) {
        let serial = self.definitions.last().map_or(0, |last| last.serial.saturating_add(1));
        self.definitions.push(Definition { serial, follows: self.last_number(), ..definition });
    }

    /// Notes the first time of a schedule that settles the time of its call. The caller of a new job is told that time.
    fn note_first_time(&mut self, notice: &Notice, definition: &Definition) {
        let Notice { request, lock, .. } = notice;
        if let Timing::Schedule { schedule, time_ms, .. } = &request.timing
            && *time_ms < definition.owed_ms
        {
            let first_ms = time_ms.saturating_add(request.call.period_ms);
            self.announcement = Some(Announcement::new(
                self.next_number(0),
                lock.clone(),
                schedule.clone(),
                *time_ms,
                first_ms,
            ));
        }
    }

    /// Returns a definition that nobody has recorded, such as that of a job that version 0.1.2 has stored.
    fn implied_definition(&self) -> Option<Definition> {
        let candidates = [self.definition_of_runs(), self.definition_of_announcement()];
        let implied = candidates.into_iter().flatten().max_by_key(|it| it.follows)?;
        let Some(recorded) = self.definitions.last() else { return Some(implied) };

        let is_newer =
            implied.follows > recorded.follows && implied.announced_ms > recorded.announced_ms;
        let differs = !recorded.is(implied.schedule.as_ref(), implied.period_ms);
        (is_newer && differs)
            .then(|| Definition { owed_ms: implied.owed_ms.max(recorded.owed_ms), ..implied })
    }

    fn definition_of_runs(&self) -> Option<Definition> {
        let last = self.in_turn().next_back()?;
        let call = &last.run.call;
        let mut definition = Definition::new(
            self.lock().clone(),
            last.schedule().cloned(),
            call.period_ms,
            call.time_ms,
        );

        let alike = self.in_turn().rev().take_while(|attempt| definition.describes(attempt));
        definition.from_ms = alike.map(Attempt::slot_ms).min()?;
        definition.follows = last.run.number;

        // A run settles nothing by its schedule, which may be another spelling, or that of a machine that disagrees.
        let recorded_ms = self.definitions.last().map(|recorded| recorded.owed_ms);
        definition.owed_ms = recorded_ms.or(self.in_turn().map(Attempt::slot_ms).min())?;
        Some(definition)
    }

    fn definition_of_announcement(&self) -> Option<Definition> {
        let Announcement { number, lock, schedule, after_ms, first_ms } =
            self.announcement.clone()?;
        let period_ms = first_ms.saturating_sub(after_ms);
        let definition =
            Definition::new(lock, Some(schedule), period_ms, after_ms.saturating_add(1));
        Some(Definition { follows: number, ..definition })
    }
}
