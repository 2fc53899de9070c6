//! The steps of a write that depend on the disk. A simulation uses real files, but decides what becomes durable.

use std::{fs::File, io};

/// Makes the content of a file survive a power failure.
pub fn sync_data(file: &File) -> io::Result<()> {
    return_if_simulated!(process => process.sync(file));
    file.sync_data()
}

/// Like [`sync_data`], with all metadata. For a directory, that includes its names.
pub fn sync_all(file: &File) -> io::Result<()> {
    return_if_simulated!(process => process.sync(file));
    file.sync_all()
}

/// Precedes the write of a library that syncs by itself. Only a simulated disk can fail here.
pub fn begin_write() -> io::Result<()> {
    return_if_simulated!(process => process.begin_write());
    Ok(())
}

/// Returns the space that this user can still fill on the disk of a directory.
#[cfg(unix)]
pub fn free_bytes(dir: &std::path::Path) -> io::Result<u64> {
    return_if_simulated!(process => Ok(process.free_bytes()));

    let space = rustix::fs::statvfs(dir)?;
    Ok(space.f_bavail * space.f_frsize)
}
