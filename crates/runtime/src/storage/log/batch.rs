//! Entries that are written together.

use super::format::{GUARD, HEADER, STRIDE, header, unguarded};
use crate::{
    label::Label,
    storage::backend::{decode_entry, encode_entry},
    wire,
};
use roundelay_core::multicast::LogEntry;

#[derive(Default)]
pub(crate) struct Batch {
    /// The number of the first entry.
    pub(super) first: u64,
    /// The number of the last entry.
    pub(super) last: u64,
    /// The entries, each with a length prefix.
    pub(super) bytes: Vec<u8>,
    /// The offset of the last entry.
    last_offset: usize,
    /// The header, and the entries with guards.
    pub(super) guarded: Vec<u8>,
    /// Entries up to this number are no longer needed.
    pub(super) trim: u64,
}

impl Batch {
    pub(crate) fn push(&mut self, entry: &LogEntry) {
        self.push_labeled(entry, &[]);
    }

    /// Adds an entry with the labels of its message.
    pub(crate) fn push_labeled(&mut self, entry: &LogEntry, labels: &[Label]) {
        if self.bytes.is_empty() {
            self.first = entry.number;
        }
        self.last = entry.number;

        self.last_offset = self.bytes.len();
        // Leaves room for the length, which `pad` fills in.
        self.bytes.extend_from_slice(&[0; 4]);
        encode_entry(entry, &mut self.bytes);
        wire::append_labels(labels, &mut self.bytes);
        self.pad(0);
    }

    /// Adds zeros to the last entry, which readers ignore, and sets its length.
    fn pad(&mut self, zeros: usize) {
        self.bytes.resize(self.bytes.len() + zeros, 0);

        let start = self.last_offset + 4;
        let length = (self.bytes.len() - start) as u32;
        self.bytes[self.last_offset..start].copy_from_slice(&length.to_be_bytes());
    }

    /// Lets the next write remove entries up to this number.
    pub(crate) fn trim(&mut self, number: u64) {
        self.trim = number;
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Returns the bytes of the batch.
    ///
    /// Its length is a multiple of the distance between guards, and its header does not end like a guard. This lets
    /// [`tail`](super::tail) distinguish the header of the next batch from the entries of this one.
    pub(super) fn finish(&mut self) -> &[u8] {
        let beyond = (HEADER + self.bytes.len()) % STRIDE;
        self.pad((STRIDE - beyond) % STRIDE);
        self.guard();

        while self.guarded[HEADER - 1] == GUARD {
            self.pad(STRIDE);
            self.guard();
        }

        &self.guarded
    }

    /// Adds the header and the guards.
    pub(super) fn guard(&mut self) {
        self.guarded.clear();
        self.guarded.resize(HEADER, 0);
        for chunk in self.bytes.chunks(STRIDE) {
            self.guarded.extend_from_slice(chunk);
            self.guarded.push(GUARD);
        }

        let header = header(&self.guarded[HEADER..]);
        self.guarded[..HEADER].copy_from_slice(&header);
    }
}

/// Returns the entries of a batch, each with its labels.
pub(super) fn decode(entries: &[u8]) -> Option<Vec<(LogEntry, Vec<Label>)>> {
    let bytes = unguarded(entries)?;
    let mut bytes = &bytes[..];

    let mut entries = Vec::new();
    while !bytes.is_empty() {
        let (length, rest) = bytes.split_first_chunk::<4>()?;
        let (entry, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        let (entry, labels) = decode_entry(entry)?;
        entries.push((entry, wire::read_labels(labels)));
        bytes = rest;
    }

    Some(entries)
}
