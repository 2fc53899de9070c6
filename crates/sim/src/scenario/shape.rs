//! Draws the protocols of a scenario, the size of its group, and its ring.

use super::{Protocols, Selection};
use crate::dice::Dice;
use roundelay_core::{bootstrap::Trigger, tokenring::Mode, view::MEMBERS_MAX};

/// The name of the random stream for gossip networks that nodes join.
pub(super) const JOINED: u64 = 0x6a6f_696e_2061_6c6c;
/// The size of the smallest group that two members may leave.
const TAKEOVER_MIN: usize = 5;

/// The protocols and the size of a group.
pub(super) struct GroupShape {
    pub(super) group: bool,
    pub(super) protocols: Protocols,
    pub(super) size: usize,
    /// The successor of each node; by default the next one in the list.
    pub(super) next: Option<Vec<usize>>,
    pub(super) mode: Mode,
    pub(super) trigger: Trigger,
    pub(super) crashes_max: usize,
    /// In some runs, as many members as possible leave shortly after each other: these nodes.
    pub(super) takeover: Option<Vec<usize>>,
    /// Whether the nodes join a gossip network.
    pub(super) joined: bool,
}

impl GroupShape {
    pub(super) fn draw(dice: &mut Dice, Selection { protocols, nodes }: Selection) -> Self {
        assert!(protocols.lock || protocols.order || protocols.gossip, "a run needs a protocol");
        assert!(nodes.is_none_or(|nodes| (1..=MEMBERS_MAX).contains(&nodes)), "invalid group size");
        let group = (protocols.lock || protocols.order) && (!protocols.gossip || dice.chance(800));
        let many = nodes.is_none_or(|nodes| nodes >= TAKEOVER_MIN);
        let takeover = group && protocols.lock && many && dice.chance(150);
        let size_min = if takeover { TAKEOVER_MIN } else { 2 - usize::from(group) };
        let size = dice.between(size_min as u64, 7) as usize;
        let size = nodes.unwrap_or(size);
        // A majority stays.
        let takeover = takeover.then(|| dice.shuffled(0..size)[..(size - 1) / 2].to_vec());
        let mut lock = group && (takeover.is_some() || dice.chance(750));
        let order = group && protocols.order && (!lock || dice.chance(700) || !protocols.lock);
        lock = group && protocols.lock && (lock || !order);
        let gossip = protocols.gossip && (!group || dice.chance(500));
        let crashes = if dice.chance(400) { size } else { 0 };
        Self {
            group,
            protocols: Protocols { lock, order, gossip },
            size,
            next: draw_next(dice, size),
            mode: if takeover.is_none() && dice.chance(350) { Mode::Circulate } else { Mode::Rest },
            trigger: if dice.chance(300) { Trigger::FirstOfList } else { Trigger::Command },
            crashes_max: if group { crashes } else { size },
            takeover,
            joined: false,
        }
    }

    /// Draws whether nodes join a network, if the run has only gossip. Some of these networks are
    /// larger: in small ones, every node has a link to every other, and delegates nothing.
    pub(super) fn draw_joined(&mut self, seed: u64, nodes: Option<usize>) {
        let mut dice = Dice::new(seed ^ JOINED);
        self.joined = dice.chance(500);
        if self.joined {
            let drawn = dice.pick(&[2, 4, 7, 12, 16, 24]);
            // The largest networks took half of the time, and found no additional failures.
            let is_reduced = drawn == 24 && !dice.chance(250);
            self.size = nodes.unwrap_or(if is_reduced { 5 } else { drawn });
            (self.crashes_max, self.next) = (self.size, None);
        }
    }

    pub(super) fn ring(&self) -> Option<Vec<u16>> {
        let in_order = || (1..=self.size).map(|next| next % self.size).collect();
        closed_ring(&self.next.clone().unwrap_or_else(in_order))
    }
}

/// Draws a random ring, the ring of the list, or rarely pointers that do not form a ring.
fn draw_next(dice: &mut Dice, size: usize) -> Option<Vec<usize>> {
    if dice.chance(500) {
        return None;
    }
    if dice.chance(60) {
        return Some((0..size).map(|_| dice.index(size)).collect());
    }
    let order = dice.shuffled(0..size);
    let mut next = vec![0; size];
    for (at, node) in order.iter().enumerate() {
        next[*node] = order[(at + 1) % size];
    }
    Some(next)
}

/// Returns the ring that next pointers form, as positions in the list, beginning with the first
/// node. Returns `None` if the pointers do not connect all nodes.
pub(crate) fn closed_ring(next: &[usize]) -> Option<Vec<u16>> {
    let mut ring = vec![0];
    let mut at = next[0];
    while at != 0 && ring.len() < next.len() {
        ring.push(at as u16);
        at = next[at];
    }
    (at == 0 && ring.len() == next.len()).then_some(ring)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ring_must_include_all_nodes() {
        assert_eq!(closed_ring(&[0]), Some(vec![0]));
        assert_eq!(closed_ring(&[2, 0, 1]), Some(vec![0, 2, 1]));
        assert_eq!(closed_ring(&[1, 0, 0]), None);
        assert_eq!(closed_ring(&[1, 2, 1]), None);
        assert_eq!(closed_ring(&[1, 1]), None);
    }
}
