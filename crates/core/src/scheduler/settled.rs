//! Says which times of a job need no run (J18), and why a time had none (J20).

use super::{job::Job, request::Request};

/// A time that is more than this ahead comes from a wrong clock.
pub(super) const SKEW_MAX_MS: u64 = 3_600_000;

/// The reason why a time of a schedule has no run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum Cause {
    /// A later time has come, and no other reason is known.
    Missed,
    /// The run would have started too late (J19).
    Late,
    /// The lock was held for as long as a caller waited.
    Busy,
    /// The job was paused.
    Paused,
    /// A later run out of turn has succeeded.
    MadeUp,
    /// The definition has changed.
    Changed,
}

/// Explains the times without a run in an interval, which includes both ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Gap {
    /// Orders the gaps of a job.
    pub serial: u64,
    /// The start, in milliseconds since 1970.
    pub from_ms: u64,
    /// The end, in milliseconds since 1970.
    pub until_ms: u64,
    /// The reason.
    pub cause: Cause,
}

impl Gap {
    /// Describes an interval.
    pub fn new(serial: u64, from_ms: u64, until_ms: u64, cause: Cause) -> Self {
        Self { serial, from_ms, until_ms, cause }
    }
}

impl Job {
    /// Returns the latest settled time. No caller makes up for it or for an earlier one, and they raise no alert.
    pub fn settled_ms(&self, now_ms: u64) -> Option<u64> {
        self.settlements(now_ms).map(|(until_ms, _)| until_ms).max()
    }

    /// Returns why a time needs no run, if it is [settled](Self::settled_ms).
    pub fn settled_by(&self, time_ms: u64, now_ms: u64) -> Option<Cause> {
        let first = self.settlements(now_ms).filter(|(until_ms, _)| time_ms <= *until_ms).min();
        first.map(|(_, cause)| cause)
    }

    /// Returns why a call does not make up for its time. This does not hold back an ordinary call.
    pub(super) fn settled_for(&self, request: &Request, now_ms: u64) -> Option<Cause> {
        let time_ms = request.scheduled_ms()?;
        if request.catches_up() {
            return self.settled_by(time_ms, now_ms);
        }
        if !request.repeats {
            return None;
        }

        // The call was punctual, so it counts whatever other callers announce. But it may have waited for hours, while an
        // operator dealt with its time. If it has not waited, a time in its future only shows that clocks differ.
        let latest_ms = if request.is_punctual(now_ms) { now_ms } else { u64::MAX };
        let since_call = self
            .settlements(now_ms)
            .filter(|(until_ms, _)| (time_ms..=latest_ms).contains(until_ms));
        since_call.map(|(_, cause)| cause).find(|cause| cause.is_by_operator())
    }

    /// Records why the time of a call has no run, unless it has one.
    pub(super) fn drop_time(&mut self, request: &Request, cause: Cause) {
        if let Some(time_ms) = request.scheduled_ms()
            && self.in_turn().all(|attempt| attempt.slot_ms() != time_ms)
        {
            self.add_gap(time_ms, time_ms, cause);
        }
    }

    /// Gaps explain the times of recorded definitions, so a job without those gets none.
    pub(super) fn add_gap(&mut self, from_ms: u64, until_ms: u64, cause: Cause) {
        let is_known = self.gaps.iter().any(|gap| gap.until_ms == until_ms && gap.cause == cause);
        if is_known || self.definitions.is_empty() {
            return;
        }

        let serial = self.gaps.last().map_or(0, |last| last.serial.saturating_add(1));
        self.gaps.push(Gap { serial, from_ms, until_ms, cause });
    }

    /// Returns the events that settle all times up to their own.
    fn settlements(&self, now_ms: u64) -> impl Iterator<Item = (u64, Cause)> {
        let successes = self.attempts.iter().filter(|it| it.has_succeeded()).map(|success| {
            if success.is_out_of_turn {
                (success.started_ms(), Cause::MadeUp)
            } else {
                (success.slot_ms(), Cause::Missed)
            }
        });
        let pause = self.pause.iter().map(|pause| (pause.time_ms, Cause::Paused));
        let gaps = self.gaps.iter().filter(|gap| gap.cause.is_by_operator());
        let gaps = gaps.map(|gap| (gap.until_ms, gap.cause));

        let recorded = self.definitions.iter().map(|definition| definition.owed_ms);
        let owed = recorded.chain(self.definition().map(|definition| definition.owed_ms));
        let changes = owed.map(|owed_ms| (owed_ms.saturating_sub(1), Cause::Changed));

        let all = successes.chain(pause).chain(gaps).chain(changes);
        all.filter(move |(until_ms, _)| is_plausible(*until_ms, now_ms))
    }
}

impl Cause {
    fn is_by_operator(self) -> bool {
        matches!(self, Self::Paused | Self::MadeUp)
    }
}

pub(super) fn is_plausible(time_ms: u64, now_ms: u64) -> bool {
    time_ms <= now_ms.saturating_add(SKEW_MAX_MS)
}
