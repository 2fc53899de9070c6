//! Random input for fuzz tests. The cases are the same in every run; `make fuzz` runs more of them,
//! with new seeds.

use std::{
    env,
    hash::{DefaultHasher, Hash as _, Hasher as _},
    panic::{AssertUnwindSafe, catch_unwind},
};

/// Runs `test` with this number of seeds, or `FUZZ_ROUNDS` times as many, from `FUZZ_SEED` on.
pub fn check(cases: u64, test: impl Fn(&mut Random)) {
    let number = |name, default| {
        env::var(name).map_or(default, |text| text.parse().expect("the variable is a number"))
    };
    let first = number("FUZZ_SEED", 0);

    for seed in first..first + cases * number("FUZZ_ROUNDS", 1) {
        let mut hasher = DefaultHasher::new();
        seed.hash(&mut hasher);
        let outcome = catch_unwind(AssertUnwindSafe(|| test(&mut Random(hasher))));
        assert!(outcome.is_ok(), "to begin with this case: FUZZ_SEED={seed}");
    }
}

/// The source of the random values of one case.
#[derive(Debug)]
pub struct Random(DefaultHasher);

impl Random {
    /// Returns a number below `end`.
    pub fn below(&mut self, end: usize) -> usize {
        self.next() as usize % end
    }

    /// Returns a number of any length, often the smallest or the largest one.
    pub fn number(&mut self) -> u64 {
        let any = self.next() >> self.below(64);
        self.pick(&[0, u64::MAX, any, any, any, any])
    }

    /// Returns one of the choices.
    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    /// Joins up to `count_max` of these pieces.
    pub fn text(&mut self, count_max: usize, pieces: &[&str]) -> String {
        (0..self.below(count_max + 1)).map(|_| self.pick(pieces)).collect()
    }

    /// Replaces, inserts or removes a few bytes, or cuts off the end.
    pub fn corrupt(&mut self, bytes: &[u8]) -> Vec<u8> {
        let mut bytes = bytes.to_vec();
        for _ in 0..=self.below(3) {
            let at = self.below(bytes.len() + 1);
            match (self.below(6), bytes.get_mut(at)) {
                (0, Some(byte)) => *byte = self.next() as u8,
                (1 | 2, Some(byte)) => *byte ^= 1 << self.below(8),
                (3, Some(_)) => drop(bytes.remove(at)),
                (4, _) => bytes.truncate(at),
                _ => bytes.insert(at, self.next() as u8),
            }
        }

        bytes
    }

    fn next(&mut self) -> u64 {
        self.0.write_u8(0);
        self.0.finish()
    }
}
