//! Passes the output of all jobs on to one stream, in whole lines.
//!
//! A thread writes, so no reader delays a timer or a lease. As with a plain pipe, a job that prints waits for a slow reader.
//! Its output is dropped only at the end of a stop.

use crate::os;
use roundelay_program::{
    log,
    output::{counted, note_failure},
};
use std::{
    fs::File,
    io,
    os::fd::BorrowedFd,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    thread,
    time::Duration,
};
use tokio::{
    io::{AsyncBufRead, AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, BufReader},
    sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot},
    time::{sleep, timeout},
};

/// A longer line is passed on in parts.
const LINE_BYTES_MAX: u64 = 64 << 10;
/// The output of jobs that can wait for the reader.
const ROOM_BYTES: usize = 1 << 20;
/// The room that a line takes beyond its text.
const OVERHEAD_BYTES: usize = 64;
/// The limit of the queue. Half of it is left for the messages of `cron` itself, which need no room.
const LINES_MAX: usize = 2 * ROOM_BYTES / OVERHEAD_BYTES;
/// At the end of a stop, a reader counts as stalled if it has not emptied the queue within this time.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause between two checks for that.
const STALL_POLL: Duration = Duration::from_secs(1);

type Queued = (Vec<u8>, Option<OwnedSemaphorePermit>);

/// The stdout or the stderr of `cron`. Clones share it.
#[derive(Clone)]
pub(super) struct Sink {
    queue: mpsc::Sender<Queued>,
    room: Arc<Semaphore>,
    /// The number of lines that were dropped, and not yet reported.
    dropped: Arc<AtomicUsize>,
    /// Whether the format of the log applies.
    is_log: bool,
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
        let dropped = Arc::new(AtomicUsize::new(0));

        let for_writer = Arc::clone(&dropped);
        thread::Builder::new().name("output".into()).spawn(move || {
            write(queued, &stream, &for_writer, is_log);
            drop(done);
        })?;
        Ok((Self { queue, room: Arc::new(Semaphore::new(ROOM_BYTES)), dropped, is_log }, end))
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
    pub(super) async fn relay(self, prefix: String, pipe: impl AsyncRead + Unpin) {
        let mut pipe = BufReader::new(pipe);

        while let Some(text) = next_line(&mut pipe).await {
            let mut line = [prefix.as_bytes(), text.as_slice()].concat();
            if self.is_log && log::is_json() {
                line = log::note(&String::from_utf8_lossy(&line)).into_bytes();
            }
            line.push(b'\n');

            match self.reserve(line.len() + OVERHEAD_BYTES).await {
                Some(room) => self.push(line, Some(room)),
                None => _ = self.dropped.fetch_add(1, Relaxed),
            }
        }
    }

    /// Waits until the lines that are held up now have a place in the queue.
    pub(super) async fn wait_for_room(&self) {
        drop(self.reserve(1).await);
    }

    /// Waits until the queued output of the jobs is written.
    pub(super) async fn flush(&self) {
        drop(self.reserve(ROOM_BYTES).await);
    }

    /// Drops all further output of the jobs once the reader has stalled, and says so in `log`.
    pub(super) async fn drop_if_stalled(self, log: Self) {
        while timeout(STALL_TIMEOUT, self.flush()).await.is_ok() {
            sleep(STALL_POLL).await;
        }

        self.room.close();
        log.note("warning: dropping the rest of the output, because its reader holds up the stop");
    }

    /// Serves its callers in order. Returns None if the output is dropped.
    async fn reserve(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.room).acquire_many_owned(bytes as u32).await.ok()
    }

    fn push(&self, line: Vec<u8>, room: Option<OwnedSemaphorePermit>) {
        if self.queue.try_send((line, room)).is_err() {
            self.dropped.fetch_add(1, Relaxed);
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
fn write(mut queued: mpsc::Receiver<Queued>, stream: &File, dropped: &AtomicUsize, is_log: bool) {
    while let Some((line, _room)) = queued.blocking_recv() {
        if let Err(error) = os::write_all(stream, &line)
            && !is_log
        {
            note_failure(&error);
        }

        let count = dropped.swap(0, Relaxed);
        if count > 0 {
            let lines = counted(count, "line");
            log::print_warning(&format!("dropped {lines} of output, because nobody was reading"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::fd::AsFd as _;

    #[tokio::test(start_paused = true)]
    async fn output_waits_for_its_reader() {
        let (reader, writer) = io::pipe().unwrap();
        let (sink, _) = Sink::start(writer.as_fd(), false).unwrap();
        drop(writer);

        let output = "line\n".repeat(50_000);
        let mut relay = Box::pin(sink.relay("a: ".into(), output.as_bytes()));
        assert!(timeout(Duration::from_hours(1), &mut relay).await.is_err());

        let read = thread::spawn(move || io::read_to_string(reader).unwrap());
        relay.await;
        assert_eq!(read.join().unwrap().matches("a: line\n").count(), 50_000);
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_reader_does_not_hold_up_a_stop() {
        let (_reader, writer) = io::pipe().unwrap();
        let (sink, _) = Sink::start(writer.as_fd(), false).unwrap();
        tokio::spawn(sink.clone().drop_if_stalled(sink.clone()));

        let output = vec![b'x'; 2 * ROOM_BYTES];
        let relay = sink.clone().relay("a: ".into(), output.as_slice());
        assert!(timeout(2 * STALL_TIMEOUT, relay).await.is_ok());
        assert!(sink.dropped.load(Relaxed) > 0);
    }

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
