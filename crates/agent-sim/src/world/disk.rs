//! The disk of a machine: a real directory, and a record of what has been synced.

use std::{
    collections::BTreeMap,
    fs::{self, File, Metadata},
    io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

pub(crate) struct Disk {
    /// A write waits for this time, or up to half of it less.
    pub(crate) delay: Duration,
    pub(crate) is_full: bool,
    dir: PathBuf,
    /// The length of each file at its last sync, by inode.
    synced: BTreeMap<u64, u64>,
    /// The length that each file can reach on a full disk, by inode. The open file keeps other files from getting that inode.
    reserved: BTreeMap<u64, (File, u64)>,
}

/// The files of a disk.
pub(crate) struct Backup(BTreeMap<PathBuf, Vec<u8>>);

impl Disk {
    pub(super) fn new(dir: PathBuf) -> Self {
        fs::create_dir(&dir).unwrap();
        Self {
            delay: Duration::ZERO,
            is_full: false,
            dir,
            synced: BTreeMap::new(),
            reserved: BTreeMap::new(),
        }
    }

    pub(crate) fn erase(&mut self) {
        fs::remove_dir_all(&self.dir).unwrap();
        fs::create_dir(&self.dir).unwrap();
        self.synced.clear();
    }

    pub(crate) fn back_up(&self) -> Backup {
        Backup(
            files(&self.dir).iter().map(|path| (path.clone(), fs::read(path).unwrap())).collect(),
        )
    }

    pub(crate) fn restore(&mut self, backup: &Backup) {
        for path in files(&self.dir).iter().filter(|path| !backup.0.contains_key(*path)) {
            fs::remove_file(path).unwrap();
        }
        for (path, content) in &backup.0 {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
            self.sync(&File::open(path).unwrap()).unwrap();
        }
    }

    pub(super) fn reserve(&mut self, path: &Path, end: u64) -> bool {
        let Ok(file) = File::open(path) else { return true };
        let inode = file.metadata().unwrap().ino();
        if end <= self.room(inode) {
            return true;
        }

        if !self.is_full {
            self.reserved.retain(|_, (file, _)| file.metadata().unwrap().nlink() > 0);
            self.reserved.insert(inode, (file, end));
        }
        !self.is_full
    }

    fn room(&self, inode: u64) -> u64 {
        self.reserved.get(&inode).map_or(0, |(_, end)| *end)
    }

    pub(super) fn begin_write(&self, path: &Path) -> io::Result<()> {
        if self.is_full { self.check_room(&fs::metadata(path)?) } else { Ok(()) }
    }

    fn check_room(&self, file: &Metadata) -> io::Result<()> {
        let fits = !self.is_full || file.len() <= self.room(file.ino());
        if fits { Ok(()) } else { Err(io::ErrorKind::StorageFull.into()) }
    }

    pub(super) fn sync(&mut self, file: &File) -> io::Result<()> {
        let file = file.metadata()?;
        if file.is_file() {
            self.check_room(&file)?;
            self.synced.insert(file.ino(), file.len());
        }
        Ok(())
    }

    /// Cuts each file back to its synced length. A database syncs by itself, before each of its calls returns.
    pub(super) fn lose_unsynced(&self) {
        for path in files(&self.dir).iter().filter(|path| !is_database(path)) {
            let file = File::options().write(true).open(path).unwrap();
            let now = file.metadata().unwrap();
            let synced = self.synced.get(&now.ino()).copied().unwrap_or(0);
            file.set_len(synced.min(now.len())).unwrap();
        }
    }

    /// Replaces each database with a copy, so that the destructors of a killed process cannot close it in order.
    pub(super) fn detach_databases(&mut self) {
        for path in files(&self.dir).iter().filter(|path| is_database(path)) {
            let copy = path.with_extension("copy");
            fs::copy(path, &copy).unwrap();

            let inode = |path: &Path| fs::metadata(path).unwrap().ino();
            if let Some((_, end)) = self.reserved.remove(&inode(path)) {
                self.reserved.insert(inode(&copy), (File::open(&copy).unwrap(), end));
            }
            fs::rename(copy, path).unwrap();
        }
    }
}

fn is_database(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "redb")
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}
