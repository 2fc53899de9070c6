//! The data directory of a node. One redb file stores the *record*, which has the current view, and the
//! holds.
//!
//! A save replaces the record in a two-phase transaction. After a crash, the file contains either the old or
//! the new record, whatever part of the write has reached the disk. A one-phase transaction would be faster,
//! but could not distinguish an incomplete write from later damage. It might return an older record, and the
//! node would forget a promise (V1).
//!
//! In a view of three or more, the holds need only one phase, and so one sync. If their last transaction is damaged after a crash, the file returns the
//! one before, which has the same record. Every quorum has a second member, whose table corrects such an old copy (L13).

pub(crate) mod addresses;
mod aside;
#[cfg_attr(not(feature = "disk"), path = "disabled/backend.rs")]
mod backend;
mod batch_writer;
mod checksum;
pub(crate) mod dir_check;
#[cfg_attr(not(feature = "disk"), path = "disabled/encoding.rs")]
mod encoding;
mod envelope;
pub(crate) mod holds;
mod inventory;
pub(crate) mod jobs;
pub(crate) mod log;
pub(crate) mod members;
mod saver;
mod tally;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod values;
pub(crate) mod writer;

#[cfg(feature = "disk")]
pub use aside::{set_damaged_record_aside, set_group_aside};

use crate::{
    file::{self, Staged},
    host::disk,
    sync,
};
use aside::is_set_aside;
use envelope::{Envelope, Unreadable};
use holds::{Index, RowChanges, Saves};
use inventory::Inventory;
use roundelay_core::{Name, View, holds::Saved, view::Record};
use std::{
    fs::{self, File, TryLockError},
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};
use tally::{RECORD_SLOT, Tally};

const FILE: &str = "view.redb";
/// The name of the file until it is complete.
const UNFINISHED: &str = "view.redb.new";
/// This file is locked while a process uses the directory.
pub(crate) const LOCK: &str = "lock";
/// This empty file says that an automatic node has observed a group. Such a node may have no record.
const OBSERVED: &str = "observed";

/// The files that a running node keeps open, apart from its log.
const OPEN_FILES: [&str; 3] = [FILE, LOCK, values::FILE];
/// The files that a node or its agent replaces as a whole.
const REPLACED_FILES: [&str; 8] = [
    OBSERVED,
    addresses::FILE,
    jobs::JOURNAL,
    members::ADDRESSES,
    members::NAMES,
    members::OTHERS,
    file::LOCAL_HOLDS,
    file::IDS,
];

/// The reason why a data directory cannot be used. The message says what to do.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// Another process uses the directory.
    #[error(
        "another process uses the data directory {}; stop that process, or give this one its own directory", dir.display()
    )]
    InUse {
        /// The directory.
        dir: PathBuf,
    },
    /// The directory belongs to another node.
    #[error(
        "the data directory {} belongs to {owner}, not to {node}; give each its own directory", dir.display()
    )]
    OtherNode {
        /// The directory.
        dir: PathBuf,
        /// The node that it belongs to.
        owner: Name,
        /// The node that tried to use it.
        node: Name,
    },
    /// The directory contains durable messages, but the node is not [durable](crate::Builder::durable). It
    /// would lose them.
    #[error(
        "the data directory {} contains durable messages, but this process is not durable; make it durable again. \
         Only if it may lose them, delete the files order-*.log and the directory ordered-history", dir.display()
    )]
    HasLog {
        /// The directory.
        dir: PathBuf,
    },
    /// A newer version has written the file, in a format that this version cannot read.
    #[error(
        "{} was written by version {program}, and this version, {version}, cannot read its format; run \
         {program} or later",
        path.display(), version = env!("CARGO_PKG_VERSION")
    )]
    Format {
        /// The file.
        path: PathBuf,
        /// The version that wrote it.
        program: String,
    },
    /// The record or the holds are damaged.
    #[error(
        "{} is damaged ({reason}). If other members run, move the data directory away and restart with the address of \
         one of them, to join as a new member. Only if no other machine has the group's data, restore a backup, or create \
         a new group with --fence-above. Both lose the latest changes",
        path.display()
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The kind of damage.
        reason: String,
    },
    /// The log of durable messages is damaged.
    #[error(
        "{} is damaged ({reason}); move all files order-*.log out of the data directory, keep the rest, and \
         restart: this member then fetches the messages from the other members. If more than half of the members \
         have to do so at the same time, messages may be lost, and the group reports which",
        path.display()
    )]
    DamagedLog {
        /// The file.
        path: PathBuf,
        /// The kind of damage.
        reason: &'static str,
    },
    /// Another version has written the log of durable messages, in a format that this version cannot read.
    #[error(
        "{} was written by another version, and this version, {version}, cannot read its format; run the version \
         that wrote it",
        path.display(), version = env!("CARGO_PKG_VERSION")
    )]
    LogFormat {
        /// The file.
        path: PathBuf,
    },
    /// The disk did not respond, so it is unknown which durable messages were written.
    #[error("cannot write the durable messages: {0}")]
    Unwritten(io::Error),
    /// The system reported an error.
    #[error("cannot {action} {}: {source}{}", path.display(), remedy(source))]
    Io {
        /// The failed operation.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
}

/// Returns the remedy, if there is a known one.
fn remedy(error: &io::Error) -> &'static str {
    if disk::is_full(error) { "; free some space" } else { "" }
}

type Result<T> = std::result::Result<T, StorageError>;

/// The phases of a transaction. Each takes one sync.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phases {
    One,
    Two,
}

/// The record and the holds of a node.
#[derive(Debug)]
pub(crate) struct Storage {
    // Declared before the lock, so that it is closed first.
    database: backend::Database,
    node: Name,
    pub(crate) path: PathBuf,
    /// The directory stays locked until all copies are dropped.
    pub(crate) lock: Option<Arc<DirLock>>,
    /// Locked throughout a write, because several threads write. `None` until the first write.
    content: Mutex<Option<Content>>,
    /// The inventory for the next save of the record.
    inventory: Mutex<Inventory>,
    /// Whether the disk may lack job records that the other members have confirmed.
    lags: AtomicBool,
    /// The number of the last write to the file.
    writes: AtomicU64,
    tally: Mutex<Tally>,
}

/// Keeps other nodes out of a data directory.
#[derive(Debug)]
pub(crate) struct DirLock(File);

impl Drop for DirLock {
    /// Closing the file is not enough: a child that another thread is just starting has a copy of it for a moment.
    fn drop(&mut self) {
        let _ = self.0.unlock();
    }
}

/// The parts of the file that decide which holds count.
#[derive(Debug)]
struct Content {
    /// The installed view of the record.
    view: Option<View>,
    holds: Index,
}

impl Content {
    /// Whether a majority can do without this member, so that every quorum has another copy.
    fn has_spare_copy(&self) -> bool {
        self.view.as_ref().is_some_and(|view| view.len() > 2)
    }
}

impl Storage {
    fn new(database: backend::Database, node: &Name, path: PathBuf) -> Self {
        Self {
            database,
            node: node.clone(),
            lock: None,
            content: Mutex::default(),
            inventory: Mutex::default(),
            lags: AtomicBool::default(),
            writes: AtomicU64::default(),
            tally: Mutex::new(Tally::beside(&path, RECORD_SLOT)),
            path,
        }
    }

    /// Opens and verifies the data directory of a node. A missing directory is created.
    #[cfg_attr(not(feature = "disk"), expect(unreachable_code, reason = "no database exists"))]
    pub(crate) fn open(dir: &Path, node: &Name) -> Result<Self> {
        file::create_dir(dir).map_err(failed("create the data directory", dir))?;
        let lock = lock(dir)?;

        let path = dir.join(FILE);
        if !path.try_exists().map_err(failed("read", &path))? {
            check_unused(dir)?;
            create_record(dir, node)?;
        }

        let database = backend::open_with_reserve(&path)?;
        let storage = Self { lock: Some(Arc::new(lock)), ..Self::new(database, node, path) };

        let Envelope { node: owner, inventory, .. } = storage.envelope()?;
        if owner != *node {
            return Err(StorageError::OtherNode { dir: dir.to_owned(), owner, node: node.clone() });
        }
        *sync::lock(&storage.inventory) = inventory;
        storage.take_stock_of_record()?;

        make_private(dir)?;
        Ok(storage)
    }

    pub(crate) fn load(&self) -> Result<Option<Record>> {
        self.envelope()?.record().map_err(|error| self.unreadable(error))
    }

    pub(crate) fn load_holds(&self) -> Result<Saved> {
        let rows = backend::read_holds(&self.database, &self.path)?;
        holds::decode(&rows).map_err(|error| self.unreadable(error))
    }

    /// Replaces the record, and syncs it to disk. After an error, the file contains either the old or the new
    /// record, and further saves fail.
    pub(crate) fn save(&self, record: &Record) -> Result<()> {
        self.with_content(|content| {
            // The holds of an earlier view must not return if another group reaches the same number.
            let is_same_view = content.view.as_ref() == Some(&record.installed.view);
            let rows = if is_same_view { RowChanges::default() } else { content.holds.clear() };

            content.view = Some(record.installed.view.clone());
            self.write(Some(&self.wrap(Some(record))), &rows)
        })
    }

    /// Changes the holds, and syncs them to disk.
    pub(crate) fn save_holds(&self, saves: &Saves) -> Result<()> {
        self.with_content(|content| {
            // The record of a later view has overtaken these saves, and has all holds that count.
            if content.view.as_ref().is_some_and(|view| view.number > saves.view) {
                return Ok(());
            }

            let rows = content.holds.apply(saves);
            let phases = if content.has_spare_copy() { Phases::One } else { Phases::Two };
            self.commit(None, &rows, phases)
        })
    }

    /// Runs a write that keeps the content up to date.
    fn with_content(&self, write: impl FnOnce(&mut Content) -> Result<()>) -> Result<()> {
        let mut cached = sync::lock(&self.content);
        let mut content = match cached.take() {
            Some(content) => content,
            None => Content {
                view: self.load()?.map(|record| record.installed.view),
                holds: Index::of(&self.load_holds()?),
            },
        };

        // After an error, the content may differ from the file, and is dropped.
        write(&mut content)?;
        *cached = Some(content);
        Ok(())
    }

    /// Returns the stored form of a record, with the inventory as of now.
    fn wrap(&self, record: Option<&Record>) -> Envelope {
        Envelope { inventory: self.inventory_to_save(), ..Envelope::new(&self.node, record) }
    }

    fn envelope(&self) -> Result<Envelope> {
        let Some(bytes) = backend::read(&self.database, &self.path)? else {
            return Err(self.unreadable(Unreadable::Missing));
        };

        Envelope::decode(&bytes).map_err(|error| self.unreadable(error))
    }

    /// Remembers that this node belongs to a group, so that a later instance creates none.
    pub(crate) fn note_observed(&self) -> Result<()> {
        let path = self.path.with_file_name(OBSERVED);
        if path.exists() {
            return Ok(());
        }

        file::replace(&path, &[]).map_err(failed("write", &path))
    }

    fn unreadable(&self, error: Unreadable) -> StorageError {
        let path = self.path.clone();
        match error {
            Unreadable::Newer { program } => StorageError::Format { path, program },
            damage => StorageError::Damaged { path, reason: damage.to_string() },
        }
    }

    fn write(&self, envelope: Option<&Envelope>, holds: &RowChanges) -> Result<()> {
        self.commit(envelope, holds, Phases::Two)
    }

    fn commit(
        &self,
        envelope: Option<&Envelope>,
        holds: &RowChanges,
        phases: Phases,
    ) -> Result<()> {
        let record = envelope.map(Envelope::encode);
        let writes = self.writes.fetch_add(1, Ordering::Relaxed) + 1;

        backend::write(&self.database, &self.path, record.as_deref(), holds, phases, writes)?;
        sync::lock(&self.tally).raise(writes);
        Ok(())
    }
}

/// Returns whether this node would return to an earlier group if it were started with this data directory.
///
/// # Errors
///
/// The directory cannot be used, for example because the node is running.
pub fn remembers_group(dir: &Path, node: &Name) -> Result<bool> {
    let record = Storage::open(dir, node)?.load()?;
    let was_member = record.is_some_and(|record| !record.is_blank() || record.gave_way());
    Ok(was_member || dir.join(OBSERVED).exists())
}

/// Returns the node that a data directory belongs to, if that is another one. Creates nothing.
pub fn other_owner(dir: &Path, node: &Name) -> Option<Name> {
    match dir.join(FILE).exists().then(|| Storage::open(dir, node))? {
        Err(StorageError::OtherNode { owner, .. }) => Some(owner),
        _ => None,
    }
}

/// Returns whether a node has locked this data directory. Creates nothing.
pub fn is_in_use(dir: &Path) -> bool {
    let Ok(lock) = File::open(dir.join(LOCK)).map(DirLock) else { return false };
    matches!(lock.0.try_lock_shared(), Err(TryLockError::WouldBlock))
}

/// Returns the addresses of the members and former members that a data directory remembers.
pub fn saved_addresses(dir: &Path) -> Vec<String> {
    let members = members::load(dir).contacts.into_iter().map(|(_, address)| address);
    members.chain(addresses::load(dir).unwrap_or_default().own).collect()
}

/// Removes the group from the data directory of a node that is not running. The next start then begins without
/// a group.
///
/// # Errors
///
/// The directory cannot be used, for example because the node is running.
pub fn forget_group(dir: &Path, node: &Name) -> Result<()> {
    // Checks that the node is not running, and that the directory belongs to it.
    let storage = Storage::open(dir, node)?;

    let observed = dir.join(OBSERVED);
    if observed.exists() {
        fs::remove_file(&observed).map_err(failed("remove", &observed))?;
    }

    // An empty record tells the remaining files from those of a directory that has lost its record.
    let _lock = storage.lock.clone();
    drop(storage);
    create_record(dir, node)
}

/// Refuses a directory without a record if it has other files of a member. The node would break the promises of that
/// member, erase its log, and perhaps create a second group.
fn check_unused(dir: &Path) -> Result<()> {
    let entries = fs::read_dir(dir).map_err(failed("read", dir))?;
    let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());

    // An operator may write the list of members, and a node without a group has values.
    let needs_record = |name: &String| {
        [OBSERVED, addresses::FILE, jobs::SNAPSHOT, jobs::JOURNAL, members::NAMES]
            .contains(&name.as_str())
            || log::first_entry(name).is_some()
    };
    let Some(name) = names.filter(needs_record).max() else { return Ok(()) };

    let reason = format!("it is missing, although {name} shows that this directory was in use");
    Err(StorageError::Damaged { path: dir.join(FILE), reason })
}

/// Creates the record file of a new node. The file is renamed once it is complete.
fn create_record(dir: &Path, node: &Name) -> Result<()> {
    let path = dir.join(FILE);
    let unfinished = dir.join(UNFINISHED);

    // The new file counts its writes from the start.
    Tally::beside(&path, RECORD_SLOT).reset()?;

    // Truncates what an interrupted attempt has left.
    file::create(&unfinished).map_err(failed("create", &unfinished))?;
    let staged = Staged::new(unfinished.clone(), &path);

    backend::create(&unfinished, Some(&Envelope::new(node, None).encode()))?;
    staged.commit().map_err(failed("create", &path))
}

/// Makes the files of a node private, which an earlier version or a restored backup may have left readable.
/// The directory and all other files keep their permissions, because other programs may use them.
fn make_private(dir: &Path) -> Result<()> {
    for entry in fs::read_dir(dir).map_err(failed("read", dir))? {
        let entry = entry.map_err(failed("read", dir))?;
        let is_dir = entry.file_type().is_ok_and(|kind| kind.is_dir());
        let name = entry.file_name();
        let name = name.to_str().unwrap_or_default();

        if is_dir && is_set_aside(name) {
            file::make_private(&entry.path());
            // Old data that this user cannot list must not stop the node.
            let _ = make_private(&entry.path());
        } else if name == file::ARCHIVE {
            file::make_private(&entry.path());
            for segment in fs::read_dir(entry.path()).into_iter().flatten().flatten() {
                file::make_private(&segment.path());
            }
        } else if !is_dir && is_data_file(name) {
            file::make_private(&entry.path());
        }
    }

    Ok(())
}

fn is_data_file(name: &str) -> bool {
    let name = name.strip_suffix(".new").unwrap_or(name);
    // A running node would take the removal of these files for a loss, so they are not among the replaced ones.
    let may_vanish = [file::LAST_STOP, jobs::SNAPSHOT, tally::FILE].contains(&name);

    may_vanish
        || OPEN_FILES.contains(&name)
        || REPLACED_FILES.contains(&name)
        || log::first_entry(name).is_some()
}

fn sync(dir: &Path) -> Result<()> {
    file::sync_dir(dir).map_err(failed("write into the directory", dir))
}

/// Locks the directory. The system releases the lock when the process ends.
fn lock(dir: &Path) -> Result<DirLock> {
    let path = dir.join(LOCK);
    let opened = file::options().create(true).truncate(false).open(&path);
    let file = opened.map_err(failed("write", &path))?;

    match file.try_lock() {
        Ok(()) => Ok(DirLock(file)),
        Err(TryLockError::WouldBlock) => Err(StorageError::InUse { dir: dir.to_owned() }),
        Err(TryLockError::Error(source)) => Err(failed("lock", &path)(source)),
    }
}

fn failed(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> StorageError {
    let path = path.to_owned();
    move |source| StorageError::Io { action, path, source }
}
