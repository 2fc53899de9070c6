//! The messages that wait for their turn at the agent, below the conversation.

use super::item::Columns;
use crate::screen::sanitize;
use ratatui::{style::Stylize as _, text::Line};
use roundelay_client::api::v1;

/// A longer text is shortened. The agent sends at least this many characters of it.
const CHARS_MAX: usize = 60;

#[derive(Default)]
pub(super) struct Queue {
    messages: Vec<Waiting>,
    /// The number of further messages.
    more: u64,
    /// The members that the first message waits for.
    awaited: Vec<String>,
}

struct Waiting {
    time: u64,
    sender: String,
    /// The beginning of the text.
    text: String,
    is_cut: bool,
}

impl Queue {
    pub(super) fn new(wait: &v1::OrderWait, columns: &mut Columns) -> Self {
        let messages = wait.messages.iter().map(|message| {
            let sender = sanitize(&message.sender);
            columns.fit(0, message.time, &sender);

            let sent = String::from_utf8_lossy(&message.payload);
            let text: String = sent.chars().take(CHARS_MAX).collect();
            let is_cut = text.len() < sent.len();
            Waiting { time: message.time, sender, text: sanitize(&text), is_cut }
        });

        Self {
            messages: messages.collect(),
            more: wait.count.saturating_sub(wait.messages.len() as u64),
            awaited: wait.members.iter().map(|name| sanitize(name)).collect(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    pub(super) fn contains(&self, sender: &str, text: &str) -> bool {
        self.messages.iter().any(|it| it.sender == sender && text.starts_with(&it.text))
    }

    pub(super) fn rows(&self, columns: &Columns, width: usize) -> Vec<Line<'static>> {
        let mut rows = Vec::new();
        for (index, Waiting { time, sender, text, is_cut }) in self.messages.iter().enumerate() {
            let text = format!("{text}{}", if *is_cut { "…" } else { "" });
            rows.extend(columns.pending(Some(*time), sender, &text, width));
            if index == 0 {
                let text = format!("waits for {}", columns.list(&self.awaited));
                rows.extend(columns.remark("↳".yellow(), &text, width));
            }
        }

        if self.more > 0 {
            rows.extend(columns.remark("".into(), &format!("and {} more", self.more), width));
        }
        rows
    }
}
