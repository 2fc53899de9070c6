//! The items of a conversation, and their rows on the screen.

use crate::screen::frame::Row;
use crossterm::style::{Attribute, Color, Stylize as _};

/// The colors of names. No information is conveyed by color alone.
const COLORS: [Color; 6] = [
    Color::DarkCyan,
    Color::DarkYellow,
    Color::DarkMagenta,
    Color::DarkBlue,
    Color::Red,
    Color::Cyan,
];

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
    pub(super) fn rows(&self, width: usize, found: bool) -> Vec<Row> {
        match self {
            Self::Message(message) => {
                let tick = match message.tick {
                    Tick::None => "",
                    Tick::Ordered => "✓",
                    Tick::Stable => "✓✓",
                };
                let margin = format!("{:>5}{tick:<2} ", message.position);
                let rows = rows(&margin, &message.sender, &message.text, width);
                if found { styled(rows, Attribute::Reverse) } else { rows }
            }
            Self::Joined => {
                let text = "── you joined here ";
                vec![vec![format!("{text:─<width$}").dim()]]
            }
            Self::Note(text) => styled(rows("    -   ", "", text, width), Attribute::Italic),
        }
    }
}

/// The rows of a text that has no position yet.
pub(super) fn pending_rows(text: &str, width: usize) -> Vec<Row> {
    styled(rows("    …   ", "", text, width), Attribute::Dim)
}

fn styled(rows: Vec<Row>, attribute: Attribute) -> Vec<Row> {
    let style = |row: Row| row.into_iter().map(|span| span.attribute(attribute)).collect();
    rows.into_iter().map(style).collect()
}

/// Wraps a text behind a margin into at least one row.
fn rows(margin: &str, name: &str, text: &str, width: usize) -> Vec<Row> {
    let line = if name.is_empty() { text.to_owned() } else { format!("{name}: {text}") };
    let indent = margin.chars().count();
    let wrapped = textwrap::wrap(&line, width.saturating_sub(indent).max(1));
    let mut texts = wrapped.iter();
    let first = texts.next().map_or("", |text| text.as_ref());
    let (name, rest) = first.strip_prefix(name).map_or(("", first), |rest| (name, rest));
    let name = name.to_owned().with(color(name)).bold();
    let mut rows = vec![vec![margin.to_owned().dim(), name, rest.to_owned().stylize()]];
    rows.extend(texts.map(|text| vec![format!("{:indent$}{text}", "").stylize()]));
    rows
}

/// The color of a name, which is the same in every chat.
fn color(name: &str) -> Color {
    let sum = name.bytes().fold(7_usize, |sum, byte| sum.wrapping_mul(31) ^ usize::from(byte));
    COLORS[sum % COLORS.len()]
}
