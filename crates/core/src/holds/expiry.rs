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
    ends: BTreeMap<HoldId, Time>,
    by_time: BTreeSet<(Time, HoldId)>,
    /// The holds whose timers have started in full, because this member has missed their last renewal (L10).
    estimates: BTreeSet<HoldId>,
    /// When [`Timer::Expiry`] fires, if it is set.
    alarm: Option<Time>,
}

impl Expiry {
    pub(super) fn end_of(&self, id: HoldId) -> Option<Time> {
        self.ends.get(&id).copied()
    }

    pub(super) fn set(&mut self, id: HoldId, end: Time) {
        self.remove(id);
        self.ends.insert(id, end);
        self.by_time.insert((end, id));
    }

    pub(super) fn remove(&mut self, id: HoldId) {
        if let Some(end) = self.ends.remove(&id) {
            self.by_time.remove(&(end, id));
            self.estimates.remove(&id);
        }
    }

    pub(super) fn remaining(&self, now: Time) -> Vec<(HoldId, Duration)> {
        self.ends.iter().map(|(id, end)| (*id, end.since(now))).collect()
    }

    /// Lets other members shorten this timer, until it is set again.
    pub(super) fn mark_as_estimate(&mut self, id: HoldId) {
        self.estimates.insert(id);
    }

    pub(super) fn has_estimates(&self) -> bool {
        !self.estimates.is_empty()
    }

    pub(super) fn shorten_estimate(&mut self, id: HoldId, end: Time) {
        if self.estimates.contains(&id) && Some(end) < self.end_of(id) {
            self.set(id, end);
            self.mark_as_estimate(id);
        }
    }

    pub(super) fn confirm_estimates(&mut self) {
        self.estimates.clear();
    }

    /// Sets the timer for the first end. A renewal leaves the timer as it is, so it may fire in vain.
    pub(super) fn set_alarm(&mut self, cx: &mut Cx<'_>) {
        let Some((first, _)) = self.by_time.first() else { return };
        if self.alarm.is_some_and(|alarm| alarm <= *first) {
            return;
        }

        self.alarm = Some(*first);
        // A timer of zero would fire at the end of the batch.
        cx.set_timer(Timer::Expiry, first.since(cx.now()).max(Duration::from_nanos(1)));
    }

    fn take_expired(&mut self, now: Time) -> Option<HoldId> {
        let (_, id) = *self.by_time.first().filter(|(end, _)| *end <= now)?;
        self.remove(id);
        Some(id)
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

        let span = if self.omits(Mutation::NoClockMargin) { ttl } else { longest_elsewhere(ttl) };
        self.expiry.set(id, now + span);
    }

    pub(super) fn on_expiry(&mut self, now: Time) {
        self.expiry.alarm = None;
        // The table of a wedged member must not change. The next view sets the alarm again.
        if self.open().is_none() {
            return;
        }

        while let Some(id) = self.expiry.take_expired(now) {
            self.close(id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The answer of another member may be older than the renewal.
    #[test]
    fn renewed_timer_is_not_shortened() {
        const ID: HoldId = HoldId(1);
        let at = Time::from_nanos;

        let mut expiry = Expiry::default();
        expiry.set(ID, at(100));
        expiry.mark_as_estimate(ID);
        for end in [70, 50, 60] {
            expiry.shorten_estimate(ID, at(end));
        }
        assert_eq!(expiry.end_of(ID), Some(at(50)));

        expiry.set(ID, at(110));
        expiry.shorten_estimate(ID, at(40));
        assert_eq!(expiry.end_of(ID), Some(at(110)));
    }
}
