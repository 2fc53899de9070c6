//! The identity of nodes: names, ids and instances.

use alloc::sync::Arc;
use core::fmt;

/// The longest name of a node, in bytes.
pub const NAME_BYTES_MAX: usize = 64;

/// The name of a node: 1 to [`NAME_BYTES_MAX`] bytes, without white space, control characters or commas.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(try_from = "alloc::string::String"))]
pub struct Name(Arc<str>);

/// The reason why a text is not a valid [`Name`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameError {
    /// The text is empty.
    Empty,
    /// The text is longer than [`NAME_BYTES_MAX`] bytes.
    TooLong,
    /// The text has an invalid character.
    Character(char),
}

impl Name {
    /// Creates a name, if `text` is valid.
    pub fn new(text: &str) -> Result<Self, NameError> {
        if text.is_empty() {
            return Err(NameError::Empty);
        }
        if text.len() > NAME_BYTES_MAX {
            return Err(NameError::TooLong);
        }

        match text.chars().find(|c| c.is_whitespace() || c.is_control() || *c == ',') {
            Some(c) => Err(NameError::Character(c)),
            None => Ok(Self(text.into())),
        }
    }

    /// The name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The id of the node with this name.
    pub fn id(&self) -> NodeId {
        NodeId::from_name(&self.0)
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl fmt::Debug for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(feature = "serde")]
impl TryFrom<alloc::string::String> for Name {
    type Error = NameError;

    fn try_from(text: alloc::string::String) -> Result<Self, NameError> {
        Self::new(&text)
    }
}

impl fmt::Display for NameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Empty => f.write_str("a name cannot be empty"),
            Self::TooLong => write!(f, "a name can have at most {NAME_BYTES_MAX} bytes"),
            Self::Character(c) => write!(f, "a name cannot contain {c:?}"),
        }
    }
}

impl core::error::Error for NameError {}

/// The id of a node: a 64-bit hash of its name, equal on all machines.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct NodeId(u64);

impl NodeId {
    /// The id of the node called `name`.
    pub fn from_name(name: &str) -> Self {
        Self(hash64(name.as_bytes()))
    }

    /// The id with this value, as received in a frame.
    pub const fn from_raw(raw: u64) -> Self {
        Self(raw)
    }

    /// The value for a frame.
    pub const fn raw(self) -> u64 {
        self.0
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{:016x}", self.0)
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// One run of a process: a number that no other run has (V7). Later runs should have higher numbers. If two
/// processes in a network have the same name, the later one stops.
///
/// A node replaces 40 bits of the id in its settings by the version of its [rules](crate::rules).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct InstanceId(pub u128);

impl fmt::Debug for InstanceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "life-{:08x}", self.0 as u32)
    }
}

/// Identifies a message that its sender may repeat. The messages of a series have consecutive numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct MessageId {
    /// The hash of the name of the series.
    pub series: u64,
    /// The number of the message in its series.
    pub number: u64,
}

impl MessageId {
    /// Returns the id of a message in the series with this name.
    pub fn new(series: &str, number: u64) -> Self {
        Self::from_raw(hash64(series.as_bytes()), number)
    }

    /// Returns the id with these fields.
    pub const fn from_raw(series: u64, number: u64) -> Self {
        Self { series, number }
    }

    /// Returns the id of the next message in the series.
    #[must_use]
    pub const fn next(self) -> Self {
        self.after(1)
    }

    /// Returns the id that comes `distance` messages later in the series.
    #[must_use]
    pub const fn after(self, distance: u64) -> Self {
        Self::from_raw(self.series, self.number.wrapping_add(distance))
    }
}

/// A hash that never changes: FNV-1a (64 bit), followed by the mixer of `SplitMix64`, so that every bit of
/// the result depends on every bit of the text.
pub fn hash64(bytes: &[u8]) -> u64 {
    const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x100_0000_01b3;

    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(PRIME);
    mix64(bytes.iter().fold(OFFSET_BASIS, step))
}

/// A hash of some numbers, in their order. Nodes compare it with those of others, so it never changes.
pub(crate) fn hash_words(words: impl IntoIterator<Item = u64>) -> u64 {
    words.into_iter().fold(0, |hash, word| mix64((hash ^ word).wrapping_add(1)))
}

/// The final mixer of `SplitMix64` (Steele, Lea, Flood 2014): a bijection on 64 bits.
pub const fn mix64(mut z: u64) -> u64 {
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_names_are_refused() {
        assert_eq!(Name::new("").unwrap_err(), NameError::Empty);
        assert_eq!(Name::new("a b").unwrap_err(), NameError::Character(' '));
        assert_eq!(Name::new("a,b").unwrap_err(), NameError::Character(','));
        assert_eq!(Name::new(&"x".repeat(65)).unwrap_err(), NameError::TooLong);
        assert_eq!(Name::new("p1").unwrap().as_str(), "p1");
    }

    #[test]
    fn ids_never_change() {
        // With another hash, nodes of different versions would not recognize each other.
        for (name, id) in [
            ("p1", 0x5b05_0ef5_7e3b_95bc),
            ("p2", 0xc905_9427_ad18_af63),
            ("web-1.example.org", 0x9437_fc37_aa42_3ea1),
        ] {
            assert_eq!(NodeId::from_name(name).raw(), id, "{name}");
        }

        assert_eq!(hash64(b""), 0xf52a_15e9_a9b5_e89b);
    }
}
