//! The libraries of the feature `disk`: redb keeps the record, the holds and the values, and postcard encodes the entries of the log.

mod reserving;

pub(super) use redb::Database;

use super::{
    Phases, Result, StorageError, failed,
    holds::{Row, RowChanges},
};
use crate::host::disk;
use redb::{
    ReadableDatabase as _, ReadableTable as _, StorageBackend as _, TableDefinition, TableError,
    WriteTransaction, backends::InMemoryBackend,
};
use reserving::ReservingFile;
use roundelay_core::multicast::LogEntry;
use std::{
    fs::{self, File},
    io,
    path::Path,
};

type Rows = TableDefinition<'static, &'static [u8], &'static [u8]>;

const TABLE: TableDefinition<'static, &str, &[u8]> = TableDefinition::new("node");
const KEY: &str = "view";
/// This table exists only while it has rows.
const HOLDS: Rows = TableDefinition::new("holds");
/// Each file has this table, with the number of its writes. It is separate, so that a change of the holds does not rewrite the record.
const WRITES: TableDefinition<'static, (), u64> = TableDefinition::new("writes");
/// These tables have a file of their own. The second one has the last batch.
const VALUES: Rows = TableDefinition::new("values");
const BATCH: Rows = TableDefinition::new("batch");
const BATCH_KEY: &[u8] = b"";
/// The size of redb's cache, in bytes. A record needs less.
const CACHE_BYTES: usize = 4 << 20;

/// Creates a file with this record, if one is given, and closes it.
pub(super) fn create(path: &Path, record: Option<&[u8]>) -> Result<()> {
    let database =
        settings().create(path).map_err(|error| explain(error.into(), "create", path))?;
    write(&database, path, record, &RowChanges::default(), Phases::Two, 0)?;
    database.close().map_err(|error| explain(error.into(), "write", path))
}

pub(super) fn open(path: &Path) -> Result<Database> {
    settings().open(path).map_err(|error| explain(error.into(), "open", path))
}

/// Opens a file only to read it. Even that makes redb write, which a full disk refuses if a copy shares the blocks of the
/// file. The result is then a copy in memory.
pub(super) fn open_to_read(path: &Path) -> Result<Database> {
    match open(path) {
        Err(StorageError::Io { source, .. }) if disk::is_full(&source) => {}
        opened => return opened,
    }

    let content = fs::read(path).map_err(failed("read", path))?;
    let memory = InMemoryBackend::new();
    let copied = memory.set_len(content.len() as u64).and_then(|()| memory.write(0, &content));
    copied.map_err(|error| explain(error.into(), "read", path))?;

    settings().create_with_backend(memory).map_err(|error| explain(error.into(), "open", path))
}

/// Opens a file that has to take further changes when the disk is full.
pub(super) fn open_with_reserve(path: &Path) -> Result<Database> {
    let file = File::options().read(true).write(true).open(path).map_err(failed("open", path))?;
    let bytes = file.metadata().map_err(failed("open", path))?.len();
    // An empty file is damaged, but redb would take it for a new one below.
    if bytes == 0 {
        return open(path);
    }

    let file = ReservingFile::new(file, path, bytes).map_err(failed("open", path))?;
    settings().create_with_backend(file).map_err(|error| explain(error.into(), "open", path))
}

pub(super) fn read(database: &Database, path: &Path) -> Result<Option<Vec<u8>>> {
    get(database).map_err(|error| explain(error, "read", path))
}

/// Returns the rows of the holds, in the order of their keys.
pub(super) fn read_holds(database: &Database, path: &Path) -> Result<Vec<Row>> {
    get_rows(database, HOLDS, |key, value| (key.to_vec(), value.to_vec()))
        .map_err(|error| explain(error, "read", path))
}

/// Returns the number of writes that the file has counted. Earlier releases have counted none.
pub(super) fn read_writes(database: &Database, path: &Path) -> Result<u64> {
    get_writes(database).map_err(|error| explain(error, "read", path))
}

/// Replaces the record, if one is given, and changes the holds. Both reach the disk together.
pub(super) fn write(
    database: &Database,
    path: &Path,
    record: Option<&[u8]>,
    holds: &RowChanges,
    phases: Phases,
    writes: u64,
) -> Result<()> {
    let change = |transaction: &WriteTransaction| {
        transaction.open_table(WRITES)?.insert((), writes)?;
        if let Some(record) = record {
            transaction.open_table(TABLE)?.insert(KEY, record)?;
        }
        if holds.clears {
            transaction.delete_table(HOLDS)?;
        }

        let written = holds.written.iter().map(|(key, value)| (&key[..], Some(value)));
        let removed = holds.removed.iter().map(|key| (&key[..], None));
        change_rows(transaction, HOLDS, written.chain(removed))
    };
    commit(database, path, phases, change).map_err(|error| explain(error, "write", path))
}

/// Decodes one row at a time, so that the values are never in memory twice.
pub(super) fn read_values<T>(
    database: &Database,
    path: &Path,
    decode: impl Fn(&[u8]) -> T,
) -> Result<Vec<T>> {
    get_rows(database, VALUES, |_, row| decode(row)).map_err(|error| explain(error, "read", path))
}

pub(super) fn read_batch(database: &Database, path: &Path) -> Result<Option<Vec<u8>>> {
    let rows = get_rows(database, BATCH, |_, row| row.to_vec());
    Ok(rows.map_err(|error| explain(error, "read", path))?.pop())
}

/// Replaces or removes rows, and replaces the batch if one is given. Only one row has to be in memory at a time.
pub(super) fn write_values<'a>(
    database: &Database,
    path: &Path,
    rows: impl Iterator<Item = (&'a [u8], Option<Vec<u8>>)>,
    batch: Option<Vec<u8>>,
    writes: u64,
) -> Result<()> {
    let batch = batch.map(|row| (BATCH_KEY, Some(row)));

    let change = |transaction: &WriteTransaction| {
        transaction.open_table(WRITES)?.insert((), writes)?;
        change_rows(transaction, VALUES, rows)?;
        change_rows(transaction, BATCH, batch.into_iter())
    };
    commit(database, path, Phases::Two, change).map_err(|error| explain(error, "write", path))
}

/// Appends an entry to `bytes`.
pub(super) fn encode_entry(entry: &LogEntry, bytes: &mut Vec<u8>) {
    postcard::to_extend(entry, bytes).expect("every entry can be encoded");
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

fn get_writes(database: &Database) -> std::result::Result<u64, redb::Error> {
    match database.begin_read()?.open_table(WRITES) {
        Err(TableError::TableDoesNotExist(_)) => Ok(0),
        table => Ok(table?.get(())?.map_or(0, |writes| writes.value())),
    }
}

fn get_rows<T>(
    database: &Database,
    table: Rows,
    decode: impl Fn(&[u8], &[u8]) -> T,
) -> std::result::Result<Vec<T>, redb::Error> {
    let table = match database.begin_read()?.open_table(table) {
        Err(TableError::TableDoesNotExist(_)) => return Ok(Vec::new()),
        opened => opened?,
    };

    let mut rows = Vec::new();
    for row in table.iter()? {
        let (key, value) = row?;
        rows.push(decode(key.value(), value.value()));
    }
    Ok(rows)
}

/// Makes all changes in one transaction, which redb syncs to disk.
fn commit(
    database: &Database,
    path: &Path,
    phases: Phases,
    change: impl FnOnce(&WriteTransaction) -> std::result::Result<(), redb::Error>,
) -> std::result::Result<(), redb::Error> {
    disk::begin_write(path)?;
    let mut transaction = database.begin_write()?;
    transaction.set_two_phase_commit(phases == Phases::Two);

    change(&transaction)?;
    Ok(transaction.commit()?)
}

/// Replaces or removes rows. Without any, this does not create the table.
fn change_rows<'a>(
    transaction: &WriteTransaction,
    table: Rows,
    rows: impl Iterator<Item = (&'a [u8], Option<impl AsRef<[u8]>>)>,
) -> std::result::Result<(), redb::Error> {
    let mut rows = rows.peekable();
    if rows.peek().is_none() {
        return Ok(());
    }

    let mut table = transaction.open_table(table)?;
    for (key, value) in rows {
        match value {
            Some(value) => table.insert(key, value.as_ref())?,
            None => table.remove(key)?,
        };
    }
    Ok(())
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
