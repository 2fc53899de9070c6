//! Remembers the topics, sequence numbers and times of the messages that the log lacks.

use super::{
    entry::{Retention, StoredBlock},
    summary::{Part, from_bounds, to_bounds},
};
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

/// The messages whose loss concerns a reader.
#[derive(Clone, Copy)]
pub(crate) struct Interest<'a> {
    pub(crate) topics: Option<&'a Topics>,
    /// Whether it gets the current values from the table, and so misses none of their messages.
    pub(crate) has_values: bool,
}

#[derive(Clone, Default)]
pub(super) struct History {
    messages: TopicLosses,
    /// The changes of values. They have their own limits, because each value has a topic of its own.
    values: TopicLosses,
    /// The messages that were gone before the agent had caught up. They may be much older than their time.
    undated: Losses,
}

#[derive(Clone, Default)]
struct TopicLosses {
    by_topic: BTreeMap<Topic, Losses>,
    /// The number of losses in `by_topic`.
    count: usize,
    /// The messages whose topic is unknown.
    any_topic: Losses,
}

#[derive(Clone, Default)]
struct Losses(BTreeMap<InstanceId, Loss>);

/// Some messages of one instance that are gone.
#[derive(Clone)]
struct Loss {
    sequences: RangeSet<u64>,
    /// The latest time of their publication.
    latest_ms: i64,
}

impl History {
    pub(super) fn note(&mut self, block: &StoredBlock) {
        let instance = block.origin.instance;
        let losses = self.of_kind(block.first().retention() != Retention::None);
        losses.add(Some(&block.topic), instance, [block.sequences()], block.published_ms());
    }

    pub(super) fn note_on_any_topic(
        &mut self,
        instance: InstanceId,
        sequences: Vec<Range<u64>>,
        published_ms: i64,
        is_dated: bool,
    ) {
        let losses = if is_dated { &mut self.messages.any_topic } else { &mut self.undated };
        if !sequences.is_empty() {
            losses.add(instance, sequences, published_ms);
        }
    }

    pub(super) fn forget(&mut self, instance: InstanceId) {
        self.messages.forget(instance);
        self.values.forget(instance);
        self.undated.0.remove(&instance);
    }

    /// Returns ranges that cover all gone messages which may concern a reader, and which do not lie before this point.
    pub(super) fn since(
        &self,
        since: Since<'_>,
        Interest { topics, has_values }: Interest<'_>,
        undated: Undated,
    ) -> SequenceSets {
        let is_wanted = |topic: &Topic| topics.is_none_or(|it| it.matches(topic.as_str()));
        let kinds = [Some(&self.messages), (!has_values).then_some(&self.values)];
        let dated = kinds.into_iter().flatten().flat_map(TopicLosses::iter);
        let wanted = dated.filter(|(topic, _)| topic.is_none_or(is_wanted));
        let all = wanted.map(|(_, losses)| (losses, true));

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

    /// Whether the topic of any of these gone messages of an instance is unknown.
    pub(super) fn lacks_topics(&self, instance: InstanceId, sequences: &[Range<u64>]) -> bool {
        let vague = [&self.messages.any_topic, &self.values.any_topic, &self.undated];
        let mut losses = vague.into_iter().filter_map(|losses| losses.0.get(&instance));
        losses.any(|loss| sequences.iter().any(|range| loss.sequences.overlaps(range)))
    }

    /// Describes the losses of each instance for a summary.
    pub(super) fn parts(&self) -> BTreeMap<InstanceId, Vec<Part>> {
        let messages = self.messages.iter().map(|it| (it, Part::default()));
        let values = self.values.iter().map(|it| (it, Part { has_values: true, ..<_>::default() }));
        let undated = ((None, &self.undated), Part { is_undated: true, ..<_>::default() });

        let mut parts = BTreeMap::<_, Vec<_>>::new();
        for ((topic, losses), kind) in messages.chain(values).chain([undated]) {
            for (instance, loss) in &losses.0 {
                parts.entry(*instance).or_default().push(Part {
                    topic: topic.map(|it| it.as_str().to_owned()),
                    bounds: to_bounds(&loss.sequences),
                    latest_ms: loss.latest_ms,
                    ..kind
                });
            }
        }
        parts
    }

    /// Enters the parts that describe the `gone` messages of a summary. The log had no trace of the `unheard` ones.
    pub(super) fn recall(
        &mut self,
        instance: InstanceId,
        parts: &[Part],
        gone: &RangeSet<u64>,
        unheard: &RangeSet<u64>,
    ) {
        let is_vague = |part: &&Part| part.topic.is_none() && !part.has_values;
        let vague = parts.iter().filter(is_vague).flat_map(|part| from_bounds(&part.bounds));
        let described = without(gone, &vague.collect());

        let mut news = unheard.clone();
        news.extend(self.messages.any_topic.take(instance, &described));
        news.extend(self.undated.take(instance, &described));

        for part in parts {
            let sequences: Vec<_> = from_bounds(&part.bounds).intersection(&news).collect();
            if sequences.is_empty() {
                continue;
            }

            if part.is_undated {
                self.undated.add(instance, sequences, part.latest_ms);
            } else {
                // The default topic has no valid name.
                let topic = part.topic.as_deref().map(|it| Topic::new(it).unwrap_or_default());
                let losses = self.of_kind(part.has_values);
                losses.add(topic.as_ref(), instance, sequences, part.latest_ms);
            }
        }
    }

    fn of_kind(&mut self, are_values: bool) -> &mut TopicLosses {
        if are_values { &mut self.values } else { &mut self.messages }
    }
}

impl TopicLosses {
    fn iter(&self) -> impl Iterator<Item = (Option<&Topic>, &Losses)> {
        let named = self.by_topic.iter().map(|(topic, losses)| (Some(topic), losses));
        named.chain([(None, &self.any_topic)])
    }

    fn add(
        &mut self,
        topic: Option<&Topic>,
        instance: InstanceId,
        sequences: impl IntoIterator<Item = Range<u64>>,
        published_ms: i64,
    ) {
        let Some(topic) = topic else {
            return self.any_topic.add(instance, sequences, published_ms);
        };

        let losses = self.by_topic.entry(topic.clone()).or_default();
        self.count += usize::from(!losses.0.contains_key(&instance));
        losses.add(instance, sequences, published_ms);

        if self.by_topic.len() > TOPICS_MAX || self.count > LOSSES_MAX {
            self.forget_topics();
        }
    }

    fn forget(&mut self, instance: InstanceId) {
        for losses in self.by_topic.values_mut() {
            self.count -= usize::from(losses.0.remove(&instance).is_some());
        }
        self.any_topic.0.remove(&instance);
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

    /// Removes these sequence numbers, and returns those that it had.
    fn take(&mut self, instance: InstanceId, sequences: &RangeSet<u64>) -> Vec<Range<u64>> {
        let Some(Loss { sequences: own, latest_ms }) = self.0.remove(&instance) else {
            return Vec::new();
        };

        let rest = without(&own, sequences);
        if !rest.is_empty() {
            self.add(instance, rest, latest_ms);
        }
        own.intersection(sequences).collect()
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

pub(crate) fn without(all: &RangeSet<u64>, others: &RangeSet<u64>) -> RangeSet<u64> {
    all.iter().flat_map(|range| others.gaps(range)).collect()
}
