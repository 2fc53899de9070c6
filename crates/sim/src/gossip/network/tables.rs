//! Checks whether every node knows the current members.

use core::time::Duration;
use roundelay_core::id::{NodeId, mix64};
use std::collections::BTreeSet;

/// Compares the member tables of all nodes with the truth, by sums over hashed ids.
pub(super) struct Tables {
    /// For each running node, the sum over the members that it considers alive, including itself.
    sums: Vec<Option<u64>>,
    /// The sum over the running nodes.
    truth: u64,
    /// The number of nodes whose sum differs from the truth.
    wrong: usize,
    /// The time of the last change of members, and the time when a table last became right.
    changed_at: u64,
    right_at: u64,
}

impl Tables {
    /// Creates the sums for nodes that all know each other, except for the late ones.
    pub(super) fn new(ids: &[NodeId], late: &BTreeSet<u32>) -> Self {
        let running = (0..).zip(ids).filter(|(node, _)| !late.contains(node));
        let truth = running.map(|(_, id)| mix64(id.raw())).fold(0, u64::wrapping_add);
        let sums = (0..ids.len() as u32).map(|node| (!late.contains(&node)).then_some(truth));
        Self { sums: sums.collect(), truth, wrong: 0, changed_at: 0, right_at: 0 }
    }

    /// Notes that a node considers another one alive, or no longer does.
    pub(super) fn note(&mut self, node: u32, peer: NodeId, is_alive: bool, now: u64) {
        let Some(sum) = &mut self.sums[node as usize] else { return };
        self.wrong += usize::from(*sum == self.truth);
        let peer = mix64(peer.raw());
        *sum = if is_alive { sum.wrapping_add(peer) } else { sum.wrapping_sub(peer) };
        if *sum == self.truth {
            self.wrong -= 1;
            self.right_at = now;
        }
    }

    /// Adds a node that has started and knows only itself.
    pub(super) fn join(&mut self, id: NodeId, node: u32, now: u64) {
        self.sums[node as usize] = Some(mix64(id.raw()));
        self.truth = self.truth.wrapping_add(mix64(id.raw()));
        self.recount(now);
    }

    /// Removes nodes that have ended.
    pub(super) fn leave(&mut self, nodes: &[u32], ids: &[NodeId], now: u64) {
        for node in nodes {
            self.sums[*node as usize] = None;
            self.truth = self.truth.wrapping_sub(mix64(ids[*node as usize].raw()));
        }
        self.recount(now);
    }

    fn recount(&mut self, now: u64) {
        self.wrong = self.sums.iter().flatten().filter(|sum| **sum != self.truth).count();
        (self.changed_at, self.right_at) = (now, now);
    }

    /// Returns how long all nodes took to learn of the last change, if they have.
    pub(super) fn settled(&self) -> Option<Duration> {
        (self.wrong == 0).then(|| Duration::from_nanos(self.right_at - self.changed_at))
    }
}
