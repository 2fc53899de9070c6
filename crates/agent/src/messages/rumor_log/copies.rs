//! Finds the copies of a message that its publisher has repeated.

use roundelay::{InstanceId, MessageId};
use std::{collections::BTreeMap, ops::Range};

/// A rumor, by its place in the stream of its publisher.
pub(crate) type Place = (InstanceId, Range<u64>);

/// The rumors in the log that have an id. A pipe has consecutive ids, which a sorted map keeps close together.
#[derive(Default)]
pub(crate) struct Copies(BTreeMap<MessageId, Known>);

struct Known {
    /// The number of the entry with the first copy.
    first: u64,
    /// The places of all copies. Empty while there is only one.
    places: Vec<Place>,
}

impl Copies {
    /// The number of the first entry with this id.
    pub(super) fn first(&self, id: MessageId) -> Option<u64> {
        self.0.get(&id).map(|known| known.first)
    }

    /// The places of all copies of the message at this place, if it has several.
    pub(crate) fn places(&self, id: Option<MessageId>, place: &Place) -> &[Place] {
        let places = id.and_then(|id| self.0.get(&id)).map(|known| &known.places[..]);
        places.filter(|places| places.contains(place)).unwrap_or_default()
    }

    /// Notes the entry of a new message.
    pub(super) fn add_first(&mut self, id: MessageId, number: u64) {
        self.0.insert(id, Known { first: number, places: Vec::new() });
    }

    pub(super) fn add_copy(&mut self, id: MessageId, first: Place, copy: Place) {
        let Some(Known { places, .. }) = self.0.get_mut(&id) else { return };

        if places.is_empty() {
            places.push(first);
        }
        places.push(copy);
    }

    /// Notes that an entry has left the log. An id ends with its first entry.
    pub(super) fn remove(&mut self, id: MessageId, number: u64) {
        if self.first(id) == Some(number) {
            self.0.remove(&id);
        }
    }
}
