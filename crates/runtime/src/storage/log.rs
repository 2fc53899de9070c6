//! The durable log of the total order (T9): append-only files beside the record.
//!
//! Entries are written in batches (see [`format`]), each after the previous one is on disk. So after a crash, only the
//! last batch can be incomplete. It is dropped, because no entry of it was acknowledged. Any other damage prevents the use
//! of the log ([`tail`]).
//!
//! The first file is created, empty, before the node is in its first view. So an empty file means that nothing was
//! acknowledged. If there is no file, the node had no log, or it was moved away.
//!
//! A full file ends with an empty batch, the *seal*, and a new file follows. The name of a file
//! contains the number of its first entry. A file is deleted once none of its entries is needed.
//!
//! The newest file has blocks beyond its end, the *reserve*. If the disk has no room for the next file, the log continues
//! there. If even that is used up, a batch stays unwritten, and can be repeated.

mod batch;
mod format;
mod tail;

pub(crate) use batch::Batch;

use super::{DirLock, Result, StorageError, failed, sync};
use crate::{
    file::{self, Staged},
    host::disk,
    label::Label,
};
use format::{header, read_batch};
use roundelay_core::{
    multicast::{Line, LogEntry},
    view::Record,
};
use std::{
    collections::VecDeque,
    fs::{self, File},
    io::{self, Seek as _, SeekFrom, Write as _},
    mem::replace,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};
use tail::Tail;

/// A file of more than this many bytes is full.
const FILE_BYTES: u64 = 8 << 20;
/// The room that a full file still has, for the messages that are under way when the disk fills.
const RESERVE_BYTES: u64 = 16 << 20;
/// The room for the entries of views, if the disk cannot spare more.
const RESERVE_BYTES_MIN: u64 = 1 << 20;
/// The file names have the number of their first entry between these two.
const NAME_PREFIX: &str = "order-";
const NAME_SUFFIX: &str = ".log";
/// The extension of a file that is not complete.
const UNFINISHED: &str = "log.new";

const HAS_FILE: &str = "an open log has a file";

#[derive(Debug)]
pub(crate) struct Log {
    dir: PathBuf,
    /// The number of the first entry in each file, oldest first.
    files: VecDeque<u64>,
    /// The newest file, and its size.
    last: Option<(File, u64)>,
    /// The file that follows a full one, until its first entry gives it a name.
    next: Option<File>,
    room: Room,
    /// The last entry that this instance has made durable.
    written: u64,
    /// The labels of the entries that were read at the start, until the driver takes them.
    labels: Vec<Label>,
    /// Keeps the directory locked as long as this may write.
    _lock: Option<Arc<DirLock>>,
}

/// The room for further entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Room {
    /// The log has not asked for any. An observer may never write.
    Unknown,
    Reserved,
    /// The disk has refused the room, so the log uses up what it has.
    Short,
    /// The disk has refused a batch, and may have a part of it.
    UsedUp,
}

impl Log {
    /// Opens the log in a data directory, and returns its entries. `was_member` says whether the
    /// node has been in a view. If so, a missing log means that acknowledged entries may be lost.
    pub(crate) fn open(dir: &Path, was_member: bool) -> Result<(Self, Vec<LogEntry>)> {
        let files = files(dir)?;
        let mut log = Self {
            dir: dir.to_owned(),
            files: VecDeque::new(),
            last: None,
            next: None,
            room: Room::Unknown,
            written: 0,
            labels: Vec::new(),
            _lock: None,
        };
        if !was_member {
            log.create_empty(&files)?;
            return Ok((log, Vec::new()));
        }

        let mut entries: Vec<LogEntry> = Vec::new();
        if files.is_empty() {
            entries.push(log.create_after_loss()?);
        }

        let mut sealed = false;
        for first in files {
            sealed = log.read(first, &mut entries)?;
        }
        if sealed {
            let path = path(dir, entries.last().map_or(1, |last| last.number + 1));
            return Err(damaged(&path, "the newest part is missing"));
        }

        log.make_room()?;
        Ok((log, entries))
    }

    /// Creates an empty log. The node was in no view, so no other node depends on earlier entries.
    fn create_empty(&mut self, files: &[u64]) -> Result<()> {
        for first in files {
            let path = path(&self.dir, *first);
            fs::remove_file(&path).map_err(failed("remove", &path))?;
        }

        // The next group may be another branch with the same origin, and have other messages at these positions.
        let archive = self.dir.join(file::ARCHIVE);
        if archive.is_dir() {
            // The directory stays, because it may be a link or a mount point.
            for entry in fs::read_dir(&archive).map_err(failed("read", &archive))? {
                let entry = entry.map_err(failed("read", &archive))?;
                if entry.file_name().to_str().is_some_and(file::is_archive_name) {
                    let path = entry.path();
                    fs::remove_file(&path).map_err(failed("remove", &path))?;
                }
            }
            sync(&archive)?;
        }

        // Makes sure that the deleted files cannot reappear after a crash.
        sync(&self.dir)?;

        let path = path(&self.dir, 1);
        self.last = Some((file::create(&path).map_err(failed("create", &path))?, 0));
        self.files.push_back(1);
        sync(&self.dir)
    }

    /// Creates a log with an entry that marks earlier entries as lost. The file gets its name afterwards,
    /// because an empty file would mean that nothing is lost.
    fn create_after_loss(&mut self) -> Result<LogEntry> {
        let entry = LogEntry { number: 1, line: Line::Unlogged };
        let mut batch = Batch::default();
        batch.push(&entry);
        let bytes = batch.finish();

        let path = path(&self.dir, 1);
        let unfinished = self.unfinished();
        let mut file = file::create(&unfinished).map_err(failed("create", &unfinished))?;
        let staged = Staged::write(&mut file, unfinished.clone(), &path, bytes)
            .map_err(failed("write", &unfinished))?;
        staged.commit().map_err(failed("create", &path))?;

        self.last = Some((file, bytes.len() as u64));
        self.files.push_back(1);
        Ok(entry)
    }

    /// Keeps the directory locked as long as the log is open.
    pub(crate) fn locked(self, lock: Option<Arc<DirLock>>) -> Self {
        Self { _lock: lock, ..self }
    }

    pub(crate) fn take_labels(&mut self) -> Vec<Label> {
        std::mem::take(&mut self.labels)
    }

    pub(crate) fn is_in(dir: &Path) -> Result<bool> {
        Ok(!files(dir)?.is_empty())
    }

    /// Returns whether the disk was too full at the last write.
    pub(crate) fn lacks_room(&self) -> bool {
        matches!(self.room, Room::Short | Room::UsedUp)
    }

    /// Returns the error for a node that does not repeat a batch.
    pub(crate) fn full_error(&self) -> StorageError {
        failed("write", &self.newest())(io::ErrorKind::StorageFull.into())
    }

    /// Writes and syncs a batch, deletes obsolete files, and returns the number of the last durable entry. An empty batch
    /// only looks for room.
    ///
    /// If the disk is too full, the batch keeps its entries. The next write has to get the same batch.
    pub(crate) fn write(&mut self, batch: &mut Batch) -> Result<u64> {
        // A repetition stays in its file, because the first attempt may have reached the disk.
        if self.room != Room::UsedUp {
            self.make_room()?;
        }
        if batch.is_empty() {
            return Ok(self.written);
        }
        if let Some(next) = self.next.take() {
            self.start_file(next, batch.first)?;
        }

        match self.append(batch.finish()) {
            Ok(()) if self.room == Room::UsedUp => self.room = Room::Short,
            Ok(()) => {}
            Err(error) if disk::is_full(&error) => {
                self.room = Room::UsedUp;
                return Ok(self.written);
            }
            Err(error) => return Err(failed("write", &self.newest())(error)),
        }

        self.written = batch.last;
        batch.bytes.clear();
        self.remove_until(batch.trim)?;
        Ok(self.written)
    }

    /// A repetition writes the same bytes to the same place. So it does not matter which of them the kernel has dropped,
    /// and a crash still finds only one incomplete batch.
    fn append(&mut self, batch: &[u8]) -> io::Result<()> {
        let (file, bytes) = self.last.as_mut().expect(HAS_FILE);
        let mut file = &*file;
        let mut is_repeated = self.room == Room::UsedUp;

        disk::write_reserved(file, *bytes..*bytes + batch.len() as u64, || {
            if replace(&mut is_repeated, true) {
                file.seek(SeekFrom::Start(*bytes))?;
            }
            file.write_all(batch)
        })?;
        disk::sync_data(file)?;
        *bytes += batch.len() as u64;
        Ok(())
    }

    /// Reserves room in the newest file, or in the next one if that is full.
    fn make_room(&mut self) -> Result<()> {
        let bytes = self.last.as_ref().expect(HAS_FILE).1;
        let is_reserved = if bytes > FILE_BYTES {
            self.prepare_next()?
        } else {
            self.room == Room::Reserved || self.reserve(FILE_BYTES + RESERVE_BYTES)
        };

        if !is_reserved {
            self.reserve(bytes + RESERVE_BYTES_MIN);
        }
        self.room = if is_reserved { Room::Reserved } else { Room::Short };
        Ok(())
    }

    fn reserve(&self, end: u64) -> bool {
        disk::reserve(&self.last.as_ref().expect(HAS_FILE).0, &self.newest(), end)
    }

    /// Creates the next file with its reserve. Returns false if the disk is too full.
    fn prepare_next(&mut self) -> Result<bool> {
        if self.next.is_some() {
            return Ok(true);
        }

        let path = self.unfinished();
        let file = match file::create(&path) {
            Err(error) if disk::is_full(&error) => return Ok(false),
            created => created.map_err(failed("create", &path))?,
        };

        if disk::reserve(&file, &path, FILE_BYTES + RESERVE_BYTES) {
            self.next = Some(file);
        } else {
            fs::remove_file(&path).map_err(failed("remove", &path))?;
        }
        Ok(self.next.is_some())
    }

    /// Continues in the next file, which begins with the entry `first`.
    fn start_file(&mut self, next: File, first: u64) -> Result<()> {
        let new = path(&self.dir, first);
        file::rename(&self.unfinished(), &new).map_err(failed("create", &new))?;

        // A file without a seal is the newest one. With a seal, another file must follow.
        let (old, bytes) = self.last.replace((next, 0)).expect(HAS_FILE);
        seal(&old, bytes).map_err(failed("write", &self.newest()))?;

        self.files.push_back(first);
        Ok(())
    }

    fn newest(&self) -> PathBuf {
        path(&self.dir, *self.files.back().expect(HAS_FILE))
    }

    /// The name is always the same, so that crashes leave at most one such file.
    fn unfinished(&self) -> PathBuf {
        path(&self.dir, 1).with_extension(UNFINISHED)
    }

    /// Deletes the files that only contain entries up to this number. The newest file always stays.
    fn remove_until(&mut self, number: u64) -> Result<()> {
        while self.files.get(1).is_some_and(|next| *next <= number + 1) {
            let Some(first) = self.files.pop_front() else { return Ok(()) };

            let path = path(&self.dir, first);
            fs::remove_file(&path).map_err(failed("remove", &path))?;
            // Synced one by one, so that a crash leaves no gap.
            sync(&self.dir)?;
        }

        Ok(())
    }

    /// Reads a file, and returns whether it is sealed.
    fn read(&mut self, first: u64, entries: &mut Vec<LogEntry>) -> Result<bool> {
        let path = path(&self.dir, first);
        let bytes = fs::read(&path).map_err(failed("read", &path))?;

        // A file without entries has no successor.
        let follows = entries.last().map_or(self.files.is_empty(), |last| last.number + 1 == first);
        if !follows {
            return Err(damaged(&path, "earlier entries are missing"));
        }

        // The bytes of the last complete batch.
        let mut last_batch = 0..0;
        let mut sealed = false;
        while let Some((batch, end)) = read_batch(&bytes, last_batch.end) {
            self.read_entries(batch, first, entries, &path)?;
            sealed = batch.is_empty();
            last_batch = last_batch.end..end;
        }

        let end = last_batch.end;
        match tail::inspect(&bytes, end) {
            Tail::Torn => {}
            Tail::OtherFormat => return Err(StorageError::LogFormat { path }),
            Tail::Damaged => return Err(damaged(&path, "a wrong checksum")),
        }

        // Earlier files are deleted only after this one has entries.
        if entries.is_empty() && first != 1 {
            return Err(damaged(&path, "earlier entries are missing"));
        }

        let file = repair(&path, &bytes, last_batch).map_err(failed("write", &path))?;
        self.files.push_back(first);
        self.last = Some((file, end as u64));
        Ok(sealed)
    }

    /// Appends the entries of a batch, and checks that their numbers are consecutive. The batch is from the
    /// file at `path`, which begins with the entry `first`.
    fn read_entries(
        &mut self,
        batch: &[u8],
        first: u64,
        entries: &mut Vec<LogEntry>,
        path: &Path,
    ) -> Result<()> {
        let decoded = batch::decode(batch).ok_or_else(|| damaged(path, "an invalid entry"))?;
        for (entry, labels) in decoded {
            let expected = entries.last().map_or(first, |last| last.number + 1);
            if entry.number != expected {
                return Err(damaged(path, "a gap"));
            }

            // The labels of an earlier group would match the messages of a new one.
            if matches!(&entry.line, Line::Began { view, .. } if view.number == 1) {
                self.labels.clear();
            }
            self.labels.extend(labels);
            entries.push(entry);
        }

        Ok(())
    }
}

/// Ends a file of this length, and frees its reserve.
fn seal(mut file: &File, bytes: u64) -> io::Result<()> {
    let seal = header(&[]);
    let end = bytes + seal.len() as u64;

    disk::write_reserved(file, bytes..end, || {
        file.seek(SeekFrom::Start(bytes))?;
        file.write_all(&seal)
    })?;
    file.set_len(end)?;
    disk::sync_data(file)
}

/// Removes an incomplete batch, and writes the last complete one again. The kernel may have kept it in memory although
/// the disk had rejected it.
fn repair(path: &Path, bytes: &[u8], last: Range<usize>) -> io::Result<File> {
    let file = File::options().write(true).open(path)?;

    disk::write_reserved(&file, last.start as u64..last.end as u64, || {
        // A truncation frees the reserve, even if the length stays.
        if last.end < bytes.len() {
            file.set_len(last.end as u64)?;
        }

        (&file).seek(SeekFrom::Start(last.start as u64))?;
        (&file).write_all(&bytes[last.clone()])
    })?;

    disk::sync_all(&file)?;
    Ok(file)
}

fn damaged(path: &Path, reason: &'static str) -> StorageError {
    StorageError::DamagedLog { path: path.to_owned(), reason }
}

/// Checks that the record belongs to this log. The record of a view is saved before the log mentions the view.
pub(crate) fn check_record(record: &Record, entries: &[LogEntry], path: &Path) -> Result<()> {
    let Some(last) = entries.iter().rev().find_map(|entry| entry.line.view()) else {
        return Ok(());
    };

    let installed = &record.installed.view;
    if last.number < installed.number || last == installed {
        return Ok(());
    }

    let reason = "it is older than the message log beside it; one of the two is an old copy, or belongs to \
                  another group";
    Err(StorageError::Damaged { path: path.to_owned(), reason: reason.into() })
}

/// Copies the log to another directory, by hard links where the file system has them.
pub(super) fn copy(dir: &Path, target: &Path) -> Result<()> {
    for first in files(dir)? {
        let from = path(dir, first);
        let to = path(target, first);
        link_or_copy(&from, &to).map_err(failed("create", &to))?;
    }

    sync(target)
}

fn link_or_copy(from: &Path, to: &Path) -> io::Result<()> {
    if fs::hard_link(from, to).is_ok() {
        return Ok(());
    }

    fs::copy(from, to)?;
    disk::sync_all(&File::open(to)?)
}

fn path(dir: &Path, first: u64) -> PathBuf {
    dir.join(format!("{NAME_PREFIX}{first:020}{NAME_SUFFIX}"))
}

/// Returns the number in the name of a log file.
pub(super) fn first_entry(name: &str) -> Option<u64> {
    name.strip_prefix(NAME_PREFIX)?.strip_suffix(NAME_SUFFIX)?.parse().ok()
}

/// Returns the number of the first entry in each file, oldest first.
fn files(dir: &Path) -> Result<Vec<u64>> {
    let mut firsts = Vec::new();
    for file in fs::read_dir(dir).map_err(failed("read", dir))? {
        let file = file.map_err(failed("read", dir))?;
        let Some(first) = file.file_name().to_str().and_then(first_entry) else { continue };

        // Ignores files with similar names.
        if path(dir, first) == file.path() {
            firsts.push(first);
        }
    }

    firsts.sort_unstable();
    Ok(firsts)
}

#[cfg(test)]
mod tests;
