//! The items of a conversation, and their rows on the screen.

use super::presence::Change;
use crate::names::Names;
use ratatui::{
    style::{Color, Modifier, Stylize as _},
    text::{Line, Span},
};
use roundelay_program::output::first_names;
use unicode_width::UnicodeWidthStr as _;

const TIME_HEADING: &str = "Lamport";
const POSITION_WIDTH_MIN: usize = 3;
const RULE: &str = " │ ";
/// With less room beside the columns, a text begins below them.
const TEXT_WIDTH_MIN: usize = 16;

pub(super) enum Item {
    Message(Message),
    /// Separates the messages that were sent before this chat started.
    Joined,
    Presence(Change, Vec<String>),
    Note(String),
}

pub(super) struct Message {
    pub(super) position: u64,
    /// The Lamport time.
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

/// The columns before the texts: position, Lamport time and sender. They grow with their contents.
#[derive(Default)]
pub(super) struct Columns {
    pub(super) names: Names,
    position: usize,
    time: usize,
    sender: usize,
}

impl Item {
    /// The rows of the item, at least one. A message that a search has `found` is highlighted.
    pub(super) fn rows(&self, columns: &Columns, width: usize, found: bool) -> Vec<Line<'static>> {
        match self {
            Self::Message(Message { position, time, sender, text, tick }) => {
                let tick = match tick {
                    Tick::None => Span::raw(""),
                    Tick::Ordered => "✓".dim(),
                    Tick::Stable => "✓✓".green(),
                };
                let margin = columns.margin(
                    &position.to_string(),
                    tick,
                    &time.to_string(),
                    columns.name(sender),
                );
                let rows = columns.rows(margin, text, width);
                if found { with_modifier(rows, Modifier::REVERSED) } else { rows }
            }
            Self::Joined => {
                let text = "── you joined here ";
                vec![Line::from(format!("{text:─<width$}")).dim()]
            }
            Self::Presence(change, names) => {
                let (is, was) = if names.len() == 1 { ("is", "was") } else { ("are", "were") };
                let (arrow, verb) = match change {
                    Change::Joined => ("→".green(), "joined".into()),
                    Change::Back => ("→".green(), format!("{is} back")),
                    Change::Left => ("←".red(), "left".into()),
                    Change::WentOffline => ("←".red(), "went offline".into()),
                    Change::Removed => ("←".red(), format!("{was} removed from the group")),
                };
                columns.remark(arrow, &format!("{} {verb}", columns.list(names)), width)
            }
            Self::Note(text) => {
                let rows = textwrap::wrap(text, width.max(1));
                rows.iter().map(|row| Line::from(row.to_string()).italic()).collect()
            }
        }
    }
}

impl Columns {
    /// Makes room for a message.
    pub(super) fn fit(&mut self, position: u64, time: u64, sender: &str) {
        self.names.learn([sender]);
        self.position = self.position.max(position.to_string().len());
        self.time = self.time.max(time.to_string().len());
        self.sender = self.sender.max(self.names.short(sender).width());
    }

    pub(super) fn heading(&self) -> Line<'static> {
        self.margin("#", "".into(), TIME_HEADING, "".into()).dim()
    }

    /// The number of columns before a text.
    pub(super) fn width(&self) -> usize {
        self.heading().width() + RULE.width()
    }

    /// A short name in its color. No information is conveyed by color alone.
    pub(super) fn name(&self, name: &str) -> Span<'static> {
        self.names.short(name).to_owned().fg(Color::Indexed(self.names.color(name))).bold()
    }

    /// Lists the first short names.
    pub(super) fn list(&self, names: &[String]) -> String {
        first_names(&names.iter().map(|name| self.names.short(name)).collect::<Vec<_>>())
    }

    /// The rows of a message that has no position yet.
    pub(super) fn pending(
        &self,
        time: Option<u64>,
        sender: &str,
        text: &str,
        width: usize,
    ) -> Vec<Line<'static>> {
        let time = time.map_or_default(|time| time.to_string());
        let margin = self.margin("…", "".into(), &time, self.name(sender));
        with_modifier(self.rows(margin, text, width), Modifier::DIM)
    }

    /// The rows of a text that no participant has written. A sign takes the place of the sender.
    pub(super) fn remark(
        &self,
        sign: Span<'static>,
        text: &str,
        width: usize,
    ) -> Vec<Line<'static>> {
        with_modifier(
            self.rows(self.margin("", "".into(), "", sign), text, width),
            Modifier::ITALIC,
        )
    }

    fn margin(
        &self,
        position: &str,
        tick: Span<'static>,
        time: &str,
        sender: Span<'static>,
    ) -> Line<'static> {
        let position_width = self.position.max(POSITION_WIDTH_MIN);
        // The ticks use the room below the long heading.
        let time_width = (self.time + 3).max(TIME_HEADING.len()) - tick.width();
        let gap = " ".repeat(1 + self.sender.saturating_sub(sender.width()));

        let position = format!("{position:>position_width$} ").dim();
        Line::from(vec![position, tick, format!("{time:>time_width$}{gap}").dim(), sender])
    }

    /// Wraps a text behind a margin into at least one row.
    fn rows(&self, margin: Line<'static>, text: &str, width: usize) -> Vec<Line<'static>> {
        let room = width.saturating_sub(self.width());
        if room < TEXT_WIDTH_MIN {
            let texts = textwrap::wrap(text, width.max(1));
            return [margin]
                .into_iter()
                .chain(texts.iter().map(|it| it.to_string().into()))
                .collect();
        }

        let blank = Line::from(" ".repeat(margin.width()));
        let margins = [margin].into_iter().chain(std::iter::repeat(blank));
        let rows = margins.zip(textwrap::wrap(text, room));
        rows.map(|(margin, text)| margin + RULE.dim() + Span::raw(text.into_owned())).collect()
    }
}

fn with_modifier(rows: Vec<Line<'static>>, modifier: Modifier) -> Vec<Line<'static>> {
    rows.into_iter().map(|row| row.add_modifier(modifier)).collect()
}
