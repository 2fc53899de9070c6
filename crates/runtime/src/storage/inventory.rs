//! The files that a data directory has to have, and whether it has all confirmed values and job records (V17).
//!
//! The files of the record, the values and the jobs each count their writes. The record keeps the other two counts as of
//! its own last save, and the [`Tally`] has later ones. So a start can tell a file that is missing, emptied or older from
//! one that was never needed.

use super::{Result, Storage, aside::set_damaged_aside, backend, envelope::FORMAT, tally::Tally};
use crate::sync::lock;
use roundelay_core::change::Completeness;
use std::{
    path::PathBuf,
    sync::{Arc, atomic::Ordering},
};

const LAST_CHANGES_LOST: &str = "lack their last changes";

/// The stored part of the inventory. That of an earlier release is the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Inventory {
    pub(super) completeness: Completeness,
    /// The number of writes that each file has at least, or `None` while the directory needs no such file.
    pub(super) values: Option<u64>,
    pub(super) jobs: Option<u64>,
}

/// The content of a file beside the record. The numbers are its slots in the [`Tally`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Values = 1,
    Jobs = 2,
}

/// The state in which a start has found a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Found {
    /// It is missing, or has no complete write.
    Nothing,
    /// It has this many writes. Earlier releases have counted none.
    Intact(u64),
    /// It has this many writes, and an unreadable one after them.
    Torn(u64),
    /// It is damaged, for this reason.
    Damaged(String),
}

/// Counts the writes of one file.
pub(super) struct WriteCounter {
    storage: Arc<Storage>,
    kind: Kind,
    writes: u64,
    tally: Tally,
    /// Whether the record on disk expects the file.
    is_expected: bool,
}

impl Kind {
    /// Names the data in log lines.
    pub(super) fn content(self) -> &'static str {
        match self {
            Self::Values => "the retained values",
            Self::Jobs => "the job records",
        }
    }
}

impl Inventory {
    fn writes(&mut self, kind: Kind) -> &mut Option<u64> {
        match kind {
            Kind::Values => &mut self.values,
            Kind::Jobs => &mut self.jobs,
        }
    }
}

impl Found {
    fn writes(&self) -> Option<u64> {
        match self {
            Self::Intact(writes) | Self::Torn(writes) => Some(*writes),
            Self::Nothing | Self::Damaged(_) => None,
        }
    }

    /// Returns why confirmed data may be lost, if the file should have this many writes.
    fn loss(&self, expected: Option<u64>) -> Option<String> {
        match self {
            Self::Damaged(reason) => Some(format!("are damaged ({reason})")),
            _ if self.writes() >= expected => None,
            Self::Nothing => Some("are missing, emptied or unreadable".into()),
            Self::Intact(_) | Self::Torn(_) => Some(LAST_CHANGES_LOST.into()),
        }
    }
}

impl Storage {
    pub(crate) fn completeness(&self) -> Completeness {
        lock(&self.inventory).completeness
    }

    /// Sets the completeness for the next save of the record.
    pub(crate) fn set_completeness(&self, completeness: Completeness) {
        lock(&self.inventory).completeness = completeness;
    }

    /// Gives the record the current format, so that earlier versions refuse the whole directory. A node calls this before
    /// it writes any other file, because it may never save a record.
    pub(crate) fn raise_format(&self) -> Result<()> {
        if self.envelope()?.format == FORMAT { Ok(()) } else { self.save_inventory() }
    }

    /// Notes a loss if the file of the record lacks its last writes, which may have been holds.
    pub(super) fn take_stock_of_record(&self) -> Result<()> {
        let found = backend::read_writes(&self.database, &self.path)?;
        let expected = lock(&self.tally).read().unwrap_or(0);
        self.writes.store(found.max(expected), Ordering::Relaxed);
        if found >= expected {
            return Ok(());
        }

        warn_of_loss("the view and the locks", LAST_CHANGES_LOST);
        self.set_completeness(Completeness::Lacking);
        self.save_inventory()
    }

    /// Returns the inventory that the next record is saved with.
    pub(super) fn inventory_to_save(&self) -> Inventory {
        let mut inventory = *lock(&self.inventory);
        if self.lags.load(Ordering::Relaxed) {
            inventory.completeness = inventory.completeness.max(Completeness::Doubtful);
        }
        inventory
    }

    /// Notes in the record whether the disk lacks job records that this member has in its memory.
    ///
    /// Suppose the disk of A is full, and B and C confirm a result (J14). The power fails, and B loses its journal. If A
    /// still vouched for all records, A and B would run the job again. In a smaller view, a majority includes A.
    pub(super) fn note_lag(&self, lags: bool) -> Result<()> {
        if self.lags.load(Ordering::Relaxed) == lags {
            return Ok(());
        }

        self.with_content(|content| {
            if lags && !content.has_spare_copy() {
                return Ok(());
            }
            self.lags.store(lags, Ordering::Relaxed);
            self.rewrite_record()
        })
    }

    /// Compares a file with the inventory, and notes a loss. Unreadable content is set aside, which is in these paths.
    pub(super) fn take_stock(
        self: &Arc<Self>,
        kind: Kind,
        found: &Found,
        paths: &[PathBuf],
    ) -> Result<WriteCounter> {
        let before = *lock(&self.inventory);
        let mut after = before;
        let mut tally = Tally::beside(&self.path, kind as usize);
        let recorded = std::mem::replace(after.writes(kind), found.writes());
        let expected = recorded.max(tally.read());

        let loss = found.loss(expected);
        if loss.is_some() {
            after.completeness = Completeness::Lacking;
        } else if matches!(found, Found::Torn(_)) {
            after.completeness = after.completeness.max(Completeness::Doubtful);
        }
        *lock(&self.inventory) = after;

        // The record has to know of a loss first, because the next write of the file leaves no trace of it.
        let is_new = recorded.is_none() && found.writes().is_some();
        if loss.is_some() || is_new || after.completeness != before.completeness {
            self.save_inventory()?;
        }

        if let Some(loss) = loss {
            warn_of_loss(kind.content(), &loss);
            tally.reset()?;
            for path in paths.iter().filter(|path| found.writes().is_none() && path.exists()) {
                set_damaged_aside(path)?;
            }
        }

        Ok(WriteCounter {
            storage: Arc::clone(self),
            kind,
            writes: found.writes().max(expected).unwrap_or(0),
            tally,
            is_expected: found.writes().is_some(),
        })
    }

    fn save_inventory(&self) -> Result<()> {
        self.with_content(|_| self.rewrite_record())
    }

    fn rewrite_record(&self) -> Result<()> {
        let envelope = self.wrap(self.load()?.as_ref());
        self.write(Some(&envelope), &<_>::default())
    }
}

impl WriteCounter {
    /// Returns the number that the next write stores in the file.
    pub(super) fn next(&self) -> u64 {
        self.writes + 1
    }

    /// Notes that this write is on disk. The first one of a file counts only once the record expects that file.
    pub(super) fn on_written(&mut self) -> Result<()> {
        self.writes += 1;
        *lock(&self.storage.inventory).writes(self.kind) = Some(self.writes);
        self.tally.raise(self.writes);

        if !self.is_expected {
            self.storage.save_inventory()?;
            self.is_expected = true;
        }
        Ok(())
    }
}

fn warn_of_loss(content: &str, loss: &str) {
    tracing::warn!(
        "{content} in the data directory {loss}, so this member needs them from another one. If the group waits, \
         `roundelay doctor` says what to do"
    );
}
