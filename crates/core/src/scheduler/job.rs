//! What the group remembers of a job, and how two members merge that.

use super::{
    definition::{DEFINITIONS_MAX, Definition},
    failure::Failure,
    offers::{OFFERS_MAX, Offer},
    request::Schedule,
    settled::{Gap, SKEW_MAX_MS, is_plausible},
};
use crate::{
    holds::Note,
    id::Name,
    jobs::{Call, Record, Run, table::Entry},
    tokenring::LockName,
};
use alloc::{sync::Arc, vec::Vec};
use core::mem;

/// The number of runs in the history of a job.
pub const HISTORY_MAX: usize = 20;
/// The number of days that a job must be due without a call before a full table may drop it (J6).
pub const IDLE_DAYS: u64 = 90;
pub(super) const DAY_MS: u64 = 86_400_000;

/// A job with its history.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(remote = "Self"))]
#[non_exhaustive]
pub struct Job {
    /// The name of the job.
    pub name: LockName,
    /// The last [`HISTORY_MAX`] runs, oldest first. The success for the latest time comes before them if it is older.
    pub attempts: Vec<Attempt>,
    /// The last request to pause or resume the job.
    pub pause: Option<Pause>,
    /// Set if a schedule was known before its first run.
    pub announcement: Option<Announcement>,
    /// Changes up to this number were forgotten on request.
    pub forgotten: u64,
    /// The last [`DEFINITIONS_MAX`] definitions, oldest first. [`Job::definition`] returns the current one.
    #[cfg_attr(feature = "serde", serde(default))]
    pub definitions: Vec<Definition>,
    /// The last [`HISTORY_MAX`] reasons for times without a run, oldest first.
    #[cfg_attr(feature = "serde", serde(default))]
    pub gaps: Vec<Gap>,
    /// The time of the last call that came a day or more after all that were known, or found the job retired. Otherwise 0.
    #[cfg_attr(feature = "serde", serde(default))]
    pub called_ms: u64,
    /// The last [`OFFERS_MAX`] offers of different crontabs, oldest first.
    #[cfg_attr(feature = "serde", serde(default))]
    pub offers: Vec<Offer>,
}

/// A run with its details.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(remote = "Self"))]
#[non_exhaustive]
pub struct Attempt {
    /// The caller and the outcome.
    pub run: Run,
    /// The lock, unless it has the name of the job.
    pub lock: Option<LockName>,
    /// The time that the run counts for. None for a run out of turn, and for one that version 0.1.1 has stored.
    pub slot: Option<Slot>,
    /// Whether the run was started whether or not it was due (J11).
    pub is_out_of_turn: bool,
    /// Whether somebody has broken its lock (J12).
    pub is_broken: bool,
    /// A process that has kept the lock after the command had ended.
    pub leftover: Option<Note>,
    /// How long a run out of turn has waited for its lock, if that was a second or more. Otherwise 0.
    #[cfg_attr(feature = "serde", serde(default))]
    pub waited_ms: u64,
    /// The details of a failed run, if they were reported.
    #[cfg_attr(feature = "serde", serde(default))]
    pub failure: Option<Failure>,
}

/// The time that a run counts for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Slot {
    /// The time of the schedule, or that of the first call in the period. In milliseconds since 1970.
    pub time_ms: u64,
    /// The number of this run among those for this time, from 1.
    pub attempt: u32,
    /// The schedule of the caller. None for a job with a period.
    pub schedule: Option<Schedule>,
}

/// A request to pause or resume a job (J10).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Pause {
    /// Orders the changes of a job.
    pub number: u64,
    /// False if the job was resumed.
    pub is_paused: bool,
    /// The time of the request, in milliseconds since 1970.
    pub time_ms: u64,
    /// The machine on which the request was made.
    pub machine: Name,
}

/// The start of a job that waits for its first time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Announcement {
    /// Orders the changes of a job.
    pub number: u64,
    /// The lock of the job.
    pub lock: LockName,
    /// The schedule of the caller.
    pub schedule: Schedule,
    /// The last time of the schedule before the job began, in milliseconds since 1970.
    pub after_ms: u64,
    /// Its first time.
    pub first_ms: u64,
}

impl Job {
    /// Creates a job that has never run.
    pub fn new(name: LockName) -> Self {
        Self {
            name,
            attempts: Vec::new(),
            pause: None,
            announcement: None,
            forgotten: 0,
            definitions: Vec::new(),
            gaps: Vec::new(),
            called_ms: 0,
            offers: Vec::new(),
        }
    }

    /// Returns whether the job exists, and has not been forgotten.
    pub fn exists(&self) -> bool {
        self.last().is_some()
            || !self.definitions.is_empty()
            || self.announcement.is_some()
            || self.paused().is_some()
    }

    /// Returns the last run that was started.
    pub fn last(&self) -> Option<&Attempt> {
        self.attempts.iter().rfind(|attempt| !attempt.is_withdrawn())
    }

    /// Returns the last success that was not out of turn.
    pub fn success(&self) -> Option<&Attempt> {
        self.in_turn().rfind(|attempt| attempt.has_succeeded())
    }

    /// Returns the last [`HISTORY_MAX`] runs, oldest first. Some may be [withdrawn](Attempt::is_withdrawn).
    pub fn history(&self) -> &[Attempt] {
        &self.attempts[self.attempts.len().saturating_sub(HISTORY_MAX)..]
    }

    /// Returns the runs that were not out of turn, oldest first.
    pub fn in_turn(&self) -> impl DoubleEndedIterator<Item = &Attempt> {
        self.attempts.iter().filter(|attempt| !attempt.is_out_of_turn)
    }

    /// Returns the request that has paused the job, while it is paused.
    pub fn paused(&self) -> Option<&Pause> {
        self.pause.as_ref().filter(|pause| pause.is_paused)
    }

    /// Returns the lock under which the job runs.
    pub fn lock(&self) -> &LockName {
        self.known_lock().unwrap_or(&self.name)
    }

    /// Returns whether a call may use this lock.
    pub fn allows(&self, lock: &LockName) -> bool {
        self.known_lock().is_none_or(|known| known == lock)
    }

    /// Returns the last run and the last success.
    pub fn to_record(&self) -> Record {
        let run = |attempt: &Attempt| attempt.run.clone();
        let last = self.last().map(run);
        let success = self.success().map(run);
        Record { lock: self.name.clone(), last, success, forgotten: self.forgotten }
    }

    /// Adds what another member knows. Unless clocks differ by hours, the result does not depend on the order of merges.
    pub fn merge(&mut self, mut other: Self) {
        self.merge_notices(&mut other);

        let forgotten = self.forgotten.max(other.forgotten);
        self.forgotten = forgotten;
        self.pause = self.pause.take().max(other.pause).filter(|it| it.number > forgotten);
        self.announcement =
            self.announcement.take().max(other.announcement).filter(|it| it.number > forgotten);

        self.attempts.extend(other.attempts);
        self.attempts.retain(|attempt| attempt.run.number > forgotten);
        self.attempts.sort_by(|one, other| one.run.cmp(&other.run));
        self.attempts.dedup_by(|later, kept| {
            let is_same = later.run.number == kept.run.number;
            if is_same {
                mem::swap(later, kept);
                kept.add_details(later);
            }
            is_same
        });

        let success = self.furthest_success().map(|success| success.run.number);
        let oldest = self.history().first().map_or(0, |attempt| attempt.run.number);
        self.attempts.retain(|it| it.run.number >= oldest || Some(it.run.number) == success);
        self.drop_earlier_outputs();
    }

    /// Returns the unfinished runs of a call up to this fence, marked as withdrawn.
    pub(super) fn withdrawals(&self, call: &Call, fence: u64) -> Vec<Attempt> {
        // The period is left out, because the run may have had another time zone than its call (J25).
        let is_same = |other: &Call| other.machine == call.machine && other.time_ms == call.time_ms;
        let of_call =
            self.attempts.iter().filter(|it| is_same(&it.run.call) && it.run.fence <= fence);
        let unfinished = of_call.filter(|it| it.run.outcome.is_none() && !it.is_broken);

        let withdraw = |mut attempt: Attempt| {
            attempt.is_out_of_turn = true;
            attempt.slot.get_or_insert(Slot::new(call.time_ms, 1, None));
            attempt
        };
        unfinished.cloned().map(withdraw).collect()
    }

    /// Returns the number for a change by the holder with this fence.
    pub(super) fn next_number(&self, fence: u64) -> u64 {
        fence.max(self.last_number().saturating_add(1))
    }

    pub(super) fn last_number(&self) -> u64 {
        let numbers = [
            self.attempts.last().map(|last| last.run.number),
            self.pause.as_ref().map(|pause| pause.number),
            self.announcement.as_ref().map(|announcement| announcement.number),
        ];
        numbers.into_iter().flatten().fold(self.forgotten, u64::max)
    }

    /// Returns the time of the last call, to within a day.
    pub(super) fn last_call_ms(&self) -> u64 {
        let run = self.last().map(|last| last.run.call.time_ms);
        let announcement = self.announcement.as_ref().map(|announcement| announcement.after_ms);
        run.into_iter().chain(announcement).fold(self.called_ms, u64::max)
    }

    /// A record that version 0.1.1 has written does not name the lock.
    fn known_lock(&self) -> Option<&LockName> {
        let has_details = |attempt: &Attempt| attempt.slot.is_some() || attempt.lock.is_some();
        if self.attempts.iter().any(|attempt| !attempt.is_withdrawn() && has_details(attempt)) {
            return Some(self.last()?.lock.as_ref().unwrap_or(&self.name));
        }

        let defined = self.definitions.last().map(|definition| &definition.lock);
        defined.or_else(|| Some(&self.announcement.as_ref()?.lock))
    }

    /// Returns the success that outlasts the history. A clock that is behind can run a time after the following one.
    fn furthest_success(&self) -> Option<&Attempt> {
        let last = self.success()?;
        if last.schedule().is_none() {
            return Some(last);
        }

        let next_ms = last.slot_ms().saturating_add(last.run.call.period_ms);
        let successes = self.in_turn().filter(|attempt| attempt.has_succeeded());
        successes.filter(|it| is_plausible(it.slot_ms(), next_ms)).max_by_key(|it| it.slot_ms())
    }

    /// Merges the fields that have no number of a change, so that any larger value of `forgotten` voids them.
    fn merge_notices(&mut self, other: &mut Self) {
        if self.forgotten < other.forgotten {
            self.definitions.clear();
            self.gaps.clear();
            self.called_ms = 0;
            self.offers.clear();
        }

        if self.forgotten <= other.forgotten {
            keep_last(DEFINITIONS_MAX, &mut self.definitions, &mut other.definitions);
            keep_last(HISTORY_MAX, &mut self.gaps, &mut other.gaps);
            self.called_ms = self.called_ms.max(other.called_ms);
            self.merge_offers(mem::take(&mut other.offers));
        }
    }
}

impl From<Record> for Job {
    fn from(Record { lock, last, success, forgotten }: Record) -> Self {
        // A success that the record does not name as such was a run out of turn.
        let last = last.map(Attempt::new).map(|mut last| {
            last.is_out_of_turn = last.has_succeeded() && success.as_ref() < Some(&last.run);
            last
        });
        let attempts = success.map(Attempt::new).into_iter().chain(last).collect();

        let mut job = Self::new(lock.clone());
        job.merge(Self { attempts, forgotten, ..Self::new(lock) });
        job
    }
}

/// Tables share their jobs with messages and with the thread that saves them.
impl Entry for Arc<Job> {
    fn empty(name: LockName) -> Self {
        Self::new(Job::new(name))
    }

    fn name(&self) -> &LockName {
        &self.name
    }

    fn merge(&mut self, other: Self) {
        if *self != other {
            Self::make_mut(self).merge(Self::unwrap_or_clone(other));
        }
    }

    fn expiry_ms(&self) -> u64 {
        // J24: a retired job makes room at once, also for a caller whose clock is behind.
        if let Some(retired_ms) = self.retired_ms() {
            return retired_ms.saturating_sub(SKEW_MAX_MS);
        }

        if self.paused().is_some() {
            return u64::MAX;
        }

        if !self.exists() {
            return 0;
        }

        let of_run = self.in_turn().next_back().map(|last| last.run.call.period_ms);
        let period_ms = of_run.max(self.definition().map(|it| it.period_ms)).unwrap_or(0);
        self.last_call_ms().saturating_add(period_ms).saturating_add((IDLE_DAYS + 1) * DAY_MS)
    }

    fn displaces(&self, other: &Self) -> bool {
        other.expiry_ms() <= self.last_call_ms()
    }

    fn check_invariants(&self) {
        let numbers = self.attempts.iter().map(|attempt| attempt.run.number);
        let mut numbers = [self.forgotten].into_iter().chain(numbers);
        assert!(
            numbers.by_ref().is_sorted_by(|a, b| a < b),
            "runs are in order, and not forgotten"
        );
        assert!(self.attempts.len() <= HISTORY_MAX + 1, "the history is within its limit");
        assert!(self.offers.len() <= OFFERS_MAX, "the offers are within their limit");

        let outputs = self.attempts.iter().filter_map(Attempt::output).count();
        assert!(outputs <= 1, "a job has the output of one run at most (J23)");
    }
}

impl Attempt {
    /// Creates a run without details.
    pub fn new(run: Run) -> Self {
        Self {
            run,
            lock: None,
            slot: None,
            is_out_of_turn: false,
            is_broken: false,
            leftover: None,
            waited_ms: 0,
            failure: None,
        }
    }

    /// Returns whether the run has ended with exit code 0 (J2).
    pub fn has_succeeded(&self) -> bool {
        self.run.outcome.is_some_and(|outcome| outcome.exit_code == 0)
    }

    /// Returns whether the command of this run has never started (J13).
    ///
    /// Only such a run is out of turn although it has a slot.
    pub fn is_withdrawn(&self) -> bool {
        self.is_out_of_turn && self.slot.is_some() && self.run.outcome.is_none()
    }

    /// Returns the time that the run counts for, in milliseconds since 1970.
    pub fn slot_ms(&self) -> u64 {
        self.slot.as_ref().map_or(self.run.call.time_ms, |slot| slot.time_ms)
    }

    /// Returns the schedule of the caller, if it had one.
    pub fn schedule(&self) -> Option<&Schedule> {
        self.slot.as_ref()?.schedule.as_ref()
    }

    /// Returns when a run out of turn has started, on the clock of its caller.
    pub(super) fn started_ms(&self) -> u64 {
        self.run.call.time_ms.saturating_add(self.waited_ms)
    }

    /// Adds the details of another copy. Two groups may have given one number to different runs.
    fn add_details(&mut self, other: &mut Self) {
        if (self.run.fence, &self.run.call) != (other.run.fence, &other.run.call) {
            return;
        }

        self.lock = self.lock.take().max(other.lock.take());
        self.slot = self.slot.take().max(other.slot.take());
        self.leftover = self.leftover.take().max(other.leftover.take());
        self.failure = self.failure.take().max(other.failure.take());
        self.waited_ms = self.waited_ms.max(other.waited_ms);
        self.is_out_of_turn |= other.is_out_of_turn;
        self.is_broken |= other.is_broken;
    }
}

impl Slot {
    /// Describes this attempt for this time.
    pub fn new(time_ms: u64, attempt: u32, schedule: Option<Schedule>) -> Self {
        Self { time_ms, attempt, schedule }
    }
}

impl Pause {
    /// Describes a request to pause or to resume.
    pub fn new(number: u64, is_paused: bool, time_ms: u64, machine: Name) -> Self {
        Self { number, is_paused, time_ms, machine }
    }
}

impl Announcement {
    /// Describes a job that has begun between these two times of its schedule.
    pub fn new(
        number: u64,
        lock: LockName,
        schedule: Schedule,
        after_ms: u64,
        first_ms: u64,
    ) -> Self {
        Self { number, lock, schedule, after_ms, first_ms }
    }
}

/// Unites two sets, and keeps their largest items.
fn keep_last<T: Ord>(count: usize, own: &mut Vec<T>, other: &mut Vec<T>) {
    own.append(other);
    own.sort();
    own.dedup();
    own.drain(..own.len().saturating_sub(count));
}
