//! Replaces `storage/backend.rs` without the feature `disk`.

use super::{
    Result,
    holds::{Row, RowChanges},
};
use roundelay_core::multicast::LogEntry;
use std::path::Path;

const DISABLED: &str = "the builder offers no data directory";

#[derive(Debug)]
pub(super) enum Database {}

pub(super) fn create(_: &Path, _: Option<&[u8]>) -> Result<()> {
    unreachable!("{DISABLED}")
}

pub(super) fn open(_: &Path) -> Result<Database> {
    unreachable!("{DISABLED}")
}

pub(super) fn open_to_read(_: &Path) -> Result<Database> {
    unreachable!("{DISABLED}")
}

pub(super) fn open_with_reserve(_: &Path) -> Result<Database> {
    unreachable!("{DISABLED}")
}

pub(super) fn read(database: &Database, _: &Path) -> Result<Option<Vec<u8>>> {
    match *database {}
}

pub(super) fn read_holds(database: &Database, _: &Path) -> Result<Vec<Row>> {
    match *database {}
}

pub(super) fn read_writes(database: &Database, _: &Path) -> Result<u64> {
    match *database {}
}

pub(super) fn write(
    database: &Database,
    _: &Path,
    _: Option<&[u8]>,
    _: &RowChanges,
    _: super::Phases,
    _: u64,
) -> Result<()> {
    match *database {}
}

pub(super) fn read_values<T>(
    database: &Database,
    _: &Path,
    _: impl Fn(&[u8]) -> T,
) -> Result<Vec<T>> {
    match *database {}
}

pub(super) fn read_batch(database: &Database, _: &Path) -> Result<Option<Vec<u8>>> {
    match *database {}
}

pub(super) fn write_values<'a>(
    database: &Database,
    _: &Path,
    _: impl Iterator<Item = (&'a [u8], Option<Vec<u8>>)>,
    _: Option<Vec<u8>>,
    _: u64,
) -> Result<()> {
    match *database {}
}

pub(super) fn encode_entry(_: &LogEntry, _: &mut Vec<u8>) {
    unreachable!("{DISABLED}")
}

pub(super) fn decode_entry(_: &[u8]) -> Option<(LogEntry, &[u8])> {
    unreachable!("{DISABLED}")
}
