//! The thread that writes the lines of an [`Output`](super::Output).

use super::{
    Printer,
    stdout::{Stdout, has_failed, note_failure},
};
use crate::Shutdown;
use bytes::Bytes;
use std::{
    io::{self, Write as _},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
};
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};

/// Buffered lines are written when they reach this size.
const BATCH_BYTES: usize = 64 << 10;

/// A request to the writer.
#[derive(Debug)]
pub(super) enum Line {
    /// A line for stdout.
    Out(String),
    /// Bytes for stdout, which are written unchanged.
    Bytes(Bytes),
    /// A line for stderr.
    Err(String),
    /// Answers whether everything before it was written.
    Flush(oneshot::Sender<bool>),
}

/// A line, and the room that it occupies in the queue.
pub(super) type Queued = (Line, Option<OwnedSemaphorePermit>);

/// The state that a program shares with its writer.
#[derive(Debug, Default)]
pub(super) struct Shared {
    pub(super) stop: Shutdown,
    /// Requested when the remaining work of the program must not wait for the reader.
    pub(super) hurry: Shutdown,
    is_closed: AtomicBool,
    stops_when_closed: AtomicBool,
}

impl Shared {
    pub(super) fn new(stop: Shutdown) -> Self {
        Self { stop, ..Self::default() }
    }

    pub(super) fn stop_when_closed(&self) {
        self.stops_when_closed.store(true, SeqCst);
        if self.is_closed.load(SeqCst) {
            self.stop.request();
        }
    }

    /// Writes to stdout, unless that has failed before. The output then ends, and has no gap.
    fn attempt(&self, write: impl FnOnce() -> io::Result<()>) {
        if self.is_closed.load(SeqCst) {
            return;
        }
        let Err(error) = write() else { return };

        note_failure(&error);
        self.is_closed.store(true, SeqCst);
        if has_failed() || self.stops_when_closed.load(SeqCst) {
            self.stop.request();
        }
    }

    fn confirm(&self, done: oneshot::Sender<bool>) {
        // An error means that the caller no longer waits.
        let _ = done.send(!self.is_closed.load(SeqCst) && !has_failed());
    }
}

/// Writes the lines of the queue until the program has dropped its output.
pub(super) fn run(queue: mpsc::Receiver<Queued>, printer: Option<Printer>, shared: Arc<Shared>) {
    match printer {
        Some(printer) => print(queue, printer, &shared),
        None => write(queue, &shared),
    }
}

/// Writes to stdout and stderr, and combines waiting lines.
fn write(mut queue: mpsc::Receiver<Queued>, shared: &Shared) {
    let mut stdout = Stdout::lock();
    let mut put = |bytes: &[u8]| {
        shared.attempt(|| stdout.write_all(bytes).and_then(|()| stdout.flush()));
    };
    let mut batch = String::new();

    while let Some((line, _room)) = queue.blocking_recv() {
        if let Line::Out(text) = &line {
            batch.extend([text, "\n"]);
            if batch.len() < BATCH_BYTES && !queue.is_empty() {
                continue;
            }
        }
        put(batch.as_bytes());
        batch.clear();

        match line {
            Line::Out(_) => {}
            Line::Bytes(bytes) => put(&bytes),
            // A closed stderr is ignored.
            Line::Err(text) => _ = writeln!(io::stderr(), "{text}"),
            Line::Flush(done) => shared.confirm(done),
        }
    }
}

/// Prints to a terminal, above the line that is being typed. If the program is exiting, replaces
/// that line, because the editor has no time left to draw it.
fn print(mut queue: mpsc::Receiver<Queued>, mut printer: Printer, shared: &Shared) {
    while let Some((line, _room)) = queue.blocking_recv() {
        match line {
            Line::Out(text) | Line::Err(text) if shared.hurry.is_requested() => {
                // In raw mode, a line feed does not return to the first column.
                let text = text.replace('\n', "\r\n");
                shared.attempt(|| super::try_print(format!("\r\x1b[K{text}\r\n")));
            }
            Line::Out(text) | Line::Err(text) => shared.attempt(|| printer(format!("{text}\n"))),
            Line::Bytes(bytes) => {
                shared.attempt(|| printer(String::from_utf8_lossy(&bytes).into()));
            }
            Line::Flush(done) => shared.confirm(done),
        }
    }
}
