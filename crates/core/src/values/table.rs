//! The newest value of each topic.

use super::{BYTES_MAX, REMOVALS_MAX, Refusal, TOPICS_MAX, VALUE_BYTES_MAX, Value, Version};
use crate::{
    gossip::Topic,
    id::{hash_words, hash64},
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    format,
    sync::Arc,
};
use core::ops::Bound;

/// A table takes this multiple of the limits from other nodes, which may have reached them apart from each other (K5).
const SLACK: usize = 4;

/// The newest value of each topic. Tables that have got the same values are equal, whatever the order was.
///
/// A table numbers its changes from 1, so that a reader can continue where it has stopped.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Table {
    /// The current values, by the number of their change.
    changes: BTreeMap<u64, Arc<Value>>,
    numbers: BTreeMap<Topic, u64>,
    /// The removed values, oldest first.
    removals: BTreeSet<(Version, Topic)>,
    end: u64,
    /// The sum of the hashes of all values.
    hash: u64,
    bytes: usize,
}

/// How many values there are, and their size in bytes.
#[derive(Clone, Copy)]
pub(super) struct Usage {
    topics: usize,
    bytes: usize,
}

impl Usage {
    /// Replaces a value, unless that exceeds `factor` times the limits. A change that frees room always passes. None is the
    /// size of a removal.
    pub(super) fn replace(
        self,
        old: Option<usize>,
        new: Option<usize>,
        factor: usize,
    ) -> Result<Self, Refusal> {
        let topics = self.topics + usize::from(new.is_some()) - usize::from(old.is_some());
        let bytes = self.bytes + new.unwrap_or(0) - old.unwrap_or(0);

        if new > Some(VALUE_BYTES_MAX) {
            Err(Refusal::TooLarge)
        } else if topics > self.topics.max(factor * TOPICS_MAX) {
            Err(Refusal::TooMany)
        } else if bytes > self.bytes.max(factor * BYTES_MAX) {
            Err(Refusal::Full)
        } else {
            Ok(Self { topics, bytes })
        }
    }
}

impl Table {
    /// Returns the value of a topic, or its removal.
    pub fn get(&self, topic: &Topic) -> Option<&Arc<Value>> {
        self.numbers.get(topic).map(|number| &self.changes[number])
    }

    /// Returns the number of the last change of a topic.
    pub fn number(&self, topic: &Topic) -> Option<u64> {
        self.numbers.get(topic).copied()
    }

    /// Returns the values and removals after a topic, or all of them, sorted by topic.
    pub fn after(&self, topic: Option<&Topic>) -> impl Iterator<Item = &Arc<Value>> {
        let start = topic.map_or(Bound::Unbounded, Bound::Excluded);
        self.numbers.range((start, Bound::Unbounded)).map(|(_, number)| &self.changes[number])
    }

    /// Like [`Self::after`], for the topics that begin with a text. It does not visit any others.
    pub fn with_prefix<'a>(
        &'a self,
        prefix: &'a str,
        after: Option<&Topic>,
    ) -> impl Iterator<Item = &'a Arc<Value>> + use<'a> {
        // The default topic sorts before all others, whatever its text is. Of those that extend it, the first adds a space.
        let default = self.get(&Topic::default());
        let default = default.filter(|it| after.is_none() && it.topic.as_str().starts_with(prefix));
        let first = match Topic::new(prefix) {
            Some(first) if first.is_default() => Topic::new(&format!("{prefix} ")),
            first => first,
        };

        let after = after.cloned().unwrap_or_default();
        let start = first.filter(|it| after < *it).map_or(Bound::Excluded(after), Bound::Included);

        let later = self.numbers.range((start, Bound::Unbounded));
        let found = later.take_while(move |(topic, _)| topic.as_str().starts_with(prefix));
        default.into_iter().chain(found.map(|(_, number)| &self.changes[number]))
    }

    /// Returns the values and removals that have changed after this number, with their numbers.
    pub fn changes_after(&self, number: u64) -> impl Iterator<Item = (u64, &Arc<Value>)> {
        let later = self.changes.range((Bound::Excluded(number), Bound::Unbounded));
        later.map(|(number, value)| (*number, value))
    }

    /// Returns the number of the last change, or a later one that was left out.
    pub fn end(&self) -> u64 {
        self.end
    }

    /// Returns the number of topics that have a value.
    pub fn topics(&self) -> usize {
        self.numbers.len() - self.removals.len()
    }

    /// Returns the size of all values, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Stores a value, unless its topic has a newer one (K2). Returns whether it did.
    pub fn merge(&mut self, value: Arc<Value>) -> bool {
        let size = value.content_size();
        if !self.lacks(&value.topic, value.version)
            || self.check(&value.topic, size, SLACK).is_err()
        {
            return false;
        }

        self.remove(&value.topic);
        self.end += 1;
        self.hash = self.hash.wrapping_add(hash(&value));
        self.bytes += value.bytes();

        if value.payload.is_none() {
            self.removals.insert((value.version, value.topic.clone()));
        }
        self.numbers.insert(value.topic.clone(), self.end);
        self.changes.insert(self.end, value);
        true
    }

    /// Forgets the oldest removal if there are too many (K3), and returns its topic.
    pub fn trim(&mut self) -> Option<Topic> {
        let (_, oldest) = self.removals.first().filter(|_| self.removals.len() > REMOVALS_MAX)?;
        let oldest = oldest.clone();

        self.remove(&oldest);
        Some(oldest)
    }

    /// Leaves a number out, so that later summaries of these values differ from all earlier ones.
    pub(super) fn skip_number(&mut self) {
        self.end += u64::from(self.end > 0);
    }

    pub(crate) fn hash(&self) -> u64 {
        self.hash
    }

    /// Whether this version is newer than the one in the table.
    pub(super) fn lacks(&self, topic: &Topic, version: Version) -> bool {
        self.get(topic).is_none_or(|known| known.version < version)
    }

    pub(super) fn usage(&self) -> Usage {
        Usage { topics: self.topics(), bytes: self.bytes }
    }

    /// Checks a value of this size against `factor` times the limits.
    pub(super) fn check(
        &self,
        topic: &Topic,
        size: Option<usize>,
        factor: usize,
    ) -> Result<(), Refusal> {
        let replaced = self.get(topic).and_then(|value| value.content_size());
        self.usage().replace(replaced, size, factor).map(drop)
    }

    pub(super) fn check_invariants(&self) {
        assert_eq!(self.changes.len(), self.numbers.len(), "each topic has one value");
        assert!(self.removals.len() <= REMOVALS_MAX, "few removals are remembered");
        assert!(self.topics() <= SLACK * TOPICS_MAX, "the number of values is limited");
        assert!(self.bytes <= SLACK * BYTES_MAX, "the size of the values is limited");
    }

    fn remove(&mut self, topic: &Topic) {
        let Some(number) = self.numbers.remove(topic) else { return };
        let value = self.changes.remove(&number).expect("each topic has a value");

        self.hash = self.hash.wrapping_sub(hash(&value));
        self.bytes -= value.bytes();
        self.removals.remove(&(value.version, value.topic.clone()));
    }
}

fn hash(value: &Value) -> u64 {
    let topic = hash64(value.topic.as_str().as_bytes());
    hash_words([topic, value.version.counter(), value.version.writer()])
}
