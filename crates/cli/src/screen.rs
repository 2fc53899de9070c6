//! Full-screen programs: draws on the terminal and restores it at the end.

use crate::{args::Format, output};
use crossterm::{
    event::{self, DisableBracketedPaste, EnableBracketedPaste, Event},
    execute,
};
use ratatui::{DefaultTerminal, Frame};
use std::{
    io::{self, IsTerminal},
    thread,
};
use tokio::sync::mpsc::{Receiver, channel};

/// The number of keys that may wait while the screen is drawn.
const EVENTS_MAX: usize = 1024;
/// Longer texts are truncated.
const CHARS_MAX: usize = 4096;

/// Full-screen mode. Dropping this value restores the terminal, also after a panic.
pub(crate) struct Screen {
    terminal: DefaultTerminal,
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
        let opened = ratatui::try_init().and_then(|terminal| {
            execute!(io::stdout(), EnableBracketedPaste)?;
            Ok(Self { terminal, events: read()? })
        });
        if opened.is_err() {
            restore();
        }
        opened
    }

    pub(crate) fn draw(&mut self, render: impl FnOnce(&mut Frame)) -> io::Result<()> {
        self.terminal.draw(render).map(drop)
    }

    /// Waits for keys or a new size. Returns nothing if the terminal was closed.
    pub(crate) async fn events(&mut self) -> Vec<Event> {
        let mut events = Vec::new();
        self.events.recv_many(&mut events, EVENTS_MAX).await;
        events
    }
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
    let _ = execute!(io::stdout(), DisableBracketedPaste);
    let _ = ratatui::try_restore();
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

/// Draws on a terminal of this size. Returns its rows and the position of the cursor.
#[cfg(test)]
pub(crate) fn render(
    width: u16,
    height: u16,
    draw: impl FnOnce(&mut Frame),
) -> (Vec<String>, (u16, u16)) {
    let backend = ratatui::backend::TestBackend::new(width, height);
    let mut terminal = ratatui::Terminal::new(backend).unwrap();
    terminal.draw(draw).unwrap();
    let cursor = terminal.get_cursor_position().unwrap().into();
    let buffer = terminal.backend().buffer();
    let row = |y| (0..width).map(|x| buffer[(x, y)].symbol()).collect::<String>();
    ((0..height).map(|y| row(y).trim_end().to_owned()).collect(), cursor)
}
