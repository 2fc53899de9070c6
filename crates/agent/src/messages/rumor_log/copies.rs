//! Finds the copies of a message that its publisher has repeated.

use rangemap::RangeInclusiveMap;
use roundelay::{InstanceId, MessageId};
use std::{collections::BTreeMap, ops::Range};

/// A rumor, by its place in the stream of its publisher.
pub(crate) type Place = (InstanceId, Range<u64>);

/// The rumors in the log that have an id.
#[derive(Default)]
pub(crate) struct Copies {
    /// The distance from the number of each id to that of its first entry. All ids of a batch have the same one, so
    /// they take a single range.
    offsets: RangeInclusiveMap<u128, u64>,
    /// The places of all copies of the messages that have several.
    places: BTreeMap<MessageId, Vec<Place>>,
}

impl Copies {
    /// The number of the first entry with this id.
    pub(super) fn first(&self, id: MessageId) -> Option<u64> {
        self.offsets.get(&key(id)).map(|offset| id.number.wrapping_add(*offset))
    }

    /// The places of all copies of the message at this place, if it has several.
    pub(crate) fn places(&self, id: Option<MessageId>, place: &Place) -> &[Place] {
        let places = id.and_then(|id| self.places.get(&id)).map(Vec::as_slice);
        places.filter(|places| places.contains(place)).unwrap_or_default()
    }

    /// Notes the entry of a new message.
    pub(super) fn add_first(&mut self, id: MessageId, number: u64) {
        self.offsets.insert(key(id)..=key(id), number.wrapping_sub(id.number));
        self.places.remove(&id);
    }

    pub(super) fn add_copy(&mut self, id: MessageId, first: Place, copy: Place) {
        self.places.entry(id).or_insert_with(|| vec![first]).push(copy);
    }

    /// Notes that an entry has left the log. An id ends with its first entry.
    pub(super) fn remove(&mut self, id: MessageId, number: u64) {
        if self.first(id) == Some(number) {
            self.offsets.remove(key(id)..=key(id));
            self.places.remove(&id);
        }
    }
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
        (0..100).for_each(|number| copies.add_first(id(99 - number), number));
        assert_eq!(copies.offsets.len(), 1);

        copies.remove(id(0), 99);
        copies.remove(id(1), 500);
        copies.add_first(id(2), 100);
        assert_eq!(
            [0, 1, 2, 3].map(|it| copies.first(id(it))),
            [None, Some(98), Some(100), Some(96)]
        );
    }
}
