//! The stored labels. Those of one sender arrive, are read and expire in order, so each sender has a queue.

use crate::label::{Facts, Label, MessageKey};
use roundelay_core::NodeId;
use std::collections::{BTreeMap, VecDeque};

#[derive(Default)]
pub(super) struct Table {
    /// The labels of each incarnation of a sender, sorted by their keys. No queue is empty.
    queues: BTreeMap<(NodeId, u64), VecDeque<Label>>,
    len: usize,
    /// No label has a later time. This saves the search for most messages without a label.
    latest: u64,
}

impl Table {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Adds a label, or replaces the one of the same message.
    pub(super) fn insert(&mut self, label: Label) {
        let MessageKey { time, sender, incarnation, .. } = label.message;
        self.latest = self.latest.max(time);

        let queue = self.queues.entry((sender, incarnation)).or_default();
        match search(queue, label.message) {
            Ok(index) => queue[index] = label,
            Err(index) => {
                queue.insert(index, label);
                self.len += 1;
            }
        }
    }

    pub(super) fn get(&self, key: MessageKey) -> Option<&Facts> {
        let queue = self.queues.get(&(key.sender, key.incarnation))?;
        Some(&queue[search(queue, key).ok()?].facts)
    }

    /// Returns the labels of all senders with this time and sequence. The core names a sender only
    /// by its position in some view, and a label too many does no harm.
    pub(super) fn at(&self, time: u64, sequence: u64) -> Vec<Label> {
        if time > self.latest {
            return Vec::new();
        }

        let labels = self.queues.iter().filter_map(|(&(sender, incarnation), queue)| {
            let index = search(queue, MessageKey { time, sequence, sender, incarnation }).ok()?;
            Some(queue[index].clone())
        });
        labels.collect()
    }

    /// Returns the key with the lowest time.
    pub(super) fn oldest(&self) -> Option<MessageKey> {
        self.queues.values().map(|queue| queue[0].message).min()
    }

    /// Removes the first label of the sender of this key.
    pub(super) fn remove_first(&mut self, MessageKey { sender, incarnation, .. }: MessageKey) {
        let Some(queue) = self.queues.get_mut(&(sender, incarnation)) else { return };
        queue.pop_front();
        self.len -= 1;

        if queue.is_empty() {
            self.queues.remove(&(sender, incarnation));
        } else if queue.len() < queue.capacity() / 4 {
            // Otherwise each sender would keep the memory of its longest burst.
            queue.shrink_to(2 * queue.len());
        }
    }
}

/// Returns the index of a key, or else the index at which it belongs.
fn search(queue: &VecDeque<Label>, key: MessageKey) -> Result<usize, usize> {
    let Some(last) = queue.back().filter(|last| key <= last.message) else {
        return Err(queue.len());
    };

    // If all later messages of the sender have a label, too, the sequence gives the index.
    let later = usize::try_from(last.message.sequence.wrapping_sub(key.sequence)).ok();
    let guess = later.and_then(|later| (queue.len() - 1).checked_sub(later));

    match guess {
        Some(index) if queue[index].message == key => Ok(index),
        _ => queue.binary_search_by_key(&key, |label| label.message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use roundelay_core::id::MessageId;

    fn key() -> impl Strategy<Value = MessageKey> {
        (0..6u64, 0..6u64, 0..2u64, 0..2u64).prop_map(|(time, sequence, sender, incarnation)| {
            MessageKey { time, sequence, sender: NodeId::from_raw(sender), incarnation }
        })
    }

    proptest! {
        #[test]
        fn table_behaves_like_a_sorted_map(steps in prop::collection::vec((key(), key(), 0..4u64), 0..200)) {
            let mut table = Table::default();
            let mut map = BTreeMap::new();

            for (message, probe, number) in steps {
                if number > 0 {
                    let facts = Facts { origin: None, id: Some(MessageId::new("a", number)) };
                    map.insert(message, facts.clone());
                    table.insert(Label { message, facts });
                } else if let Some((oldest, _)) = map.pop_first() {
                    prop_assert_eq!(table.oldest(), Some(oldest));
                    table.remove_first(oldest);
                }

                let is_twin = |key: &&MessageKey| (key.time, key.sequence) == (probe.time, probe.sequence);
                let found = table.at(probe.time, probe.sequence);
                prop_assert!(found.iter().map(|label| &label.message).eq(map.keys().filter(is_twin)));
                prop_assert_eq!(table.get(probe), map.get(&probe));
                prop_assert_eq!(table.len(), map.len());
            }
        }
    }
}
