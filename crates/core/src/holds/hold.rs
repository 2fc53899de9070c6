//! One hold: its id, its terms and its state.

use crate::{
    id::Name,
    tokenring::{Access, LockName},
};
use alloc::{string::String, sync::Arc};
use core::{fmt, str::FromStr, time::Duration};

/// The longest [`Note`], in bytes.
pub const NOTE_BYTES_MAX: usize = 200;

/// The number of hexadecimal digits in the text of an id.
const ID_DIGITS: usize = 16;

/// Returns the time to live of a running command in a group with this lease. It outlasts the removal of a frozen
/// member. Longer ones need a disk at every member (L11).
pub fn default_ttl(lease: Duration) -> Duration {
    lease.saturating_mul(2)
}

/// A lock, or one permit of it, that the group stores.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Hold {
    /// The id, which renews and releases the hold.
    pub id: HoldId,
    /// The name of the lock.
    pub lock: LockName,
    /// The fencing token of the grant.
    pub fence: u64,
    /// How the lock is held.
    pub access: Access,
    /// The permit of a counted lock, from 0. Other locks have permit 0.
    pub slot: u16,
    /// The holder, and the time to live.
    pub terms: Terms,
    /// Whether the hold can still be renewed.
    pub state: State,
}

/// The part of a hold that its holder chooses.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Terms {
    /// The machine of the holder.
    pub machine: Name,
    /// The time to live: the hold is valid for this long after its holder has *sent* a take or a renewal that
    /// succeeds (L4).
    pub ttl: Duration,
    /// The time of the grant in milliseconds since 1970. It is only shown to people.
    pub since_ms: u64,
    /// A text for people who wait for the lock.
    pub note: Option<Note>,
    /// Whether no running process stands for the hold. Anybody who has its id may then release it.
    pub is_detached: bool,
    /// The fencing token that the holder uses, if it is older than that of the hold. A holder keeps its token while its
    /// lock returns to an ordinary one and becomes a hold again.
    pub first_fence: Option<u64>,
}

/// The state of a hold. It only advances within a view. A hold blocks its lock in every state.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub enum State {
    /// The holder can renew the hold.
    Held,
    /// The holder cannot renew the hold, but may still run until its deadline. The note says who broke it (L7).
    Broken(Note),
    /// The holder has stopped. The hold ends once all members know that (L6).
    Closed,
}

impl Hold {
    /// Describes a hold for [`Command::TakeAs`](super::Command::TakeAs).
    pub fn new(
        id: HoldId,
        lock: LockName,
        fence: u64,
        access: Access,
        slot: u16,
        terms: Terms,
    ) -> Self {
        Self { id, lock, fence, access, slot, terms, state: State::Held }
    }

    /// Returns the fencing token that the holder uses.
    pub fn holder_fence(&self) -> u64 {
        self.terms.first_fence.unwrap_or(self.fence)
    }
}

impl Terms {
    /// Creates the terms for a running process, without a note.
    pub fn new(machine: Name, ttl: Duration, since_ms: u64) -> Self {
        Self { machine, ttl, since_ms, note: None, is_detached: false, first_fence: None }
    }

    /// Returns whether the hold can outlast the wait of a new group, so that members must not forget it (L11).
    pub(super) fn needs_disks(&self, lease: Duration) -> bool {
        self.is_detached || self.ttl > default_ttl(lease)
    }
}

/// The id of a hold: a random number. Its text has 16 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct HoldId(pub u64);

/// The error for a text that is not the id of a hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BadHoldId;

impl FromStr for HoldId {
    type Err = BadHoldId;

    fn from_str(text: &str) -> Result<Self, BadHoldId> {
        // `from_str_radix` would also accept a sign.
        if text.len() != ID_DIGITS || !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err(BadHoldId);
        }

        u64::from_str_radix(text, 16).map(Self).map_err(|_| BadHoldId)
    }
}

impl fmt::Display for HoldId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:0ID_DIGITS$x}", self.0)
    }
}

impl fmt::Debug for HoldId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for BadHoldId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the id of a hold has {ID_DIGITS} hexadecimal digits")
    }
}

impl core::error::Error for BadHoldId {}

/// A line of text for people: 1 to [`NOTE_BYTES_MAX`] bytes without control characters.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(try_from = "String"))]
pub struct Note(Arc<str>);

/// The error for a text that is not a valid [`Note`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BadNote;

impl Note {
    /// Returns the note as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for Note {
    type Err = BadNote;

    fn from_str(text: &str) -> Result<Self, BadNote> {
        let fits = (1..=NOTE_BYTES_MAX).contains(&text.len());
        if !fits || text.chars().any(char::is_control) {
            return Err(BadNote);
        }

        Ok(Self(text.into()))
    }
}

impl TryFrom<String> for Note {
    type Error = BadNote;

    fn try_from(text: String) -> Result<Self, BadNote> {
        text.parse()
    }
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl fmt::Display for BadNote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a note is one line of 1 to {NOTE_BYTES_MAX} bytes, without control characters")
    }
}

impl core::error::Error for BadNote {}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString as _;

    #[test]
    fn id_has_exactly_sixteen_digits() {
        assert_eq!(HoldId(0xbeef).to_string(), "000000000000beef");
        assert_eq!("000000000000BEEF".parse(), Ok(HoldId(0xbeef)));

        for text in ["", "beef", "+00000000000beef", "000000000000beeg", "0000000000000beef"] {
            assert_eq!(text.parse::<HoldId>(), Err(BadHoldId), "{text:?}");
        }
    }

    #[test]
    fn note_is_one_short_line() {
        assert!("ü".repeat(NOTE_BYTES_MAX / 2).parse::<Note>().is_ok());

        for text in ["", "two\nlines", "\x1b[31m", &"x".repeat(NOTE_BYTES_MAX + 1)] {
            assert_eq!(text.parse::<Note>(), Err(BadNote), "{text:?}");
        }
    }
}
