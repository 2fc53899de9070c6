//! Finds the run that a success out of turn stands for (J11).
//!
//! The record does not store the answer. Such a run has no slot, so earlier versions read it as they always have.

use super::{
    job::{Attempt, Job, Slot},
    request::{ClockChange, Request, Timing, pause_ms},
    settled::{Cause, is_plausible},
};

impl Job {
    /// Returns the latest time that a success out of turn stands for, if the job has this period.
    pub fn made_up_ms(&self, period_ms: u64) -> Option<u64> {
        self.periods_made_up(period_ms, None).map(|(_, slot_ms)| slot_ms).max()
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
    ///
    /// The slots continue those of the runs in turn, one period apart. If a run out of turn counted from its own start,
    /// making up for a night at noon would cost the next night. If nothing was due, the slot is that of the last success.
    fn periods_made_up(
        &self,
        period_ms: u64,
        jump: Option<ClockChange>,
    ) -> impl Iterator<Item = (&Attempt, u64)> {
        let replaced = self.success().map_or(0, |success| success.run.number);
        let successes = self.successes_out_of_turn().filter(move |it| it.run.number > replaced);

        successes.filter_map(move |success| {
            let started_ms = success.started_ms();
            let last_ms = self.slot_before(success, period_ms);
            let due_ms = last_ms.saturating_add(pause_ms(period_ms, jump, last_ms, started_ms));
            let Some(late_ms) = started_ms.checked_sub(due_ms) else {
                return Some((success, last_ms));
            };

            let due_ms = started_ms - late_ms.checked_rem(period_ms)?;
            Some((success, due_ms.saturating_add(Timing::allowance_ms(period_ms))))
        })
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
