//! Records when each node received each rumor.

use crate::{bench::histogram, machine::now_ns};
use bytes::Bytes;
use hdrhistogram::Histogram;
use std::{
    ops::Range,
    sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed},
};
use tokio::sync::Notify;

/// The deliveries at all nodes. The first eight bytes of a rumor are its number.
pub(super) struct Tracker {
    nodes: usize,
    size: usize,
    /// For each rumor, the time of its publication, or 0.
    published_at: Vec<AtomicU64>,
    /// For each rumor, the time of its last delivery, or 0 while it is incomplete.
    completed_at: Vec<AtomicU64>,
    /// For each rumor, the number of other nodes that received it.
    receivers: Vec<AtomicU32>,
    /// For each rumor and node, the latency in microseconds, rounded up, or 0 without a delivery.
    /// The origin has `u32::MAX`.
    latency: Vec<AtomicU32>,
    duplicates: AtomicU64,
    /// The number of deliveries that nobody had published.
    wrong: AtomicU64,
    /// Notified when a rumor has reached all nodes.
    pub(super) complete: Notify,
}

/// The deliveries of a range of rumors.
pub(super) struct Stats {
    /// The latency of each delivery.
    pub(super) to_one: Histogram<u64>,
    /// For each rumor that reached all nodes, the time until the last one had it.
    pub(super) to_all: Histogram<u64>,
    /// The number of missing deliveries at all nodes.
    pub(super) missing: u64,
}

impl Tracker {
    /// Allocates the records for `rumors` rumors of `size` bytes.
    pub(super) fn new(nodes: usize, size: usize, rumors: usize) -> Self {
        let times = || (0..rumors).map(|_| AtomicU64::new(0)).collect();
        let counts = |count: usize| (0..count).map(|_| AtomicU32::new(0)).collect();
        Self {
            nodes,
            size,
            published_at: times(),
            completed_at: times(),
            receivers: counts(rumors),
            latency: counts(rumors * nodes),
            duplicates: AtomicU64::new(0),
            wrong: AtomicU64::new(0),
            complete: Notify::new(),
        }
    }

    /// Records that a rumor is being published, and returns its payload.
    pub(super) fn publish(&self, number: usize) -> Bytes {
        self.published_at[number].store(now_ns(), Relaxed);
        self.payload(number).into()
    }

    fn payload(&self, number: usize) -> Vec<u8> {
        let mut payload = (number as u64).to_le_bytes().to_vec();
        payload.resize(self.size, number as u8);
        payload
    }

    /// Records a delivery. `is_origin` is true at the node that published the rumor.
    pub(super) fn receive(&self, node: usize, is_origin: bool, payload: &[u8]) {
        let now = now_ns();
        let number = payload.first_chunk().map(|number| u64::from_le_bytes(*number) as usize);
        let published = number.filter(|number| {
            let published_at = self.published_at.get(*number).map_or(0, |at| at.load(Relaxed));
            let filled = payload[8..].iter().all(|byte| *byte == *number as u8);
            published_at > 0 && payload.len() == self.size && filled
        });
        let Some(number) = published else {
            self.wrong.fetch_add(1, Relaxed);
            return;
        };
        let latency =
            now.saturating_sub(self.published_at[number].load(Relaxed)).div_ceil(1000).max(1);
        let latency = u32::try_from(latency).unwrap_or(u32::MAX);
        // One task receives for a node, so nothing can change the cell in between.
        let cell = &self.latency[number * self.nodes + node];
        if cell.load(Relaxed) != 0 {
            self.duplicates.fetch_add(1, Relaxed);
            return;
        }
        cell.store(if is_origin { u32::MAX } else { latency }, Relaxed);
        if !is_origin && self.receivers[number].fetch_add(1, Relaxed) as usize + 2 == self.nodes {
            self.completed_at[number].store(now, Relaxed);
            self.complete.notify_one();
        }
    }

    /// Whether a rumor has reached all nodes.
    pub(super) fn is_complete(&self, number: usize) -> bool {
        self.completed_at[number].load(Relaxed) > 0
    }

    /// The number of deliveries of these rumors, including those at their origins.
    pub(super) fn deliveries(&self, rumors: Range<usize>) -> usize {
        let cells = &self.latency[rumors.start * self.nodes..rumors.end * self.nodes];
        cells.iter().filter(|latency| latency.load(Relaxed) > 0).count()
    }

    /// The numbers of duplicate deliveries and of deliveries that nobody had published.
    pub(super) fn faults(&self) -> (u64, u64) {
        (self.duplicates.load(Relaxed), self.wrong.load(Relaxed))
    }

    pub(super) fn stats(&self, rumors: Range<usize>) -> Stats {
        let mut stats = Stats { to_one: histogram(), to_all: histogram(), missing: 0 };
        for number in rumors {
            for latency in &self.latency[number * self.nodes..(number + 1) * self.nodes] {
                match latency.load(Relaxed) {
                    0 => stats.missing += 1,
                    u32::MAX => {}
                    micros => stats.to_one.saturating_record(u64::from(micros) * 1000),
                }
            }
            let completed_at = self.completed_at[number].load(Relaxed);
            if completed_at > 0 {
                let latency = completed_at - self.published_at[number].load(Relaxed);
                stats.to_all.saturating_record(latency);
            }
        }
        stats
    }

    /// The seconds from the first publication to the last delivery of these rumors.
    pub(super) fn seconds(&self, rumors: Range<usize>) -> f64 {
        let begin = self.published_at[rumors.start].load(Relaxed);
        let end = self.completed_at[rumors].iter().map(|at| at.load(Relaxed)).max().unwrap_or(0);
        end.saturating_sub(begin) as f64 / 1e9
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn complete_rumors_are_detected() {
        let tracker = Tracker::new(3, 64, 2);
        let payload = tracker.publish(1);
        tracker.receive(0, true, &payload);
        tracker.receive(1, false, &payload);
        assert!(!tracker.is_complete(1));
        tracker.receive(2, false, &payload);
        assert!(tracker.is_complete(1));
        let stats = tracker.stats(1..2);
        assert_eq!((stats.to_all.len(), stats.missing, stats.to_one.len()), (1, 0, 2));
        assert_eq!((tracker.deliveries(1..2), tracker.faults()), (3, (0, 0)));
    }

    #[test]
    fn violations_are_counted() {
        let tracker = Tracker::new(3, 64, 3);
        let payload = tracker.publish(1);
        tracker.receive(1, false, &payload);
        tracker.receive(1, false, &payload);
        assert_eq!(tracker.faults(), (1, 0), "duplicate");
        let mut changed = payload.to_vec();
        changed[63] ^= 1;
        tracker.receive(2, false, &changed);
        tracker.receive(2, false, &payload[..63]);
        tracker.receive(2, false, &payload[..3]);
        tracker.receive(2, false, &tracker.payload(2));
        tracker.receive(2, false, &tracker.payload(3));
        assert_eq!(tracker.faults(), (1, 5), "changed, truncated, never published, out of range");
        assert_eq!((tracker.stats(1..2).missing, tracker.stats(1..2).to_all.len()), (2, 0));
    }
}
