//! The names of locks.

use alloc::sync::Arc;
use core::fmt;

/// The longest name of a lock, in bytes.
pub const LOCK_NAME_BYTES_MAX: usize = 255;

/// The name of the lock that the classic program uses.
const DEFAULT_LOCK: &str = "default";

/// The name of a lock: 1 to [`LOCK_NAME_BYTES_MAX`] bytes without control characters.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(try_from = "alloc::string::String"))]
pub struct LockName(Arc<str>);

impl LockName {
    /// Returns `text` as the name of a lock, if it is valid.
    pub fn new(text: &str) -> Option<Self> {
        let fits = (1..=LOCK_NAME_BYTES_MAX).contains(&text.len());
        if !fits || text.chars().any(char::is_control) {
            return None;
        }

        Some(Self(text.into()))
    }

    /// Returns the lock that the classic program uses.
    pub fn default_lock() -> Self {
        Self(DEFAULT_LOCK.into())
    }

    /// Returns whether this is the lock that the classic program uses.
    pub fn is_default(&self) -> bool {
        self.as_str() == DEFAULT_LOCK
    }

    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// The error for a text that is not a valid name of a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct BadLockName;

impl fmt::Display for BadLockName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a lock's name has 1 to {LOCK_NAME_BYTES_MAX} bytes, and no control characters")
    }
}

impl core::error::Error for BadLockName {}

impl TryFrom<&str> for LockName {
    type Error = BadLockName;

    fn try_from(text: &str) -> Result<Self, Self::Error> {
        Self::new(text).ok_or(BadLockName)
    }
}

#[cfg(feature = "serde")]
impl TryFrom<alloc::string::String> for LockName {
    type Error = &'static str;

    fn try_from(text: alloc::string::String) -> Result<Self, Self::Error> {
        Self::new(&text).ok_or("this is not the name of a lock")
    }
}

impl fmt::Debug for LockName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

impl fmt::Display for LockName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}
