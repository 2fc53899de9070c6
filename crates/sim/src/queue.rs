//! The queue of future events.

use std::{cmp::Reverse, collections::BinaryHeap};

/// Events in the order of their times. Each gets a number, which orders those of the same time.
pub(crate) struct Queue<Time, Event> {
    /// The time, the number and the slot of each event. The heap moves only these small keys.
    order: BinaryHeap<Reverse<(Time, u64, usize)>>,
    slots: Vec<Option<Event>>,
    free: Vec<usize>,
    last_number: u64,
}

impl<Time: Copy + Ord, Event> Queue<Time, Event> {
    pub(crate) fn new() -> Self {
        Self { order: BinaryHeap::new(), slots: Vec::new(), free: Vec::new(), last_number: 0 }
    }

    pub(crate) fn push(&mut self, time: Time, event: Event) {
        self.last_number += 1;
        self.insert(time, self.last_number, event);
    }

    /// Adds an event with its number, for example one that was removed too early.
    pub(crate) fn insert(&mut self, time: Time, number: u64, event: Event) {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        self.slots[slot] = Some(event);
        self.order.push(Reverse((time, number, slot)));
    }

    /// Returns the number of the last pushed event.
    pub(crate) fn last_number(&self) -> u64 {
        self.last_number
    }

    pub(crate) fn next_time(&self) -> Option<Time> {
        self.order.peek().map(|Reverse((time, ..))| *time)
    }

    /// Removes the next event if it is due by `limit`, and returns it with its time and number.
    pub(crate) fn pop(&mut self, limit: Time) -> Option<(Time, u64, Event)> {
        self.next_time().filter(|time| *time <= limit)?;
        let Reverse((time, number, slot)) = self.order.pop()?;
        self.free.push(slot);
        Some((time, number, self.slots[slot].take().expect("an event is removed once")))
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
        let taken: String = std::iter::from_fn(|| queue.pop(5)).map(|(.., entry)| entry).collect();
        assert_eq!(taken, "abcd");
    }
}
