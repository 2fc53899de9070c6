//! Answers and commands, from a person at a terminal or from a script.
//!
//! A separate thread reads them, so typing blocks nothing else.

pub(crate) mod batches;

use crate::terminal::{StatusLine, Terminal};
use anyhow::bail;
use roundelay_program::{
    Usage,
    args::Format,
    output::{Output, Printer},
};
use rustix::termios::{LocalModes, Termios, tcgetattr};
use rustyline::{DefaultEditor, error::ReadlineError};
use std::{
    collections::VecDeque,
    io::{self, BufRead, IsTerminal, Read},
    sync::mpsc as blocking,
    thread,
    time::{Duration, Instant},
};
use tokio::sync::mpsc;

/// The longest line, in bytes. Longer lines are refused.
const LINE_BYTES_MAX: u64 = 1 << 20;
/// Without a line editor, a terminal drops all further bytes of a line.
const TERMINAL_LINE_BYTES: usize = 4095;
/// A refused line is skipped up to this size. Then the input counts as ended.
const SKIP_BYTES_MAX: u64 = 64 << 20;
/// How many lines are read ahead while a command of a script is pending.
const AHEAD_MAX: usize = 1024;
/// How many lines the reading thread may be ahead.
const QUEUE_MAX: usize = 64;
/// Lines that arrive within this time of each other count as one write.
const SAME_WRITE: Duration = Duration::from_millis(100);

/// At a terminal, these words end every program.
const QUIT_WORDS: [&str; 4] = ["quit", "exit", "/quit", "/exit"];

const PROMPT: &str = "> ";

pub(crate) struct Input {
    kind: Kind,
    lines: mpsc::Receiver<Received>,
    /// Lines of a script that wait for a pending command.
    ahead: VecDeque<Line>,
    /// When the last line was read.
    last_read: Option<Instant>,
    ended: bool,
    /// Whether the input has ended early, at an endless line.
    is_cut_off: bool,
}

enum Kind {
    /// A terminal with a line editor, which reads one line for each prompt that it is sent.
    Editor { ask: blocking::Sender<String>, asked: bool },
    /// A terminal without a line editor.
    Plain,
    /// A pipe or a file.
    Script,
}

/// A message from the reading thread, which closes the channel at the end of the input.
enum Received {
    Line(Line),
    /// Ctrl-C, seen by the editor.
    Interrupted,
}

struct Line {
    text: Result<String, InvalidLine>,
    at: Instant,
}

/// The reason for rejecting a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InvalidLine {
    #[error("the line is longer than 1 MiB")]
    TooLong,
    #[error("the terminal cuts a line off at 4 KiB; pass a longer one through a pipe")]
    Cut,
    #[error("the line has no end within 64 MiB, so the rest of the input is ignored")]
    Endless,
    #[error("the line is not UTF-8")]
    NotUtf8,
}

/// The user has quit instead of answering a question. The program exits with success.
#[derive(Debug, thiserror::Error)]
#[error("the user has quit")]
pub(crate) struct Cancelled;

/// A command, or the end of the input.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Command {
    Line(String),
    /// A rejected line.
    Invalid(InvalidLine),
    /// The program should end, immediately or after pending commands.
    Quit {
        at_once: bool,
    },
    End,
}

impl Input {
    /// Starts to read standard input. With a line editor, also returns a printer that writes above
    /// the line being edited.
    pub(crate) fn start(format: Format, terminal: &Terminal) -> (Self, Option<Printer>) {
        let edits = format == Format::Human && terminal.exists() && io::stdout().is_terminal();
        let status = StatusLine::default();
        let Some((editor, printer)) = edits.then(|| terminal.editor(status.clone())).flatten()
        else {
            return (Self::plain(), None);
        };
        let (ask, asked) = blocking::channel();
        let lines = spawn(QUEUE_MAX, move |read| edit_lines(editor, &status, &asked, read));
        (Self::new(Kind::Editor { ask, asked: false }, lines), Some(printer))
    }

    /// Starts to read standard input without a line editor.
    pub(crate) fn plain() -> Self {
        let kind = if io::stdin().is_terminal() { Kind::Plain } else { Kind::Script };
        Self::new(kind, spawn(QUEUE_MAX, read_lines))
    }

    /// An empty input.
    pub(crate) fn none() -> Self {
        Self { ended: true, ..Self::new(Kind::Script, mpsc::channel(1).1) }
    }

    fn new(kind: Kind, lines: mpsc::Receiver<Received>) -> Self {
        Self {
            kind,
            lines,
            ahead: VecDeque::new(),
            last_read: None,
            ended: false,
            is_cut_off: false,
        }
    }

    /// Whether the input is a script, which gets no prompts and runs one command at a time.
    pub(crate) fn is_script(&self) -> bool {
        matches!(self.kind, Kind::Script)
    }

    /// Whether input and output belong to a terminal with a line editor.
    pub(crate) fn has_editor(&self) -> bool {
        matches!(self.kind, Kind::Editor { .. })
    }

    /// Asks until the answer is valid; a script has one try. The user may quit: [`Cancelled`].
    pub(crate) async fn answer<T>(
        &mut self,
        question: &str,
        output: &Output,
        check: impl Fn(&str) -> Result<T, String>,
    ) -> anyhow::Result<T> {
        loop {
            match &mut self.kind {
                Kind::Editor { ask, .. } => {
                    // If the thread is gone, the code below reads the end of the input.
                    let _ = ask.send(format!("{question}: "));
                }
                Kind::Plain => output.stderr_line(format!("{question}:")).await,
                Kind::Script => {}
            }
            let text = match self.lines.recv().await {
                Some(Received::Line(line)) => {
                    self.last_read = Some(line.at);
                    line.text.map_err(|invalid| invalid.to_string())
                }
                None if self.is_script() => {
                    let reason =
                        "the input has ended; pass the answer as a flag, or as a line of the input";
                    bail!(Usage(format!("no answer to \"{question}\": {reason}")));
                }
                Some(Received::Interrupted) | None => bail!(Cancelled),
            };
            match text.and_then(|text| check(text.trim())) {
                Ok(answer) => return Ok(answer),
                Err(reason) if self.is_script() => bail!(Usage(format!("{question}: {reason}"))),
                Err(reason) => output.note(reason).await,
            }
        }
    }

    /// Returns the next command, and waits forever after the last one. Cancel safe.
    ///
    /// While a command is `pending`, the lines of a script are held back. The exception is a `quit`
    /// in a write of its own, which means that the writer wants to stop waiting.
    pub(crate) async fn command(&mut self, quit: &str, pending: bool) -> Command {
        loop {
            let hold = pending && self.is_script();
            if !hold && let Some(line) = self.ahead.pop_front() {
                return line.command(quit, false, self.is_script());
            }
            if self.ended && (hold || self.ahead.is_empty()) || self.ahead.len() >= AHEAD_MAX {
                return std::future::pending().await;
            }
            if let Kind::Editor { ask, asked } = &mut self.kind
                && !std::mem::replace(asked, true)
            {
                let _ = ask.send(PROMPT.into());
            }
            let read = self.lines.recv().await;
            if let Kind::Editor { asked, .. } = &mut self.kind {
                *asked = false;
            }
            match read {
                Some(Received::Interrupted) => return Command::Quit { at_once: true },
                None => {
                    self.ended = true;
                    return Command::End;
                }
                Some(Received::Line(line)) => {
                    self.is_cut_off |= line.text == Err(InvalidLine::Endless);
                    let before = self.last_read.replace(line.at);
                    let is_separate = before.is_none_or(|before| line.at - before > SAME_WRITE);
                    let at_once = is_separate || !self.is_script();
                    if hold && !(at_once && line.is_quit(quit, self.is_script())) {
                        self.ahead.push_back(line);
                    } else {
                        return line.command(quit, at_once, self.is_script());
                    }
                }
            }
        }
    }

    /// Fails if a part of the input was ignored, so that the program does not exit with success.
    pub(crate) fn check_complete(&self) -> anyhow::Result<()> {
        if self.is_cut_off {
            bail!(Usage("the input was not read to its end; remove the endless line".into()));
        }
        Ok(())
    }

    /// Whether commands have been read ahead.
    pub(crate) fn has_commands(&self) -> bool {
        !self.ahead.is_empty()
    }
}

impl Line {
    /// In a script, any word may be a text to send, so only the program's own `quit` counts.
    fn is_quit(&self, quit: &str, is_script: bool) -> bool {
        let is_quit = |text: &str| text == quit || (!is_script && QUIT_WORDS.contains(&text));
        self.text.as_deref().is_ok_and(|text| is_quit(text.trim()))
    }

    fn command(self, quit: &str, at_once: bool, is_script: bool) -> Command {
        if self.is_quit(quit, is_script) {
            return Command::Quit { at_once };
        }
        self.text.map_or_else(Command::Invalid, Command::Line)
    }
}

/// Starts the reading thread.
fn spawn<T: Send + 'static>(
    ahead_max: usize,
    read: impl FnOnce(&mpsc::Sender<T>) + Send + 'static,
) -> mpsc::Receiver<T> {
    let (sender, lines) = mpsc::channel(ahead_max);
    let thread = thread::Builder::new().name("input".into());
    thread.spawn(move || read(&sender)).expect("the system can start a thread");
    lines
}

fn read_lines(read: &mpsc::Sender<Received>) {
    let edits_lines = |mode: Termios| mode.local_modes.contains(LocalModes::ICANON);
    let is_cut = |text: &String| {
        text.len() >= TERMINAL_LINE_BYTES && tcgetattr(io::stdin()).is_ok_and(edits_lines)
    };

    for_each_line(&mut io::stdin().lock(), |text| {
        let text = if text.as_ref().is_ok_and(is_cut) { Err(InvalidLine::Cut) } else { text };
        read.blocking_send(Received::Line(Line { text, at: Instant::now() })).is_ok()
    });
}

/// Passes on each line, until `accept` returns false. Input that cannot be read has ended.
fn for_each_line(
    input: &mut impl BufRead,
    mut accept: impl FnMut(Result<String, InvalidLine>) -> bool,
) {
    let mut line = Vec::new();
    while let Ok(Some(text)) = read_line(input, &mut line) {
        let is_unfinished = text == Err(InvalidLine::TooLong);
        if !accept(text.map(String::from)) {
            return;
        }

        // The refusal comes first, because the rest of the line may never arrive.
        if is_unfinished {
            let mut rest = input.by_ref().take(SKIP_BYTES_MAX);
            if rest.skip_until(b'\n').is_err() || rest.limit() == 0 {
                accept(Err(InvalidLine::Endless));
                return;
            }
        }
    }
}

/// Reads one line without its terminator. Returns `None` at the end of the input.
fn read_line<'a>(
    input: &mut impl BufRead,
    bytes: &'a mut Vec<u8>,
) -> io::Result<Option<Result<&'a str, InvalidLine>>> {
    bytes.clear();
    if input.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', bytes)? == 0 {
        return Ok(None);
    }
    if bytes.last() == Some(&b'\n') {
        bytes.pop();
        if bytes.last() == Some(&b'\r') {
            bytes.pop();
        }
    } else if bytes.len() as u64 == LINE_BYTES_MAX {
        return Ok(Some(Err(InvalidLine::TooLong)));
    }
    Ok(Some(str::from_utf8(bytes).map_err(|_| InvalidLine::NotUtf8)))
}

/// Reads a line with the editor for each prompt.
fn edit_lines(
    mut editor: DefaultEditor,
    status: &StatusLine,
    asked: &blocking::Receiver<String>,
    read: &mpsc::Sender<Received>,
) {
    while let Ok(prompt) = asked.recv() {
        let line = match status.while_editing(|| edit_line(&mut editor, &prompt)) {
            Ok(text) => {
                if prompt == PROMPT && !text.trim().is_empty() {
                    let _ = editor.add_history_entry(&text);
                }
                let fits = (text.len() as u64) < LINE_BYTES_MAX;
                let text = if fits { Ok(text) } else { Err(InvalidLine::TooLong) };
                Received::Line(Line { text, at: Instant::now() })
            }
            Err(ReadlineError::Interrupted) => Received::Interrupted,
            Err(_) => return,
        };
        let is_last = matches!(line, Received::Interrupted);
        if read.blocking_send(line).is_err() || is_last {
            return;
        }
    }
}

/// The prompt after invalid UTF-8. The editor stops mid-line, so the rest must be discarded.
const INVALID_PROMPT: &str =
    "the line is not UTF-8 and was ignored; set the terminal to UTF-8, and press Enter: ";

/// Reads the next valid line.
fn edit_line(editor: &mut DefaultEditor, prompt: &str) -> Result<String, ReadlineError> {
    let mut is_broken = false;
    loop {
        match editor.readline(if is_broken { INVALID_PROMPT } else { prompt }) {
            Err(ReadlineError::Io(error)) if error.kind() == io::ErrorKind::InvalidData => {
                is_broken = true;
            }
            Ok(_) if is_broken => is_broken = false,
            read => return read,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_program::Shutdown;

    fn script() -> (Input, mpsc::Sender<Received>) {
        let (read, lines) = mpsc::channel(64);
        (Input::new(Kind::Script, lines), read)
    }

    async fn write(read: &mpsc::Sender<Received>, text: &str, at: Instant) {
        let line = Line { text: Ok(text.into()), at };
        read.send(Received::Line(line)).await.unwrap();
    }

    async fn assert_waits(input: &mut Input, pending: bool) {
        let wait = Duration::from_millis(20);
        let command = tokio::time::timeout(wait, input.command("quit", pending)).await;
        assert!(command.is_err(), "{command:?}");
    }

    fn line(text: &str) -> Command {
        Command::Line(text.into())
    }

    #[tokio::test(start_paused = true)]
    async fn script_waits_for_pending_command() {
        let (mut input, read) = script();
        let now = Instant::now();
        for text in ["lock", "unlock", "quit"] {
            write(&read, text, now).await;
        }
        drop(read);
        assert_eq!(input.command("quit", false).await, line("lock"));
        // The end of the input is reported at once, while the commands wait.
        assert_eq!(input.command("quit", true).await, Command::End);
        assert_waits(&mut input, true).await;
        assert!(input.has_commands());
        assert_eq!(input.command("quit", false).await, line("unlock"));
        assert_eq!(input.command("quit", false).await, Command::Quit { at_once: false });
        assert_waits(&mut input, false).await;
    }

    #[test]
    fn quit_words_apply_at_terminals() {
        let is_quit = |text: &str, is_script| {
            Line { text: Ok(text.into()), at: Instant::now() }.is_quit("/quit", is_script)
        };
        for text in ["quit", " exit ", "/exit"] {
            assert!(is_quit(text, false) && !is_quit(text, true), "{text}");
        }
        assert!(is_quit("/quit", true) && !is_quit("quit smoking", false));
    }

    #[tokio::test(start_paused = true)]
    async fn separate_quit_acts_at_once() {
        let (mut input, read) = script();
        let now = Instant::now();
        write(&read, "lock", now).await;
        assert_eq!(input.command("quit", false).await, line("lock"));
        write(&read, "unlock", now + Duration::from_secs(1)).await;
        assert_waits(&mut input, true).await;
        write(&read, "quit", now + Duration::from_secs(2)).await;
        assert_eq!(input.command("quit", true).await, Command::Quit { at_once: true });
    }

    #[tokio::test(start_paused = true)]
    async fn reading_ahead_has_a_limit() {
        let (mut input, read) = script();
        let now = Instant::now();
        let writer = tokio::spawn(async move {
            for n in 0..2 * AHEAD_MAX {
                write(&read, &n.to_string(), now).await;
            }
        });
        while input.ahead.len() < AHEAD_MAX {
            assert_waits(&mut input, true).await;
        }
        assert_waits(&mut input, true).await;
        assert_eq!(input.ahead.len(), AHEAD_MAX);
        for n in 0..2 * AHEAD_MAX {
            assert_eq!(input.command("quit", false).await, line(&n.to_string()));
        }
        writer.await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn script_has_one_attempt() {
        let (mut input, read) = script();
        let output = Output::start(Format::Json, None, Shutdown::new());
        let check = |text: &str| text.parse::<u8>().map_err(|_| "no number".to_owned());
        write(&read, " 7 ", Instant::now()).await;
        assert_eq!(input.answer("how many", &output, check).await.unwrap(), 7);
        write(&read, "x", Instant::now()).await;
        let error = input.answer("how many", &output, check).await.unwrap_err();
        assert_eq!(error.downcast_ref(), Some(&Usage("how many: no number".into())));
        let line = Line { text: Err(InvalidLine::TooLong), at: Instant::now() };
        read.send(Received::Line(line)).await.unwrap();
        let error = input.answer("which", &output, |_| Ok(())).await.unwrap_err();
        assert_eq!(error.to_string(), "which: the line is longer than 1 MiB");
        drop(read);
        let error = input.answer("how many", &output, check).await.unwrap_err();
        assert!(error.downcast::<Usage>().unwrap().0.starts_with("no answer to \"how many\""));
    }

    fn all_lines(input: &mut impl BufRead) -> Vec<Result<String, InvalidLine>> {
        let mut lines = Vec::new();
        for_each_line(input, |line| {
            lines.push(line);
            true
        });
        lines
    }

    #[test]
    fn endless_line_ends_the_input() {
        let lines = all_lines(&mut io::BufReader::new(b"a\n".chain(io::repeat(0))));
        assert_eq!(lines, [Ok("a".into()), Err(InvalidLine::TooLong), Err(InvalidLine::Endless)]);
    }

    #[test]
    fn long_line_is_refused_before_its_rest_is_read() {
        let mut input = io::Cursor::new(vec![b'x'; 2 * LINE_BYTES_MAX as usize]);
        for_each_line(&mut input, |line| line != Err(InvalidLine::TooLong));
        assert_eq!(input.position(), LINE_BYTES_MAX);
    }

    #[test]
    fn all_line_endings_work() {
        let mut long = vec![b'x'; usize::try_from(LINE_BYTES_MAX).unwrap() + 5];
        long.extend_from_slice(b"\nb\n\nlast\xff");
        let mut input = io::Cursor::new([b"a\r\n".as_slice(), &long].concat());
        let mut lines = all_lines(&mut input).into_iter();
        let mut next = || lines.next();
        assert_eq!(next(), Some(Ok("a".into())));
        assert_eq!(next(), Some(Err(InvalidLine::TooLong)));
        assert_eq!(next(), Some(Ok("b".into())));
        assert_eq!(next(), Some(Ok(String::new())));
        assert_eq!(next(), Some(Err(InvalidLine::NotUtf8)));
        assert_eq!(next(), None);
    }
}
