//! The timers of the holds. Every member runs them, and any one may close a hold (L5, L6).

use super::{
    hold::HoldId,
    machine::{Cx, Holds},
    mutation::Mutation,
    types::Timer,
};
use crate::time::{Time, longest_elsewhere};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::time::Duration;

/// When each hold expires.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Expiry {
    ends: BTreeMap<HoldId, End>,
    /// The holds by [`End::queued`].
    by_time: BTreeSet<(Time, HoldId)>,
    /// The holds whose timers have started in full, because this member has missed their last renewal (L10). Such a timer
    /// may be too short as well: the survivors can renew ahead after this member has begun their next view (L18).
    estimates: BTreeSet<HoldId>,
    /// When [`Timer::Expiry`] fires, if it is set.
    alarm: Option<Time>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct End {
    time: Time,
    /// The place in the queue, which is never after `time`. A hold is renewed many times before it gets to the front,
    /// so it moves only then.
    queued: Time,
}

impl Expiry {
    pub(super) fn end_of(&self, id: HoldId) -> Option<Time> {
        self.ends.get(&id).map(|end| end.time)
    }

    /// Returns all ends, in the order of their ids.
    pub(super) fn ends(&self) -> impl Iterator<Item = (HoldId, Time)> {
        self.ends.iter().map(|(id, end)| (*id, end.time))
    }

    pub(super) fn set(&mut self, id: HoldId, time: Time) {
        if let Some(end) = self.ends.get_mut(&id).filter(|end| end.queued <= time) {
            end.time = time;
            self.estimates.remove(&id);
            return;
        }

        self.remove(id);
        self.ends.insert(id, End { time, queued: time });
        self.by_time.insert((time, id));
    }

    pub(super) fn remove(&mut self, id: HoldId) {
        if let Some(end) = self.ends.remove(&id) {
            self.by_time.remove(&(end.queued, id));
            self.estimates.remove(&id);
        }
    }

    /// Returns the times that are left, without the estimates.
    pub(super) fn remaining(&self, now: Time) -> Vec<(HoldId, Duration)> {
        self.ends()
            .filter(|(id, _)| !self.is_estimate(*id))
            .map(|(id, end)| (id, end.since(now)))
            .collect()
    }

    /// Lets other members replace this timer, until it is set again.
    fn mark_as_estimate(&mut self, id: HoldId) {
        self.estimates.insert(id);
    }

    pub(super) fn has_estimates(&self) -> bool {
        !self.estimates.is_empty()
    }

    pub(super) fn is_estimate(&self, id: HoldId) -> bool {
        self.estimates.contains(&id)
    }

    pub(super) fn replace_estimate(&mut self, id: HoldId, end: Time) {
        if self.is_estimate(id) {
            self.set(id, end);
        }
    }

    pub(super) fn confirm_estimates(&mut self) {
        self.estimates.clear();
    }

    /// Sets the timer for the first end. A renewal leaves the timer as it is, so it may fire in vain.
    pub(super) fn set_alarm(&mut self, cx: &mut Cx<'_>) {
        let alarm = self.alarm;
        let is_unwatched = |end| alarm.is_none_or(|alarm| end < alarm);
        let Some((first, _)) = self.first_if(is_unwatched) else { return };

        self.alarm = Some(first);
        // A timer of zero would fire at the end of the batch.
        cx.set_timer(Timer::Expiry, first.since(cx.now()).max(Duration::from_nanos(1)));
    }

    /// Removes a timer that has run out, and returns its hold and whether it was an estimate.
    fn take_expired(&mut self, now: Time) -> Option<(HoldId, bool)> {
        let (_, id) = self.first_if(|end| end <= now)?;
        let is_estimate = self.is_estimate(id);

        self.remove(id);
        Some((id, is_estimate))
    }

    /// Returns the first end if it `is_early` enough. Renewed holds in front of it move to their places.
    fn first_if(&mut self, is_early: impl Fn(Time) -> bool) -> Option<(Time, HoldId)> {
        loop {
            let (queued, id) = *self.by_time.first().filter(|(queued, _)| is_early(*queued))?;
            let end = self.ends.get_mut(&id).expect("only timers are in the queue");
            if end.time == queued {
                return Some((queued, id));
            }

            end.queued = end.time;
            self.by_time.pop_first();
            self.by_time.insert((end.time, id));
        }
    }

    /// Panics if an invariant is violated, given the number of holds.
    pub(super) fn check_invariants(&self, holds: usize, is_open: bool) {
        assert_eq!(self.ends.len(), self.by_time.len(), "each timer is in the queue");
        assert!(self.ends.len() <= holds, "only holds have timers");
        assert!(self.estimates.len() <= self.ends.len(), "only timers are estimates");

        if is_open && let Some((first, _)) = self.by_time.first() {
            assert!(self.alarm.is_some_and(|alarm| alarm <= *first), "the first timer is watched");
        }
    }
}

impl Holds {
    /// Lets the timer of a hold run until its holder has certainly stopped, on any clock (L5).
    pub(super) fn restart_timer(&mut self, id: HoldId, now: Time) {
        let Some(hold) = self.table.get(id) else { return };
        let ttl = hold.terms.ttl;

        // Suppose the ttl is 10 s, the holder's clock is 10 % slow, and this member's is 10 % fast.
        // The holder works for 11.1 s, but a timer of one ttl would free the lock after 9.1 s.
        let span = if self.omits(Mutation::NoClockMargin) { ttl } else { longest_elsewhere(ttl) };
        self.expiry.set(id, now + span);
    }

    /// Starts a full timer, which lasts until another member has reported its own (L10).
    pub(super) fn estimate_timer(&mut self, id: HoldId, now: Time) {
        self.restart_timer(id, now);
        self.expiry.mark_as_estimate(id);
    }

    pub(super) fn on_expiry(&mut self, now: Time) {
        self.expiry.alarm = None;
        // The table of a wedged member must not change. The next view sets the alarm again.
        if self.open().is_none() {
            return;
        }

        while let Some((id, is_estimate)) = self.expiry.take_expired(now) {
            if is_estimate {
                self.estimate_timer(id, now);
            } else {
                self.close(id);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holds_expire_at_their_last_ends() {
        let at = Time::from_nanos;
        let mut expiry = Expiry::default();
        for (id, end) in [(1, 10), (2, 20), (3, 30), (1, 50), (3, 15), (1, 40)] {
            expiry.set(HoldId(id), at(end));
        }

        let expired = (0..60).filter_map(|now| Some((expiry.take_expired(at(now))?.0.0, now)));
        assert_eq!(expired.collect::<Vec<_>>(), [(3, 15), (2, 20), (1, 40)]);
        expiry.check_invariants(0, false);
    }

    /// The answer of another member may be older than the renewal.
    #[test]
    fn renewed_timer_is_not_shortened() {
        const ID: HoldId = HoldId(1);
        let at = Time::from_nanos;

        let mut expiry = Expiry::default();
        expiry.set(ID, at(100));
        expiry.mark_as_estimate(ID);

        expiry.set(ID, at(110));
        expiry.replace_estimate(ID, at(40));
        assert_eq!(expiry.end_of(ID), Some(at(110)));
    }

    #[test]
    fn estimate_gives_way_to_any_answer_and_is_none_itself() {
        const ID: HoldId = HoldId(1);
        let at = Time::from_nanos;

        for answer in [50, 150] {
            let mut expiry = Expiry::default();
            expiry.set(ID, at(100));
            expiry.mark_as_estimate(ID);
            assert_eq!(expiry.remaining(at(0)), []);

            expiry.replace_estimate(ID, at(answer));
            assert_eq!(expiry.remaining(at(0)), [(ID, Duration::from_nanos(answer))]);
        }
    }
}
