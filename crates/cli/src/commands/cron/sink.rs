//! Passes the output of all jobs on to one stream, in whole lines.
//!
//! A thread writes, so no reader delays a call or a stop. A slow reader slows down the jobs that print. If it takes nothing
//! at all, their output is dropped, because a job that hangs would keep its lock from all machines.

use crate::os;
use roundelay_program::{
    log,
    output::{counted, note_failure},
};
use std::{
    fs::File,
    io,
    os::fd::BorrowedFd,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
    thread,
    time::Duration,
};
use tokio::{
    io::{AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _, BufReader},
    net::unix::pipe::Receiver,
    sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot},
    time::timeout,
};

/// A longer line is passed on in parts.
const LINE_BYTES_MAX: u64 = 64 << 10;
/// The output of jobs that can wait for the reader.
const ROOM_BYTES: usize = 1 << 20;
/// The room that a line takes beyond its text.
const OVERHEAD_BYTES: usize = 64;
/// The limit of the queue. Half of it is left for the messages of `cron` itself, which need no room.
const LINES_MAX: usize = 2 * ROOM_BYTES / OVERHEAD_BYTES;
/// A reader that has taken nothing for this time counts as stalled, until it takes a line.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);

type Queued = (Vec<u8>, Option<OwnedSemaphorePermit>);

/// The stdout or the stderr of `cron`. Clones share it.
#[derive(Clone)]
pub(super) struct Sink {
    queue: mpsc::Sender<Queued>,
    room: Arc<Semaphore>,
    counts: Arc<Counts>,
    /// Whether the format of the log applies.
    is_log: bool,
}

/// Numbers of lines.
struct Counts {
    written: AtomicU64,
    /// The value of `written` at which the reader has last stalled.
    stalled_at: AtomicU64,
    /// Those that were dropped, and not yet reported.
    dropped: AtomicUsize,
}

impl Sink {
    /// Also returns a receiver that completes when all clones are dropped, and all lines are written.
    pub(super) fn start(
        stream: BorrowedFd<'_>,
        is_log: bool,
    ) -> io::Result<(Self, oneshot::Receiver<()>)> {
        let stream = File::from(stream.try_clone_to_owned()?);
        let (queue, queued) = mpsc::channel(LINES_MAX);
        let (done, end) = oneshot::channel::<()>();
        let counts = Arc::new(Counts {
            written: AtomicU64::new(0),
            stalled_at: AtomicU64::new(u64::MAX),
            dropped: AtomicUsize::new(0),
        });

        let for_writer = Arc::clone(&counts);
        thread::Builder::new().name("output".into()).spawn(move || {
            write(queued, &stream, &for_writer, is_log);
            drop(done);
        })?;
        Ok((Self { queue, room: Arc::new(Semaphore::new(ROOM_BYTES)), counts, is_log }, end))
    }

    /// Prints a message of `cron` without waiting.
    pub(super) fn note(&self, text: &str) {
        self.push((log::note(text) + "\n").into_bytes(), None);
    }

    /// Like [`Self::note`], for an error.
    pub(super) fn error(&self, text: &str) {
        self.push((log::error(text) + "\n").into_bytes(), None);
    }

    /// Passes on each line of a pipe after this prefix, until the pipe is closed.
    pub(super) async fn relay(self, prefix: String, pipe: Receiver) {
        let mut pipe = BufReader::new(pipe);

        while let Some(text) = next_line(&mut pipe).await {
            let mut line = [prefix.as_bytes(), text.as_slice()].concat();
            if self.is_log && log::is_json() {
                line = log::note(&String::from_utf8_lossy(&line)).into_bytes();
            }
            line.push(b'\n');

            match self.room_for(line.len()).await {
                Some(room) => self.push(line, Some(room)),
                None => _ = self.counts.dropped.fetch_add(1, Relaxed),
            }
        }
    }

    /// Waits for as long as the reader takes lines, also those of other jobs.
    async fn room_for(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        let Counts { written, stalled_at, .. } = &*self.counts;
        let size = (bytes + OVERHEAD_BYTES) as u32;
        let mut room = pin!(Arc::clone(&self.room).acquire_many_owned(size));

        loop {
            let before = written.load(Relaxed);
            if stalled_at.load(Relaxed) == before {
                return None;
            }
            if let Ok(room) = timeout(STALL_TIMEOUT, &mut room).await {
                return room.ok();
            }
            if written.load(Relaxed) == before {
                stalled_at.store(before, Relaxed);
            }
        }
    }

    fn push(&self, line: Vec<u8>, room: Option<OwnedSemaphorePermit>) {
        if self.queue.try_send((line, room)).is_err() {
            self.counts.dropped.fetch_add(1, Relaxed);
        }
    }
}

/// Returns the next line without its line break.
async fn next_line(pipe: &mut (impl AsyncBufRead + Unpin)) -> Option<Vec<u8>> {
    let mut line = Vec::new();
    let mut limited = pipe.take(LINE_BYTES_MAX);
    limited.read_until(b'\n', &mut line).await.ok().filter(|count| *count > 0)?;

    line.pop_if(|last| *last == b'\n');
    Some(line)
}

/// Goes on after an error, because a full disk may have room again later.
fn write(mut queued: mpsc::Receiver<Queued>, stream: &File, counts: &Counts, is_log: bool) {
    while let Some((line, _room)) = queued.blocking_recv() {
        if let Err(error) = os::write_all(stream, &line)
            && !is_log
        {
            note_failure(&error);
        }
        counts.written.fetch_add(1, Relaxed);

        let dropped = counts.dropped.swap(0, Relaxed);
        if dropped > 0 {
            let lines = counted(dropped, "line");
            log::print_warning(&format!("dropped {lines} of output, because nobody was reading"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn every_byte_belongs_to_a_line() {
        let long = vec![b'x'; LINE_BYTES_MAX as usize + 1];
        let output = [&b"a\xff\r\n\n"[..], long.as_slice(), &b"\nlast"[..]].concat();

        let mut pipe = output.as_slice();
        let mut lines = Vec::new();
        while let Some(line) = next_line(&mut pipe).await {
            lines.push(line);
        }

        let expected: [&[u8]; 5] = [b"a\xff\r", b"", &long[1..], b"x", b"last"];
        assert_eq!(lines, expected);
    }
}
