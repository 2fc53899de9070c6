//! A tree of hashes. It lets two nodes find their differences without exchanging all their data.
//!
//! Each record or stream belongs to a node id. The ids are divided into equal parts, and each part
//! once more (a Merkle tree, as in Dynamo, `DeCandia` et al. 2007, section 4.7). The hash of a part
//! is the sum of the hashes of its content, so a change is one subtraction and addition per level.

use crate::id::NodeId;
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::ops::RangeInclusive;

/// The number of id bits that distinguish the parts of one part.
const BITS: u32 = 7;
/// How often the ids are divided.
const LEVELS: u32 = 2;
/// The part that contains all ids.
const ROOT: u32 = 1;
/// With at most this many smaller parts to compare, a node sends their content immediately.
const FEW: usize = 64;
/// Maximum number of parts in one message: all of the smallest ones.
const PARTS_MAX: usize = 1 << (LEVELS * BITS);

/// The hash of each part that is not empty. The number of a part consists of the number of the part
/// around it, followed by its own [`BITS`].
///
/// A sorted list is quick to copy, and has at most 16,513 entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct HashTree(Vec<(u32, u64)>);

impl HashTree {
    /// Replaces the hash of something that belongs to this id. 0 stands for nothing.
    pub(super) fn change(&mut self, id: NodeId, before: u64, after: u64) {
        for level in 0..=LEVELS {
            let bits = level * BITS;
            let part = ROOT << bits | id.raw().checked_shr(64 - bits).unwrap_or(0) as u32;

            let index = self.find(part).unwrap_or_else(|index| {
                self.0.insert(index, (part, 0));
                index
            });

            let (_, sum) = &mut self.0[index];
            *sum = sum.wrapping_sub(before).wrapping_add(after);
            if *sum == 0 {
                self.0.remove(index);
            }
        }
    }

    /// The hash of everything.
    pub(super) fn total(&self) -> u64 {
        self.hash(ROOT)
    }

    fn hash(&self, part: u32) -> u64 {
        self.find(part).map_or(0, |index| self.0[index].1)
    }

    /// The index of a part, or else the one that it would get.
    fn find(&self, part: u32) -> Result<usize, usize> {
        self.0.binary_search_by_key(&part, |(part, _)| *part)
    }

    /// The hashes of the largest parts.
    pub(super) fn parts(&self) -> Vec<(u32, u64)> {
        self.divide(&[ROOT])
    }

    /// The hashes of the non-empty children of these parts. For an empty part, the first child is
    /// listed, so that the peer sees which part was divided.
    fn divide(&self, parts: &[u32]) -> Vec<(u32, u64)> {
        let mut divided = Vec::new();
        for part in parts {
            let before = divided.len();
            let (Ok(first) | Err(first)) = self.find(part << BITS);
            divided.extend(self.0[first..].iter().take_while(|(child, _)| child >> BITS == *part));

            if divided.len() == before {
                divided.push((part << BITS, 0));
            }
        }
        divided
    }

    /// The smaller parts to compare next, after a peer has listed `listed` parts. None if the
    /// differing parts are small, or if most of them are empty at the peer, which needs everything.
    pub(super) fn refine(&self, differing: &[u32], listed: usize) -> Option<Vec<(u32, u64)>> {
        let is_divisible = |part: &u32| part.ilog2() < LEVELS * BITS;
        if differing.len() > 2 * listed || !differing.iter().all(is_divisible) {
            return None;
        }

        let smaller = self.divide(differing);
        let non_empty = smaller.iter().filter(|(_, sum)| *sum != 0).count();
        (non_empty > FEW).then_some(smaller)
    }

    pub(super) fn hashes(&self, parts: &[u32]) -> Vec<(u32, u64)> {
        parts.iter().map(|part| (*part, self.hash(*part))).collect()
    }

    /// The parts whose hashes differ from those of a peer. With `is_complete`, the peer has listed
    /// all parts of some larger ones that are not empty. Returns None if the list is malformed.
    pub(super) fn differing(&self, theirs: &[(u32, u64)], is_complete: bool) -> Option<Vec<u32>> {
        let is_part = |part: u32| (1..=LEVELS).any(|level| part >> (level * BITS) == ROOT);
        let has_valid_size = (1..=PARTS_MAX).contains(&theirs.len());
        if !has_valid_size || !theirs.iter().all(|(part, _)| is_part(*part)) {
            return None;
        }

        let theirs: BTreeMap<u32, u64> = theirs.iter().copied().collect();
        let listed = theirs.iter().filter(|(part, sum)| self.hash(**part) != **sum);
        let mut differing: BTreeSet<u32> = listed.map(|(part, _)| *part).collect();

        if is_complete {
            let larger: BTreeSet<u32> = theirs.keys().map(|part| part >> BITS).collect();
            let larger: Vec<u32> = larger.into_iter().collect();
            let own = self.divide(&larger).into_iter().filter(|(_, sum)| *sum != 0);
            differing.extend(own.map(|(part, _)| part).filter(|part| !theirs.contains_key(part)));
        }

        Some(differing.into_iter().collect())
    }
}

/// The ids that belong to a part other than [`ROOT`].
pub(super) fn ids(part: u32) -> RangeInclusive<NodeId> {
    let bits = part.ilog2();
    // The shift drops the leading bit, which is the number of the root.
    let first = u64::from(part) << (64 - bits);
    NodeId::from_raw(first)..=NodeId::from_raw(first | u64::MAX >> bits)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::id;
    use alloc::vec;

    fn tree(count: usize) -> HashTree {
        let mut tree = HashTree::default();
        (0..count).for_each(|n| tree.change(id(n), 0, 7 + n as u64));
        tree
    }

    /// Lets two nodes compare. Returns which ids are in the parts that they exchange in the end,
    /// and the size of the hashes that they have sent.
    fn compare(one: &HashTree, other: &HashTree, ids_of: usize) -> (Vec<usize>, usize) {
        let mut sender = one;
        let mut receiver = other;
        let mut sent = sender.parts();
        let mut bytes = 0;

        loop {
            bytes += 12 * sent.len();
            let differing = receiver.differing(&sent, true).unwrap();
            let Some(smaller) = receiver.refine(&differing, sent.len()) else {
                let is_in = |n: &usize| differing.iter().any(|part| ids(*part).contains(&id(*n)));
                let answer = receiver.hashes(&differing);
                assert_eq!(sender.differing(&answer, false), Some(differing.clone()));
                return ((0..ids_of).filter(is_in).collect(), bytes);
            };

            sent = smaller;
            core::mem::swap(&mut sender, &mut receiver);
        }
    }

    #[test]
    fn difference_is_found_with_few_bytes() {
        let count = 100_000;
        let all = tree(count);

        for n in [0, 5, 99_999] {
            let mut other = all.clone();
            other.change(id(n), 7 + n as u64, 0);
            assert_ne!(all.total(), other.total());

            for (one, two) in [(&all, &other), (&other, &all)] {
                let (found, bytes) = compare(one, two, count);
                assert!(found.contains(&n) && found.len() < 30, "{} found", found.len());
                assert!(bytes < 4000, "{bytes} bytes");
            }

            other.change(id(n), 0, 7 + n as u64);
            assert_eq!(all, other);
        }
    }

    #[test]
    fn empty_tree_differs_everywhere() {
        let all = tree(50);
        let nothing = HashTree::default();

        assert_eq!(compare(&all, &nothing, 50).0.len(), 50);
        assert_eq!(compare(&nothing, &all, 50).0.len(), 50);
        assert_eq!(nothing.differing(&nothing.parts(), true), Some(vec![]));
    }

    #[test]
    fn impossible_parts_are_rejected() {
        for part in [0, 1, 127, 256, 1 << 13, 1 << 15, u32::MAX] {
            assert_eq!(tree(9).differing(&[(part, 1)], true), None, "{part}");
        }

        assert_eq!(tree(9).differing(&[], true), None);
        assert_eq!(tree(9).differing(&vec![(128, 1); PARTS_MAX + 1], false), None);
    }
}
