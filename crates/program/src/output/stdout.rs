//! Standard output, and the record of its failure.

use crate::{log, text::without_codes};
use std::{
    io::{self, StdoutLock, Write},
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::Duration,
};

/// The pause between attempts to write to a full stream that does not block.
const RETRY_DELAY: Duration = Duration::from_millis(2);

/// Whether output was lost for another reason than a closed pipe.
static HAS_FAILED: AtomicBool = AtomicBool::new(false);

/// Exclusive access to standard output. It waits for a slow reader even if another process has
/// made the stream non-blocking.
#[derive(Debug)]
pub struct Stdout(StdoutLock<'static>);

impl Stdout {
    pub fn lock() -> Self {
        Self(io::stdout().lock())
    }
}

impl Write for Stdout {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        blocking(|| self.0.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        blocking(|| self.0.flush())
    }
}

/// Prints the result of a command that has no other output. [`note_failure`] gets any error.
pub fn print(bytes: impl AsRef<[u8]>) {
    if let Err(error) = try_print(bytes) {
        note_failure(&error);
    }
}

/// Like [`print()`], for a result that the reader must get.
pub fn try_print(bytes: impl AsRef<[u8]>) -> io::Result<()> {
    let mut stdout = Stdout::lock();
    stdout.write_all(bytes.as_ref()).and_then(|()| stdout.flush())
}

/// Records an error of the output and reports it once. A closed pipe is no error.
pub fn note_failure(error: &io::Error) {
    let is_unread = matches!(error.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::Other);
    if !is_unread && !HAS_FAILED.swap(true, Ordering::Relaxed) {
        log::print_error(&without_codes(format!("cannot write the output: {error}")));
    }
}

/// Records that a line was dropped. A message would wait for the same reader.
pub(super) fn note_loss() {
    HAS_FAILED.store(true, Ordering::Relaxed);
}

/// Whether output was lost, so that the program has to fail.
pub fn has_failed() -> bool {
    HAS_FAILED.load(Ordering::Relaxed)
}

/// Repeats a write until the stream has room, because another process may have made it non-blocking.
#[expect(clippy::disallowed_methods, reason = "a simulated process has no standard output")]
pub fn blocking<T>(mut attempt: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match attempt() {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => thread::sleep(RETRY_DELAY),
            ended => return ended,
        }
    }
}
