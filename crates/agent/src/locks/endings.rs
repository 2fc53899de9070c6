//! Remembers how the grants of this machine's clients have ended.
//!
//! Forgetting is safe, because the agent accepts no change under a grant that it does not know.

use serde::{Deserialize, Serialize};
use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard},
};

/// The most endings in memory.
const RECENT_MAX: usize = 4096;
/// The most endings that outlast a restart of the agent.
const LASTING_MAX: usize = 1024;

#[derive(Default)]
pub(crate) struct Endings(Mutex<Table>);

/// The end of one grant. This is a stored format.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Ending {
    pub(super) lock: String,
    pub(super) fence: u64,
    /// The time of an orderly release on the boot clock. None after a loss.
    pub(super) released_ns: Option<u64>,
}

/// Both queues begin with their oldest entry.
#[derive(Default)]
struct Table {
    recent: VecDeque<Ending>,
    /// The releases that have left processes behind, which may run for months.
    lasting: VecDeque<Ending>,
}

impl Endings {
    pub(super) fn add(&self, ending: Ending) {
        push(&mut self.table().recent, ending, RECENT_MAX);
    }

    pub(super) fn add_lasting(&self, ending: Ending) {
        push(&mut self.table().lasting, ending, LASTING_MAX);
    }

    pub(super) fn find(&self, lock: &str, fence: u64) -> Option<Ending> {
        let table = self.table();
        let mut all = table.lasting.iter().rev().chain(table.recent.iter().rev());
        all.find(|ending| ending.fence == fence && ending.lock == lock).cloned()
    }

    pub(super) fn lasting(&self) -> Vec<Ending> {
        self.table().lasting.iter().cloned().collect()
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock().expect("nothing panics with this lock")
    }
}

fn push(queue: &mut VecDeque<Ending>, ending: Ending, limit: usize) {
    if queue.len() >= limit {
        queue.pop_front();
    }
    queue.push_back(ending);
}
