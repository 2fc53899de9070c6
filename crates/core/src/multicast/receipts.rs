//! How much each member has received from each sender.

use alloc::vec::Vec;
use core::iter::repeat_n;

/// For each sender and member, the last sequence that the member has received without gaps (T5).
/// Entries only increase, so old and repeated messages are harmless (T2).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Receipts {
    members: usize,
    /// Ordered by sender, because most queries concern the messages of one sender.
    entries: Vec<u64>,
}

impl Receipts {
    /// At the beginning of a view, every member has received everything before it (T6).
    pub(super) fn new(begins: &[u64]) -> Self {
        let entries = begins.iter().flat_map(|begin| repeat_n(*begin, begins.len()));
        Self { members: begins.len(), entries: entries.collect() }
    }

    /// The last sequence of `sender` that `member` has received.
    pub(super) fn of(&self, member: usize, sender: usize) -> u64 {
        self.entries[sender * self.members + member]
    }

    /// The last sequence of `sender` that each member has received.
    pub(super) fn column(&self, sender: usize) -> &[u64] {
        &self.entries[sender * self.members..][..self.members]
    }

    /// The last sequence of `sender` that all members have received.
    pub(super) fn stable(&self, sender: usize) -> u64 {
        self.column(sender).iter().copied().min().expect("a view has members")
    }

    /// Records that `member` has received everything from `sender` up to `sequence`. Returns
    /// whether that is new.
    pub(super) fn raise(&mut self, member: usize, sender: usize, sequence: u64) -> bool {
        // Receipts are sequences per member, not counts per message. If B's repeated receipt
        // counted twice, A would take itself and B for a majority of five.
        let entry = &mut self.entries[sender * self.members + member];
        let is_new = sequence > *entry;
        if is_new {
            *entry = sequence;
        }
        is_new
    }

    /// The number of members that have received `sequence` of `sender`.
    pub(super) fn holders(&self, sender: usize, sequence: u64) -> usize {
        self.column(sender).iter().filter(|received| **received >= sequence).count()
    }
}
