//! The sequence numbers of rumors.

use roundelay_core::gossip::{Message, PIECE_BYTES_MIN, Range};
use std::collections::BTreeMap;

/// Returns the largest count of numbers that a rumor of this size takes: one for each chunk.
pub(super) fn chunks_max(bytes: usize) -> u64 {
    bytes.div_ceil(PIECE_BYTES_MIN).max(1) as u64
}

/// Returns the rumors that a message carries.
pub(super) fn rumors_in(message: &Message) -> Option<Range> {
    let (origin, first, count) = match message {
        Message::Rumor(rumor) | Message::Delegated { rumor, .. } => {
            (rumor.origin, rumor.sequence, rumor.count())
        }
        Message::Rumors { origin, first, said } => (*origin, *first, said.len() as u64),
        _ => return None,
    };
    Some(Range { origin, first, last: first + count - 1 })
}

/// A set of numbers, stored as separate ranges: the first number of each, with the last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Numbers {
    ranges: BTreeMap<u64, u64>,
}

impl Numbers {
    /// Adds all numbers from `first` to `last`.
    pub(super) fn insert(&mut self, mut first: u64, mut last: u64) {
        while let Some((start, end)) = self.last_before(last.saturating_add(1)) {
            if end.saturating_add(1) < first {
                break;
            }
            self.ranges.remove(&start);
            (first, last) = (first.min(start), last.max(end));
        }
        self.ranges.insert(first, last);
    }

    /// Whether the set contains all numbers from `first` to `last`.
    pub(super) fn contains(&self, first: u64, last: u64) -> bool {
        self.last_before(first).is_some_and(|(_, end)| last <= end)
    }

    /// Returns the last range that begins at or before `n`.
    fn last_before(&self, n: u64) -> Option<(u64, u64)> {
        self.ranges.range(..=n).next_back().map(|(start, end)| (*start, *end))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Dice;
    use std::collections::BTreeSet;

    #[test]
    fn ranges_behave_like_a_set() {
        for seed in 0..100 {
            let mut dice = Dice::new(seed);
            let (mut numbers, mut set) = (Numbers::default(), BTreeSet::new());
            for _ in 0..30 {
                let first = dice.below(60);
                let last = first + dice.below(4);
                numbers.insert(first, last);
                set.extend(first..=last);
                for n in 0..70 {
                    assert_eq!(numbers.contains(n, n), set.contains(&n));
                    assert_eq!(numbers.contains(n, n + 3), (n..=n + 3).all(|n| set.contains(&n)));
                }
                let touching = numbers.ranges.iter().zip(numbers.ranges.keys().skip(1));
                assert!({ touching }.all(|((_, last), next)| last + 1 < *next));
            }
        }
    }
}
