//! Decides whether a call runs its job.

use super::{
    definition::Notice,
    job::{Announcement, Attempt, HISTORY_MAX, Job, Pause, Slot},
    request::{Request, Timing},
    settled::{Cause, SKEW_MAX_MS},
};
use crate::jobs::Run;

/// A shorter wait is not recorded, so that most runs need no field for it.
const WAIT_MIN_MS: u64 = 1000;

/// The reason why a call does not run its job.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Skip {
    /// This run has succeeded for the time of the call, or for a later one (J1, J8). A run out of turn has the slot
    /// that it stands for (J11).
    Done(Attempt),
    /// The job is paused (J10).
    Paused(Pause),
    /// This run for the time of the call was the last of its attempts (J9), or the pause after it is too long (J22).
    Exhausted(Attempt),
    /// Somebody has stopped this run for the time of the call (J12).
    Broken(Attempt),
    /// The job is new, and its first time has not come.
    New(Announcement),
    /// The call only catches up, and its time needs no run (J18).
    Settled(Cause),
    /// The run would start too long after its time (J19).
    Late,
    /// The caller repeats, and its machine has already tried the time of the call in this run (J21).
    Tried(Attempt),
    /// The last run has failed, and the next may start at this time, in milliseconds since 1970. Call again then (J22).
    Early(u64),
}

impl Job {
    /// Returns why a caller that holds the lock does not run the job, or None if the job is due.
    pub fn skip_for(&self, request: &Request) -> Option<Skip> {
        self.skip_at(request, request.call.time_ms)
    }

    /// Like [`Self::skip_for`], for a caller that still waits for the lock. The last attempt may yet succeed.
    pub fn skip_without_lock(&self, request: &Request) -> Option<Skip> {
        self.skip_for(request).filter(|skip| self.is_final(skip, request))
    }

    /// Like [`Self::skip_for`], for a call that has waited until this time.
    pub(super) fn skip_at(&self, request: &Request, now_ms: u64) -> Option<Skip> {
        if request.timing == Timing::OutOfTurn {
            return None;
        }

        if let Some(success) = self.success_for(request) {
            return Some(Skip::Done(success.clone()));
        }
        // A call that catches up yields to every settled time instead (J18).
        if let Some(success) = self.stand_in_for(request).filter(|_| !request.catches_up()) {
            return Some(Skip::Done(success));
        }
        if let Some(pause) = self.paused() {
            return Some(Skip::Paused(pause.clone()));
        }
        if let Some(cause) = self.settled_for(request, now_ms) {
            let is_new = cause == Cause::Changed && self.last().is_none();
            let start = self
                .announcement
                .clone()
                .filter(|it| is_new && Some(it.after_ms) == request.scheduled_ms());
            return Some(start.map_or(Skip::Settled(cause), Skip::New));
        }
        if let Some(broken) = self.tried_for(request).find(|attempt| attempt.is_broken) {
            return Some(Skip::Broken(broken.clone()));
        }

        let is_exhausted = request.attempts.is_some_and(|max| self.tries(request) >= max.get());
        if let Some(last) = self.tried_for(request).next_back().filter(|_| is_exhausted) {
            return Some(Skip::Exhausted(last.clone()));
        }
        if let Some(own) = self.tried_here(request) {
            return Some(Skip::Tried(own.clone()));
        }
        if request.is_too_late(now_ms) {
            return Some(Skip::Late);
        }
        self.backoff_for(request, now_ms)
    }

    /// Returns whether a caller without the lock can rely on a reason. It does not give up a time whose run may yet succeed.
    pub(super) fn is_final(&self, skip: &Skip, request: &Request) -> bool {
        let has_ended = |attempt: &Attempt| attempt.run.outcome.is_some();

        match skip {
            Skip::Exhausted(_) | Skip::Late => {
                self.tried_for(request).next_back().is_none_or(has_ended)
            }
            // An earlier request of the same call may have begun that run, which is then withdrawn (J13).
            Skip::Tried(own) => has_ended(own),
            Skip::Early(_) => false,
            Skip::Done(_) | Skip::Paused(_) | Skip::Broken(_) | Skip::New(_) | Skip::Settled(_) => {
                true
            }
        }
    }

    /// Returns the run for a call that is due.
    pub(super) fn next_attempt(&self, notice: &Notice, fence: u64) -> Attempt {
        let Notice { request, lock, now_ms, .. } = notice;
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

        let is_out_of_turn = slot.is_none();
        let waited_ms = now_ms.saturating_sub(request.call.time_ms);
        let waited_ms = if is_out_of_turn && waited_ms >= WAIT_MIN_MS { waited_ms } else { 0 };

        let number = self.next_number(fence);
        let run = Run { number, fence, call: request.call.clone(), outcome: None };
        let lock = (*lock != self.name).then(|| lock.clone());
        Attempt { lock, slot, is_out_of_turn, waited_ms, ..Attempt::new(run) }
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

    /// Returns the runs for the time of a call that have not succeeded.
    pub(super) fn tried_for(&self, request: &Request) -> impl DoubleEndedIterator<Item = &Attempt> {
        self.in_turn().filter(|it| !it.has_succeeded() && request.shares(it.slot_ms()))
    }

    /// Returns the number of runs for the time of a call, including those that have left the history.
    pub(super) fn tries(&self, request: &Request) -> u32 {
        let known = self.tried_for(request).count() as u32;
        let slots = self.tried_for(request).filter_map(|attempt| attempt.slot.as_ref());
        slots.map(|slot| slot.attempt).fold(known, u32::max)
    }
}
