//! The topics with recent messages, the current values, and the subscribers with their lag.

use crate::{
    event_log::Level,
    health::subscribers::State,
    message_log::MessageLog,
    messages::{
        rumor_log::Stored,
        subscribers::{Lag, Place, Subscriber},
    },
};
use roundelay::host::clock::wall_ms;
use roundelay_client::api::v1::listen_request::Topics;
use roundelay_program::output::{counted, first_names};
use serde::Serialize;
use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

/// The most topics on the page, and the most values.
const LINES_MAX: usize = 100;
/// The topics are those of this many of the last messages.
const RECENT_MAX: usize = 5000;
/// Longer texts are cut.
const TEXT_BYTES_MAX: usize = 200;
/// Finding the lag of a subscriber takes about as long as listing this many machines.
pub(super) const SUBSCRIBER_ITEMS: usize = 100;

#[derive(Serialize)]
pub(super) struct Messages {
    /// The position of the last ordered message.
    position: String,
    /// The one with the newest message first.
    topics: Vec<Line>,
    more_topics: bool,
    values: Vec<Line>,
    more_values: bool,
    subscribers: Vec<Reader>,
}

/// The last message or the value of a topic.
#[derive(Serialize)]
struct Line {
    topic: String,
    origin: String,
    time_ms: u64,
    text: String,
}

#[derive(Serialize)]
struct Reader {
    name: String,
    reads: String,
    state: &'static str,
    level: Level,
    lag: u64,
    /// Whether the lag may be larger.
    at_least: bool,
    /// Since when its oldest unfinished message has waited.
    since_ms: Option<u64>,
    /// The time of its last report, if it has stopped.
    stopped_ms: Option<u64>,
}

pub(super) fn describe(
    rumors: &Stored,
    subscribers: &BTreeMap<String, Arc<Subscriber>>,
    log: &MessageLog,
) -> Messages {
    let mut topics = recent_topics(rumors);
    let mut values = values(rumors);
    let more_topics = topics.len() > LINES_MAX || rumors.entries().nth_back(RECENT_MAX).is_some();
    let more_values = values.len() > LINES_MAX;
    topics.truncate(LINES_MAX);
    values.truncate(LINES_MAX);

    let readers = subscribers.iter().map(|(name, it)| reader(name, it, &it.place.lag(rumors, log)));
    Messages {
        position: log.reached().to_string(),
        topics,
        more_topics,
        values,
        more_values,
        subscribers: readers.collect(),
    }
}

/// Returns one line more than the page shows, if there are that many. So does [`values`].
fn recent_topics(rumors: &Stored) -> Vec<Line> {
    let mut last = BTreeMap::new();
    for entry in rumors.entries().rev().take(RECENT_MAX) {
        last.entry(entry.topic()).or_insert(entry);
    }

    let mut last: Vec<_> = last.into_values().collect();
    last.sort_by_key(|entry| Reverse(entry.block.time_ms));
    let lines = last.into_iter().take(LINES_MAX + 1).map(|entry| Line {
        topic: entry.topic().to_string(),
        origin: entry.block.origin.name.clone(),
        time_ms: entry.block.time_ms,
        text: beginning(entry.payload()),
    });
    lines.collect()
}

fn values(rumors: &Stored) -> Vec<Line> {
    let lines = rumors.values.after(None).filter_map(|value| {
        Some(Line {
            text: beginning(value.payload.as_ref()?),
            topic: value.topic.to_string(),
            origin: value.origin.to_string(),
            time_ms: value.time_ms,
        })
    });
    lines.take(LINES_MAX + 1).collect()
}

fn reader(name: &str, subscriber: &Subscriber, lag: &Lag) -> Reader {
    let reads = match &subscriber.place {
        Place::Order { .. } => "ordered messages".into(),
        Place::Rumors { topics: None, .. } => "all topics".into(),
        Place::Rumors { topics: Some(Topics::Topic(text) | Topics::Pattern(text)), .. } => {
            text.clone()
        }
        Place::Rumors { topics: Some(Topics::List(list)), .. } => {
            first_names(&[&list.topics[..], &list.patterns].concat())
        }
    };
    let silent_ms = subscriber.reported.elapsed().as_millis() as u64;
    let now_ms = wall_ms();
    let (state, level) = match State::of(subscriber, lag) {
        State::Running => ("running", Level::Good),
        State::Stopped => ("stopped", Level::Wait),
        State::Skipping => ("skipping", Level::Wait),
        State::Failing => ("failing", Level::Wait),
        State::Behind { .. } => ("behind", Level::Wait),
    };

    Reader {
        name: name.into(),
        reads,
        state,
        level,
        lag: lag.count,
        at_least: lag.at_least,
        since_ms: lag.since_ms,
        stopped_ms: subscriber.has_stopped().then(|| now_ms.saturating_sub(silent_ms)),
    }
}

fn beginning(payload: &[u8]) -> String {
    preview(payload, TEXT_BYTES_MAX)
}

/// At most `limit` bytes of a text, or the size of a payload that is not text.
pub(crate) fn preview(payload: &[u8], limit: usize) -> String {
    let size = || counted(payload.len(), "byte");
    let is_cut = payload.len() > limit;
    let beginning = &payload[..payload.len().min(limit)];

    let text = match str::from_utf8(beginning) {
        // The cut may divide a character.
        Err(error) if is_cut && error.error_len().is_none() => {
            str::from_utf8(&beginning[..error.valid_up_to()])
        }
        text => text,
    };
    match text.ok().filter(|text| !text.contains('\0')) {
        Some(text) if is_cut => format!("{text}… ({})", size()),
        Some(text) => text.into(),
        None => format!("(binary, {})", size()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn preview_shows_only_text() {
        assert_eq!(preview("größe".as_bytes(), 7), "größe");
        assert_eq!(preview("größe".as_bytes(), 3), "gr… (7 bytes)");
        assert_eq!(preview(b"gr\xc3", 3), "(binary, 3 bytes)");
        assert_eq!(preview(b"\0", 3), "(binary, 1 byte)");
    }
}
