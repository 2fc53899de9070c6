//! The timers of the holds. Every member runs them, and any one may close a hold (L5, L6).

use super::{
    hold::HoldId,
    machine::{Cx, Holds},
    mutation::Mutation,
    types::Timer,
};
use crate::time::{Time, longest_elsewhere};
use alloc::collections::{BTreeMap, BTreeSet};
use core::time::Duration;

/// When each hold expires.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Expiry {
    ends: BTreeMap<HoldId, Time>,
    by_time: BTreeSet<(Time, HoldId)>,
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
        }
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
