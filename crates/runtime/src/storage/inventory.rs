//! The files that a data directory has to have, and whether it has all confirmed values and job records (V17).
//!
//! The file of the values and that of the jobs each count their writes. The record keeps both counts as of its own last
//! save. So a start can tell a file that is missing, emptied or older from one that was never needed.

use super::{Result, Storage, aside::set_damaged_aside, envelope::FORMAT};
use crate::sync::lock;
use roundelay_core::change::Completeness;
use std::{path::PathBuf, sync::Arc};

/// The stored part of the inventory. That of an earlier release is the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Inventory {
    pub(super) completeness: Completeness,
    /// The number of writes that each file has at least, or `None` while the directory needs no such file.
    pub(super) values: Option<u64>,
    pub(super) jobs: Option<u64>,
}

/// The content of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Values,
    Jobs,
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
            Self::Intact(_) | Self::Torn(_) => Some("lack their last changes".into()),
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

    /// Compares a file with the inventory, and notes a loss. Unreadable content is set aside, which is in these paths.
    pub(super) fn take_stock(
        self: &Arc<Self>,
        kind: Kind,
        found: &Found,
        paths: &[PathBuf],
    ) -> Result<WriteCounter> {
        let before = *lock(&self.inventory);
        let mut after = before;
        let expected = std::mem::replace(after.writes(kind), found.writes());

        let loss = found.loss(expected);
        if loss.is_some() {
            after.completeness = Completeness::Lacking;
        } else if matches!(found, Found::Torn(_)) {
            after.completeness = after.completeness.max(Completeness::Doubtful);
        }
        *lock(&self.inventory) = after;

        // The record has to know of a loss first, because the next write of the file leaves no trace of it.
        let is_new = expected.is_none() && found.writes().is_some();
        if loss.is_some() || is_new || after.completeness != before.completeness {
            self.save_inventory()?;
        }

        if let Some(loss) = loss {
            let content = kind.content();
            tracing::warn!(
                "{content} in the data directory {loss}; fetching them from the other members. If the group waits for one \
                 that has them, `roundelay doctor` says what to do"
            );
            for path in paths.iter().filter(|path| found.writes().is_none() && path.exists()) {
                set_damaged_aside(path)?;
            }
        }

        Ok(WriteCounter {
            storage: Arc::clone(self),
            kind,
            writes: found.writes().max(expected).unwrap_or(0),
            is_expected: found.writes().is_some(),
        })
    }

    fn save_inventory(&self) -> Result<()> {
        self.with_content(|_| {
            let envelope = self.wrap(self.load()?.as_ref());
            self.write(Some(&envelope), &<_>::default())
        })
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

        if !self.is_expected {
            self.storage.save_inventory()?;
            self.is_expected = true;
        }
        Ok(())
    }
}
