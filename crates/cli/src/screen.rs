//! Full-screen programs: draws on the terminal and restores it at the end.

pub(crate) mod frame;

use crossterm::{
    cursor::{Hide, MoveTo, MoveToColumn, Show},
    event::{self, DisableBracketedPaste, EnableBracketedPaste, Event},
    execute, queue,
    style::PrintStyledContent,
    terminal::{
        self, Clear, ClearType, DisableLineWrap, EnableLineWrap, EnterAlternateScreen,
        LeaveAlternateScreen,
    },
};
use frame::{Frame, Row, Span, clip};
use roundelay_program::{args::Format, output};
use std::{
    io::{self, IsTerminal, Write as _},
    panic, thread,
};
use tokio::sync::mpsc::{Receiver, channel};
use unicode_segmentation::UnicodeSegmentation as _;
use unicode_width::UnicodeWidthStr as _;

/// The number of keys that may wait while the screen is drawn.
const EVENTS_MAX: usize = 1024;
/// Longer texts are truncated.
const CHARS_MAX: usize = 4096;

/// Full-screen mode. Dropping this value restores the terminal, also after a panic.
pub(crate) struct Screen {
    /// The columns and rows of the terminal when it was last drawn.
    size: (u16, u16),
    shown: Vec<Row>,
    events: Receiver<Event>,
}

impl Screen {
    /// Whether the user has a terminal and did not request plain output.
    pub(crate) fn is_wanted(format: Format) -> bool {
        let dumb = std::env::var("TERM").is_ok_and(|term| term == "dumb");
        format == Format::Human && !dumb && io::stdin().is_terminal() && io::stdout().is_terminal()
    }

    /// Switches to full-screen mode.
    pub(crate) fn open() -> io::Result<Self> {
        // The message of a panic would disappear with the screen.
        let report = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            restore();
            report(panic);
        }));
        terminal::enable_raw_mode()?;
        let entered =
            execute!(io::stdout(), EnterAlternateScreen, DisableLineWrap, EnableBracketedPaste);
        let events = entered.and_then(|()| read()).inspect_err(|_| restore())?;
        Ok(Self { size: (0, 0), shown: Vec::new(), events })
    }

    /// Shows the frame that `render` makes for a width and a height. Only changed rows are written.
    pub(crate) fn draw(&mut self, render: impl FnOnce(usize, usize) -> Frame) -> io::Result<()> {
        let (width, height) = terminal::size()?;
        if std::mem::replace(&mut self.size, (width, height)) != self.size {
            self.shown.clear();
        }
        let Frame { rows, cursor } = render(width.into(), height.into());
        let mut bytes = Vec::new();
        queue!(bytes, Hide)?;
        for (y, row) in (0..height).zip(&rows) {
            if self.shown.get(usize::from(y)) != Some(row) {
                queue!(bytes, MoveTo(0, y), Clear(ClearType::CurrentLine))?;
                print(clip(row, width.into()), &mut bytes)?;
            }
        }
        if let Some(column) = cursor {
            queue!(bytes, MoveTo(column as u16, height.saturating_sub(1)), Show)?;
        }
        self.shown = rows;
        io::stdout().write_all(&bytes)?;
        io::stdout().flush()
    }

    /// Waits for keys or a new size. Returns nothing if the terminal was closed.
    pub(crate) async fn events(&mut self) -> Vec<Event> {
        let mut events = Vec::new();
        self.events.recv_many(&mut events, EVENTS_MAX).await;
        events
    }
}

/// Places each word by itself, because terminals disagree about the width of emoji.
fn print(row: impl Iterator<Item = Span>, bytes: &mut Vec<u8>) -> io::Result<()> {
    let mut column = 0;
    for span in row {
        for word in span.content().split_word_bounds() {
            queue!(bytes, MoveToColumn(column), PrintStyledContent(span.style().apply(word)))?;
            column += word.width() as u16;
        }
    }
    Ok(())
}

/// Reads keys on a separate thread, because reading may never return after a terminal has
/// disappeared.
fn read() -> io::Result<Receiver<Event>> {
    let (send, events) = channel(EVENTS_MAX);
    thread::Builder::new().name("keys".into()).spawn(move || {
        while let Ok(event) = event::read() {
            if send.blocking_send(event).is_err() {
                return;
            }
        }
    })?;
    Ok(events)
}

impl Drop for Screen {
    fn drop(&mut self) {
        restore();
    }
}

fn restore() {
    // An error means that the terminal was closed.
    let _ =
        execute!(io::stdout(), DisableBracketedPaste, EnableLineWrap, LeaveAlternateScreen, Show);
    let _ = terminal::disable_raw_mode();
}

/// Makes a text of another node safe to draw, and limits its length.
pub(crate) fn sanitize(text: &str) -> String {
    match text.char_indices().nth(CHARS_MAX) {
        None => output::escape(text),
        Some((end, _)) => {
            format!("{}… ({} bytes more)", output::escape(&text[..end]), text.len() - end)
        }
    }
}

/// Lists names of other nodes, safe to draw and separated by commas.
pub(crate) fn list<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    names.into_iter().map(|name| sanitize(name)).collect::<Vec<_>>().join(", ")
}

/// The text of each row on a terminal of this width.
#[cfg(test)]
pub(crate) fn texts(rows: &[Row], width: usize) -> Vec<String> {
    let text = |row| clip(row, width).map(|span| span.content().clone()).collect::<String>();
    rows.iter().map(|row| text(row).trim_end().to_owned()).collect()
}
