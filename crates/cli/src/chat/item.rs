//! The items of a conversation, and their rows on the screen.

use ratatui::{
    style::{Color, Style, Stylize},
    text::{Line, Span},
};

/// The colors of names. No information is conveyed by color alone.
const COLORS: [Color; 6] =
    [Color::Cyan, Color::Yellow, Color::Magenta, Color::Blue, Color::LightRed, Color::LightCyan];

pub(super) enum Item {
    Message(Message),
    /// Separates the messages that were sent before this chat started.
    Joined,
    Note(String),
}

pub(super) struct Message {
    pub(super) position: u64,
    pub(super) time: u64,
    pub(super) sender: String,
    pub(super) text: String,
    pub(super) tick: Tick,
}

/// The state of a text that was sent from this chat.
pub(super) enum Tick {
    /// The text was sent elsewhere.
    None,
    /// The text has a position.
    Ordered,
    /// All members have the text.
    Stable,
}

impl Item {
    /// The rows of the item, at least one. A message that a search has `found` is highlighted.
    pub(super) fn rows(&self, width: usize, found: bool) -> Vec<Line<'static>> {
        match self {
            Self::Message(message) => {
                let tick = match message.tick {
                    Tick::None => "",
                    Tick::Ordered => "✓",
                    Tick::Stable => "✓✓",
                };
                let margin = format!("{:>5}{tick:<2} ", message.position);
                let rows = rows(&margin, &message.sender, &message.text, width);
                if found { styled(rows, Style::new().reversed()) } else { rows }
            }
            Self::Joined => {
                let text = "── you joined here ";
                vec![Line::from(format!("{text:─<width$}")).dim()]
            }
            Self::Note(text) => styled(rows("    -   ", "", text, width), Style::new().italic()),
        }
    }
}

/// The rows of a text that has no position yet.
pub(super) fn pending_rows(text: &str, width: usize) -> Vec<Line<'static>> {
    styled(rows("    …   ", "", text, width), Style::new().dim())
}

fn styled(rows: Vec<Line<'static>>, style: Style) -> Vec<Line<'static>> {
    rows.into_iter().map(|row| row.style(style)).collect()
}

/// Wraps a text behind a margin into at least one row.
fn rows(margin: &str, name: &str, text: &str, width: usize) -> Vec<Line<'static>> {
    let line = if name.is_empty() { text.to_owned() } else { format!("{name}: {text}") };
    let indent = margin.chars().count();
    let wrapped = textwrap::wrap(&line, width.saturating_sub(indent).max(1));
    let mut rows: Vec<Line> = wrapped
        .into_iter()
        .map(|row| Line::from(vec![Span::raw(" ".repeat(indent)), Span::raw(row.into_owned())]))
        .collect();
    let Some(first) = rows.first_mut() else { return vec![Line::from(margin.to_owned())] };
    first.spans[0] = Span::raw(margin.to_owned()).dim();
    let rest = first.spans[1].content.strip_prefix(name).map(ToOwned::to_owned);
    if let Some(rest) = rest.filter(|_| !name.is_empty()) {
        first.spans.truncate(1);
        first.spans.extend([Span::raw(name.to_owned()).fg(color(name)).bold(), Span::raw(rest)]);
    }
    rows
}

/// The color of a name, which is the same in every chat.
fn color(name: &str) -> Color {
    let sum = name.bytes().fold(7_usize, |sum, byte| sum.wrapping_mul(31) ^ usize::from(byte));
    COLORS[sum % COLORS.len()]
}
