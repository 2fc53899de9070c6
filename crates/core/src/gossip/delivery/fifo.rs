//! Delivery of each origin's rumors in the order of publication: FIFO broadcast on top of a
//! reliable one (Hadzilacos and Toueg 1994, section 4.1).
//!
//! A rumor waits until all earlier ones were delivered or given up. This affects neither forwarding
//! nor subscribers that want no order.

use crate::{
    gossip::{
        Block, CHECKED_MAX, Config, Event, Heard, Origin,
        effects::Cx,
        store::{RUMOR_COST, Store},
    },
    time::Time,
};
use alloc::collections::BTreeMap;
use core::time::Duration;

/// A gap is skipped if nothing has filled it for this many comparisons with neighbours. By then,
/// most likely no node retains the rumors.
const COMPARISONS: u32 = 5;

/// The rumors that wait for earlier ones.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct FifoBuffer {
    /// The last delivered number of each stream. Earlier rumors come too late.
    delivered: BTreeMap<Origin, u64>,
    waiting: BTreeMap<Origin, Queue>,
    /// The size of all waiting rumors.
    bytes: usize,
}

/// The waiting rumors of one stream.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Queue {
    /// The rumors by number, and when each arrived.
    rumors: BTreeMap<u64, (Time, Heard)>,
    /// All rumors before this number are delivered or skipped.
    next: u64,
    /// When `next` last advanced.
    since: Time,
}

impl FifoBuffer {
    /// Begins with the next rumor of each stream. Known streams continue at their first gap.
    pub(super) fn new(store: &Store) -> Self {
        let known = store.named();
        let delivered = known.map(|origin| (origin, store.first_missing(origin, 1) - 1));
        Self { delivered: delivered.collect(), waiting: BTreeMap::new(), bytes: 0 }
    }

    /// Adds a rumor that was just delivered without order.
    pub(super) fn insert(&mut self, heard: &Heard, store: &Store, bytes_max: usize, now: Time) {
        let Heard { origin, sequence, .. } = *heard;
        let next = self.delivered.get(&origin).map_or(1, |last| last + 1);
        if sequence < next {
            return; // It was reported as missing.
        }

        // Rumors that were held back for their record have waited for the gap as well.
        let arrived = store.get(origin, sequence).map_or(now, |retained| retained.arrived);
        let new = || Queue { rumors: BTreeMap::new(), next, since: arrived };
        let queue = self.waiting.entry(origin).or_insert_with(new);
        queue.rumors.insert(sequence, (arrived, heard.clone()));

        if self.bytes >= bytes_max {
            // The buffer is full, so this stream continues without its gaps.
            queue.next = queue.rumors.last_key_value().map_or(next, |(last, _)| last + 1);
        }
        self.bytes += cost(heard);
    }

    /// Delivers the rumors that are ready, each with the count of numbers skipped before it.
    pub(super) fn deliver(&mut self, store: &Store, config: &Config, cx: &mut Cx<'_>) {
        let timeout = config.anti_entropy.saturating_mul(COMPARISONS);

        self.waiting.retain(|origin, queue| {
            queue.advance(*origin, store, timeout, cx.now());

            while let Some(heard) = queue.pop_ready() {
                self.bytes -= cost(&heard);
                let last = heard.sequence + heard.topic.messages() - 1;
                let before = self.delivered.insert(*origin, last).unwrap_or(0);
                let missed = missed(before, &heard, config.piece_bytes);
                cx.emit(Event::InOrder { missed, heard });
            }

            !queue.rumors.is_empty()
        });

        if self.delivered.len() > config.origins_max {
            self.delivered.retain(|origin, _| store.known(*origin).is_some());
        }
    }

    pub(super) fn check_invariants(&self) {
        assert!(self.waiting.len() * RUMOR_COST <= self.bytes, "waiting rumors are counted");

        for queue in self.waiting.values().take(CHECKED_MAX) {
            let first = queue.rumors.keys().next();
            assert!(first.is_some_and(|first| *first >= queue.next), "a queue waits for a gap");
        }
    }
}

impl Queue {
    /// Removes the first rumor, unless it has to wait for an earlier one.
    fn pop_ready(&mut self) -> Option<Heard> {
        let first = self.rumors.first_entry()?;
        if *first.key() >= self.next {
            return None;
        }

        let (_, heard) = first.remove();
        Some(heard)
    }

    /// Moves `next` to the first missing rumor, or past it after the timeout. Then it stops at the
    /// next gap whose rumors have waited less.
    fn advance(&mut self, origin: Origin, store: &Store, timeout: Duration, now: Time) {
        let next = store.first_missing(origin, self.next);

        if next > self.next {
            // Chunks of an incomplete rumor are not in the queue, but also count as progress.
            let chunk = store.get(origin, next - 1).map(|retained| retained.arrived);
            let arrived = self.rumors.range(self.next..next).map(|(_, (arrived, _))| *arrived);
            self.since = arrived.max().or(chunk).unwrap_or(now);
            self.next = next;
        } else if now.since(self.since) >= timeout {
            let mut latest_first = self.rumors.iter().rev();
            let waited = latest_first.find(|(_, (arrived, _))| now.since(*arrived) >= timeout);
            if let Some((sequence, _)) = waited {
                self.next = store.first_missing(origin, sequence + 1);
                self.since = now;
            }
        }
    }
}

/// How many numbers were skipped between the last delivered one and this rumor.
fn missed(before: u64, heard: &Heard, chunk_bytes: usize) -> u64 {
    // A large rumor takes one number per chunk, and has the last of them.
    let first = Block::of(&heard.topic, &heard.payload).payload(0);
    let own = first.len().div_ceil(chunk_bytes).max(1) as u64;
    (heard.sequence - before).saturating_sub(own)
}

fn cost(heard: &Heard) -> usize {
    RUMOR_COST * heard.topic.messages() as usize + heard.payload.len()
}
