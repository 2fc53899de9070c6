//! The saved holds: a second table beside the record, with a first row for the view and one row for each hold.
//!
//! The record has the holds with which its view began. The rows replace them, and count only in that view.

use super::{
    checksum::{seal, unseal},
    envelope::Unreadable,
};
use crate::wire::v1;
use prost::Message;
use roundelay_core::holds::{Hold, HoldId, Save, Saved};
use std::collections::{BTreeMap, BTreeSet};

/// The key of the first row. The key of a hold is its id.
const HEAD: &[u8] = b"";

/// The key and the value of a row.
pub(super) type Row = (Vec<u8>, Vec<u8>);

/// Saves that reach the disk in one transaction.
#[derive(Debug, Default)]
pub(crate) struct Saves {
    /// The number of the last save.
    pub(crate) number: u64,
    pub(super) view: u64,
    /// The last state of each hold that has changed. `None` if it has ended.
    changes: BTreeMap<HoldId, Option<Hold>>,
}

/// The changes of the table in one transaction.
#[derive(Debug, Default)]
pub(super) struct RowChanges {
    /// Whether all rows are removed first.
    pub(super) clears: bool,
    pub(super) written: Vec<Row>,
    pub(super) removed: Vec<Vec<u8>>,
}

/// The view and the ids of the holds on the disk.
#[derive(Debug, Default)]
pub(super) struct Index {
    /// 0 if the table is empty.
    pub(super) view: u64,
    pub(super) ids: BTreeSet<HoldId>,
}

impl Saves {
    /// Adds a later save.
    pub(crate) fn push(&mut self, save: Save) {
        if save.view != self.view {
            self.changes.clear();
        }

        self.number = save.number;
        self.view = save.view;
        self.changes.extend(save.holds.into_iter().map(|hold| (hold.id, Some(hold))));
        self.changes.extend(save.ended.into_iter().map(|id| (id, None)));
    }
}

impl Index {
    pub(super) fn of(saved: &Saved) -> Self {
        Self { view: saved.view, ids: saved.holds.keys().copied().collect() }
    }

    /// Forgets all holds, and returns the changes that do the same on the disk.
    pub(super) fn clear(&mut self) -> RowChanges {
        let clears = self.view != 0;
        *self = Self::default();
        RowChanges { clears, ..RowChanges::default() }
    }

    /// Applies saves, and returns the changes that do the same on the disk.
    pub(super) fn apply(&mut self, saves: &Saves) -> RowChanges {
        let mut rows = if saves.view == self.view { RowChanges::default() } else { self.clear() };
        self.view = saves.view;

        for (id, hold) in &saves.changes {
            if let Some(hold) = hold {
                self.ids.insert(*id);
                rows.written
                    .push((key_of(*id), seal(&v1::KeptHold { hold: hold.encode().into() })));
            } else if self.ids.remove(id) {
                rows.removed.push(key_of(*id));
            }
        }

        let count = self.ids.len() as u64;
        let head = v1::KeptHolds { view: saves.view, count };
        rows.written.push((HEAD.to_vec(), seal(&head)));
        rows
    }
}

/// Reads all rows, which are in the order of their keys.
pub(super) fn decode(rows: &[Row]) -> Result<Saved, Unreadable> {
    let Some(((key, head), rows)) = rows.split_first() else { return Ok(Saved::default()) };

    let head: v1::KeptHolds = decode_row(head)?;
    if key != HEAD || head.count != rows.len() as u64 {
        return Err(Unreadable::MissingHolds);
    }

    let mut holds = BTreeMap::new();
    for (key, value) in rows {
        let row: v1::KeptHold = decode_row(value)?;
        let hold = Hold::decode(&row.hold).filter(|hold| key_of(hold.id) == *key);
        let hold = hold.ok_or(Unreadable::Hold)?;
        holds.insert(hold.id, hold);
    }

    Ok(Saved::new(head.view, holds))
}

fn decode_row<T: Message + Default>(value: &[u8]) -> Result<T, Unreadable> {
    unseal(value).and_then(|bytes| T::decode(bytes).ok()).ok_or(Unreadable::Hold)
}

fn key_of(id: HoldId) -> Vec<u8> {
    id.0.to_be_bytes().to_vec()
}
