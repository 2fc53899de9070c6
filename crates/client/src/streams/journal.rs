//! The changes of a large place since its file was written, one JSON object per line.
//!
//! Writing all values after each message would take quadratic time.

use super::{
    Durability,
    ledger::Ledger,
    position::{decode, from_base64, to_base64},
};
use crate::fault::{CallResult, other};
use bytes::Bytes;
use roundelay::{file, host::disk};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::{self, Write as _},
    mem::{replace, take},
    path::PathBuf,
};

/// A place up to this size is always written as a whole.
const SMALL_BYTES: usize = 8 << 10;

#[derive(Debug)]
pub(super) struct Journal {
    path: PathBuf,
    /// The checksum of the place that this process has written last. None if no line may follow.
    base: Option<u32>,
    /// At this size, the place is written again.
    limit: usize,
    pub(super) bytes: usize,
    /// Whether a power failure could lose the last lines.
    pub(super) lacks_sync: bool,
    /// Whether the name of the file is durable.
    has_name: bool,
}

#[derive(Serialize, Deserialize)]
struct Line {
    /// Ties the line to one content of the place. The journal may have outlasted that content.
    base: u32,
    /// Empty if it is unchanged.
    #[serde(default, serialize_with = "to_base64", deserialize_with = "from_base64")]
    cursor: Bytes,
    /// The new versions in hexadecimal digits. A removed topic has none.
    values: BTreeMap<String, Option<String>>,
}

impl Journal {
    pub(super) fn new(path: PathBuf) -> Self {
        Self { path, base: None, limit: 0, bytes: 0, lacks_sync: false, has_name: false }
    }

    /// Applies the changes to the cursor of a place with this content. A crash may have torn the last line.
    pub(super) fn replay(&self, content: &[u8], cursor: &[u8]) -> CallResult<Bytes> {
        let base = crc32fast::hash(content);
        let mut cursor = decode(cursor)?;
        let mut ledger = Ledger::take_from(&mut cursor);

        let text = if_found(fs::read(&self.path))?.unwrap_or_default();
        let lines = text
            .split(|byte| *byte == b'\n')
            .map_while(|it| serde_json::from_slice::<Line>(it).ok());
        for line in lines.take_while(|line| line.base == base) {
            if !line.cursor.is_empty() {
                cursor = decode(&line.cursor)?;
            }
            for (topic, digits) in line.values {
                let version = digits.map(|it| u128::from_str_radix(&it, 16)).transpose();
                ledger.set(&topic, version.map_err(other)?);
            }
        }
        Ok(ledger.complete(cursor).encode())
    }

    /// Only a line can do without a sync. A place that is replaced without one could be empty after a power failure.
    pub(super) fn has_room(&self, durability: Durability) -> bool {
        self.base.is_some() && (self.bytes < self.limit || durability == Durability::Later)
    }

    pub(super) fn line(
        &self,
        cursor: Bytes,
        topics: &BTreeSet<String>,
        ledger: &Ledger,
    ) -> io::Result<String> {
        let digits = |topic| ledger.version(topic).map(|version| format!("{version:032x}"));
        let values = topics.iter().map(|topic| (topic.clone(), digits(topic))).collect();
        Ok(serde_json::to_string(&Line { base: self.base.unwrap_or_default(), cursor, values })?
            + "\n")
    }

    pub(super) fn append(&mut self, line: &str, durability: Durability) -> io::Result<()> {
        // After a failure, no line may follow the torn one.
        let base = self.base.take();

        let mut journal = file::options().create(true).append(true).open(&self.path)?;
        journal.write_all(line.as_bytes())?;
        if durability == Durability::Now {
            disk::sync_data(&journal)?;
            if !replace(&mut self.has_name, true) {
                file::sync_name(&self.path)?;
            }
        }

        self.base = base;
        self.lacks_sync = durability == Durability::Later;
        self.bytes += line.len();
        Ok(())
    }

    /// Starts again, after the place has got this content.
    pub(super) fn clear(&mut self, content: &[u8]) -> io::Result<()> {
        self.base = None;
        if_found(fs::remove_file(&self.path))?;

        *self = Self {
            base: Some(crc32fast::hash(content)),
            limit: if content.len() > SMALL_BYTES { content.len() } else { 0 },
            ..Self::new(take(&mut self.path))
        };
        Ok(())
    }
}

pub(super) fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
