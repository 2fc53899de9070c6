//! A value that many states share, with its hash.

use roundelay_core::trace::TraceHasher;
use std::{
    fmt,
    hash::{Hash, Hasher},
    ops::Deref,
    sync::Arc,
};

/// A shared value with a precomputed hash, because the checker mostly compares and hashes states.
#[derive(Clone, PartialEq)]
pub(crate) struct Shared<T>(Arc<(u64, T)>);

impl<T: Clone + Hash + PartialEq> Shared<T> {
    pub(crate) fn new(value: T) -> Self {
        Self(Arc::new((digest(&value), value)))
    }

    /// Returns `value`, or this shared value if both are equal.
    pub(crate) fn with(&self, value: T) -> Self {
        if value == **self { self.clone() } else { Self::new(value) }
    }

    /// Returns the hash of the value.
    pub(crate) fn digest(&self) -> u64 {
        self.0.0
    }
}

impl<T> Deref for Shared<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0.1
    }
}

impl<T> Hash for Shared<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.0.0);
    }
}

impl<T: fmt::Debug> fmt::Debug for Shared<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.1.fmt(f)
    }
}

/// Computes the hash of a value.
pub(crate) fn digest(value: &impl Hash) -> u64 {
    let mut hasher = TraceHasher::default();
    value.hash(&mut hasher);
    hasher.finish()
}
