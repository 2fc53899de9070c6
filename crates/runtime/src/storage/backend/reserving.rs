//! A file for redb that keeps room beyond its end, so that views and holds can be saved on a full disk.

use crate::{host::disk, sync::lock};
use redb::{BackendError, StorageBackend, backends::FileBackend};
use std::{
    fs::File,
    io,
    ops::Bound,
    path::{Path, PathBuf},
    sync::Mutex,
};

/// The room for growth. The file also reserves its own size, which it needs if a copy shares its blocks.
const RESERVE_BYTES: u64 = 4 << 20;
/// The file shrinks only on a disk with this much free space.
const AMPLE_BYTES: u64 = 64 << 20;

#[derive(Debug)]
pub(super) struct ReservingFile {
    inner: FileBackend,
    file: File,
    path: PathBuf,
    size: Mutex<Size>,
}

#[derive(Debug)]
struct Size {
    /// The length that redb has set. The file may be longer.
    used: u64,
    has_reserve: bool,
}

impl ReservingFile {
    pub(super) fn new(file: File, path: &Path, bytes: u64) -> io::Result<Self> {
        let inner = FileBackend::new(file.try_clone()?);
        let size = Mutex::new(Size { used: bytes, has_reserve: false });

        let this = Self { inner, file, path: path.to_owned(), size };
        this.reserve(&mut lock(&this.size));
        Ok(this)
    }

    fn reserve(&self, size: &mut Size) {
        size.has_reserve = disk::reserve(&self.file, &self.path, 2 * size.used + RESERVE_BYTES);
    }

    /// A failure renews all shared blocks at once, because another program would take what each attempt leaves over.
    fn write_reserved(&self, size: &mut Size, offset: u64, data: &[u8]) -> io::Result<()> {
        let end = size.used.max(offset + data.len() as u64);

        disk::write_reserved(&self.file, 0..end, || {
            let written = self.inner.write(offset, data);
            size.has_reserve &= written.is_ok();
            Ok(written?)
        })
    }
}

impl StorageBackend for ReservingFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(lock(&self.size).used.min(self.inner.len()?))
    }

    /// Truncation frees the reserve, and a full disk would not return it. So the file keeps its length there. It looks
    /// as if the process had crashed between a commit and the truncation, which redb handles at the next start.
    fn set_len(&self, bytes: u64) -> Result<(), BackendError> {
        let mut size = lock(&self.size);
        let real = self.inner.len()?;

        // The new part has to be zero, also where the file has kept its length.
        let kept = bytes.min(real).saturating_sub(size.used);
        if kept > 0 {
            let offset = size.used;
            self.write_reserved(&mut size, offset, &vec![0; kept as usize])?;
        }
        if bytes > real || (bytes < real && disk::has_room(&self.path, AMPLE_BYTES)) {
            self.inner.set_len(bytes)?;
        }

        size.used = bytes;
        self.reserve(&mut size);
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        // The disk may have room again.
        let mut size = lock(&self.size);
        if !size.has_reserve {
            self.reserve(&mut size);
        }
        drop(size);

        self.inner.sync_data()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.inner.read(offset, out)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.write_reserved(&mut lock(&self.size), offset, data)?)
    }

    fn close(&self) -> Result<(), BackendError> {
        self.inner.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.inner.try_lock_range(start, end)
    }

    fn try_lock_shared_range(
        &self,
        start: Bound<u64>,
        end: Bound<u64>,
    ) -> Result<bool, BackendError> {
        self.inner.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.inner.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.inner.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.inner.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.inner.query_lock_range(start, end)
    }
}
