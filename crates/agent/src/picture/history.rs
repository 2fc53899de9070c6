//! The recent grants of each lock, from the readings of the lock table.
//!
//! A grant lasts from the time that its holder reports until the last reading that lists it. So the history never claims
//! more than the agent has seen, and grants that exclude each other never overlap.

use roundelay_client::api::v1;
use serde::Serialize;
use std::{collections::BTreeMap, ops::Range};

/// The most holders of a lock on the page, and the most waiters.
pub(super) const CLIENTS_MAX: usize = 100;
/// The page draws this time span.
const WINDOW_MS: u64 = 30_000;
/// A lock keeps this many ended grants beyond that time.
const ENDED_MIN: usize = 8;
/// The locks with a history share this many ended grants.
const ENDED_MAX: usize = 1000;

#[derive(Default)]
pub(crate) struct History {
    /// A new group may repeat fencing tokens.
    group: u64,
    /// The grants of each lock, oldest first.
    locks: BTreeMap<String, Vec<Grant>>,
    /// The time since which the readings have had no interruption, and the answers of all members.
    pub(super) watched_ms: Option<u64>,
}

#[derive(Clone, Serialize)]
pub(super) struct Grant {
    name: String,
    /// A string, because JavaScript numbers are exact only up to 2^53.
    #[serde(serialize_with = "as_text")]
    fence: u64,
    slot: Option<u32>,
    pub(super) since_ms: u64,
    /// None while the grant is listed.
    until_ms: Option<u64>,
    #[serde(skip)]
    seen_ms: u64,
    #[serde(skip)]
    is_shared: bool,
    /// Whether its command has ended, although the group may still list it.
    #[serde(skip)]
    is_over: bool,
}

impl History {
    /// Adds a reading that was made at some time in `during`.
    pub(super) fn add(&mut self, group: u64, locks: &[v1::LockInfo], during: &Range<u64>) {
        if self.group != group {
            *self = Self { group, ..Self::default() };
        }
        self.watched_ms.get_or_insert(during.start);

        self.end_all();
        for lock in locks {
            for holder in lock.holders.iter().filter(|it| !it.machine_unknown).take(CLIENTS_MAX) {
                let grants = self.locks.entry(lock.lock.clone()).or_default();
                note(grants, holder, lock.shared, during);
            }
        }
        self.trim(locks, during.end.saturating_sub(WINDOW_MS));
    }

    /// Notes that the agent has not seen the holders for a while.
    pub(super) fn interrupt(&mut self) {
        self.watched_ms = None;
        self.end_all();
    }

    /// Adds a reading that may be out of date. It only shows which commands of the machine `own` have ended.
    pub(super) fn add_doubtful(&mut self, own: &str, locks: &[v1::LockInfo]) {
        self.interrupt();

        for lock in locks {
            let grants = self.locks.get_mut(&lock.lock).into_iter().flatten();
            for grant in grants.filter(|grant| grant.name == own) {
                grant.is_over |= !lock.holders.iter().any(|holder| grant.is_of(holder));
            }
        }
    }

    pub(super) fn of(&self, lock: &str) -> &[Grant] {
        self.locks.get(lock).map_or(&[], Vec::as_slice)
    }

    fn end_all(&mut self) {
        for grant in self.locks.values_mut().flatten() {
            grant.until_ms = Some(grant.seen_ms);
        }
    }

    fn trim(&mut self, listed: &[v1::LockInfo], oldest_ms: u64) {
        let is_recent = |grant: &Grant| grant.seen_ms >= oldest_ms;
        self.locks.retain(|name, grants| {
            grants.iter().any(is_recent) || listed.iter().any(|lock| lock.lock == *name)
        });

        let share = ENDED_MAX / self.locks.len().max(1);
        for grants in self.locks.values_mut() {
            let mut ended = grants.iter().filter(|grant| grant.until_ms.is_some()).count();
            grants.retain(|grant| {
                let limit = if is_recent(grant) { share } else { share.min(ENDED_MIN) };
                let is_dropped = grant.until_ms.is_some() && ended > limit;
                ended -= usize::from(is_dropped);
                !is_dropped
            });
        }
    }
}

impl Grant {
    pub(super) fn is_of(&self, holder: &v1::LockHolder) -> bool {
        self.fence == holder.fence && self.slot == holder.slot
    }

    fn excludes(&self, other: &Self) -> bool {
        match (self.slot, other.slot) {
            (Some(own), Some(other)) => own == other,
            _ => !(self.is_shared && other.is_shared),
        }
    }
}

/// Begins or continues the grant of a holder.
fn note(grants: &mut Vec<Grant>, holder: &v1::LockHolder, is_shared: bool, during: &Range<u64>) {
    let mut new = Grant {
        name: holder.member.clone(),
        fence: holder.fence,
        slot: holder.slot,
        since_ms: during.end.saturating_sub(holder.held_ms.unwrap_or(0)),
        until_ms: None,
        seen_ms: during.start,
        is_shared,
        is_over: false,
    };

    // A slow member may still list a holder that has a successor.
    let has_successor = grants.iter().any(|grant| grant.fence > new.fence && grant.excludes(&new));
    if has_successor || grants.iter().any(|grant| grant.is_of(holder) && grant.is_over) {
        return;
    }
    if let Some(known) = grants.iter_mut().find(|grant| grant.is_of(holder)) {
        *known = Grant { since_ms: known.since_ms, seen_ms: known.seen_ms.max(new.seen_ms), ..new };
        return;
    }

    // The holder's time comes from another clock, which may put the grant before the end of its predecessor.
    for earlier in grants.iter_mut() {
        if earlier.excludes(&new) {
            earlier.until_ms = Some(earlier.seen_ms);
            new.since_ms = new.since_ms.max(earlier.seen_ms);
        }
    }
    new.seen_ms = new.seen_ms.max(new.since_ms);
    grants.push(new);
}

fn as_text<S: serde::Serializer>(
    number: &impl std::fmt::Display,
    to: S,
) -> Result<S::Ok, S::Error> {
    to.collect_str(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A lock whose holders have these fencing tokens and ages.
    fn lock(name: &str, holders: &[(u64, u64)]) -> v1::LockInfo {
        let holder = |&(fence, ms)| v1::LockHolder { fence, held_ms: Some(ms), ..<_>::default() };
        v1::LockInfo {
            lock: name.into(),
            holders: holders.iter().map(holder).collect(),
            ..<_>::default()
        }
    }

    fn spans(history: &History, lock: &str) -> Vec<(u64, Option<u64>)> {
        history.of(lock).iter().map(|grant| (grant.since_ms, grant.until_ms)).collect()
    }

    #[test]
    fn exclusive_grants_never_overlap() {
        let mut history = History::default();
        history.add(1, &[lock("a", &[(1, 400)])], &(1000..1000));
        // The clock of the second holder is wrong, and another lock has the same fencing token.
        history.add(1, &[lock("a", &[(2, 900)]), lock("b", &[(1, 50)])], &(1200..1200));
        assert_eq!(spans(&history, "a"), [(600, Some(1000)), (1000, None)]);
        assert_eq!(spans(&history, "b"), [(1150, None)]);

        history.add(1, &[lock("a", &[(1, 800)])], &(1400..1400));
        assert_eq!(spans(&history, "a"), [(600, Some(1000)), (1000, Some(1200))]);
    }

    #[test]
    fn readers_overlap() {
        let mut history = History::default();
        let shared = v1::LockInfo { shared: true, ..lock("a", &[(1, 400), (2, 300)]) };
        history.add(1, &[shared], &(1000..1000));
        assert_eq!(spans(&history, "a"), [(600, None), (700, None)]);
    }

    #[test]
    fn grant_ends_when_it_was_last_seen() {
        let mut history = History::default();
        history.add(1, &[lock("a", &[(5, 400)])], &(1000..1000));
        history.interrupt();
        history.add(1, &[lock("a", &[])], &(9000..9000));
        assert_eq!(spans(&history, "a"), [(600, Some(1000))]);
        assert_eq!(history.watched_ms, Some(9000));

        history.add(2, &[lock("a", &[(1, 0)])], &(9500..9500));
        assert_eq!(spans(&history, "a"), [(9500, None)]);
    }

    #[test]
    fn stopped_command_does_not_hold_again() {
        let mut history = History::default();
        history.add(1, &[lock("a", &[(5, 400)])], &(1000..1000));
        history.add_doubtful("", &[lock("a", &[])]);
        history.add(1, &[lock("a", &[(5, 8400)])], &(9000..9000));
        assert_eq!(spans(&history, "a"), [(600, Some(1000))]);
    }

    #[test]
    fn history_is_bounded() {
        let mut history = History::default();
        for time in 0..1100 {
            history.add(1, &[lock("a", &[(time, 0)])], &(time..time));
        }
        assert_eq!(history.of("a").len(), ENDED_MAX + 1);

        history.add(1, &[lock("a", &[])], &(60_000..60_000));
        assert_eq!(history.of("a").len(), ENDED_MIN);
        history.add(1, &[], &(60_000..60_000));
        assert!(history.locks.is_empty());
    }
}
