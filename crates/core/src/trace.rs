//! The hash of a run. Equal runs have equal hashes on every machine and in every build.

use core::hash::Hasher;

/// An odd number without a pattern: the first bits of pi.
const PI: u64 = 0x243f_6a88_85a3_08d3;

/// A 64-bit hash. The hashes of the standard library may change between versions.
///
/// It takes one multiplication per word, because simulated runs hash every input and effect.
#[derive(Clone, Debug, Default)]
pub struct TraceHasher(u64);

#[cfg(feature = "recording")]
impl TraceHasher {
    /// Continues a trace whose hash so far is `hash`.
    pub(crate) fn resume(hash: u64) -> Self {
        Self(hash)
    }
}

impl Hasher for TraceHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        let (words, rest) = bytes.as_chunks::<8>();
        for word in words {
            self.write_u64(u64::from_le_bytes(*word));
        }

        if !rest.is_empty() {
            let mut word = [0; 8];
            word[..rest.len()].copy_from_slice(rest);
            // The last byte contains the length, so that no two remainders are equal.
            word[7] = rest.len() as u8;
            self.write_u64(u64::from_le_bytes(word));
        }
    }

    fn write_u8(&mut self, value: u8) {
        self.write_u64(u64::from(value));
    }

    fn write_u16(&mut self, value: u16) {
        self.write_u64(u64::from(value));
    }

    fn write_u32(&mut self, value: u32) {
        self.write_u64(u64::from(value));
    }

    fn write_u64(&mut self, value: u64) {
        // The rotation makes the hash depend on the order, and the addition makes it depend on
        // zeros.
        let mixed = (self.0.rotate_left(5) ^ value).wrapping_add(PI);
        let product = u128::from(mixed) * u128::from(PI);
        self.0 = (product as u64) ^ ((product >> 64) as u64);
    }

    fn write_usize(&mut self, value: usize) {
        self.write_u64(value as u64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::hash::Hash;

    #[test]
    fn hash_depends_on_order_and_content() {
        let hash = |values: &[&str]| {
            let mut hasher = TraceHasher::default();
            for value in values {
                value.hash(&mut hasher);
            }
            hasher.finish()
        };

        assert_eq!(hash(&["a", "b"]), hash(&["a", "b"]));
        assert_ne!(hash(&["a", "b"]), hash(&["b", "a"]));
        assert_ne!(hash(&["ab"]), hash(&["a", "b"]));
    }
}
