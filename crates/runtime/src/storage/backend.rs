//! The libraries of the feature `disk`: redb keeps the record, the holds and the values, and postcard encodes the entries of the log.

pub(super) use redb::Database;

use super::{
    Result, StorageError,
    holds::{Row, RowChanges},
};
use redb::{ReadableDatabase as _, ReadableTable as _, TableDefinition, TableError};
use roundelay_core::multicast::LogEntry;
use std::{io, path::Path};

type Rows = TableDefinition<'static, &'static [u8], &'static [u8]>;

const TABLE: TableDefinition<'static, &str, &[u8]> = TableDefinition::new("node");
const KEY: &str = "view";
/// This table exists only while it has rows. Earlier versions ignore it.
const HOLDS: Rows = TableDefinition::new("holds");
/// This table has a file of its own.
const VALUES: Rows = TableDefinition::new("values");
/// The size of redb's cache, in bytes. A record needs less.
const CACHE_BYTES: usize = 4 << 20;

/// Creates a file with this record, if one is given, and closes it.
pub(super) fn create(path: &Path, record: Option<&[u8]>) -> Result<()> {
    let database =
        settings().create(path).map_err(|error| explain(error.into(), "create", path))?;
    write(&database, path, record, &RowChanges::default())?;
    database.close().map_err(|error| explain(error.into(), "write", path))
}

pub(super) fn open(path: &Path) -> Result<Database> {
    settings().open(path).map_err(|error| explain(error.into(), "open", path))
}

pub(super) fn read(database: &Database, path: &Path) -> Result<Option<Vec<u8>>> {
    get(database).map_err(|error| explain(error, "read", path))
}

/// Returns the rows of the holds, in the order of their keys.
pub(super) fn read_holds(database: &Database, path: &Path) -> Result<Vec<Row>> {
    get_rows(database, HOLDS).map_err(|error| explain(error, "read", path))
}

/// Replaces the record, if one is given, and changes the holds. Both reach the disk together.
pub(super) fn write(
    database: &Database,
    path: &Path,
    record: Option<&[u8]>,
    holds: &RowChanges,
) -> Result<()> {
    commit(database, record, HOLDS, holds).map_err(|error| explain(error, "write", path))
}

pub(super) fn read_values(database: &Database, path: &Path) -> Result<Vec<Row>> {
    get_rows(database, VALUES).map_err(|error| explain(error, "read", path))
}

pub(super) fn write_values(database: &Database, path: &Path, values: &RowChanges) -> Result<()> {
    commit(database, None, VALUES, values).map_err(|error| explain(error, "write", path))
}

/// Appends an entry to `bytes`.
pub(super) fn encode_entry(entry: &LogEntry, bytes: Vec<u8>) -> Vec<u8> {
    postcard::to_extend(entry, bytes).expect("every entry can be encoded")
}

/// Returns the entry, and the bytes that follow it.
pub(super) fn decode_entry(bytes: &[u8]) -> Option<(LogEntry, &[u8])> {
    postcard::take_from_bytes(bytes).ok()
}

fn get(database: &Database) -> std::result::Result<Option<Vec<u8>>, redb::Error> {
    let transaction = database.begin_read()?;
    let table = transaction.open_table(TABLE)?;
    Ok(table.get(KEY)?.map(|bytes| bytes.value().to_vec()))
}

fn get_rows(database: &Database, table: Rows) -> std::result::Result<Vec<Row>, redb::Error> {
    let table = match database.begin_read()?.open_table(table) {
        Err(TableError::TableDoesNotExist(_)) => return Ok(Vec::new()),
        opened => opened?,
    };

    let mut rows = Vec::new();
    for row in table.iter()? {
        let (key, value) = row?;
        rows.push((key.value().to_vec(), value.value().to_vec()));
    }
    Ok(rows)
}

/// Makes all changes in one transaction, which redb syncs to disk.
fn commit(
    database: &Database,
    record: Option<&[u8]>,
    table: Rows,
    rows: &RowChanges,
) -> std::result::Result<(), redb::Error> {
    let mut transaction = database.begin_write()?;
    transaction.set_two_phase_commit(true);

    if let Some(record) = record {
        transaction.open_table(TABLE)?.insert(KEY, record)?;
    }

    if rows.clears {
        transaction.delete_table(table)?;
    }
    if !rows.written.is_empty() || !rows.removed.is_empty() {
        let mut table = transaction.open_table(table)?;
        for (key, value) in &rows.written {
            table.insert(key.as_slice(), value.as_slice())?;
        }
        for key in &rows.removed {
            table.remove(key.as_slice())?;
        }
    }

    Ok(transaction.commit()?)
}

pub(super) fn settings() -> redb::Builder {
    let mut settings = Database::builder();
    // Verifies all checksums. The file is small, and redb relies on unchecked parts.
    settings.set_check_integrity_on_open(true).set_cache_size(CACHE_BYTES);
    settings
}

pub(super) fn explain(error: redb::Error, action: &'static str, path: &Path) -> StorageError {
    use io::ErrorKind::{InvalidData, UnexpectedEof};
    use redb::Error;

    let path = path.to_owned();
    match error {
        // Another process has the file open, although it does not hold the lock file.
        Error::DatabaseAlreadyOpen => {
            StorageError::InUse { dir: path.parent().unwrap_or(&path).to_owned() }
        }
        Error::Io(source) if matches!(source.kind(), InvalidData | UnexpectedEof) => {
            StorageError::Damaged { path, reason: source.to_string() }
        }
        Error::Io(source) => StorageError::Io { action, path, source },
        Error::Corrupted(reason) => StorageError::Damaged { path, reason },
        error @ (Error::UpgradeRequired(_)
        | Error::TableDoesNotExist(_)
        | Error::TableTypeMismatch { .. }
        | Error::TableIsMultimap(_)
        | Error::TypeDefinitionChanged { .. }) => {
            StorageError::Damaged { path, reason: error.to_string() }
        }
        error => StorageError::Io { action, path, source: io::Error::other(error) },
    }
}
