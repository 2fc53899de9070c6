//! Consecutive entries of one block. Subscriptions handle them together, so that their cost does not grow with each line.

use super::entry::{BLOCK_BYTES, ENTRY_BYTES, Entry, StoredBlock, with_stamp};
use rangemap::RangeSet;
use roundelay_client::api::{cursor::instance_bytes, v1};
use std::{iter, ops::Range};

/// At least one entry. All of them have the origin, the topic and the age of the first. A value is always alone.
#[derive(Clone, Copy)]
pub(crate) struct Run<'a> {
    pub(crate) first: Entry<'a>,
    pub(crate) count: u64,
}

impl<'a> Run<'a> {
    pub(super) fn of(block: &'a StoredBlock) -> Self {
        Self { first: block.first(), count: block.topic.messages() }
    }

    /// Its first entries, but at least one.
    pub(crate) fn take(self, count: u64) -> Self {
        Self { count: count.clamp(1, self.count), ..self }
    }

    /// The rest after its first entries.
    pub(crate) fn skip(self, count: u64) -> Option<Self> {
        (count < self.count).then(|| Self {
            first: Entry { index: self.first.index + count as usize, ..self.first },
            count: self.count - count,
        })
    }

    /// Returns its first entries that are all among these sequence numbers or all outside of them, and which of the two.
    pub(crate) fn first_part(self, sequences: &RangeSet<u64>) -> (Self, bool) {
        let first = self.first.sequence();
        match sequences.overlapping(first..u64::MAX).next() {
            Some(range) if range.start <= first => (self.take(range.end - first), true),
            Some(range) => (self.take(range.start - first), false),
            None => (self, false),
        }
    }

    pub(crate) fn unpassed_parts(self, passed: &RangeSet<u64>) -> impl Iterator<Item = Self> {
        let mut rest = Some(self);
        let parts = iter::from_fn(move || {
            let (part, is_passed) = rest?.first_part(passed);
            rest = rest?.skip(part.count);
            Some((!is_passed).then_some(part))
        });
        parts.flatten()
    }

    pub(crate) fn entries(self) -> impl DoubleEndedIterator<Item = Entry<'a>> {
        self.indexes().map(move |index| Entry { index, ..self.first })
    }

    pub(crate) fn numbers(self) -> Range<u64> {
        let first = self.first.block.number + self.first.index as u64;
        first..first + self.count
    }

    pub(crate) fn sequences(self) -> Range<u64> {
        let Range { start, end } = self.first.sequences();
        start..end.saturating_add(self.count - 1)
    }

    /// The size of its entries outside of their block.
    pub(crate) fn bytes(self) -> usize {
        let entry_bytes = BLOCK_BYTES + ENTRY_BYTES + self.first.topic().as_str().len();
        entry_bytes * self.count as usize + self.payload_range().len()
    }

    /// Returns a rumor that is a block if the run has several entries.
    pub(crate) fn to_rumor(self) -> v1::Rumor {
        let block = self.first.block;
        let all_but_last = self.entries().take(self.count as usize - 1);

        let rumor = v1::Rumor {
            origin: block.origin.name.clone(),
            sequence: self.first.sequence(),
            hops: block.hops,
            payload: block.payload.slice(self.payload_range()),
            sizes: all_but_last.map(|entry| entry.payload().len() as u32).collect(),
            topic: block.topic.as_str().to_owned(),
            instance: instance_bytes(block.origin.instance),
            time_ms: block.time_ms,
            ..v1::Rumor::default()
        };
        with_stamp(rumor, &self.first.stamp())
    }

    fn indexes(self) -> Range<usize> {
        self.first.index..self.first.index + self.count as usize
    }

    fn payload_range(self) -> Range<usize> {
        let Range { start, end } = self.indexes();
        self.first.block.offset(start)..self.first.block.offset(end)
    }
}
