//! Full-screen programs: draws on the terminal and restores it at the end.

pub(crate) mod line;

use crate::terminal::{is_in_background, on_resume, read_single_keys};
use crossterm::{
    cursor::Show,
    event::{self, DisableBracketedPaste, EnableBracketedPaste, Event, KeyCode, KeyModifiers},
    execute,
    terminal::{
        self, Clear, ClearType, DisableLineWrap, EnableLineWrap, EnterAlternateScreen,
        LeaveAlternateScreen,
    },
};
use ratatui::{Frame, Terminal, backend::CrosstermBackend, style::Color};
use roundelay_program::{args::Format, output};
use rustix::process::{Signal, kill_current_process_group};
use std::{
    env,
    io::{self, IsTerminal, Stdout},
    mem::ManuallyDrop,
    panic,
    sync::Arc,
    thread,
};
use tokio::sync::{
    Notify,
    mpsc::{Receiver, channel},
};

/// The number of keys that may wait while the screen is drawn.
const EVENTS_MAX: usize = 1024;
/// Longer texts are truncated.
const CHARS_MAX: usize = 4096;
/// Requests the emoji form of the preceding character, as in ❤️.
const EMOJI_SELECTOR: char = '\u{fe0f}';

/// Full-screen mode. Dropping this value restores the terminal, also after a panic.
pub(crate) struct Screen {
    /// Dropping it would panic if the terminal was closed, so [`restore`] shows the cursor instead.
    terminal: ManuallyDrop<Terminal<CrosstermBackend<Stdout>>>,
    events: Receiver<Event>,
    /// Signals that the program continues after a suspension.
    resumed: Arc<Notify>,
    /// Whether the user has turned colors off with `NO_COLOR`.
    is_monochrome: bool,
}

impl Screen {
    /// Whether the user has a terminal and did not request plain output.
    pub(crate) fn is_wanted(format: Format) -> bool {
        let dumb = env::var("TERM").is_ok_and(|term| term == "dumb");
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

        let resumed = Arc::new(Notify::new());
        let notifier = Arc::clone(&resumed);
        on_resume(move || notifier.notify_one())?;

        let terminal = ManuallyDrop::new(Terminal::new(CrosstermBackend::new(io::stdout()))?);
        let is_monochrome = crate::names::is_monochrome();
        let mut screen = Self { terminal, events: read()?, resumed, is_monochrome };
        screen.enter()?;
        Ok(screen)
    }

    /// Shows what `render` draws. Only the changes are written.
    pub(crate) fn draw(&mut self, render: impl FnOnce(&mut Frame<'_>)) -> io::Result<()> {
        if is_in_background() {
            return Ok(());
        }

        self.terminal.draw(|frame| {
            render(frame);
            if self.is_monochrome {
                remove_colors(frame);
            }
        })?;
        Ok(())
    }

    /// Waits for keys or another reason to draw, and handles Ctrl-Z. Returns `None` if the terminal
    /// was closed. Cancel safe.
    pub(crate) async fn events(&mut self) -> Option<Vec<Event>> {
        let mut events = Vec::new();
        tokio::select! {
            count = self.events.recv_many(&mut events, EVENTS_MAX) => {
                if count == 0 {
                    return None;
                }
            }
            () = self.resumed.notified() => self.enter().ok()?,
        }

        if events.extract_if(.., |event| is_suspend_key(event)).count() > 0 {
            self.suspend().ok()?;
        }
        Some(events)
    }

    /// Takes over the terminal, whatever its state. The next call of `draw` writes everything.
    fn enter(&mut self) -> io::Result<()> {
        terminal::enable_raw_mode()?;
        // After SIGSTOP, crossterm does not know that the shell has changed the mode.
        read_single_keys()?;

        // Terminals disagree about the width of emoji, so a full line could wrap.
        execute!(io::stdout(), EnterAlternateScreen, DisableLineWrap, EnableBracketedPaste)?;
        self.terminal.swap_buffers();
        execute!(io::stdout(), Clear(ClearType::All))
    }

    /// Leaves the terminal to the shell until `fg`. Without job control, the signal has no effect.
    fn suspend(&mut self) -> io::Result<()> {
        restore();
        kill_current_process_group(Signal::TSTP)?;

        // After `bg` or `kill %1`, the terminal still belongs to the shell.
        if is_in_background() { Ok(()) } else { self.enter() }
    }
}

fn is_suspend_key(event: &Event) -> bool {
    let key = event.as_key_press_event();
    key.is_some_and(|key| key.code == KeyCode::Char('z') && key.modifiers == KeyModifiers::CONTROL)
}

/// Removes the colors and keeps all other styles. With `NO_COLOR`, crossterm writes a change of
/// color as a reset of all styles, which would also end bold and reverse video.
fn remove_colors(frame: &mut Frame<'_>) {
    for cell in &mut frame.buffer_mut().content {
        cell.set_fg(Color::Reset).set_bg(Color::Reset);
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
    let _ =
        execute!(io::stdout(), DisableBracketedPaste, EnableLineWrap, LeaveAlternateScreen, Show);
    let _ = terminal::disable_raw_mode();
}

/// Makes a text of another node safe to draw, and limits its length.
pub(crate) fn sanitize(text: &str) -> String {
    let safe = |text| without_emoji_selectors(&output::escape(text));
    match text.char_indices().nth(CHARS_MAX) {
        None => safe(text),
        Some((end, _)) => format!("{}… ({} bytes more)", safe(&text[..end]), text.len() - end),
    }
}

/// Removes U+FE0F. ratatui prints such an emoji and also the cell that it covers, which shifts the
/// rest of the row on a terminal that draws the emoji two columns wide.
pub(crate) fn without_emoji_selectors(text: &str) -> String {
    text.replace(EMOJI_SELECTOR, "")
}

/// Lists names of other nodes, safe to draw and separated by commas.
pub(crate) fn list<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    names.into_iter().map(|name| sanitize(name)).collect::<Vec<_>>().join(", ")
}

/// Draws on a terminal of this size. Returns the text of each row, and the column of the cursor.
#[cfg(test)]
pub(crate) fn drawn(
    width: u16,
    height: u16,
    render: impl FnOnce(&mut Frame<'_>),
) -> (Vec<String>, u16) {
    use unicode_width::UnicodeWidthStr as _;

    let mut terminal = Terminal::new(ratatui::backend::TestBackend::new(width, height)).unwrap();
    let buffer = terminal.draw(render).unwrap().buffer.clone();

    let text = |y| {
        let mut text = String::new();
        // A wide symbol covers the next cell.
        while let Some(cell) = buffer.cell((text.width() as u16, y)) {
            text.push_str(cell.symbol());
        }
        text.trim_end().to_owned()
    };
    ((0..height).map(text).collect(), terminal.get_cursor_position().unwrap().x)
}

#[test]
fn other_styles_outlast_colors() {
    use ratatui::{buffer::Buffer, style::Stylize as _};

    drawn(4, 1, |frame| {
        frame.render_widget("web1".cyan().on_red().bold().reversed(), frame.area());
        remove_colors(frame);
        assert_eq!(*frame.buffer_mut(), Buffer::with_lines(["web1".bold().reversed()]));
    });
}
