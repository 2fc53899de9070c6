//! The files of `--save`, and the input of handlers.

use crate::os;
use anyhow::Context as _;
use roundelay::file::Staged;
use roundelay_program::Usage;
use std::{
    fs::{self, File},
    io::{self, Seek as _, Write as _},
    path::{Path, PathBuf},
};

/// Creates the directory of `--save`.
pub(super) fn create_dir(dir: &Path) -> Result<(), Usage> {
    fs::create_dir_all(dir).map_err(|error| {
        Usage(format!("cannot create {}: {error}; choose another --save", dir.display()))
    })
}

/// Saves a message, and returns its path. A file with other content is never replaced.
/// Other programs read these files, so the umask decides their permissions, as with `> FILE`.
pub(super) fn save(dir: &Path, name: &str, content: &[u8]) -> anyhow::Result<PathBuf> {
    let mut path = dir.join(name);
    let mut number = 0;
    while path.exists() && !fs::read(&path).is_ok_and(|found| found == content) {
        number += 1;
        path = dir.join(format!("{name}.{number}"));
    }
    let temporary = dir.join(format!(".{name}.{}", std::process::id()));
    let saved = Staged::shared(temporary, &path, content).and_then(Staged::commit);
    saved.with_context(|| format!("cannot write {}", path.display()))?;
    Ok(path)
}

/// An unlinked file with this content. Unlike a pipe, it stays complete if this process is killed.
pub(super) fn anonymous(content: &[u8]) -> io::Result<File> {
    let mut file = os::anonymous_file()?;
    file.write_all(content)?;
    file.rewind()?;
    Ok(file)
}
