//! Random values for property tests of the wire format and the stored files. Their numbers suit
//! protobuf, and tests can add generators for their own types.

use rand_core::{Rng as _, SeedableRng as _};
use roundelay_core::Rng;
use std::{array, ops::RangeInclusive};

/// Runs `test` for this number of cases. See [`roundelay_fuzz::check`].
pub(crate) fn check(cases: u64, test: impl Fn(&mut Random)) {
    roundelay_fuzz::check(cases, |case| {
        let seed = case.below(usize::MAX) as u64;
        test(&mut Random::new(seed));
    });
}

pub(crate) struct Random {
    rng: Rng,
    /// Large numbers fill the header of the fast path, but its decoder only accepts smaller ones.
    has_large_numbers: bool,
}

impl Random {
    pub(crate) fn new(seed: u64) -> Self {
        Self { rng: Rng::seed_from_u64(seed), has_large_numbers: seed.is_multiple_of(4) }
    }

    pub(crate) fn below(&mut self, end: usize) -> usize {
        self.rng.next_u64() as usize % end
    }

    pub(crate) fn flag(&mut self) -> bool {
        self.below(2) == 0
    }

    pub(crate) fn flags<const N: usize>(&mut self) -> [bool; N] {
        array::from_fn(|_| self.flag())
    }

    pub(crate) fn byte(&mut self) -> u8 {
        self.below(256) as u8
    }

    /// Returns a number of any length. Zero is frequent, because protobuf omits it.
    pub(crate) fn number(&mut self) -> u64 {
        let shift = if self.has_large_numbers { 0 } else { self.below(80) };
        self.rng.next_u64().unbounded_shr(shift as u32)
    }

    pub(crate) fn numbers<const N: usize>(&mut self) -> [u64; N] {
        array::from_fn(|_| self.number())
    }

    pub(crate) fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    pub(crate) fn maybe<T>(&mut self, value: impl FnOnce(&mut Self) -> T) -> Option<T> {
        self.flag().then(|| value(self))
    }

    pub(crate) fn list<T>(
        &mut self,
        length: RangeInclusive<usize>,
        mut item: impl FnMut(&mut Self) -> T,
    ) -> Vec<T> {
        let length = length.start() + self.below(length.end() - length.start() + 1);
        (0..length).map(|_| item(self)).collect()
    }

    pub(crate) fn text(&mut self, length_max: usize, alphabet: &str) -> String {
        let alphabet: Vec<char> = alphabet.chars().collect();
        self.list(1..=length_max, |random| random.pick(&alphabet)).into_iter().collect()
    }

    /// Replaces, changes or inserts a few bytes, or cuts off the end.
    pub(crate) fn corrupt(&mut self, bytes: &[u8]) -> Vec<u8> {
        let mut bytes = bytes.to_vec();
        for _ in 0..=self.below(5) {
            if bytes.is_empty() {
                break;
            }

            let at = self.below(bytes.len());
            match self.below(4) {
                0 => bytes[at] = self.byte(),
                1 => bytes[at] ^= 1 << self.below(8),
                2 => bytes.truncate(at),
                _ => bytes.insert(at, self.byte()),
            }
        }

        bytes
    }
}
