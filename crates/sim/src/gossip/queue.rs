//! The queue of future events.

use std::{cmp::Reverse, collections::BinaryHeap};

/// Entries in the order of their time; those of the same time keep their order of insertion.
#[derive(Debug)]
pub(super) struct Queue<T> {
    /// The heap moves only these small keys, not the entries.
    order: BinaryHeap<Reverse<(u64, u64, u32)>>,
    slots: Vec<Option<T>>,
    free: Vec<u32>,
    counter: u64,
}

impl<T> Queue<T> {
    pub(super) fn new() -> Self {
        Self { order: BinaryHeap::new(), slots: Vec::new(), free: Vec::new(), counter: 0 }
    }

    pub(super) fn push(&mut self, at: u64, entry: T) {
        let slot = if let Some(slot) = self.free.pop() {
            self.slots[slot as usize] = Some(entry);
            slot
        } else {
            self.slots.push(Some(entry));
            u32::try_from(self.slots.len() - 1).expect("so many would not fit into the memory")
        };
        self.counter += 1;
        self.order.push(Reverse((at, self.counter, slot)));
    }

    /// Removes the next entry if it is due by `end`.
    pub(super) fn pop(&mut self, end: u64) -> Option<(u64, T)> {
        let Reverse((at, _, slot)) = *self.order.peek().filter(|next| next.0.0 <= end)?;
        self.order.pop();
        self.free.push(slot);
        let entry = self.slots[slot as usize].take();
        Some((at, entry.expect("an entry is taken once")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ties_keep_insertion_order() {
        let mut queue = Queue::new();
        for (at, entry) in [(5, 'c'), (1, 'a'), (5, 'd'), (3, 'b')] {
            queue.push(at, entry);
        }
        assert_eq!(queue.pop(0), None);
        let taken: String = std::iter::from_fn(|| queue.pop(5)).map(|(_, entry)| entry).collect();
        assert_eq!(taken, "abcd");
    }
}
