//! Sets of sequence numbers that are nearly a prefix: what a node has of one stream.

use super::{Have, Origin};
use alloc::vec::Vec;

/// Maximum number of ranges that a set keeps beyond its prefix.
const RANGES_MAX: usize = 1024;

/// All numbers below `up_to`, and the ranges in `beyond`. These are sorted and include their ends,
/// with a gap before each of them. All numbers are below `u64::MAX`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct SequenceSet {
    up_to: u64,
    beyond: Vec<(u64, u64)>,
}

impl SequenceSet {
    /// The set of all numbers below this one.
    pub(super) fn below(up_to: u64) -> Self {
        Self { up_to, beyond: Vec::new() }
    }

    /// The set that a peer has described, unless the description is malformed.
    pub(super) fn from_have(have: Have) -> Option<Self> {
        let Have { up_to, beyond, .. } = have;

        let mut end = up_to;
        for &(first, last) in &beyond {
            if first <= end || last < first || last == u64::MAX {
                return None;
            }
            end = last + 1;
        }

        let is_valid = end > 0 && up_to < u64::MAX && beyond.len() <= RANGES_MAX;
        is_valid.then_some(Self { up_to, beyond })
    }

    pub(super) fn to_have(&self, origin: Origin) -> Have {
        Have { origin, up_to: self.up_to, beyond: self.beyond.clone() }
    }

    pub(super) fn up_to(&self) -> u64 {
        self.up_to
    }

    pub(super) fn beyond(&self) -> &[(u64, u64)] {
        &self.beyond
    }

    /// One more than the largest number in the set.
    pub(super) fn end(&self) -> u64 {
        self.beyond.last().map_or(self.up_to, |(_, last)| last + 1)
    }

    pub(super) fn contains(&self, n: u64) -> bool {
        n < self.up_to || (!self.beyond.is_empty() && self.span(n).0)
    }

    /// Whether `n` is in the set, and the last number with the same answer.
    pub(super) fn span(&self, n: u64) -> (bool, u64) {
        if n < self.up_to {
            return (true, self.up_to - 1);
        }

        let next = self.beyond.partition_point(|(_, last)| *last < n);
        match self.beyond.get(next) {
            Some((first, last)) if *first <= n => (true, *last),
            Some((first, _)) => (false, first - 1),
            None => (false, u64::MAX),
        }
    }

    /// Whether [`Self::insert`] would accept this number.
    pub(super) fn has_room_for(&self, n: u64) -> bool {
        self.beyond.len() < RANGES_MAX
            || n <= self.up_to
            || self.span(n).0
            || self.span(n - 1).0
            || self.span(n + 1).0
    }

    /// Adds `first..=last`. Returns false and adds nothing if the set would have too many ranges.
    pub(super) fn insert(&mut self, first: u64, last: u64) -> bool {
        debug_assert!(first <= last && last < u64::MAX, "an impossible range");
        if last < self.up_to {
            return true;
        }

        if first <= self.up_to {
            self.up_to = last + 1;
            let absorbed = self.beyond.partition_point(|(first, _)| *first <= self.up_to);
            if let Some((_, last)) = self.beyond.drain(..absorbed).next_back() {
                self.up_to = self.up_to.max(last + 1);
            }
            return true;
        }

        // All ranges in `from..to` overlap or touch the new one, and merge with it.
        let from = self.beyond.partition_point(|range| range.1 + 1 < first);
        let to = self.beyond.partition_point(|range| range.0 <= last + 1);

        if from == to {
            if self.beyond.len() >= RANGES_MAX {
                return false;
            }
            self.beyond.insert(from, (first, last));
            return true;
        }

        let merged = (first.min(self.beyond[from].0), last.max(self.beyond[to - 1].1));
        self.beyond[from] = merged;
        self.beyond.drain(from + 1..to);
        true
    }

    /// Adds `first..=last`. If the set would have too many ranges, it also gets the numbers before its first range.
    pub(super) fn cover(&mut self, first: u64, last: u64) {
        while !self.insert(first, last) {
            self.insert(self.up_to, self.beyond[0].1);
        }
    }

    /// Adds all numbers of `other`, or becomes `other` if the union would have too many ranges.
    pub(super) fn merge(&mut self, other: &Self) {
        let fits = other.ranges().all(|(first, last)| self.insert(first, last));
        if !fits {
            self.clone_from(other);
        }
    }

    /// The ranges of `other` that are missing from this set.
    pub(super) fn missing(&self, other: &Self) -> Vec<(u64, u64)> {
        let mut missing = Vec::new();
        if self.beyond.is_empty() && other.end() <= self.up_to {
            return missing;
        }

        for (first, last) in other.ranges() {
            let mut n = first;
            loop {
                let (has, end) = self.span(n);
                if !has {
                    missing.push((n, end.min(last)));
                }
                if end >= last {
                    break;
                }
                n = end + 1;
            }
        }

        missing
    }

    pub(super) fn ranges(&self) -> impl Iterator<Item = (u64, u64)> {
        let prefix = self.up_to.checked_sub(1).map(|last| (0, last));
        prefix.into_iter().chain(self.beyond.iter().copied())
    }
}

/// How many numbers `first..=last` has.
pub(super) fn length(first: u64, last: u64) -> u64 {
    last - first + 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::{NodeId, mix64};
    use crate::testing::instance_id;
    use alloc::{collections::BTreeSet, vec};

    fn have(up_to: u64, beyond: Vec<(u64, u64)>) -> Have {
        let origin = Origin { node: NodeId::from_raw(1), life: instance_id(1) };
        Have { origin, up_to, beyond }
    }

    #[test]
    fn behaves_like_a_btree_set() {
        for seed in 0..200 {
            let mut one = SequenceSet::default();
            let mut one_set = BTreeSet::new();
            let mut other = SequenceSet::default();
            let mut other_set = BTreeSet::new();

            for step in 0..40 {
                let random = mix64(seed * 1000 + step);
                let first = random % 60;
                let length = random >> 32 & 3;
                let (sequences, set) = if step % 4 == 0 {
                    (&mut other, &mut other_set)
                } else {
                    (&mut one, &mut one_set)
                };

                assert!(sequences.insert(first, first + length));
                set.extend(first..=first + length);

                let described = sequences.to_have(have(0, vec![]).origin);
                assert_eq!(SequenceSet::from_have(described).as_ref(), Some(&*sequences));
                for n in 0..70 {
                    assert_eq!(sequences.contains(n), set.contains(&n));
                    let (has, end) = sequences.span(n);
                    assert!((n..=end.min(99)).all(|n| set.contains(&n) == has));
                    assert!(end == u64::MAX || set.contains(&(end + 1)) != has);
                }
            }

            let missing = one.missing(&other).into_iter().flat_map(|(first, last)| first..=last);
            assert_eq!(missing.collect::<BTreeSet<u64>>(), &other_set - &one_set);

            one.merge(&other);
            assert_eq!(one.missing(&other), vec![]);
        }
    }

    #[test]
    fn number_of_ranges_is_bounded() {
        let mut set = SequenceSet::default();
        for n in 0..RANGES_MAX as u64 {
            assert!(set.insert(2 * n + 1, 2 * n + 1));
        }

        let end = set.end();
        assert!(!set.has_room_for(end + 1) && !set.insert(end + 1, end + 1));
        assert!(set.has_room_for(end) && set.insert(end, end));
        assert!(set.has_room_for(0) && set.insert(0, 0));
        assert_eq!(set.up_to(), 2);
        assert!(set.insert(end + 2, end + 2));
    }

    #[test]
    fn malformed_descriptions_are_rejected() {
        let good = [have(1, vec![]), have(0, vec![(1, 1)]), have(3, vec![(4, 5), (7, 7)])];
        assert!(good.into_iter().all(|have| SequenceSet::from_have(have).is_some()));

        let bad = [
            have(0, vec![]),
            have(3, vec![(3, 4)]),
            have(3, vec![(2, 4)]),
            have(3, vec![(6, 5)]),
            have(3, vec![(5, 7), (7, 9)]),
            have(3, vec![(5, 7), (8, 9)]),
            have(3, vec![(5, u64::MAX)]),
            have(u64::MAX, vec![]),
            have(0, (0..1025).map(|n| (2 * n + 1, 2 * n + 1)).collect()),
        ];
        assert!(bad.into_iter().all(|have| SequenceSet::from_have(have).is_none()));
    }
}
