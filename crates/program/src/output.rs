//! Prints reports: text for people, or one JSON object per line.
//!
//! A separate thread writes, so a slow reader blocks only the output. The network continues, and
//! the program can still be stopped.
//!
//! A reader that closes stdout does not end the work of a program: further lines are discarded,
//! unless the program has called [`Output::stop_when_closed`]. Any other error stops the program,
//! and makes it fail.

mod agent;
mod columns;
mod human;
mod lines;
mod report;
mod stdout;
mod writer;

pub use crate::text::{
    bytes_text, counted, escape, exactly, fence_fields, first_names, grouped, join_with_and,
    lasting, shell_word, to_json, without_codes,
};
pub use agent::{
    DrainLine, HolderLine, OtherGroup, describe_holders, output_elsewhere, run_output, run_result,
};
pub use columns::{Columns, align};
pub use human::{NO_MAJORITY, ONLY_IF_LOST};
pub use lines::Lines;
pub use report::{Message, PeerLine, PeerState, QuorumState, Report, Rumor, text_and_base64};
pub use stdout::{Stdout, blocking, has_failed, note_failure, print, try_print};

use crate::{Shutdown, args::Format, log, text::escape_lines};
use bytes::Bytes;
use serde::Serialize;
use std::{
    fmt::Debug,
    io::{self, Write},
    sync::Arc,
    thread,
    time::Duration,
};
use tokio::{
    sync::{Semaphore, mpsc, oneshot},
    time::sleep,
};
use writer::{Line, Queued, Shared};

/// The output that can wait for the writer, in KiB. Further callers have to wait.
const ROOM_KIB: usize = 1024;
/// The most room that one line occupies, so that a large result does not block the note after it.
const LINE_KIB_MAX: usize = ROOM_KIB / 4;
/// The limit of the queue. Only a hurried program reaches it, because its lines need no room.
const LINES_MAX: usize = 16 * ROOM_KIB;
/// How long a hurried program waits for a flush.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(200);

/// A value that a program prints. Its JSON form is an object whose field `event` names its kind.
pub trait Printable: Serialize {
    /// The text for people. Texts from other nodes must be escaped.
    fn describe(&self) -> String;

    /// Appends the text for people. A report that comes in large numbers does that without an allocation.
    fn describe_to(&self, line: &mut String) {
        line.push_str(&self.describe());
    }

    /// Whether the text for people belongs on stderr.
    fn is_error(&self) -> bool {
        false
    }
}

/// The output of the program. Clones share it.
#[derive(Clone, Debug)]
pub struct Output {
    format: Format,
    lines: mpsc::Sender<Queued>,
    room: Arc<Semaphore>,
    shared: Arc<Shared>,
    screen: Option<Arc<dyn Screen>>,
}

/// A terminal with little room, on which people read the output.
pub trait Screen: Debug + Send + Sync {
    /// Returns the short form of the name of a node.
    fn label(&self, name: &str) -> String;

    /// Breaks a line that is too long. It is escaped already.
    fn wrap(&self, line: &str) -> String;
}

/// Prints a text above the line that a user is typing.
pub type Printer = Box<dyn FnMut(String) -> io::Result<()> + Send>;

impl Output {
    /// Starts the writer. It requests `stop` if the output fails. Once anybody has requested that,
    /// the program no longer waits for a slow reader.
    pub fn start(format: Format, printer: Option<Printer>, stop: Shutdown) -> Self {
        let (lines, queue) = mpsc::channel(LINES_MAX);
        let shared = Arc::new(Shared::new(stop));
        let for_writer = Arc::clone(&shared);

        #[expect(clippy::disallowed_methods, reason = "a simulation uses `Output::to`")]
        thread::Builder::new()
            .name("output".into())
            .spawn(move || writer::run(queue, printer, for_writer))
            .expect("the system can start a thread");

        Self { format, lines, room: Arc::new(Semaphore::new(ROOM_KIB)), shared, screen: None }
    }

    /// Passes each line to `print`, in a task instead of a thread. So `print` must not block.
    pub fn to(format: Format, mut print: impl FnMut(String) + Send + 'static) -> Self {
        let (lines, mut queue) = mpsc::channel::<Queued>(LINES_MAX);
        tokio::spawn(async move {
            while let Some((line, _room)) = queue.recv().await {
                match line {
                    Line::Out(text) | Line::Err(text) => print(text),
                    Line::Bytes(bytes) => print(String::from_utf8_lossy(&bytes).into()),
                    Line::Flush(done) => _ = done.send(true),
                }
            }
        });

        Self {
            format,
            lines,
            room: Arc::new(Semaphore::new(ROOM_KIB)),
            shared: Arc::default(),
            screen: None,
        }
    }

    /// Captures the text output for a test.
    #[cfg(test)]
    pub(crate) fn captured() -> (Self, std::sync::mpsc::Receiver<String>) {
        let (sender, lines) = std::sync::mpsc::channel();
        (Self::to(Format::Human, move |text| drop(sender.send(text))), lines)
    }

    /// Returns an output that fits its lines and its [labels](Self::label) to this screen.
    #[must_use]
    pub fn on_screen(&self, screen: Arc<dyn Screen>) -> Self {
        Self { screen: self.is_human().then_some(screen), ..self.clone() }
    }

    /// Returns an output that breaks no lines, for the texts of users.
    #[must_use]
    pub fn verbatim(&self) -> Self {
        Self { screen: None, ..self.clone() }
    }

    /// Returns the name of a node as a message should show it: short on a screen, and otherwise whole.
    pub fn label(&self, name: &str) -> String {
        self.screen.as_ref().map_or_else(|| name.into(), |screen| screen.label(name))
    }

    /// Like [`Self::label`], for several names.
    pub fn labels(&self, names: impl IntoIterator<Item = impl ToString>) -> Vec<String> {
        names.into_iter().map(|name| self.label(&name.to_string())).collect()
    }

    /// The request that ends the program early.
    pub fn stop(&self) -> &Shutdown {
        &self.shared.stop
    }

    /// Lets a reader such as `head` stop the program, because printing is its only work.
    pub fn stop_when_closed(&self) {
        self.shared.stop_when_closed();
    }

    /// Lets the last steps of an exiting program go on without the reader. Their lines are queued.
    pub fn hurry(&self) {
        self.shared.hurry.request();
    }

    /// Whether the output is text for people.
    pub fn is_human(&self) -> bool {
        self.format == Format::Human
    }

    /// Prints a report.
    pub async fn report(&self, report: impl Printable) {
        self.send(self.render(&report)).await;
    }

    /// Prints the reports that `add` collects, and wakes the writer once for them.
    pub async fn report_all(&self, add: impl FnOnce(&mut Lines)) {
        let mut lines = Lines::new(self.format);
        add(&mut lines);

        if let Some(text) = lines.into_text() {
            self.send(Line::Out(text)).await;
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

    /// Waits until everything so far was written, but only briefly if the program is hurried.
    pub async fn flush(&self) {
        let impatience = async {
            self.hurried().await;
            sleep(FLUSH_TIMEOUT).await;
        };
        tokio::select! {
            _ = self.is_written() => {}
            () = impatience => {}
        }
    }

    /// Waits for the writer however long it takes. Returns false if some output was lost.
    pub async fn is_written(&self) -> bool {
        let (done, written) = oneshot::channel();
        self.lines.try_send((Line::Flush(done), None)).is_ok() && written.await == Ok(true)
    }

    fn render(&self, report: &impl Printable) -> Line {
        match self.format {
            Format::Json => Line::Out(to_json(report)),
            Format::Human if report.is_error() => Line::Err(report.describe()),
            Format::Human => Line::Out(report.describe()),
        }
    }

    async fn send(&self, mut line: Line) {
        if let (Some(screen), Line::Out(text) | Line::Err(text)) = (&self.screen, &mut line) {
            *text = text.lines().map(|line| screen.wrap(line)).collect::<Vec<_>>().join("\n");
        }

        let bytes = match &line {
            Line::Out(text) | Line::Err(text) => text.len(),
            Line::Bytes(bytes) => bytes.len(),
            Line::Flush(_) => 0,
        };
        let kib = bytes.div_ceil(1024).clamp(1, LINE_KIB_MAX) as u32;

        let room = tokio::select! {
            biased;
            room = Arc::clone(&self.room).acquire_many_owned(kib) => room.ok(),
            () = self.hurried() => None,
        };
        if self.lines.try_send((line, room)).is_err() {
            stdout::note_loss();
        }
    }

    async fn hurried(&self) {
        tokio::select! {
            () = self.shared.hurry.requested() => {}
            () = self.shared.stop.requested() => {}
        }
    }

    /// Writers for log lines that print above the line that is being typed.
    pub fn log_writers(&self) -> log::Writers {
        let output = self.clone();
        Box::new(move || Box::new(LogWriter { output: output.clone(), text: Vec::new() }))
    }
}

/// Writes log lines above the line that is being typed.
struct LogWriter {
    output: Output,
    text: Vec<u8>,
}

impl Write for LogWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.text.extend_from_slice(bytes);
        while let Some(end) = self.text.iter().position(|b| *b == b'\n') {
            let line = escape(&String::from_utf8_lossy(&self.text[..end]));
            self.text.drain(..=end);
            // Log lines are dropped if the queue is full, because logging must not block.
            if let Ok(room) = Arc::clone(&self.output.room).try_acquire_owned() {
                let _ = self.output.lines.try_send((Line::Err(line), Some(room)));
            }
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
        let (output, lines) = Output::captured();
        let mut log = output.log_writers()();

        log.write_all(b"one\nt").unwrap();
        log.write_all(b"wo\n").unwrap();

        output.flush().await;
        assert_eq!(lines.try_iter().collect::<Vec<_>>(), ["one", "two"]);
    }

    #[tokio::test]
    async fn stopped_program_queues_its_lines_without_waiting() {
        let (sender, lines) = std::sync::mpsc::sync_channel(0);
        let print = move |text| sender.send(text).map_err(io::Error::other);
        let output = Output::start(Format::Human, Some(Box::new(print)), Shutdown::new());

        output.stop().request();
        for _ in 0..2 * ROOM_KIB {
            output.note("line").await;
        }

        drop(output);
        assert_eq!(lines.iter().count(), 2 * ROOM_KIB);
    }
}
