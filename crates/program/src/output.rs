//! Prints reports: text for people, or one JSON object per line.
//!
//! A separate thread writes, so a slow reader blocks only the output. The network continues, and
//! the program can still be stopped.

mod agent;
mod columns;
mod human;
mod report;

pub use crate::text::{
    counted, escape, exactly, fence_fields, first_names, grouped, join_with_and, lasting,
    shell_word, to_json, without_codes,
};
pub use agent::{DrainLine, HolderLine, OtherGroup, describe_holders, holds_problem, run_result};
pub use columns::{Columns, align};
pub use human::NO_MAJORITY;
pub use report::{Message, PeerLine, PeerState, QuorumState, Report, Rumor, text_and_base64};

use crate::{Shutdown, args::Format, log, text::escape_lines};
use bytes::Bytes;
use serde::Serialize;
use std::{
    io::{self, Write},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::Duration,
};
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};

/// The lines that can wait for the writer. Further callers have to wait.
const QUEUE_MAX: usize = 1024;
/// Buffered lines are written when they reach this size.
const BATCH_BYTES: usize = 64 << 10;
/// How long an exiting program waits for a reader that does not read.
const EXIT_TIMEOUT: Duration = Duration::from_millis(200);

/// Whether writing has failed for another reason than a closed pipe.
static HAS_FAILED: AtomicBool = AtomicBool::new(false);

/// Records an error of the output and reports it once. A closed pipe is no error.
pub fn note_failure(error: &io::Error) {
    let is_unread = matches!(error.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::Other);
    if !is_unread && !HAS_FAILED.swap(true, Ordering::Relaxed) {
        log::print_error(&format!("cannot write the output: {error}"));
    }
}

/// Whether output was lost, so that the program has to fail.
pub fn has_failed() -> bool {
    HAS_FAILED.load(Ordering::Relaxed)
}

/// A value that a program prints. Its JSON form is an object whose field `event` names its kind.
pub trait Printable: Serialize {
    /// The text for people. Texts from other nodes must be escaped.
    fn describe(&self) -> String;

    /// Whether the text for people belongs on stderr.
    fn is_error(&self) -> bool {
        false
    }
}

/// The output of the program. Clones share it.
#[derive(Clone, Debug)]
pub struct Output {
    format: Format,
    lines: mpsc::Sender<Line>,
    /// Whether the program is exiting and no longer waits for a slow reader.
    hurried: Arc<AtomicBool>,
}

/// A request to the writer.
#[derive(Debug)]
enum Line {
    /// A line for stdout.
    Out(String),
    /// Bytes for stdout, which are written unchanged.
    Bytes(Bytes),
    /// A line for stderr.
    Err(String),
    /// Confirms that everything before it was written.
    Flush(oneshot::Sender<()>),
}

/// Prints a text above the line that a user is typing.
pub type Printer = Box<dyn FnMut(String) -> io::Result<()> + Send>;

impl Output {
    /// Starts the writer. It requests `shutdown` when the output is closed.
    pub fn start(format: Format, printer: Option<Printer>, shutdown: Shutdown) -> Self {
        let (lines, mut queue) = mpsc::channel(QUEUE_MAX);
        let hurried = Arc::<AtomicBool>::default();
        let ending = Arc::clone(&hurried);

        thread::Builder::new()
            .name("output".into())
            .spawn(move || {
                let written = match printer {
                    Some(printer) => print(&mut queue, printer, &ending),
                    None => write(&mut queue),
                };
                // This must happen before the queue closes, which callers notice.
                if let Err(error) = written {
                    note_failure(&error);
                    shutdown.request();
                }
            })
            .expect("the system can start a thread");

        Self { format, lines, hurried }
    }

    /// Captures the text output for a test.
    #[cfg(test)]
    pub(crate) fn captured() -> (Self, std::sync::mpsc::Receiver<String>) {
        let (sender, lines) = std::sync::mpsc::channel();
        let print =
            move |text: String| sender.send(text.trim_end().into()).map_err(io::Error::other);
        (Self::start(Format::Human, Some(Box::new(print)), Shutdown::new()), lines)
    }

    /// Stops waiting for a slow reader, because the program is exiting.
    pub fn hurry(&self) {
        self.hurried.store(true, Ordering::Relaxed);
    }

    /// Whether the output is text for people.
    pub fn is_human(&self) -> bool {
        self.format == Format::Human
    }

    /// Prints a report.
    pub async fn report(&self, report: impl Printable) {
        self.send(self.render(&report)).await;
    }

    /// Prints many reports, and wakes the writer once for them.
    pub async fn report_all(&self, reports: impl Iterator<Item = impl Printable>) {
        let mut lines = Vec::new();
        for report in reports {
            match (lines.last_mut(), self.render(&report)) {
                (Some(Line::Out(earlier)), Line::Out(text)) => earlier.extend(["\n", &text]),
                (_, line) => lines.push(line),
            }
        }

        for line in lines {
            self.send(line).await;
        }
    }

    /// Prints a report. The text for people goes to stderr, because stdout has other content.
    pub async fn report_aside(&self, report: impl Printable) {
        match self.render(&report) {
            Line::Out(text) if self.is_human() => self.stderr_line(text).await,
            line => self.send(line).await,
        }
    }

    /// Writes bytes to stdout unchanged.
    pub async fn bytes(&self, bytes: Bytes) {
        self.send(Line::Bytes(bytes)).await;
    }

    /// Prints an error with its cause and remedy.
    pub async fn error(&self, message: impl Into<String>) {
        self.report(Report::Error { message: message.into() }).await;
    }

    /// Prints a text, unless the format is JSON.
    pub async fn note(&self, text: impl AsRef<str>) {
        if self.is_human() {
            self.send(Line::Out(escape_lines(text.as_ref()))).await;
        }
    }

    /// Prints the result of a typed command.
    pub async fn answer(&self, answer: Result<String, String>) {
        match answer {
            Ok(text) => self.note(text).await,
            Err(reason) => self.error(reason).await,
        }
    }

    /// Prints a line on stderr, such as a warning.
    pub async fn stderr_line(&self, text: impl AsRef<str>) {
        self.send(Line::Err(log::note(text.as_ref()))).await;
    }

    /// Prints a text on stdout, or on stderr if the format is JSON.
    pub async fn line(&self, text: impl AsRef<str>) {
        if self.is_human() {
            self.note(text).await;
        } else {
            self.stderr_line(text).await;
        }
    }

    /// Waits until everything so far was written.
    pub async fn flush(&self) {
        let (done, written) = oneshot::channel();
        self.send(Line::Flush(done)).await;

        if self.hurried.load(Ordering::Relaxed) {
            let _ = timeout(EXIT_TIMEOUT, written).await;
        } else {
            // An error means that the writer has stopped.
            let _ = written.await;
        }
    }

    /// Waits for the writer however long it takes. Returns false if some output was lost.
    pub async fn is_written(&self) -> bool {
        let (done, written) = oneshot::channel();
        self.send(Line::Flush(done)).await;
        written.await.is_ok()
    }

    fn render(&self, report: &impl Printable) -> Line {
        match self.format {
            Format::Json => Line::Out(to_json(report)),
            Format::Human if report.is_error() => Line::Err(report.describe()),
            Format::Human => Line::Out(report.describe()),
        }
    }

    async fn send(&self, line: Line) {
        // An error means that the output is closed, so the program is already stopping.
        if self.hurried.load(Ordering::Relaxed) {
            let _ = self.lines.send_timeout(line, EXIT_TIMEOUT).await;
        } else {
            let _ = self.lines.send(line).await;
        }
    }

    /// Writers for log lines that print above the line that is being typed.
    pub fn log_writers(&self) -> log::Writers {
        let lines = self.lines.clone();
        Box::new(move || Box::new(LogWriter { lines: lines.clone(), text: Vec::new() }))
    }
}

/// Prints the result of a command that has no other output.
pub fn print_line(text: &str) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    writeln!(stdout, "{text}").and_then(|()| stdout.flush())
}

/// Writes to stdout and stderr, and combines waiting lines.
fn write(queue: &mut mpsc::Receiver<Line>) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    let mut batch = String::new();

    while let Some(line) = queue.blocking_recv() {
        let mut next = Some(line);
        while let Some(line) = next {
            match line {
                Line::Out(text) => batch.extend([&text, "\n"]),
                Line::Bytes(bytes) => {
                    flush(&mut stdout, &mut batch)?;
                    stdout.write_all(&bytes)?;
                }
                Line::Err(text) => {
                    flush(&mut stdout, &mut batch)?;
                    // A closed stderr is ignored.
                    let _ = writeln!(io::stderr(), "{text}");
                }
                Line::Flush(done) => {
                    flush(&mut stdout, &mut batch)?;
                    let _ = done.send(());
                }
            }

            next = if batch.len() < BATCH_BYTES { queue.try_recv().ok() } else { None };
        }
        flush(&mut stdout, &mut batch)?;
    }
    Ok(())
}

fn flush(stdout: &mut io::StdoutLock<'_>, batch: &mut String) -> io::Result<()> {
    stdout.write_all(batch.as_bytes())?;
    batch.clear();
    stdout.flush()
}

/// Prints to a terminal, above the line that is being typed. If the program is `ending`, replaces
/// that line, because the editor has no time left to draw it.
fn print(
    queue: &mut mpsc::Receiver<Line>,
    mut printer: Printer,
    ending: &AtomicBool,
) -> io::Result<()> {
    while let Some(line) = queue.blocking_recv() {
        match line {
            Line::Out(text) | Line::Err(text) if ending.load(Ordering::Relaxed) => {
                // In raw mode, a line feed does not return to the first column.
                let text = text.replace('\n', "\r\n");
                write!(io::stdout(), "\r\x1b[K{text}\r\n")?;
                io::stdout().flush()?;
            }
            Line::Out(text) | Line::Err(text) => printer(format!("{text}\n"))?,
            Line::Bytes(bytes) => printer(String::from_utf8_lossy(&bytes).into())?,
            Line::Flush(done) => _ = done.send(()),
        }
    }
    Ok(())
}

/// Writes log lines above the line that is being typed.
struct LogWriter {
    lines: mpsc::Sender<Line>,
    text: Vec<u8>,
}

impl Write for LogWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.text.extend_from_slice(bytes);
        while let Some(end) = self.text.iter().position(|b| *b == b'\n') {
            let line = escape(&String::from_utf8_lossy(&self.text[..end]));
            self.text.drain(..=end);
            // Log lines are dropped if the queue is full, because logging must not block.
            let _ = self.lines.try_send(Line::Err(line));
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn log_lines_stay_whole() {
        let (lines, mut queue) = mpsc::channel(4);
        let output = Output { format: Format::Human, lines, hurried: Arc::default() };
        let mut log = output.log_writers()();

        log.write_all(b"one\nt").unwrap();
        log.write_all(b"wo\n").unwrap();

        for expected in ["one", "two"] {
            assert!(matches!(queue.recv().await, Some(Line::Err(text)) if text == expected));
        }
    }
}
