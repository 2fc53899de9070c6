//! Keeps the data that a node no longer uses, for its operator.

use super::{
    FILE, LOCK, OBSERVED, Result, RowChanges, Storage, backend, create_record, failed,
    is_data_file, jobs, lock, log, members, values,
};
use crate::{file, host::disk, sync};
use roundelay_core::Name;
use std::{
    fs::{self, File},
    path::{Path, PathBuf},
};

/// The names of the subdirectories with former data begin with this.
const SET_ASIDE: &str = "set-aside-";

impl Storage {
    /// Copies the data of this node to a new subdirectory, which is a data directory itself. The archive moves there.
    /// The files of the values and the jobs have to be closed.
    pub(crate) fn set_aside(&self) -> Result<PathBuf> {
        let dir = self.path.parent().expect("the record is in a directory");
        let aside = next_aside(dir);

        // Each further start would add a part of a copy to a disk that is full.
        if let Err(error) = self.copy_files(dir, &aside) {
            let _ = fs::remove_dir_all(&aside);
            return Err(error);
        }

        let archive = dir.join(file::ARCHIVE);
        if archive.exists() {
            file::rename(&archive, &aside.join(file::ARCHIVE)).map_err(failed("move", &archive))?;
        }
        Ok(aside)
    }

    fn copy_files(&self, dir: &Path, aside: &Path) -> Result<()> {
        let _no_writes = sync::lock(&self.content);
        let written = backend::read_holds(&self.database, &self.path)?;
        let rows = RowChanges { written, ..RowChanges::default() };
        Self::open(aside, &self.node)?.write(Some(&self.envelope()?), &rows)?;

        let names = [values::FILE, jobs::JOURNAL, jobs::SNAPSHOT];
        for name in names.into_iter().filter(|name| dir.join(name).exists()) {
            let copy = aside.join(name);
            fs::copy(dir.join(name), &copy)
                .and_then(|_| disk::sync_all(&File::open(&copy)?))
                .map_err(failed("create", &copy))?;
        }
        log::copy(dir, aside)
    }
}

/// Moves the group of a node that is not running, with its messages, values and job records, to a new subdirectory of its
/// data directory, and returns that path. The next start then begins without a group.
///
/// # Errors
///
/// The directory cannot be used, for example because the node is running.
pub fn set_group_aside(dir: &Path, node: &Name) -> Result<PathBuf> {
    let _storage = Storage::open(dir, node)?;
    move_aside(dir, |name| name == file::ARCHIVE || (name != LOCK && is_data_file(name)))
}

/// Moves a damaged record to a new subdirectory, together with the ordered messages that depend on it, and returns that
/// path. The node then joins its group as a new member, which has promised nothing, and fetches all data.
///
/// Changes nothing if the directory knows no other member, unless the node has an address to join.
///
/// # Errors
///
/// The directory cannot be used, for example because the node is running.
pub fn set_damaged_record_aside(
    dir: &Path,
    node: &Name,
    can_join: bool,
) -> Result<Option<PathBuf>> {
    let _lock = lock(dir)?;
    if !can_join && members::load(dir).contacts.is_empty() {
        return Ok(None);
    }

    // From here on, no start takes the directory for a new one, or creates a group with it.
    let observed = dir.join(OBSERVED);
    file::replace(&observed, &[]).map_err(failed("write", &observed))?;

    let aside = move_aside(dir, |name| {
        [FILE, file::ARCHIVE, file::IDS].contains(&name) || log::first_entry(name).is_some()
    })?;
    create_record(dir, node)?;
    Ok(Some(aside))
}

/// Renames a damaged file, so that `doctor` reports it.
pub(super) fn set_damaged_aside(path: &Path) -> Result<()> {
    let aside = path.with_added_extension(file::DAMAGED);
    file::rename(path, &aside).map_err(failed("move", path))?;

    tracing::warn!("moved {} to {}", path.display(), aside.display());
    Ok(())
}

pub(super) fn is_set_aside(name: &str) -> bool {
    name.strip_prefix(SET_ASIDE).is_some_and(|number| number.parse::<u64>().is_ok())
}

/// Moves some files to a new subdirectory, and returns its path.
fn move_aside(dir: &Path, is_chosen: impl Fn(&str) -> bool) -> Result<PathBuf> {
    let aside = next_aside(dir);
    file::create_dir(&aside).map_err(failed("create", &aside))?;

    let entries = fs::read_dir(dir).map_err(failed("read", dir))?;
    let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    let mut names: Vec<String> = names.filter(|name| is_chosen(name)).collect();
    // The record goes last, so that a crash cannot leave files of this group to the next one.
    names.sort_by_key(|name| name == FILE);

    for name in names {
        let path = dir.join(&name);
        file::rename(&path, &aside.join(name)).map_err(failed("move", &path))?;
        super::sync(dir)?;
    }

    Ok(aside)
}

fn next_aside(dir: &Path) -> PathBuf {
    let mut paths = (1..=u64::MAX).map(|number| dir.join(format!("{SET_ASIDE}{number}")));
    paths.find(|path| !path.exists()).expect("not all numbers are taken")
}
