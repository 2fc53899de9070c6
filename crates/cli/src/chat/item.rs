//! The items of a conversation, and their rows on the screen.

use ratatui::{
    style::{Color, Modifier, Stylize as _},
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
                if found { with_modifier(rows, Modifier::REVERSED) } else { rows }
            }
            Self::Joined => {
                let text = "── you joined here ";
                vec![Line::from(format!("{text:─<width$}")).dim()]
            }
            Self::Note(text) => with_modifier(rows("    -   ", "", text, width), Modifier::ITALIC),
        }
    }
}

/// The rows of a text that has no position yet.
pub(super) fn pending_rows(text: &str, width: usize) -> Vec<Line<'static>> {
    with_modifier(rows("    …   ", "", text, width), Modifier::DIM)
}

fn with_modifier(rows: Vec<Line<'static>>, modifier: Modifier) -> Vec<Line<'static>> {
    rows.into_iter().map(|row| row.add_modifier(modifier)).collect()
}

/// Wraps a text behind a margin into at least one row.
fn rows(margin: &str, name: &str, text: &str, width: usize) -> Vec<Line<'static>> {
    let line = if name.is_empty() { text.to_owned() } else { format!("{name}: {text}") };
    let indent = margin.chars().count();
    let wrapped = textwrap::wrap(&line, width.saturating_sub(indent).max(1));

    let mut texts = wrapped.iter();
    let first = texts.next().map_or("", |text| text.as_ref());
    let mut rows = vec![first_row(margin, name, first)];
    rows.extend(texts.map(|text| Line::from(format!("{:indent$}{text}", ""))));
    rows
}

/// The margin and the start of a text. The name has its color, unless it is too long for the row.
fn first_row(margin: &str, name: &str, text: &str) -> Line<'static> {
    let (name, rest) = match text.strip_prefix(name) {
        Some(rest) => (name, rest),
        None => ("", text),
    };

    let name = name.to_owned().fg(color(name)).bold();
    Line::from(vec![margin.to_owned().dim(), name, Span::raw(rest.to_owned())])
}

/// The color of a name, which is the same in every chat.
fn color(name: &str) -> Color {
    let sum = name.bytes().fold(7_usize, |sum, byte| sum.wrapping_mul(31) ^ usize::from(byte));
    COLORS[sum % COLORS.len()]
}
