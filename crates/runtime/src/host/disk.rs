//! The steps of a write that depend on the disk. A simulation uses real files, but decides what becomes durable.

use std::{fs::File, io, ops::Range, path::Path};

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
#[cfg_attr(not(feature = "simulated"), expect(unused_variables, reason = "for the simulation"))]
pub fn begin_write(path: &Path) -> io::Result<()> {
    return_if_simulated!(process => process.begin_write(path));
    Ok(())
}

/// Returns the space that this user can still fill on the disk of a directory.
#[cfg(unix)]
pub fn free_bytes(dir: &Path) -> io::Result<u64> {
    return_if_simulated!(process => Ok(process.free_bytes()));

    let space = rustix::fs::statvfs(dir)?;
    Ok(space.f_bavail * space.f_frsize)
}

/// The size of a file system, and the part that this user can still fill, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Space {
    /// The whole size.
    pub total: u64,
    /// The free part.
    pub free: u64,
}

/// Returns the space of the disk of a directory. A disk that does not tell counts as endless.
#[cfg(unix)]
pub fn space(dir: &Path) -> Space {
    return_if_simulated!(process => Space { total: 20 << 30, free: process.free_bytes() });

    match rustix::fs::statvfs(dir) {
        Ok(space) if space.f_blocks > 0 => Space {
            total: space.f_blocks.saturating_mul(space.f_frsize),
            free: space.f_bavail.saturating_mul(space.f_frsize),
        },
        _ => Space { total: u64::MAX, free: u64::MAX },
    }
}

/// Returns false if the disk of this path is known to have less free space.
#[cfg_attr(windows, expect(unused_variables, reason = "only a failed write tells there"))]
pub fn has_room(path: &Path, bytes: u64) -> bool {
    return_if_simulated!(process => process.free_bytes() >= bytes);

    // Some file systems report no size at all.
    #[cfg(unix)]
    if let Ok(space) = rustix::fs::statvfs(path) {
        return space.f_blocks == 0 || space.f_bavail.saturating_mul(space.f_frsize) >= bytes;
    }
    true
}

/// Allocates the blocks of a file up to `end`, without changing its length. Returns false if the disk is too full.
///
/// Writes up to `end` then succeed on a full disk, until the file is truncated. A separate file that is deleted in need would
/// not do: the program that has filled the disk could take the space, and blocks that root has used may be for root alone.
///
/// Other systems than Linux, and some file systems, allocate nothing. This then only checks the free space.
pub fn reserve(file: &File, path: &Path, end: u64) -> bool {
    return_if_simulated!(process => process.reserve(path, end));

    // An attempt that fails would take all remaining space from other programs.
    let missing = end.saturating_sub(allocated_bytes(file));
    missing == 0 || (has_room(path, missing) && !allocate(file, end).is_err_and(|it| is_full(&it)))
}

/// Writes to a range that the file has [reserved](reserve). `write` runs again if a copy has voided that room.
pub fn write_reserved(
    file: &File,
    range: Range<u64>,
    mut write: impl FnMut() -> io::Result<()>,
) -> io::Result<()> {
    match write() {
        Err(error) if is_full(&error) && unshare(file, range) => write(),
        written => written,
    }
}

/// Makes the next read of a synced file use the disk, where the system allows that.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables, reason = "only Linux has the call"))]
pub fn drop_cache(path: &Path) {
    #[cfg(target_os = "linux")]
    if let Ok(file) = File::open(path) {
        let _ = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed);
    }
}

/// Returns whether an error says that the disk is full, or the quota used up.
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

fn allocated_bytes(file: &File) -> u64 {
    #[cfg(unix)]
    let bytes = |file: std::fs::Metadata| std::os::unix::fs::MetadataExt::blocks(&file) * 512;
    #[cfg(windows)]
    let bytes = |file: std::fs::Metadata| file.len();

    file.metadata().map_or(0, bytes)
}

#[cfg(target_os = "linux")]
fn allocate(file: &File, end: u64) -> io::Result<()> {
    use rustix::fs::{FallocateFlags, fallocate};

    Ok(rustix::io::retry_on_intr(|| fallocate(file, FallocateFlags::KEEP_SIZE, 0, end))?)
}

#[cfg(not(target_os = "linux"))]
fn allocate(_: &File, _: u64) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Gives a file its own blocks for this range, on a full disk. Returns false if it cannot.
///
/// A copy on XFS shares the written blocks of the original, and the next write to one of them needs a new block. Nothing
/// tells the owner of the file, so this is the remedy for a write that has failed. The reserve beyond the end of the file
/// is never shared, and pays for the new blocks. It does so in small steps, because another program may take one.
#[cfg(target_os = "linux")]
fn unshare(file: &File, range: Range<u64>) -> bool {
    use rustix::fs::{FallocateFlags as Flags, fallocate};

    /// XFS allocates in units of this size, and needs as much again for its own records.
    const PART_BYTES: u64 = 128 << 10;
    const STEP_BYTES: u64 = 2 * PART_BYTES;

    return_if_simulated!(_ => false);

    let change = |flags: Flags, offset, bytes| -> io::Result<()> {
        Ok(rustix::io::retry_on_intr(|| fallocate(file, Flags::KEEP_SIZE | flags, offset, bytes))?)
    };
    let Ok(metadata) = file.metadata() else { return false };
    let needed = range.end.max(metadata.len());
    let mut reserved = allocated_bytes(file) / PART_BYTES * PART_BYTES;

    for part in range.start / PART_BYTES..range.end.div_ceil(PART_BYTES) {
        while let Err(error) = change(Flags::UNSHARE_RANGE, part * PART_BYTES, PART_BYTES) {
            if !is_full(&error) || reserved < needed + STEP_BYTES + PART_BYTES {
                return false;
            }

            reserved -= STEP_BYTES;
            if change(Flags::PUNCH_HOLE, reserved, STEP_BYTES + PART_BYTES).is_err() {
                return false;
            }
        }
    }
    true
}

#[cfg(not(target_os = "linux"))]
fn unshare(_: &File, _: Range<u64>) -> bool {
    false
}
