//! Remembers how recent the messages were that the log lacks.

use roundelay::Topic;
use roundelay_client::api::v1::listen_request::Topics;
use std::{collections::BTreeMap, mem::take};

/// Beyond this number of topics, their messages count for all topics.
const TOPICS_MAX: usize = 1024;

/// The latest times of publication of the messages that are gone, as in `StoredBlock::published_ms`.
#[derive(Default)]
pub(super) struct History {
    by_topic: BTreeMap<Topic, i64>,
    /// The same for messages whose topic is unknown.
    any_topic: Option<i64>,
    /// The latest possible time of the messages that were gone before the agent had caught up. They may be much older.
    pub(super) undated: Option<i64>,
}

impl History {
    pub(super) fn note(&mut self, topic: &Topic, published_ms: i64) {
        let latest = self.by_topic.entry(topic.clone()).or_insert(published_ms);
        *latest = published_ms.max(*latest);

        if self.by_topic.len() > TOPICS_MAX {
            self.any_topic = take(&mut self.by_topic).into_values().max().max(self.any_topic);
        }
    }

    pub(super) fn note_on_any_topic(&mut self, published_ms: i64) {
        self.any_topic = self.any_topic.max(Some(published_ms));
    }

    pub(super) fn has_any_since(&self, since_ms: i64, topics: Option<&Topics>) -> bool {
        let mut recent = self.by_topic.iter().filter(|(_, latest)| **latest >= since_ms);
        self.any_topic >= Some(since_ms)
            || recent.any(|(topic, _)| topics.is_none_or(|it| it.matches(topic.as_str())))
    }
}
