//! Decides whether a call runs its job.

use super::{
    job::{Announcement, Attempt, HISTORY_MAX, Job, Pause, Slot},
    request::{Request, Timing},
};
use crate::{jobs::Run, tokenring::LockName};

/// A run for a time that is more than this ahead comes from a wrong clock.
const SKEW_MAX_MS: u64 = 3_600_000;

/// The reason why a call does not run its job.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Skip {
    /// This run has succeeded for the time of the call, or for a later one (J1, J8).
    Done(Attempt),
    /// The job is paused (J10).
    Paused(Pause),
    /// This run for the time of the call was the last of its attempts (J9).
    Exhausted(Attempt),
    /// Somebody has stopped this run for the time of the call (J12).
    Broken(Attempt),
    /// The job is new, and its first time has not come.
    New(Announcement),
}

impl Job {
    /// Returns why a caller that holds the lock does not run the job, or None if the job is due.
    pub fn skip_for(&self, request: &Request) -> Option<Skip> {
        if request.timing == Timing::OutOfTurn {
            return None;
        }

        if let Some(success) = self.success_for(request) {
            return Some(Skip::Done(success.clone()));
        }
        if let Some(pause) = self.paused() {
            return Some(Skip::Paused(pause.clone()));
        }
        if let Some(announcement) = self.awaited_by(request) {
            return Some(Skip::New(announcement.clone()));
        }
        if let Some(broken) = self.tried_for(request).find(|attempt| attempt.is_broken) {
            return Some(Skip::Broken(broken.clone()));
        }

        let is_exhausted = request.attempts.is_some_and(|max| self.tries(request) >= max.get());
        let last = self.tried_for(request).next_back().filter(|_| is_exhausted);
        last.cloned().map(Skip::Exhausted)
    }

    /// Like [`Self::skip_for`], for a caller that still waits for the lock. The last attempt may yet succeed.
    pub fn skip_without_lock(&self, request: &Request) -> Option<Skip> {
        let is_open = |skip: &Skip| matches!(skip, Skip::Exhausted(it) if it.run.outcome.is_none());
        self.skip_for(request).filter(|skip| !is_open(skip))
    }

    /// Returns the announcement that a call makes instead of a run, because it is the first with its schedule.
    pub(super) fn announce(
        &self,
        request: &Request,
        lock: &LockName,
        number: u64,
    ) -> Option<Announcement> {
        let Timing::Schedule { schedule, time_ms, catches_up: true } = &request.timing else {
            return None;
        };

        let is_announced = self.announcement.as_ref().is_some_and(|it| it.schedule == *schedule);
        if is_announced || self.in_turn().next().is_some() {
            return None;
        }

        let first_ms = time_ms.saturating_add(request.call.period_ms);
        Some(Announcement::new(number, lock.clone(), schedule.clone(), *time_ms, first_ms))
    }

    /// Returns the run for a call that is due.
    pub(super) fn next_attempt(&self, request: &Request, lock: &LockName, fence: u64) -> Attempt {
        let time_ms = match request.timing {
            Timing::Schedule { time_ms, .. } => Some(time_ms),
            // J1: a repetition counts for the call that has failed, so that it does not delay the next period.
            Timing::Period(_) => {
                let failed = self.tried_for(request).next_back();
                Some(failed.map_or(request.call.time_ms, Attempt::slot_ms))
            }
            Timing::OutOfTurn => None,
        };
        let attempt = self.tries(request).saturating_add(1);
        let slot = time_ms.map(|time_ms| Slot::new(time_ms, attempt, request.schedule().cloned()));

        let number = self.next_number(fence);
        let run = Run { number, fence, call: request.call.clone(), outcome: None };
        let lock = (*lock != self.name).then(|| lock.clone());
        Attempt { lock, is_out_of_turn: slot.is_none(), slot, ..Attempt::new(run) }
    }

    /// Returns a success that has done the work of a call.
    fn success_for(&self, request: &Request) -> Option<&Attempt> {
        let Timing::Schedule { time_ms, .. } = request.timing else {
            return self.success().filter(|success| request.shares(success.slot_ms()));
        };

        let successes = || self.in_turn().filter(|attempt| attempt.has_succeeded());
        let next_ms = time_ms.saturating_add(request.call.period_ms);
        if let Some(own) = successes().rfind(|it| (time_ms..next_ms).contains(&it.slot_ms())) {
            return Some(own);
        }

        // J8: a machine whose clock is ahead may have run this time so long ago that the history has lost it.
        let later = next_ms..=request.call.time_ms.saturating_add(SKEW_MAX_MS);
        let is_later = |attempt: &&Attempt| later.contains(&attempt.slot_ms());
        let is_overtaken = self.in_turn().filter(is_later).count() >= HISTORY_MAX / 2;
        successes().rfind(is_later).filter(|_| is_overtaken)
    }

    /// Returns the announcement of a new job, if a call only catches up with a time before it.
    fn awaited_by(&self, request: &Request) -> Option<&Announcement> {
        let Timing::Schedule { schedule, time_ms, catches_up: true } = &request.timing else {
            return None;
        };
        self.announcement.as_ref().filter(|it| it.schedule == *schedule && *time_ms <= it.after_ms)
    }

    /// Returns the runs for the time of a call that have not succeeded.
    fn tried_for(&self, request: &Request) -> impl DoubleEndedIterator<Item = &Attempt> {
        self.in_turn().filter(|it| !it.has_succeeded() && request.shares(it.slot_ms()))
    }

    /// Returns the number of runs for the time of a call, including those that have left the history.
    fn tries(&self, request: &Request) -> u32 {
        let known = self.tried_for(request).count() as u32;
        let slots = self.tried_for(request).filter_map(|attempt| attempt.slot.as_ref());
        slots.map(|slot| slot.attempt).fold(known, u32::max)
    }
}
