//! Writes files that only their owner can read, and that survive a power failure.
//!
//! The crates of Roundelay share this module. It is not part of the library's API.

use crate::{host::disk, os};
use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write as _},
    path::{Path, PathBuf},
};

/// The file of the data directory with the holds of local commands. The agent writes it.
pub const LOCAL_HOLDS: &str = "local-holds.json";
/// The file of the data directory with the ids of the last ordered messages. The agent writes it.
pub const IDS: &str = "ids";
/// The file of the data directory with the summary of an orderly stop. The agent writes it, and its next start removes it.
pub const LAST_STOP: &str = "last-stop";
/// The subdirectory of the data directory with the older ordered messages. The agent writes it.
pub const ARCHIVE: &str = "ordered-history";
/// The extension of a damaged file that was set aside.
pub const DAMAGED: &str = "damaged";

/// Returns whether a file in [`ARCHIVE`] is one of the agent. Their names begin with the origin of a group.
pub fn is_archive_name(name: &str) -> bool {
    let is_origin = |text: &str| text.len() == 16 && text.bytes().all(|it| it.is_ascii_hexdigit());
    name.split_once('-').is_some_and(|(origin, _)| is_origin(origin))
}

/// A file under a temporary name, until [`Staged::commit`] renames it. Dropping it removes the file.
#[derive(Debug)]
pub struct Staged {
    /// None after the commit.
    temporary: Option<PathBuf>,
    path: PathBuf,
}

impl Staged {
    /// Writes the future content of `path` to a private file in the same directory.
    pub fn private(temporary: PathBuf, path: &Path, content: &[u8]) -> io::Result<Self> {
        Self::write(&mut create(&temporary)?, temporary, path, content)
    }

    /// Gives the file its final name. After a crash, that name has either the old or the new content.
    pub fn commit(mut self) -> io::Result<()> {
        if let Some(temporary) = &self.temporary {
            rename(temporary, &self.path)?;
        }

        self.temporary = None;
        Ok(())
    }

    /// Takes over a temporary file. The caller has to write and sync it before the commit.
    pub(crate) fn new(temporary: PathBuf, path: &Path) -> Self {
        Self { temporary: Some(temporary), path: path.to_owned() }
    }

    /// Writes and syncs `file`, which the caller has created at `temporary` and may keep open.
    pub(crate) fn write(
        file: &mut File,
        temporary: PathBuf,
        path: &Path,
        content: &[u8],
    ) -> io::Result<Self> {
        let staged = Self::new(temporary, path);
        file.write_all(content)?;
        disk::sync_data(file)?;
        Ok(staged)
    }
}

impl Drop for Staged {
    fn drop(&mut self) {
        if let Some(temporary) = &self.temporary {
            // The caller reports the error that has prevented the commit.
            let _ = fs::remove_file(temporary);
        }
    }
}

/// Returns the options to write a file. A file that they create is private.
pub fn options() -> OpenOptions {
    let mut options = os::private_file();
    options.write(true);
    options
}

/// Creates a private file, or empties an existing one and makes it private.
pub fn create(path: &Path) -> io::Result<File> {
    make_private(path);
    options().create(true).truncate(true).open(path)
}

/// Replaces a file with a private one. After a crash, it has either the old or the new content.
pub fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    Staged::private(path.with_added_extension("new"), path, content)?.commit()
}

/// Renames a file within its directory, and syncs the directory.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    sync_name(to)
}

/// Creates a private directory and its parents. An existing directory keeps its permissions.
pub fn create_dir(dir: &Path) -> io::Result<()> {
    // The parent of a relative path may be empty, which stands for the current directory.
    let is_missing = |dir: &&Path| !dir.as_os_str().is_empty() && !dir.exists();
    let new: Vec<&Path> = dir.ancestors().take_while(is_missing).collect();

    if let Some(parent) = dir.parent() {
        fs::create_dir_all(parent)?;
    }
    os::private_dir().recursive(true).create(dir)?;

    new.into_iter().try_for_each(sync_name)
}

/// Syncs the directory that contains this path, so that the name survives a power failure.
pub fn sync_name(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), sync_dir)
}

pub(crate) fn sync_dir(dir: &Path) -> io::Result<()> {
    let dir = if dir.as_os_str().is_empty() { Path::new(".") } else { dir };
    os::sync_dir(dir)
}

/// Takes all access to a file or directory from other users. Links and devices stay as they are.
///
/// A failure is only logged, because some file systems have no permissions.
pub fn make_private(path: &Path) {
    if let Err(error) = os::make_private(path) {
        let path = path.display();
        tracing::warn!(%error, "other users may have access to {path}; run `chmod go= {path}` as its owner");
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o777
    }

    fn write_readable(path: &Path) {
        fs::write(path, "old").unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o644)).unwrap();
    }

    #[test]
    fn replacement_is_private_despite_leftovers() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("jobs");
        write_readable(&path);
        write_readable(&dir.path().join("jobs.new"));

        replace(&path, b"new").unwrap();
        assert_eq!((fs::read(&path).unwrap(), mode(&path)), (b"new".to_vec(), 0o600));
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn failed_replacement_leaves_no_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("jobs");
        fs::create_dir(&path).unwrap();

        assert!(replace(&path, b"new").is_err());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn target_of_a_link_keeps_its_permissions() {
        let dir = tempfile::tempdir().unwrap();
        let target = dir.path().join("target");
        let link = dir.path().join("link");
        write_readable(&target);
        std::os::unix::fs::symlink(&target, &link).unwrap();

        make_private(&link);
        assert_eq!(mode(&target), 0o644);
    }
}
