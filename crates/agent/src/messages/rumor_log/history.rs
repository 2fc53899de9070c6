//! Remembers the topics, sequence numbers and times of the messages that the log lacks.

use rangemap::RangeSet;
use roundelay::{InstanceId, Topic};
use roundelay_client::api::v1::listen_request::Topics;
use std::{collections::BTreeMap, mem::take, ops::Range};

/// Beyond this number of topics, their messages count for all topics.
const TOPICS_MAX: usize = 1024;
/// The same for the number of pairs of a topic and an instance.
const LOSSES_MAX: usize = 32 * TOPICS_MAX;
/// Beyond this number of ranges in a loss, the oldest two also stand for the messages between them.
const RANGES_MAX: usize = 16;

/// Sequence numbers, for each instance that has published.
pub(crate) type SequenceSets = BTreeMap<InstanceId, RangeSet<u64>>;

/// The point from which a reader wants all messages.
#[derive(Clone, Copy)]
pub(crate) struct Since<'a> {
    /// The messages before that point. For these instances, no clock decides.
    pub(crate) passed: &'a SequenceSets,
    /// Its time, as in `StoredBlock::published_ms`. Without one, the reader wants all messages of the other instances.
    pub(crate) ms: Option<i64>,
}

/// Says whether a search includes the messages whose time is only an upper limit.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Undated {
    Included,
    Excluded,
}

#[derive(Default)]
pub(super) struct History {
    by_topic: BTreeMap<Topic, Losses>,
    /// The number of losses in `by_topic`.
    count: usize,
    /// The messages whose topic is unknown.
    any_topic: Losses,
    /// The same for messages that were gone before the agent had caught up. They may be much older than their time.
    undated: Losses,
}

#[derive(Default)]
struct Losses(BTreeMap<InstanceId, Loss>);

/// Some messages of one instance that are gone.
struct Loss {
    sequences: RangeSet<u64>,
    /// The latest time of their publication.
    latest_ms: i64,
}

impl History {
    pub(super) fn note(
        &mut self,
        topic: &Topic,
        instance: InstanceId,
        sequences: Range<u64>,
        published_ms: i64,
    ) {
        let losses = self.by_topic.entry(topic.clone()).or_default();
        self.count += usize::from(!losses.0.contains_key(&instance));
        losses.add(instance, [sequences], published_ms);

        if self.by_topic.len() > TOPICS_MAX || self.count > LOSSES_MAX {
            self.forget_topics();
        }
    }

    pub(super) fn note_on_any_topic(
        &mut self,
        instance: InstanceId,
        sequences: Vec<Range<u64>>,
        published_ms: i64,
        is_dated: bool,
    ) {
        let losses = if is_dated { &mut self.any_topic } else { &mut self.undated };
        losses.add(instance, sequences, published_ms);
    }

    pub(super) fn forget(&mut self, instance: InstanceId) {
        for losses in self.by_topic.values_mut() {
            self.count -= usize::from(losses.0.remove(&instance).is_some());
        }
        self.any_topic.0.remove(&instance);
        self.undated.0.remove(&instance);
    }

    /// Returns ranges that cover all gone messages which may be on these topics, and which do not lie before this point.
    pub(super) fn since(
        &self,
        since: Since<'_>,
        topics: Option<&Topics>,
        undated: Undated,
    ) -> SequenceSets {
        let is_wanted = |topic: &Topic| topics.is_none_or(|it| it.matches(topic.as_str()));
        let named = self.by_topic.iter().filter(|(topic, _)| is_wanted(topic));
        let dated = named.map(|(_, losses)| losses).chain([&self.any_topic]);
        let all = dated.map(|losses| (losses, true));

        let mut found = SequenceSets::new();
        for (losses, time_counts) in all.chain([(&self.undated, undated == Undated::Included)]) {
            for (instance, loss) in &losses.0 {
                let ranges = loss.since(*instance, since, time_counts);
                if !ranges.is_empty() {
                    found.entry(*instance).or_default().extend(ranges);
                }
            }
        }
        found
    }

    fn forget_topics(&mut self) {
        for (instance, loss) in take(&mut self.by_topic).into_values().flat_map(|losses| losses.0) {
            self.any_topic.add(instance, loss.sequences, loss.latest_ms);
        }
        self.count = 0;
    }
}

impl Losses {
    fn add(
        &mut self,
        instance: InstanceId,
        sequences: impl IntoIterator<Item = Range<u64>>,
        published_ms: i64,
    ) {
        let empty = || Loss { sequences: RangeSet::new(), latest_ms: published_ms };
        let loss = self.0.entry(instance).or_insert_with(empty);
        loss.latest_ms = loss.latest_ms.max(published_ms);
        loss.sequences.extend(sequences);

        if let Some(excess @ 1..) = loss.sequences.len().checked_sub(RANGES_MAX) {
            let oldest = loss.sequences.iter().take(excess + 1).cloned();
            let joined = oldest.reduce(|first, next| first.start..next.end);
            loss.sequences.extend(joined);
        }
    }
}

impl Loss {
    fn since(&self, instance: InstanceId, since: Since<'_>, time_counts: bool) -> Vec<Range<u64>> {
        let ranges = self.sequences.iter();
        match (since.passed.get(&instance), since.ms) {
            (Some(passed), _) => ranges.flat_map(|range| passed.gaps(range)).collect(),
            (None, Some(ms)) if !time_counts || self.latest_ms < ms => Vec::new(),
            (None, _) => ranges.cloned().collect(),
        }
    }
}
