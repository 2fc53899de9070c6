//! The files of `--save`, and the input of handlers.

use crate::os;
use anyhow::Context as _;
use roundelay::file;
use roundelay_program::Usage;
use std::{
    fs::{self, File, Permissions},
    io::{self, Seek as _, Write as _},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

/// Creates the directory of `--save`.
pub(super) fn create_dir(dir: &Path) -> Result<(), Usage> {
    fs::create_dir_all(dir).map_err(|error| {
        Usage(format!("cannot create {}: {error}; choose another --save", dir.display()))
    })
}

/// Saves a message, and returns its path. A file with other content is never replaced.
pub(super) fn save(dir: &Path, name: &str, content: &[u8]) -> anyhow::Result<PathBuf> {
    let mut path = dir.join(name);
    let mut number = 0;
    while path.exists() && !fs::read(&path).is_ok_and(|found| found == content) {
        number += 1;
        path = dir.join(format!("{name}.{number}"));
    }

    write(dir, &path, content).with_context(|| format!("cannot write {}", path.display()))?;
    Ok(path)
}

/// Creates a file in `dir`, which is complete even after a crash.
fn write(dir: &Path, path: &Path, content: &[u8]) -> io::Result<()> {
    // Other programs read these files, so the umask decides their permissions, as with `> FILE`.
    let permissions = Permissions::from_mode(0o666);
    let mut staged = tempfile::Builder::new().permissions(permissions).tempfile_in(dir)?;
    staged.as_file_mut().write_all(content)?;
    staged.as_file().sync_data()?;

    staged.persist(path)?;
    file::sync_name(path)
}

/// An unlinked file with this content. Unlike a pipe, it stays complete if this process is killed.
pub(super) fn anonymous(content: &[u8]) -> io::Result<File> {
    let mut file = os::anonymous_file()?;
    file.write_all(content)?;
    file.rewind()?;
    Ok(file)
}
