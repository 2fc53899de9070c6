//! The result of a run.

use super::{
    Options,
    peer::{RumorCopy, Weight},
};
use core::time::Duration;
use std::collections::BTreeMap;

pub(super) const MS: u64 = 1_000_000;

/// The result of a run. It covers nodes that run until the end, from the first rumor or from
/// joining with it. A publisher's own rumor is not a delivery.
#[derive(Clone, Debug, Default, PartialEq)]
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
    /// The counters so far. [`Self::finish`] completes the report.
    pub(super) report: Report,
    rumors: Vec<Published>,
    /// The nodes that are absent for a part of the run.
    exempt: Vec<bool>,
}

/// A published rumor, and the nodes that have it.
struct Published {
    sender: u32,
    at: u64,
    /// One bit per node.
    heard: Vec<u64>,
    missing: u32,
    last_delivery: u64,
}

impl Tally {
    pub(super) fn new(options: &Options) -> Self {
        let nodes = options.total_nodes() as usize;
        let report = Report { living: nodes as u32, sent: vec![0; nodes], ..Report::default() };
        Self { report, rumors: Vec::new(), exempt: vec![false; nodes] }
    }

    /// Excludes a node that is absent for a part of the run.
    pub(super) fn exempt(&mut self, node: u32) {
        self.exempt[node as usize] = true;
        self.report.living -= 1;
    }

    pub(super) fn is_exempt(&self, node: u32) -> bool {
        self.exempt[node as usize]
    }

    /// Adds the next rumor.
    pub(super) fn plan(&mut self, sender: u32, at: u64) {
        let (heard, missing) = (vec![0; self.exempt.len().div_ceil(64)], self.report.living);
        self.rumors.push(Published { sender, at, heard, missing, last_delivery: at });
        self.report.expected += u64::from(missing - 1);
    }

    pub(super) fn sender(&self, rumor: u32) -> u32 {
        self.rumors[rumor as usize].sender
    }

    pub(super) fn count_delivery(
        &mut self,
        node: u32,
        RumorCopy { rumor, hops }: RumorCopy,
        now: u64,
    ) {
        let published = &mut self.rumors[rumor as usize];
        let (word, bit) = (&mut published.heard[node as usize / 64], 1 << (node % 64));
        assert!(*word & bit == 0, "node {node} delivers rumor {rumor} twice");
        *word |= bit;
        if self.exempt[node as usize] {
            self.report.passing += 1;
            return;
        }
        published.missing -= 1;
        published.last_delivery = now;
        if node != published.sender {
            self.report.deliveries += 1;
            *self.report.delays.entry(((now - published.at) / MS) as u32).or_default() += 1;
            *self.report.hops.entry(hops).or_default() += 1;
        }
    }

    pub(super) fn count_message(&mut self, from: u32, weight: Weight) {
        self.report.copies += u64::from(weight.copies);
        self.report.control += u64::from(weight.copies == 0);
        self.report.bytes += u64::from(weight.bytes);
        self.report.sent[from as usize] += 1;
    }

    pub(super) fn is_complete(&self) -> bool {
        self.rumors.iter().all(|rumor| rumor.missing == 0)
    }

    pub(super) fn finish(self) -> Report {
        let completed = self.rumors.iter().map(|rumor| {
            (rumor.missing == 0).then(|| Duration::from_nanos(rumor.last_delivery - rumor.at))
        });
        let sent = self.report.sent.iter().zip(&self.exempt).filter(|(_, exempt)| !**exempt);
        let mut sent: Vec<u32> = sent.map(|(sent, _)| *sent).collect();
        sent.sort_unstable();
        Report { completed: completed.collect(), sent, ..self.report }
    }
}
