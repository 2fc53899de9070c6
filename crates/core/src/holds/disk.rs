//! The holds on the disk of a member (L11).
//!
//! The record has the table with which its view began. The first change in a view saves the whole table beside it, and
//! each later one saves the holds that differ.

use super::{
    hold::{Hold, HoldId},
    table::Table,
    types::Body,
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::mem;

/// A change of the saved holds. It must reach the disk as a whole, or not at all.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Save {
    /// The number of the save, counted from 1 in each instance.
    pub number: u64,
    /// The view of the holds. The saved holds of any other view are dropped.
    pub view: u64,
    /// Always 0, and never read. Recordings have this field.
    switches: u64,
    /// The holds to add or replace.
    pub holds: Vec<Hold>,
    /// The holds to remove.
    pub ended: Vec<HoldId>,
}

/// The result of all saves. A disk without any has the default value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Saved {
    /// The view of the last save, or 0.
    pub view: u64,
    /// Never read. Recordings have this field.
    switches: u64,
    /// The holds.
    pub holds: BTreeMap<HoldId, Hold>,
}

impl Saved {
    /// Describes a disk that has these holds of this view.
    pub fn new(view: u64, holds: BTreeMap<HoldId, Hold>) -> Self {
        Self { view, switches: 0, holds }
    }

    /// Makes the change that a save makes on a disk.
    pub fn apply(&mut self, save: &Save) {
        if self.view != save.view {
            self.holds.clear();
        }

        self.view = save.view;
        self.holds.extend(save.holds.iter().map(|hold| (hold.id, hold.clone())));
        for id in &save.ended {
            self.holds.remove(id);
        }
    }
}

/// The saves of a member that has a disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Disk {
    /// The view of the last save of this instance, or 0.
    view: u64,
    /// The number of the last save.
    begun: u64,
    /// The number of the last save that is durable.
    durable: u64,
    /// The holds that have changed since the last save.
    changed: BTreeSet<HoldId>,
    /// By the position of the receiver: a reply, and the save that it waits for.
    replies: BTreeMap<usize, (u64, Body)>,
}

impl Disk {
    pub(super) fn note_change(&mut self, id: HoldId) {
        self.changed.insert(id);
    }

    /// Forgets the changes and replies of a view that has ended.
    pub(super) fn end_view(&mut self) {
        self.changed.clear();
        self.replies.clear();
    }

    /// Returns the save for all changes since the last one, if there are any.
    pub(super) fn next_save(&mut self, view: u64, table: &Table) -> Option<Save> {
        let changed = mem::take(&mut self.changed);
        if changed.is_empty() {
            return None;
        }

        let holds = if self.view == view {
            changed.iter().filter_map(|id| table.get(*id)).cloned().collect()
        } else {
            table.holds().cloned().collect()
        };
        let ended = changed.into_iter().filter(|id| !table.contains(*id)).collect();

        self.view = view;
        self.begun += 1;
        Some(Save { number: self.begun, view, switches: 0, holds, ended })
    }

    pub(super) fn is_busy(&self) -> bool {
        self.durable < self.begun
    }

    /// Keeps a reply until all saves so far are durable. A repeated request does not prolong the wait.
    pub(super) fn delay(&mut self, to: usize, reply: Body, is_repeated: bool) {
        if !is_repeated || !self.replies.contains_key(&to) {
            self.replies.insert(to, (self.begun, reply));
        }
    }

    /// Notes that a save is durable, and returns the replies that have waited for it.
    pub(super) fn on_saved(&mut self, number: u64) -> Vec<(usize, Body)> {
        self.durable = number.clamp(self.durable, self.begun);

        let ready = self.replies.extract_if(.., |_, (save, _)| *save <= self.durable);
        ready.map(|(to, (_, reply))| (to, reply)).collect()
    }

    /// Panics if an invariant is violated.
    pub(super) fn check_invariants(&self) {
        assert!(self.changed.is_empty(), "each input saves its changes");
        assert!(self.is_busy() || self.replies.is_empty(), "a reply waits only for a save");
    }
}
