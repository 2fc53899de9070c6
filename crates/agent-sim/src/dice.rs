//! Random choices that follow a seed.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng as _, SeedableRng as _};
use std::time::Duration;

#[derive(Debug)]
pub(crate) struct Dice(ChaCha8Rng);

impl Dice {
    pub(crate) fn new(seed: u64) -> Self {
        Self(ChaCha8Rng::seed_from_u64(seed))
    }

    /// Returns dice whose use does not change what these draw.
    pub(crate) fn fork(&mut self) -> Self {
        Self::new(self.number())
    }

    pub(crate) fn number(&mut self) -> u64 {
        self.0.next_u64()
    }

    pub(crate) fn below(&mut self, limit: usize) -> usize {
        (self.number() % limit as u64) as usize
    }

    pub(crate) fn one_in(&mut self, cases: usize) -> bool {
        self.below(cases) == 0
    }

    pub(crate) fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    /// Draws `count` different choices.
    pub(crate) fn sample<T>(&mut self, mut choices: Vec<T>, count: usize) -> Vec<T> {
        (0..count).map(|_| choices.swap_remove(self.below(choices.len()))).collect()
    }

    pub(crate) fn up_to(&mut self, longest: Duration) -> Duration {
        Duration::from_millis(self.number() % (longest.as_millis() as u64 + 1))
    }

    /// Draws one of these limits in milliseconds, and then a time up to it. So each order of magnitude is common.
    pub(crate) fn time(&mut self, limits_ms: &[u64]) -> Duration {
        let longest = Duration::from_millis(self.pick(limits_ms));
        self.up_to(longest)
    }
}
