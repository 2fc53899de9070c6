//! Checks whether every node knows the current members.

use core::time::Duration;
use roundelay_core::id::{NodeId, mix64};

/// For each node, a sum over the ids that it considers alive, including its own.
pub(super) struct Tables {
    known: Vec<u64>,
    is_there: Vec<bool>,
    /// The sum over the ids of the nodes that are alive.
    there: u64,
    /// The number of nodes whose sum differs.
    wrong: usize,
    /// The time of the last change of members, and the time when all nodes knew the members again.
    changed: u64,
    right: u64,
}

impl Tables {
    /// Creates the sums for nodes that all know each other.
    pub(super) fn new(ids: &[NodeId], is_there: impl Fn(u32) -> bool) -> Self {
        let is_there: Vec<bool> = (0..).zip(ids).map(|(node, _)| is_there(node)).collect();
        let there = ids.iter().zip(&is_there).filter(|(_, is_there)| **is_there);
        let there = there.fold(0_u64, |sum, (id, _)| sum.wrapping_add(mix64(id.raw())));
        let known = is_there.iter().map(|is_there| if *is_there { there } else { 0 }).collect();
        Self { known, is_there, there, wrong: 0, changed: 0, right: 0 }
    }

    /// Notes that a node considers another one alive, or no longer does.
    pub(super) fn note(&mut self, node: u32, peer: NodeId, is_alive: bool, now: u64) {
        let node = node as usize;
        let (before, peer) = (self.known[node], mix64(peer.raw()));
        let after = if is_alive { before.wrapping_add(peer) } else { before.wrapping_sub(peer) };
        self.known[node] = after;
        if self.is_there[node] && (before == self.there) != (after == self.there) {
            if after == self.there {
                self.wrong -= 1;
                self.right = now;
            } else {
                self.wrong += 1;
            }
        }
    }

    /// Adds a node that has started and knows only itself.
    pub(super) fn join(&mut self, id: NodeId, node: u32, now: u64) {
        self.is_there[node as usize] = true;
        self.known[node as usize] = mix64(id.raw());
        self.there = self.there.wrapping_add(mix64(id.raw()));
        self.change(now);
    }

    /// Removes nodes that have ended.
    pub(super) fn leave(&mut self, nodes: &[u32], ids: &[NodeId], now: u64) {
        for node in nodes {
            self.is_there[*node as usize] = false;
            self.there = self.there.wrapping_sub(mix64(ids[*node as usize].raw()));
        }
        self.change(now);
    }

    fn change(&mut self, now: u64) {
        let there = self.known.iter().zip(&self.is_there).filter(|(_, is_there)| **is_there);
        self.wrong = there.filter(|(known, _)| **known != self.there).count();
        (self.changed, self.right) = (now, now);
    }

    /// Whether every node knows the current members.
    pub(super) fn are_right(&self) -> bool {
        self.wrong == 0
    }

    /// Returns how long that took after the last change.
    pub(super) fn settled(&self) -> Option<Duration> {
        (self.wrong == 0).then(|| Duration::from_nanos(self.right - self.changed))
    }
}
