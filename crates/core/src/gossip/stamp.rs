//! Stamps: facts about a rumor that are no part of its payload.

use crate::id::MessageId;

/// Facts about one rumor, which travel with its [topic](super::Topic::stamp).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Stamp {
    /// The time of publication on the clock of the publisher, in milliseconds since 1970. 0 if it is unknown.
    pub time_ms: u64,
    /// How long other nodes had stored the rumor when this one got it, in milliseconds. It is 0 unless the rumor was
    /// repaired, and does not depend on what any clock shows.
    pub age_ms: u64,
    /// The id that the publisher has given to the message. A repetition has the same one.
    pub id: Option<MessageId>,
    /// Set if the rumor changes the [value](crate::values) of its topic.
    pub version: Option<Version>,
    /// Whether that change removes the value.
    pub is_removal: bool,
}

/// Orders the [values](crate::values) of one topic. The higher version wins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Version {
    counter: u64,
    writer: u64,
}

impl Version {
    /// Creates a version. Equal counters are ordered by their writers.
    pub const fn new(counter: u64, writer: u64) -> Self {
        Self { counter, writer }
    }

    /// The time of the change in milliseconds since 1970, or more if the value before it had a later time.
    pub const fn counter(self) -> u64 {
        self.counter
    }

    /// The id of a confirmed change, or else a hash of the instance that has made the change.
    pub const fn writer(self) -> u64 {
        self.writer
    }

    /// Raises the counter as far as it takes to exceed that of another version.
    #[must_use]
    pub fn above(self, other: Option<Self>) -> Self {
        let lowest = other.map_or(0, Self::counter).saturating_add(1);
        Self { counter: self.counter.max(lowest), ..self }
    }

    /// The opposite of [`Self::to_number`].
    pub const fn from_number(number: u128) -> Self {
        Self::new((number >> 64) as u64, number as u64)
    }

    /// The version as one number, which sorts in the same way.
    pub const fn to_number(self) -> u128 {
        (self.counter as u128) << 64 | self.writer as u128
    }
}
