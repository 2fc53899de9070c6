//! Tracks which records of a member are not on its disk yet (J14).

use crate::{time::Time, tokenring::LockName};
use alloc::collections::BTreeMap;
use core::time::Duration;

/// A save counts as failed after this time, so that a disk that hangs does not stop the jobs of all members.
const SAVE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Disk {
    /// The number of the last change.
    pub(super) changes: u64,
    /// The last change that is on disk.
    pub(super) saved: u64,
    /// The last change whose save has failed, or 0 after a successful save.
    failed: u64,
    /// The number and the time of the last change of each record that is not on disk.
    unsaved: BTreeMap<LockName, (u64, Time)>,
}

/// The state of a record. The largest state of several records is the one that counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Save {
    Done,
    Failed,
    Pending,
}

impl Disk {
    pub(super) fn on_change(&mut self, names: &[LockName], now: Time) {
        self.changes += 1;
        self.unsaved.extend(names.iter().map(|name| (name.clone(), (self.changes, now))));
    }

    pub(super) fn on_saved(&mut self, change: u64, is_ok: bool) {
        if is_ok {
            self.unsaved.retain(|_, (number, _)| *number > change);
            self.saved = change;
            self.failed = 0;
        } else {
            self.failed = change;
        }
    }

    pub(super) fn is_busy(&self) -> bool {
        !self.unsaved.is_empty()
    }

    /// Returns whether the last save has failed, or one takes too long.
    pub(super) fn is_failing(&self, now: Time) -> bool {
        self.failed > 0 || self.unsaved.keys().any(|name| self.state(name, now) == Save::Failed)
    }

    pub(super) fn state(&self, name: &LockName, now: Time) -> Save {
        match self.unsaved.get(name) {
            None => Save::Done,
            Some(&(number, since)) if number <= self.failed || now >= since + SAVE_TIMEOUT => {
                Save::Failed
            }
            Some(_) => Save::Pending,
        }
    }
}
