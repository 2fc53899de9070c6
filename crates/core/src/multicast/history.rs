//! The last delivered messages, for nodes that catch up.

use super::types::{Config, Delivery};
use alloc::{collections::VecDeque, vec::Vec};

/// The memory that a delivery takes in addition to its payload, in bytes.
const DELIVERY_COST: usize = 100;

/// The last delivered messages, limited in number and bytes. Their positions may have gaps.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct History {
    deliveries: VecDeque<Delivery>,
    bytes: usize,
    messages_max: usize,
    bytes_max: usize,
    /// Everything after this position is kept regardless of the number of messages.
    held: Option<u64>,
    /// The same for the application.
    kept: u64,
}

impl History {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            deliveries: VecDeque::new(),
            bytes: 0,
            messages_max: config.history_messages_max,
            bytes_max: config.history_bytes_max,
            held: None,
            kept: u64::MAX,
        }
    }

    /// Adds a delivery and drops the oldest ones above the limits.
    pub(super) fn push(&mut self, delivery: Delivery) {
        self.bytes += delivery.payload.len();
        self.deliveries.push_back(delivery);
        self.trim();
    }

    /// Keeps everything after this position, as far as the limit in bytes allows. A node that loads
    /// a snapshot of this position needs it.
    pub(super) fn hold(&mut self, after: Option<u64>) {
        self.held = after;
        self.trim();
    }

    /// Like [`Self::hold`], for the application. Those of the `earlier` deliveries that precede the history return to it.
    pub(super) fn keep(&mut self, after: u64, earlier: Vec<Delivery>) {
        self.kept = after;

        for delivery in earlier.into_iter().rev().take_while(|it| it.position > after) {
            if self.first().is_some_and(|first| delivery.position < first) {
                self.bytes += delivery.payload.len();
                self.deliveries.push_front(delivery);
            }
        }
        self.trim();
    }

    fn trim(&mut self) {
        while self.is_too_large()
            && let Some(oldest) = self.deliveries.pop_front()
        {
            self.bytes -= oldest.payload.len();
        }
    }

    /// Whether the oldest delivery has to be dropped.
    fn is_too_large(&self) -> bool {
        let exceeds_limit =
            self.deliveries.len() > self.messages_max || self.bytes > self.bytes_max;
        exceeds_limit && !self.is_held()
    }

    /// Whether a snapshot or the application needs the oldest delivery, and there is memory for it.
    fn is_held(&self) -> bool {
        let is_needed = self.first() > Some(self.held.unwrap_or(u64::MAX).min(self.kept));
        is_needed && self.bytes + self.deliveries.len() * DELIVERY_COST <= self.bytes_max
    }

    /// Drops everything, because the positions start again.
    pub(super) fn clear(&mut self) {
        self.deliveries.clear();
        self.bytes = 0;
    }

    /// The first position that is kept.
    pub(super) fn first(&self) -> Option<u64> {
        Some(self.deliveries.front()?.position)
    }

    /// The last position with a time below `time`, or 0 if it is not kept.
    pub(super) fn before(&self, time: u64) -> u64 {
        let smaller = self.deliveries.partition_point(|delivery| delivery.time < time);
        smaller.checked_sub(1).map_or(0, |last| self.deliveries[last].position)
    }

    /// The kept deliveries from `position` on, oldest first.
    pub(super) fn since(&self, position: u64) -> impl ExactSizeIterator<Item = &Delivery> {
        let skipped = self.deliveries.partition_point(|delivery| delivery.position < position);
        self.deliveries.range(skipped..)
    }

    /// Like [`Self::since`], up to the next gap.
    pub(super) fn consecutive(&self, position: u64) -> impl Iterator<Item = &Delivery> {
        let first = self.since(position).next().map_or(0, |delivery| delivery.position);
        let numbered = self.since(position).zip(first..);
        numbered.map_while(|(delivery, next)| (delivery.position == next).then_some(delivery))
    }

    /// Whether everything after `position` is kept, up to the last delivery at `last`.
    pub(super) fn follows(&self, position: u64, last: u64) -> bool {
        position + self.since(position + 1).len() as u64 == last
    }

    /// Checks the history of a node that has delivered everything up to `position`.
    pub(super) fn check_invariants(&self, position: u64) {
        assert!(!self.is_too_large(), "the history stays within its limits");

        match self.deliveries.back() {
            Some(last) => assert!(last.position <= position, "the history has only deliveries"),
            None => assert_eq!(self.bytes, 0, "an empty history has no bytes"),
        }
    }
}
