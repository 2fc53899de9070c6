//! Finds the copies of a message that its publisher has repeated.

use rangemap::RangeInclusiveMap;
use roundelay::{InstanceId, MessageId};
use std::{
    collections::BTreeMap,
    ops::{Range, RangeInclusive},
};

/// A rumor, by its place in the stream of its publisher.
pub(crate) type Place = (InstanceId, Range<u64>);

/// The rumors in the log that have an id.
#[derive(Default)]
pub(crate) struct Copies {
    /// The distance from the number of each id to that of its first entry. All ids of a batch have the same one, so
    /// they take a single range.
    offsets: RangeInclusiveMap<u128, u64>,
    /// The places of all copies of the messages that have several.
    places: BTreeMap<u128, Vec<Place>>,
}

impl Copies {
    /// The number of the first entry with this id.
    pub(super) fn first(&self, id: MessageId) -> Option<u64> {
        self.offsets.get(&key(id)).map(|offset| id.number.wrapping_add(*offset))
    }

    /// The places of all copies of the message at this place, if it has several.
    pub(crate) fn places(&self, id: Option<MessageId>, place: &Place) -> &[Place] {
        let places = id.and_then(|id| self.places.get(&key(id))).map(Vec::as_slice);
        places.filter(|places| places.contains(place)).unwrap_or_default()
    }

    /// Whether one of `count` ids from this one on has several copies.
    pub(super) fn has_any(&self, id: MessageId, count: u64) -> bool {
        let keys = keys(id, count);
        keys.is_empty() || self.places.range(keys).next().is_some()
    }

    /// Whether `count` ids from this one on are all unknown, and form one range.
    pub(super) fn are_new(&self, id: MessageId, count: u64) -> bool {
        let keys = keys(id, count);
        !keys.is_empty() && !self.offsets.overlaps(&keys)
    }

    /// Notes the entries of new messages, whose ids begin with this one.
    pub(super) fn add_first(&mut self, id: MessageId, numbers: Range<u64>) {
        let keys = keys(id, numbers.end - numbers.start);
        self.places.extract_if(keys.clone(), |_, _| true).for_each(drop);
        self.offsets.insert(keys, numbers.start.wrapping_sub(id.number));
    }

    pub(super) fn add_copy(&mut self, id: MessageId, first: Place, copy: Place) {
        self.places.entry(key(id)).or_insert_with(|| vec![first]).push(copy);
    }

    /// Notes that these entries have left the log. An id ends with its first entry.
    pub(super) fn remove(&mut self, id: MessageId, numbers: Range<u64>) {
        let keys = keys(id, numbers.end - numbers.start);
        let offset = numbers.start.wrapping_sub(id.number);

        let own = self.offsets.overlapping(&keys).filter(|(_, other)| **other == offset);
        let ended = own.map(|(it, _)| *it.start().max(keys.start())..=*it.end().min(keys.end()));
        for keys in ended.collect::<Vec<_>>() {
            self.places.extract_if(keys.clone(), |_, _| true).for_each(drop);
            self.offsets.remove(keys);
        }
    }
}

/// The range is empty if the numbers of the ids wrap around.
fn keys(first: MessageId, count: u64) -> RangeInclusive<u128> {
    key(first)..=key(first.after(count - 1))
}

fn key(id: MessageId) -> u128 {
    u128::from(id.series) << 64 | u128::from(id.number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_of_a_batch_share_a_range_and_end_singly() {
        let id = |back: u64| MessageId::from_raw(u64::MAX, u64::MAX - back);
        let mut copies = Copies::default();
        assert!(copies.are_new(id(99), 100) && !copies.are_new(id(99), 101));
        copies.add_first(id(99), 0..60);
        copies.add_first(id(39), 60..100);
        assert_eq!(copies.offsets.len(), 1);

        copies.remove(id(0), 99..100);
        copies.remove(id(1), 500..501);
        copies.add_first(id(2), 100..101);
        assert_eq!(
            [0, 1, 2, 3].map(|it| copies.first(id(it))),
            [None, Some(98), Some(100), Some(96)]
        );

        copies.remove(id(39), 60..100);
        assert_eq!(
            [1, 2, 39, 40].map(|it| copies.first(id(it))),
            [None, Some(100), None, Some(59)]
        );
    }
}
