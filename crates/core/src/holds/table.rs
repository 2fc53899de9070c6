//! The holds of one member, by id and by lock.

use super::hold::{Hold, HoldId, Note, State};
use crate::tokenring::LockName;
use alloc::collections::{BTreeMap, BTreeSet};

/// The largest size of all holds in their stored form, in bytes. A hold takes about 45 bytes, and its texts.
pub const TABLE_BYTES_MAX: usize = 4 << 20;

/// Stands for the person who broke a hold, if the disks of the members disagree about it (L13).
const OLD_DISK: &str = "the group, because the data directories of its members disagree";

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Table {
    holds: BTreeMap<HoldId, Hold>,
    by_lock: BTreeSet<(LockName, HoldId)>,
    /// The sum of [`Hold::size`].
    bytes: usize,
}

impl Table {
    pub(super) fn of(holds: impl IntoIterator<Item = Hold>) -> Self {
        let mut table = Self::default();
        for hold in holds {
            table.insert(hold);
        }
        table
    }

    pub(super) fn len(&self) -> usize {
        self.holds.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.holds.is_empty()
    }

    pub(super) fn get(&self, id: HoldId) -> Option<&Hold> {
        self.holds.get(&id)
    }

    pub(super) fn contains(&self, id: HoldId) -> bool {
        self.holds.contains_key(&id)
    }

    /// Returns whether a hold exists and can be renewed.
    pub(super) fn is_held(&self, id: HoldId) -> bool {
        self.get(id).is_some_and(|hold| hold.state == State::Held)
    }

    /// Returns all holds, in the order of their ids.
    pub(super) fn holds(&self) -> impl Iterator<Item = &Hold> {
        self.holds.values()
    }

    /// Returns the holds from this lock on, or all, in the order of their locks.
    pub(super) fn starting_at(&self, lock: Option<&LockName>) -> impl Iterator<Item = &Hold> {
        let keys = match lock {
            Some(lock) => self.by_lock.range((lock.clone(), HoldId(0))..),
            None => self.by_lock.range(..),
        };
        keys.map(|(_, id)| &self.holds[id])
    }

    pub(super) fn of_lock(&self, lock: &LockName) -> impl Iterator<Item = &Hold> {
        self.starting_at(Some(lock)).take_while(move |hold| hold.lock == *lock)
    }

    pub(super) fn has_room_for(&self, hold: &Hold) -> bool {
        self.bytes + hold.size() <= TABLE_BYTES_MAX
    }

    /// Adds a hold, unless its id is in use.
    pub(super) fn insert(&mut self, hold: Hold) {
        if self.contains(hold.id) {
            return;
        }

        self.bytes += hold.size();
        self.by_lock.insert((hold.lock.clone(), hold.id));
        self.holds.insert(hold.id, hold);
    }

    pub(super) fn remove(&mut self, id: HoldId) -> Option<Hold> {
        let hold = self.holds.remove(&id)?;
        self.by_lock.remove(&(hold.lock.clone(), id));
        self.bytes -= hold.size();
        Some(hold)
    }

    /// Advances the state of a hold, and returns whether it has changed. The first break counts.
    pub(super) fn advance(&mut self, id: HoldId, next: State) -> bool {
        let Some(hold) = self.holds.get_mut(&id) else { return false };
        let is_later = match hold.state {
            State::Held => next != State::Held,
            State::Broken(_) => next == State::Closed,
            State::Closed => false,
        };

        if is_later {
            hold.state = next;
        }
        is_later
    }

    /// Adds the table from another disk. Either one may be an old copy (L13).
    ///
    /// A hold that only one table has may be in use, so it blocks its lock. It may also have ended, so it is broken.
    pub(super) fn merge(&mut self, other: Self) {
        let by: Note = OLD_DISK.parse().expect("the text is a valid note");
        let own: BTreeSet<HoldId> = self.holds.keys().copied().collect();
        let theirs: BTreeSet<HoldId> = other.holds.keys().copied().collect();

        for hold in other.holds.into_values() {
            self.advance(hold.id, hold.state.clone());
            self.insert(hold);
        }

        for id in own.symmetric_difference(&theirs) {
            self.advance(*id, State::Broken(by.clone()));
        }
    }

    /// Panics if an invariant is violated.
    pub(super) fn check_invariants(&self) {
        assert_eq!(self.by_lock.len(), self.holds.len(), "each hold is listed under its lock");
        assert_eq!(self.bytes == 0, self.is_empty(), "the size counts all holds");
    }
}
