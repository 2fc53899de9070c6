//! `--keep-output`: passes the output of a command on unchanged, and remembers its end.
//!
//! The command writes to pipes. A slow reader slows it down as it would without them, but never delays the lock, because
//! other threads do the writing.

use crate::{commands::front::Streams, os::write_all};
use futures_util::future::join_all;
use roundelay::jobs::{OUTPUT_BYTES_MAX, Output};
use rustix::{fs::fstat, io::ioctl_fionbio};
use std::{
    cell::RefCell,
    convert::Infallible,
    fs::File,
    future::pending,
    io::{self, Read as _},
    mem,
    os::fd::OwnedFd,
    process::{Command, Stdio},
    sync::Arc,
    time::Duration,
};
use tokio::{
    io::AsyncReadExt as _,
    net::unix::pipe::Receiver,
    task::{JoinHandle, spawn_blocking},
    time::timeout,
};

/// The size of one read.
const CHUNK_BYTES: usize = 64 << 10;
/// A pipe holds no more than this. Whatever follows comes from a process that has outlived the command.
const PIPE_BYTES_MAX: u64 = 1 << 20;
/// How long the result of a run waits for its last output to be written, so that a full disk makes it fail.
const WRITE_TIMEOUT: Duration = Duration::from_millis(500);

/// The output of one command. Without the flag, it has no relays and does nothing.
pub(super) struct Capture {
    relays: Vec<Relay>,
    tail: Tail,
}

/// The last bytes of both streams.
#[derive(Default)]
struct Tail(RefCell<Vec<u8>>);

/// Copies one pipe to the stream that the command would otherwise have had.
struct Relay {
    pipe: Option<Receiver>,
    /// The pipe after the end of the command, if another process can still write to it.
    outlived: Option<File>,
    target: Arc<File>,
    unwritten: Vec<u8>,
    writing: Option<JoinHandle<io::Result<()>>>,
    error: Option<io::Error>,
}

impl Capture {
    /// Also returns the streams for the command. Drop those once it has started.
    pub(super) fn start(streams: &Streams, is_wanted: bool) -> io::Result<(Self, Streams)> {
        let [stdin, stdout, stderr] = streams;
        let mut capture = Self { relays: Vec::new(), tail: Tail::default() };
        if !is_wanted {
            return Ok((capture, [stdin.try_clone()?, stdout.try_clone()?, stderr.try_clone()?]));
        }

        // Two pipes would change the order of the lines in a common file.
        let output = capture.add_relay(stdout)?;
        let errors = if is_same_file(stdout, stderr)? {
            output.try_clone()?
        } else {
            capture.add_relay(stderr)?
        };
        Ok((capture, [stdin.try_clone()?, output, errors]))
    }

    /// Passes the output on while the command runs. This is cancel safe.
    pub(super) async fn run(&mut self) -> Infallible {
        let tail = &self.tail;
        join_all(self.relays.iter_mut().map(|relay| relay.run(tail))).await;
        pending().await
    }

    /// Adds a line that only the group gets.
    pub(super) fn note(&self, line: &str) {
        let is_in_line = self.tail.0.borrow().last().is_some_and(|byte| *byte != b'\n');
        let start = if is_in_line { "\n" } else { "" };
        self.tail.push(format!("{start}{line}\n").as_bytes());
    }

    /// Reads what the command has left in the pipes. Fails if some of its output could not be written.
    pub(super) async fn end(&mut self) -> io::Result<()> {
        for relay in &mut self.relays {
            relay.drain(&self.tail)?;
        }
        timeout(WRITE_TIMEOUT, self.flush()).await.unwrap_or(Ok(()))
    }

    /// Returns the end of the output, if it is captured.
    pub(super) fn text(&self) -> Option<String> {
        let bytes = self.tail.0.borrow();
        let output = Output::end_of(&String::from_utf8_lossy(&bytes));
        (!self.relays.is_empty()).then(|| output.as_str().to_owned())
    }

    /// Waits for the readers. A process that has outlived the command would die of a closed pipe, so `cat` takes that over.
    pub(super) async fn close(mut self) -> io::Result<()> {
        let flushed = self.flush().await;

        for relay in self.relays {
            let Some(pipe) = relay.outlived else { continue };
            ioctl_fionbio(&pipe, false)?;

            let mut cat = Command::new("cat");
            cat.stdin(pipe).stdout(relay.target.try_clone()?).stderr(Stdio::null());
            cat.spawn().map(drop)?;
        }
        flushed
    }

    /// Returns the end of the new pipe for the command.
    fn add_relay(&mut self, target: &OwnedFd) -> io::Result<OwnedFd> {
        let (reader, writer) = io::pipe()?;
        self.relays.push(Relay {
            pipe: Some(Receiver::from_owned_fd(reader.into())?),
            outlived: None,
            target: Arc::new(File::from(target.try_clone()?)),
            unwritten: Vec::new(),
            writing: None,
            error: None,
        });
        Ok(writer.into())
    }

    /// Returns each error once. A reader that has closed its end has lost nothing that it wanted.
    async fn flush(&mut self) -> io::Result<()> {
        join_all(self.relays.iter_mut().map(Relay::flush)).await;

        let mut errors = self.relays.iter_mut().filter_map(|relay| relay.error.take());
        errors.find(|error| error.kind() != io::ErrorKind::BrokenPipe).map_or(Ok(()), Err)
    }
}

impl Tail {
    /// Keeps more than the group does, so that the final cut falls between two characters.
    fn push(&self, bytes: &[u8]) {
        let mut kept = self.0.borrow_mut();
        kept.extend_from_slice(bytes);

        let excess = kept.len().saturating_sub(2 * OUTPUT_BYTES_MAX);
        kept.drain(..excess);
    }
}

impl Relay {
    async fn run(&mut self, tail: &Tail) {
        loop {
            self.flush().await;
            let Some(pipe) = &mut self.pipe else { return };

            self.unwritten.reserve(CHUNK_BYTES);
            let read = pipe.read_buf(&mut self.unwritten).await;
            tail.push(&self.unwritten);
            if !read.is_ok_and(|count| count > 0) {
                self.pipe = None;
            }
        }
    }

    /// Reads the pipe until it is empty, without waiting for anybody.
    fn drain(&mut self, tail: &Tail) -> io::Result<()> {
        let Some(pipe) = self.pipe.take() else { return Ok(()) };
        let pipe = File::from(pipe.into_nonblocking_fd()?);

        let mut rest = Vec::new();
        let read = (&pipe).take(PIPE_BYTES_MAX).read_to_end(&mut rest);
        tail.push(&rest);
        self.unwritten.append(&mut rest);

        let is_closed = read.is_ok_and(|count| (count as u64) < PIPE_BYTES_MAX);
        self.outlived = (!is_closed).then_some(pipe);
        Ok(())
    }

    /// Waits until all that was read is written. After an error, the command finds its stream closed. This is cancel safe.
    async fn flush(&mut self) {
        loop {
            if let Some(writing) = &mut self.writing {
                let written = writing.await.unwrap_or_else(|error| Err(error.into()));
                self.writing = None;

                if let Err(error) = written {
                    self.pipe = None;
                    self.outlived = None;
                    self.unwritten.clear();
                    self.error = Some(error);
                }
            }
            if self.unwritten.is_empty() {
                return;
            }

            let target = Arc::clone(&self.target);
            let bytes = mem::take(&mut self.unwritten);
            self.writing = Some(spawn_blocking(move || write_all(&target, &bytes)));
        }
    }
}

fn is_same_file(one: &OwnedFd, other: &OwnedFd) -> io::Result<bool> {
    let one = fstat(one)?;
    let other = fstat(other)?;
    Ok(one.st_dev == other.st_dev && one.st_ino == other.st_ino)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{PipeReader, Write as _};

    /// Captures a command whose stdout and stderr are one pipe. Also returns the reader of that pipe.
    fn captured() -> (Capture, [File; 3], PipeReader) {
        let (reader, writer) = io::pipe().unwrap();
        let streams = [(); 3].map(|()| OwnedFd::from(writer.try_clone().unwrap()));

        let (capture, streams) = Capture::start(&streams, true).unwrap();
        (capture, streams.map(File::from), reader)
    }

    async fn read_all(reader: PipeReader) -> Vec<u8> {
        let read = spawn_blocking(move || {
            let mut bytes = Vec::new();
            (&reader).read_to_end(&mut bytes).unwrap();
            bytes
        });
        read.await.unwrap()
    }

    #[tokio::test]
    async fn reader_gets_every_byte_in_order_and_the_group_gets_text() {
        let (mut capture, [stdin, mut stdout, mut stderr], reader) = captured();
        stdout.write_all(b"one\n").unwrap();
        stderr.write_all(b"two\xff\n").unwrap();
        stdout.write_all(b"three").unwrap();
        drop((stdin, stdout, stderr));

        capture.end().await.unwrap();
        assert_eq!(capture.text().unwrap(), "one\ntwo\u{fffd}\nthree");
        capture.close().await.unwrap();
        assert_eq!(read_all(reader).await, b"one\ntwo\xff\nthree");
    }

    /// The output is more than the pipe of the reader holds, and less than all buffers together.
    #[tokio::test]
    async fn end_of_the_output_does_not_wait_for_the_reader() {
        let (mut capture, [stdin, mut stdout, stderr], reader) = captured();
        let text = format!("{}end", "x".repeat(CHUNK_BYTES + 1000));
        let bytes = text.clone().into_bytes();
        drop((stdin, stderr));

        tokio::select! {
            written = spawn_blocking(move || stdout.write_all(&bytes)) => written.unwrap().unwrap(),
            never = capture.run() => match never {},
        }
        capture.end().await.unwrap();
        assert_eq!(capture.text().unwrap(), text[text.len() - OUTPUT_BYTES_MAX..]);

        let (closed, read) = tokio::join!(capture.close(), read_all(reader));
        closed.unwrap();
        assert_eq!(read, text.as_bytes());
    }

    #[tokio::test]
    async fn process_that_outlives_the_command_can_still_write() {
        let (mut capture, [stdin, mut helper, stderr], reader) = captured();
        drop((stdin, stderr));
        capture.end().await.unwrap();
        capture.close().await.unwrap();

        helper.write_all(b"later").unwrap();
        drop(helper);
        assert_eq!(read_all(reader).await, b"later");
    }

    #[tokio::test]
    async fn output_that_cannot_be_written_is_an_error() {
        let read_only = [(); 3].map(|()| OwnedFd::from(File::open("/dev/null").unwrap()));
        let (mut capture, [_, stdout, _]) = Capture::start(&read_only, true).unwrap();

        File::from(stdout).write_all(b"lost").unwrap();
        let ended = capture.end().await;
        capture.note("why");
        assert_eq!(capture.text().unwrap(), "lost\nwhy\n");
        assert!(ended.and(capture.close().await).is_err());
    }
}
