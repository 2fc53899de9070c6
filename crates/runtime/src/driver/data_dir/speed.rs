//! Times one small write on request. The core judges the disk by that time.

use crate::{
    file,
    host::disk,
    storage::{LOCK, writer::Writer},
};
use std::{
    io::{self, Write as _},
    path::{Path, PathBuf},
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::time::Instant;

const BLOCK_BYTES: usize = 4096;

pub(super) struct SpeedTest {
    path: PathBuf,
    writer: Writer<(PathBuf, Instant), (Duration, io::Result<()>)>,
}

impl SpeedTest {
    pub(super) fn start(dir: &Path) -> io::Result<Self> {
        Ok(Self { path: dir.join(LOCK), writer: Writer::start("roundelay-speed".into(), run)? })
    }

    pub(super) fn begin(&self) {
        self.writer.write((self.path.clone(), Instant::now()));
    }

    /// Returns the duration of the write, and its result.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<(Duration, io::Result<()>)> {
        ready!(self.writer.poll(cx)).map_or(Poll::Pending, Poll::Ready)
    }
}

fn run((path, began): (PathBuf, Instant)) -> (Duration, io::Result<()>) {
    let written = write_block(&path);
    (began.elapsed(), written)
}

/// Saves a change that needs space, and leaves the file empty.
fn write_block(path: &Path) -> io::Result<()> {
    let mut file = file::options().open(path)?;
    let written = file.write_all(&[0; BLOCK_BYTES]).and_then(|()| disk::sync_all(&file));
    written.and(file.set_len(0))
}
