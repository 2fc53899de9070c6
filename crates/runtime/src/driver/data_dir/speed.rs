//! Times one sync on request, by which the core judges the disk.

use crate::{
    file,
    host::{clock::wall_time, disk},
    storage::{LOCK, writer::Writer},
};
use std::{
    io,
    path::{Path, PathBuf},
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::time::Instant;

pub(super) struct SpeedTest {
    path: PathBuf,
    writer: Writer<(PathBuf, Instant), Duration>,
}

impl SpeedTest {
    pub(super) fn start(dir: &Path) -> io::Result<Self> {
        Ok(Self { path: dir.join(LOCK), writer: Writer::start("roundelay-speed".into(), run)? })
    }

    pub(super) fn begin(&self) {
        self.writer.write((self.path.clone(), Instant::now()));
    }

    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Duration> {
        ready!(self.writer.poll(cx)).map_or(Poll::Pending, Poll::Ready)
    }
}

fn run((path, began): (PathBuf, Instant)) -> Duration {
    // Only the time matters. The real writes report a disk that fails.
    drop(touch(&path));
    began.elapsed()
}

/// Saves a change that needs no space.
fn touch(path: &Path) -> io::Result<()> {
    let file = file::options().open(path)?;
    file.set_modified(wall_time())?;
    disk::sync_all(&file)
}
