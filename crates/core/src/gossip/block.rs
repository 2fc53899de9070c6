//! Blocks: consecutive messages of one origin and topic, which are stored and sent as one rumor.
//!
//! The payload of that rumor is the payloads of all its messages, and its topic carries their ends. Its sequence number
//! and its id are those of the first message. Any other rumor is a block of one.
//!
//! A node emits longer blocks only if its driver has given it some, so a driver that knows nothing of them sees none.

use super::{Content, Message, Rumor, Stamp, Topic};
use alloc::boxed::Box;
use bytes::Bytes;
use core::{
    iter,
    ops::{Range, RangeInclusive},
};

/// A message of this size is not copied. That would double its memory, and it is no small part of any buffer.
const HUGE_BYTES: usize = 32 << 20;

/// The messages in the topic and the payload of a rumor.
#[derive(Clone, Copy, Debug)]
pub struct Block<'a> {
    topic: &'a Topic,
    payload: &'a Bytes,
}

impl<'a> Block<'a> {
    /// The most messages in a block.
    pub const MESSAGES_MAX: usize = 256;
    /// The most bytes in a block of several messages.
    pub const BYTES_MAX: usize = 32 << 10;

    /// Reads the parts of one rumor.
    pub fn of(topic: &'a Topic, payload: &'a Bytes) -> Self {
        Self { topic, payload }
    }

    /// Joins messages into the topics and payloads of few rumors. A message beyond `bytes_max` stays alone.
    ///
    /// Each rumor gets a buffer of its own, so that it keeps no other data in memory.
    pub fn pack(
        topic: &Topic,
        mut payloads: &[Bytes],
        bytes_max: usize,
    ) -> impl Iterator<Item = (Topic, Bytes)> {
        let bytes_max = bytes_max.min(Self::BYTES_MAX);
        let mut stamp = topic.stamp().copied();

        iter::from_fn(move || {
            let ends = payloads.iter().take(Self::MESSAGES_MAX).scan(0, |end, payload| {
                *end += payload.len();
                (*end <= bytes_max).then_some(*end as u16)
            });
            let topic = topic.with(stamp, ends.collect());

            let packed = payloads.split_off(..topic.messages() as usize)?;
            stamp = stamp.map(|stamp| stamp_after(stamp, packed.len()));

            match packed {
                [only] if only.len() >= HUGE_BYTES => Some((topic, only.clone())),
                _ => Some((topic, packed.concat().into())),
            }
        })
    }

    /// The topic of a block whose messages end at these offsets, if that is a valid block.
    pub fn topic_with(topic: &Topic, ends: Box<[u16]>, payload: &Bytes) -> Option<Topic> {
        let is_several = ends.len() > 1;
        let topic = topic.with(topic.stamp().copied(), ends);
        (is_several && Block::of(&topic, payload).is_valid()).then_some(topic)
    }

    /// The end of each message in the payload. Empty for a block of one.
    pub fn ends(self) -> &'a [u16] {
        self.topic.ends()
    }

    /// The number of messages.
    pub fn count(self) -> usize {
        self.topic.messages() as usize
    }

    /// The payload of one message.
    pub fn payload(self, index: usize) -> &'a [u8] {
        &self.payload[self.offset(index)..self.offset(index + 1)]
    }

    /// The stamp of one message.
    pub fn stamp(self, index: usize) -> Option<Stamp> {
        self.topic.stamp().map(|stamp| stamp_after(*stamp, index))
    }

    /// The topic and the payload of one message, which do not keep the others in memory.
    pub fn message(self, index: usize) -> (Topic, Bytes) {
        self.part(index..index + 1)
    }

    /// Whether the ends fit the payload. A change of a value is always alone.
    pub(super) fn is_valid(self) -> bool {
        let ends @ [.., last] = self.ends() else { return true };

        ends.len() <= Self::MESSAGES_MAX
            && ends.is_sorted()
            && usize::from(*last) == self.payload.len()
            && self.topic.stamp().is_none_or(|stamp| stamp.version.is_none())
    }

    /// The size of the largest message.
    pub(super) fn largest(self) -> usize {
        (0..self.count()).map(|index| self.payload(index).len()).fold(0, usize::max)
    }

    fn part(self, indexes: Range<usize>) -> (Topic, Bytes) {
        if indexes.len() == self.count() {
            return (self.topic.clone(), self.payload.clone());
        }

        let start = self.offset(indexes.start);
        let payload = Bytes::copy_from_slice(&self.payload[start..self.offset(indexes.end)]);

        let stamp = self.stamp(indexes.start);
        let ends = self.ends()[indexes].iter().map(|end| end - start as u16);
        (self.topic.with(stamp, ends.collect()), payload)
    }

    /// The size of the messages before this one.
    fn offset(self, index: usize) -> usize {
        let Some(previous) = index.checked_sub(1) else { return 0 };
        self.ends().get(previous).map_or(self.payload.len(), |end| usize::from(*end))
    }
}

/// The stamp of the message that comes `distance` after the one with this stamp.
fn stamp_after(stamp: Stamp, distance: usize) -> Stamp {
    Stamp { id: stamp.id.map(|id| id.after(distance as u64)), ..stamp }
}

impl Rumor {
    /// How many sequence numbers it takes.
    #[doc(hidden)]
    pub fn count(&self) -> u64 {
        if let Content::User { topic, .. } = &self.content { topic.messages() } else { 1 }
    }

    /// The sequence number of its last message.
    pub(super) fn last(&self) -> u64 {
        self.sequence.saturating_add(self.count() - 1)
    }

    /// The block of these messages, which it has to contain.
    pub(super) fn part(&self, sequences: RangeInclusive<u64>) -> Self {
        let Content::User { topic, payload } = &self.content else { return self.clone() };

        let (first, last) = sequences.into_inner();
        let indexes = (first - self.sequence) as usize..(last - self.sequence) as usize + 1;
        let (topic, payload) = Block::of(topic, payload).part(indexes);
        Self { sequence: first, content: Content::User { topic, payload }, ..*self }
    }
}

impl Message {
    /// The rumor that it carries, if that is a block of several messages.
    #[doc(hidden)]
    pub fn block(&self) -> Option<&Rumor> {
        let (Self::Rumor(rumor) | Self::Delegated { rumor, .. }) = self else { return None };
        (rumor.count() > 1).then_some(rumor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{gossip::Version, id::MessageId};
    use alloc::{vec, vec::Vec};
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn messages_keep_their_payloads_and_ids(
            sizes in prop::collection::vec(prop_oneof![99 => 0..9_usize, 1 => 0..70_000_usize], 0..600),
            bytes_max in 0..40_000_usize,
        ) {
            let mut id = MessageId::from_raw(1, u64::MAX - 100);
            let topic = Topic::default().with_stamp(Stamp { id: Some(id), ..Stamp::default() });
            let sent: Vec<Bytes> = sizes.iter().map(|size| vec![*size as u8; *size].into()).collect();

            let mut received = Vec::new();
            for (topic, payload) in Block::pack(&topic, &sent, bytes_max) {
                let block = Block::of(&topic, &payload);
                assert!(block.is_valid() && (block.count() == 1 || payload.len() <= bytes_max));

                for (topic, payload) in (0..block.count()).map(|index| block.message(index)) {
                    assert_eq!((topic.messages(), topic.stamp().unwrap().id), (1, Some(id)));
                    received.push(payload);
                    id = id.next();
                }
            }
            assert!(received == sent);
        }
    }

    #[test]
    fn kept_message_does_not_keep_its_block() {
        let sent = ["a", "b"].map(Bytes::from);
        let (topic, payload) = Block::pack(&Topic::default(), &sent, 2).next().unwrap();

        let (_, kept) = Block::of(&topic, &payload).message(1);
        assert!(kept == "b" && payload.is_unique());
    }

    #[test]
    fn single_message_does_not_keep_its_buffer() {
        let buffer = Bytes::from(vec![7; 4096]);
        let (_, kept) = Block::pack(&Topic::default(), &[buffer.slice(..5)], 100).next().unwrap();

        assert!(kept == buffer[..5] && buffer.is_unique());
    }

    #[test]
    fn ends_have_to_fit_the_payload() {
        let is_valid =
            |topic, ends: &[u16]| Block::topic_with(topic, ends.into(), &"abc".into()).is_some();
        let plain = Topic::default();
        assert!(is_valid(&plain, &[0, 3, 3]));

        for ends in [&[][..], &[3], &[1, 2], &[1, 4], &[4, 3], &[3; 257]] {
            assert!(!is_valid(&plain, ends), "{ends:?}");
        }
        let value =
            plain.with_stamp(Stamp { version: Some(Version::new(1, 1)), ..Stamp::default() });
        assert!(!is_valid(&value, &[1, 3]));
    }
}
