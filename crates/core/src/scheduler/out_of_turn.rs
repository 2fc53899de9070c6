//! Finds the run that a success out of turn stands for (J11).
//!
//! The record does not store the answer. Such a run has no slot.

use super::{
    due::Skip,
    job::{Attempt, Job, Slot},
    request::{ClockChange, Request, Schedule, Timing, pause_ms},
    settled::{Cause, is_plausible},
};
use crate::jobs::Call;
use core::ops::Range;

impl Job {
    /// Returns the latest time that a success out of turn stands for, if the job has this period.
    pub fn made_up_ms(&self, period_ms: u64) -> Option<u64> {
        self.periods_made_up(period_ms, None).map(|(_, slot_ms)| slot_ms).max()
    }

    /// Returns the slot that a run out of turn will stand for if it succeeds, or None if no run was due at its start.
    ///
    /// `times_around` returns the latest time of a schedule up to a moment, and the next one.
    #[doc(hidden)]
    pub fn slot_due_at(
        &self,
        attempt: &Attempt,
        jump: Option<ClockChange>,
        times_around: impl FnOnce(&Schedule, u64) -> Option<Range<u64>>,
    ) -> Option<Slot> {
        let definition = self.definition()?;
        let (time_ms, period_ms, timing) = if let Some(schedule) = definition.schedule {
            let times = times_around(&schedule, self.reach_ms(attempt))?;
            let timing = Timing::Schedule { schedule, time_ms: times.start, catches_up: false };
            (times.start, times.end.saturating_sub(times.start), timing)
        } else {
            let time_ms = self.period_at(attempt, definition.period_ms, jump)?;
            (time_ms, definition.period_ms, Timing::Period(jump))
        };

        // Suppose that a caller asked for that time. The run replaces that call, unless a success has done so already.
        let call = Call { machine: attempt.run.call.machine.clone(), time_ms, period_ms };
        let request = Request::new(self.name.clone(), call, timing);
        if matches!(self.skip_for(&request), Some(Skip::Done(_))) {
            return None;
        }

        let number = self.tries(&request).saturating_add(1);
        Some(Slot::new(time_ms, number, request.schedule().cloned()))
    }

    /// Returns a success out of turn that has done the work of a call, with the slot that it stands for.
    pub(super) fn stand_in_for(&self, request: &Request) -> Option<Attempt> {
        let period_ms = request.call.period_ms;
        let (success, slot_ms) = match request.timing {
            Timing::Schedule { time_ms, .. } => {
                let own = time_ms..time_ms.saturating_add(period_ms);
                let mut successes = self.successes_out_of_turn();
                (successes.rfind(|it| own.contains(&self.reach_ms(it)))?, time_ms)
            }
            Timing::Period(jump) => {
                let periods = self.periods_made_up(period_ms, jump);
                periods.filter(|(_, slot_ms)| request.shares(*slot_ms)).max_by_key(|it| it.1)?
            }
            Timing::OutOfTurn => return None,
        };

        let slot = Slot::new(slot_ms, 1, request.schedule().cloned());
        Some(Attempt { slot: Some(slot), ..success.clone() })
    }

    /// Records a success out of turn, so that it still settles its times when the history has lost it (J18).
    pub(super) fn make_up(&mut self, success: &Attempt) {
        let until_ms = self.reach_ms(success);
        self.add_gap(until_ms, until_ms, Cause::MadeUp);
    }

    /// Returns the moment up to which the times of a schedule had come when a run out of turn started.
    fn reach_ms(&self, attempt: &Attempt) -> u64 {
        let started_ms = attempt.started_ms();

        // The run that has failed may have come from a clock that is ahead.
        let tried = self.in_turn_before(attempt).map(Attempt::slot_ms);
        tried.filter(|it| is_plausible(*it, started_ms)).fold(started_ms, u64::max)
    }

    /// Returns the successes out of turn since the last success in turn, each with the slot that was due at its start.
    fn periods_made_up(
        &self,
        period_ms: u64,
        jump: Option<ClockChange>,
    ) -> impl Iterator<Item = (&Attempt, u64)> {
        let replaced = self.success().map_or(0, |success| success.run.number);
        let successes = self.successes_out_of_turn().filter(move |it| it.run.number > replaced);

        successes.filter_map(move |it| Some((it, self.period_at(it, period_ms, jump)?)))
    }

    /// Returns the slot of the period in which a run out of turn has started.
    ///
    /// The slots continue those of the runs in turn, one period apart. If a run out of turn counted from its own start,
    /// making up for a night at noon would cost the next night. If nothing was due, the slot is that of the last success.
    fn period_at(
        &self,
        attempt: &Attempt,
        period_ms: u64,
        jump: Option<ClockChange>,
    ) -> Option<u64> {
        let started_ms = attempt.started_ms();
        let last_ms = self.slot_before(attempt, period_ms);
        let due_ms = last_ms.saturating_add(pause_ms(period_ms, jump, last_ms, started_ms));
        let Some(late_ms) = started_ms.checked_sub(due_ms) else { return Some(last_ms) };

        let due_ms = started_ms - late_ms.checked_rem(period_ms)?;
        Some(due_ms.saturating_add(Timing::allowance_ms(period_ms)))
    }

    /// Returns the slot of the last run in turn before a success out of turn, or else the time of the job's first call.
    fn slot_before(&self, success: &Attempt, period_ms: u64) -> u64 {
        let started_ms = success.started_ms();

        // A slot that lies a period ahead comes from a wrong clock.
        let mut slots = self.in_turn_before(success).map(Attempt::slot_ms);
        slots.rfind(|slot_ms| slot_ms.saturating_sub(started_ms) < period_ms).unwrap_or_else(|| {
            let defined = self.definitions.iter().map(|definition| definition.from_ms);
            let started = self.successes_out_of_turn().map(Attempt::started_ms);
            defined.chain(started).fold(started_ms, u64::min)
        })
    }

    fn successes_out_of_turn(&self) -> impl DoubleEndedIterator<Item = &Attempt> {
        self.attempts.iter().filter(|it| it.is_out_of_turn && it.has_succeeded())
    }

    fn in_turn_before(&self, attempt: &Attempt) -> impl DoubleEndedIterator<Item = &Attempt> {
        self.in_turn().filter(|it| it.run.number < attempt.run.number)
    }
}
