//! The result of a run.

use super::{Options, Progress, peer::Weight};
use core::time::Duration;
use std::collections::BTreeMap;

const MS: u64 = 1_000_000;

/// The result of a run. It covers nodes that run until the end, from the first rumor or from
/// joining with it. A publisher's own rumor is not a delivery.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// The number of nodes that ran until the end.
    pub living: u32,
    /// The number of expected deliveries.
    pub expected: u64,
    /// The number of deliveries.
    pub deliveries: u64,
    /// The number of deliveries to nodes that joined or left during the run.
    pub passing: u64,
    /// The time from the last change of members until all nodes knew the members. The outer `None`
    /// says that nothing changed, the inner one that some node never knew them.
    pub settled: Option<Option<Duration>>,
    /// For each rumor, the time until all nodes had it, or `None` if some never got it.
    pub completed: Vec<Option<Duration>>,
    /// The number of deliveries by their delay in milliseconds.
    pub delays: BTreeMap<u32, u64>,
    /// The number of deliveries by the number of links that they crossed.
    pub hops: BTreeMap<u32, u64>,
    /// The number of sent copies of rumors.
    pub copies: u64,
    /// The number of messages without a rumor.
    pub control: u64,
    /// The bytes of all messages, without the transport's overhead.
    pub bytes: u64,
    /// How often a node declared a running node dead.
    pub mistaken: u64,
    /// The number of messages that each surviving node sent, in ascending order.
    pub sent: Vec<u32>,
    /// The number of events.
    pub events: u64,
    /// The time since the first rumor.
    pub time: Duration,
    /// A hash of everything that has happened. It depends only on the options.
    pub hash: u64,
}

impl Report {
    /// Whether all nodes know all rumors and all members.
    pub fn is_complete(&self) -> bool {
        self.deliveries == self.expected && self.settled != Some(None)
    }

    /// Returns the time from the last change of members until all nodes knew the members.
    pub fn settled(&self) -> Option<Duration> {
        self.settled.flatten()
    }

    /// Returns the share of the expected deliveries that were made, from 0 to 1.
    pub fn coverage(&self) -> f64 {
        if self.expected == 0 { 1.0 } else { ratio(self.deliveries, self.expected) }
    }

    /// Returns the number of copies for each delivery; the minimum is 1.
    pub fn copies_per_delivery(&self) -> f64 {
        ratio(self.copies, self.deliveries + self.passing)
    }

    /// Returns the number of control messages for each delivery.
    pub fn control_per_delivery(&self) -> f64 {
        ratio(self.control, self.deliveries + self.passing)
    }

    /// Returns the largest number of links that a rumor crossed.
    pub fn last_hop(&self) -> u32 {
        self.hops.keys().next_back().copied().unwrap_or_default()
    }

    /// Returns the time within which this percentage of rumors reached all nodes, if they did.
    pub fn time_to_all(&self, percent: usize) -> Option<Duration> {
        let mut times = self.completed.clone();
        times.sort_by_key(|time| time.unwrap_or(Duration::MAX));
        times[(times.len() * percent).div_ceil(100).max(1) - 1]
    }
}

#[expect(clippy::cast_precision_loss, reason = "counts far below 2^52")]
fn ratio(part: u64, whole: u64) -> f64 {
    part as f64 / whole.max(1) as f64
}

/// Counts what happens during a run.
pub(super) struct Tally {
    rumors: Vec<Said>,
    /// The nodes that are absent for a part of the run.
    aside: Vec<bool>,
    living: u32,
    deliveries: u64,
    passing: u64,
    delays: BTreeMap<u32, u64>,
    hops: BTreeMap<u32, u64>,
    copies: u64,
    control: u64,
    bytes: u64,
    /// How often a node declared a running node dead.
    pub(super) mistaken: u64,
    sent: Vec<u32>,
}

/// A published rumor, and the nodes that have it.
struct Said {
    sender: u32,
    at: u64,
    heard: Vec<u64>,
    missing: u32,
    last: u64,
}

impl Tally {
    pub(super) fn new(options: &Options) -> Self {
        let nodes = options.total_nodes() as usize;
        Self {
            rumors: Vec::new(),
            aside: vec![false; nodes],
            living: options.total_nodes(),
            deliveries: 0,
            passing: 0,
            delays: BTreeMap::new(),
            hops: BTreeMap::new(),
            copies: 0,
            control: 0,
            bytes: 0,
            mistaken: 0,
            sent: vec![0; nodes],
        }
    }

    /// Excludes a node that is absent for a part of the run.
    pub(super) fn exempt(&mut self, node: u32) {
        self.aside[node as usize] = true;
        self.living -= 1;
    }

    pub(super) fn is_exempt(&self, node: u32) -> bool {
        self.aside[node as usize]
    }

    pub(super) fn plan(&mut self, rumor: u32, sender: u32, at: u64) {
        assert_eq!(rumor as usize, self.rumors.len(), "rumors are numbered in their order");
        let heard = vec![0; self.aside.len().div_ceil(64)];
        self.rumors.push(Said { sender, at, heard, missing: self.living, last: at });
    }

    pub(super) fn sender(&self, rumor: u32) -> u32 {
        self.rumors[rumor as usize].sender
    }

    /// Counts a delivery.
    pub(super) fn hear(&mut self, node: u32, rumor: u32, hops: u32, now: u64) {
        let said = &mut self.rumors[rumor as usize];
        let (word, bit) = (&mut said.heard[node as usize / 64], 1 << (node % 64));
        assert!(*word & bit == 0, "node {node} tells of rumor {rumor} twice");
        *word |= bit;
        if self.aside[node as usize] {
            self.passing += 1;
            return;
        }
        said.missing -= 1;
        said.last = now;
        if node != said.sender {
            self.deliveries += 1;
            *self.delays.entry(((now - said.at) / MS) as u32).or_default() += 1;
            *self.hops.entry(hops).or_default() += 1;
        }
    }

    pub(super) fn count(&mut self, from: u32, weight: Weight) {
        self.copies += u64::from(weight.copies);
        self.control += u64::from(weight.copies == 0);
        self.bytes += u64::from(weight.bytes);
        self.sent[from as usize] += 1;
    }

    pub(super) fn is_complete(&self) -> bool {
        self.rumors.iter().all(|said| said.missing == 0)
    }

    fn expected(&self) -> u64 {
        self.rumors.len() as u64 * u64::from(self.living - 1)
    }

    pub(super) fn progress(&self) -> Progress {
        Progress::Spreading { deliveries: self.deliveries, expected: self.expected() }
    }

    pub(super) fn report(self, events: u64, time: Duration, hash: u64) -> Report {
        let completed =
            |said: &Said| (said.missing == 0).then(|| Duration::from_nanos(said.last - said.at));
        let sent = self.sent.iter().zip(&self.aside).filter(|(_, aside)| !**aside);
        let mut sent: Vec<u32> = sent.map(|(sent, _)| *sent).collect();
        sent.sort_unstable();
        Report {
            living: self.living,
            expected: self.expected(),
            deliveries: self.deliveries,
            passing: self.passing,
            settled: None,
            completed: self.rumors.iter().map(completed).collect(),
            delays: self.delays,
            hops: self.hops,
            copies: self.copies,
            control: self.control,
            bytes: self.bytes,
            mistaken: self.mistaken,
            sent,
            events,
            time,
            hash,
        }
    }
}
