//! Seeded randomness for everything in a run that is left to chance.

use core::time::Duration;
use rand_core::SeedableRng;
use roundelay_core::{id::mix64, protocol::Rng};

/// A stream of random numbers that depends only on its seed.
///
/// The generator is `SplitMix64` (Steele, Lea, Flood 2014). Each random aspect of a run has its own
/// stream. So removing one fault does not change the others, which makes it possible to reduce a
/// failing run.
#[derive(Clone, Debug)]
pub struct Dice(u64);

/// The distance between two states: the golden ratio as an odd number.
const GAMMA: u64 = 0x9e37_79b9_7f4a_7c15;

impl Dice {
    /// Creates the stream of this seed.
    pub fn new(seed: u64) -> Self {
        // Without mixing, neighbouring seeds would give the same stream, shifted.
        Self(mix64(seed ^ GAMMA))
    }

    /// Creates an independent stream, so that one part of a run does not influence the others.
    #[must_use]
    pub fn split(&mut self) -> Self {
        Self::new(self.number())
    }

    /// Returns the substream with this name, without advancing this stream.
    #[must_use]
    pub fn named(&self, name: u64) -> Self {
        Self::new(self.0 ^ mix64(name ^ GAMMA))
    }

    /// Creates a source of randomness for one node.
    pub fn rng(&mut self) -> Rng {
        Rng::seed_from_u64(self.number())
    }

    /// Returns any number.
    pub fn number(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(GAMMA);
        mix64(self.0)
    }

    /// Returns a number below `bound`, which must be positive.
    pub fn below(&mut self, bound: u64) -> u64 {
        assert!(bound > 0, "there is no number below zero");
        ((u128::from(self.number()) * u128::from(bound)) >> 64) as u64
    }

    /// Returns a number from `low` to `high`, inclusive.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        assert!(low <= high, "an empty range");
        low + self.below(high - low + 1)
    }

    /// Returns a duration from `low` to `high`, inclusive.
    pub fn span(&mut self, low: Duration, high: Duration) -> Duration {
        Duration::from_nanos(self.between(nanos(low), nanos(high)))
    }

    /// Returns a duration from zero to `high`, inclusive.
    pub fn up_to(&mut self, high: Duration) -> Duration {
        self.span(Duration::ZERO, high)
    }

    /// Returns true with a probability of `per_mille` / 1000.
    pub fn chance(&mut self, per_mille: u32) -> bool {
        self.below(1000) < u64::from(per_mille)
    }

    /// Returns an index below `len`, which must be positive.
    pub fn index(&mut self, len: usize) -> usize {
        self.below(len as u64) as usize
    }

    /// Returns one of `choices`, which must not be empty.
    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.index(choices.len())]
    }

    /// Returns the items in a random order (Fisher and Yates).
    pub fn shuffled<T>(&mut self, items: impl IntoIterator<Item = T>) -> Vec<T> {
        let mut items: Vec<T> = items.into_iter().collect();
        for last in (1..items.len()).rev() {
            items.swap(last, self.index(last + 1));
        }
        items
    }
}

pub(crate) const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// Returns a duration in nanoseconds. Simulated durations are far below the 584 years that fit.
pub(crate) fn nanos(span: Duration) -> u64 {
    u64::try_from(span.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn same_seed_gives_same_numbers() {
        let draw = |seed| {
            let mut dice = Dice::new(seed);
            (0..20).map(|_| dice.between(3, 9)).collect::<Vec<_>>()
        };
        assert_eq!(draw(7), draw(7));
        assert_ne!(draw(7), draw(8));
        assert!(draw(7).iter().all(|n| (3..=9).contains(n)));
    }

    #[test]
    fn named_streams_are_independent() {
        let mut dice = Dice::new(7);
        let mut named = [dice.named(1), dice.named(2), dice.named(1), dice.split(), dice];
        let [a, b, again, split, rest] = named.each_mut().map(Dice::number);
        assert_eq!(a, again);
        assert!(a != b && a != split && a != rest && split != rest);
    }

    #[test]
    fn shuffle_keeps_all_items() {
        let mut items = Dice::new(1).shuffled(0..50);
        assert_ne!(items, (0..50).collect::<Vec<_>>());
        items.sort_unstable();
        assert_eq!(items, (0..50).collect::<Vec<_>>());
    }
}
