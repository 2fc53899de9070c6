//! The position of a subscriber in the stream of rumors.
//!
//! Rumors have no total order, and a restarted agent receives them again in a different order. So a
//! cursor is the set of rumors that the subscriber has passed, which is valid at every agent.

use super::v1;
use bytes::Bytes;
use prost::Message;
use rangemap::RangeSet;
use roundelay::{InstanceId, Limits, core::id::hash64};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

/// The first byte of an encoded cursor.
const VERSION: u8 = 1;

/// The rumors that a subscriber has received, or does not want.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cursor {
    /// The sequence numbers, for each instance that has published.
    pub passed: BTreeMap<InstanceId, RangeSet<u64>>,
    /// Instances up to this one may be omitted, because all of their rumors had expired.
    pub horizon: Option<InstanceId>,
    /// The last version that the subscriber has received of each value, by the hash of its topic.
    pub values: BTreeMap<u64, u128>,
    /// The names of those topics, as far as the subscriber tracks its values itself.
    pub topics: Vec<String>,
    /// Set until the agent has caught up: the rumors that it fetches are not wanted if they are older than this time.
    pub since_ms: Option<u64>,
    /// The passed rumors that were skipped as second copies, by their first sequence number. They do not stand for
    /// their message if the subscriber rewinds that.
    pub copies: BTreeSet<(InstanceId, u64)>,
    /// Some instances of agents from the time of this cursor. The next agent has to know of all messages since one of
    /// them, or the subscriber may have missed some. Cursors of version 0.1 have none.
    pub agents: Vec<InstanceId>,
    /// The first agent of the subscriber, and the time of the first call on its clock, in milliseconds since 1970.
    pub began: Option<(InstanceId, u64)>,
}

/// Identifies a rumor in a [`Cursor`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RumorId {
    instance: InstanceId,
    sequences: Range<u64>,
}

impl RumorId {
    /// None for a value that the agent has not got as a message.
    pub fn of(rumor: &v1::Rumor) -> Option<Self> {
        let sequences = sequences(rumor.sequence, rumor.payload.len());
        Some(Self { instance: to_instance(&rumor.instance)?, sequences })
    }

    /// Covers all rumors up to another one, too. Returns false if that has another publisher.
    pub(crate) fn extend_to(&mut self, other: &Self) -> bool {
        let is_same_publisher = self.instance == other.instance;
        if is_same_publisher {
            let Range { start, end } = self.sequences;
            self.sequences = start.min(other.sequences.start)..end.max(other.sequences.end);
        }
        is_same_publisher
    }
}

impl std::fmt::Display for RumorId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:032x}-{:010}", self.instance.0, self.sequences.end - 1)
    }
}

impl Cursor {
    /// None if these bytes are not a cursor.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let encoded = Encoded::decode(bytes.strip_prefix(&[VERSION])?).ok()?;
        let passed = encoded.streams.iter().map(EncodedStream::passed).collect::<Option<_>>()?;

        let values = to_pairs(&encoded.values)?.collect();
        let copies = to_pairs(&encoded.copies)?.map(|(sequence, it)| (InstanceId(it), sequence));
        let began = to_pairs(&encoded.began)?.next().map(|(ms, it)| (InstanceId(it), ms));

        Some(Self {
            passed,
            horizon: to_instance(&encoded.horizon),
            values,
            topics: encoded.topics,
            since_ms: encoded.since_ms,
            copies: copies.collect(),
            agents: encoded.agents.iter().map(|it| to_instance(it)).collect::<Option<_>>()?,
            began,
        })
    }

    pub fn encode(&self) -> Bytes {
        let streams = self.passed.iter().map(|(instance, ranges)| EncodedStream {
            instance: instance_bytes(*instance),
            bounds: ranges.iter().flat_map(|range| [range.start, range.end]).collect(),
        });
        let horizon = self.horizon.map_or_default(instance_bytes);
        let values = self.values.iter().flat_map(|(topic, version)| to_words(*topic, *version));
        let copies = self.copies.iter().flat_map(|(instance, first)| to_words(*first, instance.0));

        let mut bytes = vec![VERSION];
        Encoded {
            streams: streams.collect(),
            horizon,
            values: values.collect(),
            topics: self.topics.clone(),
            since_ms: self.since_ms,
            copies: copies.collect(),
            agents: self.agents.iter().copied().map(instance_bytes).collect(),
            began: self.began.iter().flat_map(|(agent, ms)| to_words(*ms, agent.0)).collect(),
        }
        .encode(&mut bytes)
        .expect("a vector has no limit");
        bytes.into()
    }

    pub fn has_passed(&self, rumor: &RumorId) -> bool {
        self.passed.get(&rumor.instance).is_some_and(|it| it.contains(&rumor.sequences.start))
    }

    /// Removes a rumor from the cursor, so that the subscriber receives it again.
    pub fn rewind(&mut self, rumor: &RumorId) {
        if let Some(passed) = self.passed.get_mut(&rumor.instance) {
            passed.remove(rumor.sequences.clone());
        }
    }

    /// The last version of a value that the subscriber has received.
    pub fn value(&self, topic: &str) -> Option<u128> {
        self.values.get(&hash64(topic.as_bytes())).copied()
    }

    pub fn note_value(&mut self, topic: &str, version: u128) {
        self.values.insert(hash64(topic.as_bytes()), version);
    }

    pub fn forget_value(&mut self, topic: &str) {
        self.values.remove(&hash64(topic.as_bytes()));
    }
}

/// The sequence numbers of a rumor. It takes one per chunk, and the last one identifies it.
pub fn sequences(last: u64, bytes: usize) -> Range<u64> {
    let chunks = bytes.div_ceil(Limits::default().fragment_bytes).max(1) as u64;
    let end = last.saturating_add(1);
    end.saturating_sub(chunks)..end
}

pub fn instance_bytes(instance: InstanceId) -> Bytes {
    Bytes::copy_from_slice(&instance.0.to_be_bytes())
}

pub fn version_bytes(version: u128) -> Bytes {
    Bytes::copy_from_slice(&version.to_be_bytes())
}

fn to_words(short: u64, long: u128) -> [u64; 3] {
    [short, (long >> 64) as u64, long as u64]
}

fn to_pairs(words: &[u64]) -> Option<impl Iterator<Item = (u64, u128)>> {
    let (triples, rest) = words.as_chunks();
    let to_pair =
        |&[short, high, low]: &[u64; 3]| (short, u128::from(high) << 64 | u128::from(low));
    rest.is_empty().then(|| triples.iter().map(to_pair))
}

fn to_instance(bytes: &[u8]) -> Option<InstanceId> {
    Some(InstanceId(u128::from_be_bytes(bytes.try_into().ok()?)))
}

/// Subscribers store this format, so fields can only be added.
#[derive(Message)]
struct Encoded {
    #[prost(message, repeated, tag = "1")]
    streams: Vec<EncodedStream>,
    #[prost(bytes = "bytes", tag = "2")]
    horizon: Bytes,
    /// Three numbers per value: the hash of its topic, and the halves of its version.
    #[prost(fixed64, repeated, tag = "3")]
    values: Vec<u64>,
    #[prost(uint64, optional, tag = "4")]
    since_ms: Option<u64>,
    /// Three numbers per copy: its sequence number, and the halves of its instance.
    #[prost(fixed64, repeated, tag = "5")]
    copies: Vec<u64>,
    #[prost(string, repeated, tag = "6")]
    topics: Vec<String>,
    #[prost(bytes = "bytes", repeated, tag = "7")]
    agents: Vec<Bytes>,
    /// The time, and the halves of the instance.
    #[prost(fixed64, repeated, tag = "8")]
    began: Vec<u64>,
}

#[derive(Message)]
struct EncodedStream {
    #[prost(bytes = "bytes", tag = "1")]
    instance: Bytes,
    /// The start and the exclusive end of each range.
    #[prost(uint64, repeated, tag = "2")]
    bounds: Vec<u64>,
}

impl EncodedStream {
    /// The instance with its ranges. None unless the bounds come in pairs and ascend.
    fn passed(&self) -> Option<(InstanceId, RangeSet<u64>)> {
        let (pairs, rest) = self.bounds.as_chunks();
        if !rest.is_empty() || !self.bounds.is_sorted_by(|a, b| a < b) {
            return None;
        }

        let ranges = pairs.iter().map(|&[start, end]| start..end).collect();
        Some((to_instance(&self.instance)?, ranges))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_fuzz::{Random, check};

    fn cursor(random: &mut Random) -> Cursor {
        let horizon = (random.below(2) == 0).then(|| InstanceId(random.number().into()));
        let since_ms = (random.below(2) == 0).then(|| random.number());
        let mut cursor = Cursor { horizon, since_ms, ..Cursor::default() };
        cursor.agents.extend(horizon);
        cursor.began = horizon.zip(since_ms);
        cursor.copies.insert((InstanceId(u128::MAX - 1), random.number()));
        cursor.note_value("config", u128::from(random.number()) << random.below(65));
        for _ in 0..random.below(8) {
            let instance = InstanceId(random.pick(&[0, 7, u128::MAX]));
            let range = sequences(random.number(), random.below(1 << 20));
            cursor.passed.entry(instance).or_default().insert(range);
        }
        cursor
    }

    #[test]
    fn fuzz_cursors_survive_encoding() {
        check(2_000, |random| {
            let cursor = cursor(random);
            let bytes = cursor.encode();
            assert_eq!(Cursor::decode(&bytes), Some(cursor));

            if let Some(damaged) = Cursor::decode(&random.corrupt(&bytes)) {
                assert_eq!(Cursor::decode(&damaged.encode()), Some(damaged));
            }
        });
    }

    #[test]
    fn fuzz_rewinding_removes_only_its_rumor() {
        check(2_000, |random| {
            let mut cursor = cursor(random);
            let instance = InstanceId(7);
            let probe = random.number();
            let rumor =
                RumorId { instance, sequences: sequences(random.number(), random.below(1 << 20)) };
            let has_probe = |cursor: &Cursor| {
                cursor.passed.get(&instance).is_some_and(|it| it.contains(&probe))
            };

            let expected = has_probe(&cursor) && !rumor.sequences.contains(&probe);
            cursor.rewind(&rumor);
            assert_eq!(has_probe(&Cursor::decode(&cursor.encode()).unwrap()), expected);
        });
    }

    fn stored(bounds: [u8; 4]) -> Vec<u8> {
        [&[1, 10, 24, 10, 16][..], &7_u128.to_be_bytes(), &[18, 4], &bounds].concat()
    }

    #[test]
    fn stored_format_is_stable() {
        let passed = [(InstanceId(7), [1..4, 6..9].into_iter().collect())].into();
        let cursor = Cursor { passed, ..Cursor::default() };
        assert_eq!(cursor.encode(), stored([1, 4, 6, 9]));
        assert_eq!(Cursor::decode(&cursor.encode()), Some(cursor));
    }

    #[test]
    fn malformed_cursors_are_rejected() {
        for bytes in [vec![], b"text".to_vec(), stored([1, 4, 6, 6]), stored([4, 1, 6, 9])] {
            assert_eq!(Cursor::decode(&bytes), None, "{bytes:?}");
        }
    }
}
