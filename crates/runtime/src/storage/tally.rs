//! The file `writes`, which has the number of the last write to each counted file (V17).
//!
//! A file cannot show that it lacks its last writes. A restored copy does, and so does a database after one flipped bit
//! has selected the transaction before its last. Each number is written after the sync that it counts, so it is never
//! too large. It needs no sync of its own: a number that is old, damaged or missing only proves less.

use super::{Result, failed};
use crate::{file, host::disk};
use std::{
    fs::{self, File},
    io::{self, Seek as _, SeekFrom, Write as _},
    path::{Path, PathBuf},
};

pub(super) const FILE: &str = "writes";

/// The slot of the record and the holds.
pub(super) const RECORD_SLOT: usize = 0;
/// A slot has a checksum in four bytes, and the number in eight.
const SLOT_BYTES: usize = 12;

/// The slot of one counted file.
#[derive(Debug)]
pub(super) struct Tally {
    path: PathBuf,
    offset: usize,
    /// None until the first write.
    file: Option<File>,
}

impl Tally {
    /// Returns a slot in the directory of this record file.
    pub(super) fn beside(record: &Path, slot: usize) -> Self {
        Self { path: record.with_file_name(FILE), offset: slot * SLOT_BYTES, file: None }
    }

    /// Returns the number of writes that the counted file has at least, or `None` if the slot proves no write.
    pub(super) fn read(&self) -> Option<u64> {
        let bytes = fs::read(&self.path).ok()?;
        let (checksum, number) = bytes.get(self.offset..)?.get(..SLOT_BYTES)?.split_at(4);

        let is_intact = crc32fast::hash(number).to_be_bytes() == checksum;
        let writes = u64::from_be_bytes(number.try_into().ok()?);
        (is_intact && writes > 0).then_some(writes)
    }

    /// Notes a write that is on disk. A failure leaves an older number.
    pub(super) fn raise(&mut self, writes: u64) {
        let _ = self.write(writes);
    }

    /// Forgets the writes that a file has lost, so that no later start takes them for another loss.
    pub(super) fn reset(&mut self) -> Result<()> {
        if self.read().is_none() {
            return Ok(());
        }

        let path = self.path.clone();
        self.write(0).and_then(disk::sync_data).map_err(failed("write", &path))
    }

    fn write(&mut self, writes: u64) -> io::Result<&File> {
        let open = || file::options().create(true).truncate(false).open(&self.path);
        let file = self.file.take().map_or_else(open, Ok)?;
        let file = self.file.insert(file);

        let number = writes.to_be_bytes();
        let slot = [&crc32fast::hash(&number).to_be_bytes()[..], &number].concat();
        file.seek(SeekFrom::Start(self.offset as u64))?;
        file.write_all(&slot)?;
        Ok(file)
    }
}
