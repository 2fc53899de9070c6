//! Files that appear completely or not at all, even after a power failure.

use crate::failure::Usage;
use anyhow::Context as _;
use std::{
    fs::{self, File},
    io::{self, Seek as _, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

/// A durable temporary file that is not renamed to its final path yet.
pub(super) struct Staged {
    temporary: PathBuf,
    path: PathBuf,
}

impl Staged {
    pub(super) fn write(temporary: PathBuf, path: &Path, content: &[u8]) -> anyhow::Result<Self> {
        let staged = Self { temporary, path: path.to_owned() };
        File::create(&staged.temporary)
            .and_then(|mut file| file.write_all(content).and_then(|()| file.sync_data()))
            .with_context(|| format!("cannot write {}", path.display()))?;
        Ok(staged)
    }

    pub(super) fn commit(self) -> anyhow::Result<()> {
        fs::rename(&self.temporary, &self.path)
            .and_then(|()| File::open(self.path.with_file_name("."))?.sync_all())
            .with_context(|| format!("cannot write {}", self.path.display()))
    }
}

impl Drop for Staged {
    fn drop(&mut self) {
        // The file is gone after a commit.
        let _ = fs::remove_file(&self.temporary);
    }
}

/// Creates the directory that a flag names.
pub(super) fn create_dir(dir: &Path, flag: &str) -> Result<(), Usage> {
    fs::create_dir_all(dir).map_err(|error| {
        Usage(format!("cannot create {}: {error}; choose another {flag}", dir.display()))
    })
}

/// Saves a message, and returns its path. A file with other content is never replaced.
pub(super) fn save(dir: &Path, name: &str, content: &[u8]) -> anyhow::Result<PathBuf> {
    let (mut path, mut number) = (dir.join(name), 0);
    while path.exists() && !fs::read(&path).is_ok_and(|found| found == content) {
        number += 1;
        path = dir.join(format!("{name}.{number}"));
    }
    let temporary = dir.join(format!(".{name}.{}", std::process::id()));
    Staged::write(temporary, &path, content)?.commit()?;
    Ok(path)
}

/// An unlinked file with this content. Unlike a pipe, it stays complete if this process is killed.
pub(super) fn anonymous(content: &[u8]) -> io::Result<File> {
    let mut file = create_anonymous()?;
    file.write_all(content)?;
    file.rewind()?;
    Ok(file)
}

fn create_anonymous() -> io::Result<File> {
    #[cfg(target_os = "linux")]
    if let Ok(file) = rustix::fs::memfd_create("message", rustix::fs::MemfdFlags::CLOEXEC) {
        return Ok(file.into());
    }
    let path = std::env::temp_dir().join(format!("roundelay-message-{}", std::process::id()));
    let file = File::options().read(true).write(true).create_new(true).mode(0o600).open(&path)?;
    fs::remove_file(path)?;
    Ok(file)
}
