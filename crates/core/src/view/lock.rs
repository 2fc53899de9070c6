//! The data of the lock that members agree on. [`crate::tokenring`] exports it.

use super::lock_name::LockName;
use alloc::vec::Vec;

/// How the token of the default lock moves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Mode {
    /// The token stays where it was last used, and goes directly to the next member that wants it.
    #[default]
    Rest,
    /// The token circles the ring all the time, as in textbooks.
    Circulate,
}

/// How a lock is used. The first grant sets the kind, which stays until the lock has no holder.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Kind {
    /// Nobody has used the lock yet.
    Unused,
    /// Clients have the lock exclusively, or share it.
    #[default]
    Plain,
    /// The lock has this many permits.
    Counted(u16),
}

/// Where the tokens are at the beginning of a view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Placement {
    /// All known tokens, in the order of their locks' names.
    pub tokens: Vec<Placed>,
    /// Whether an instance of the view before is lost, so that fresh tokens wait for the embargo
    /// (§4, rule 4).
    pub lost: bool,
    /// Whether locks that appear in no report may be in use, because a home was lost in this change (H2).
    pub unknown_fresh: bool,
}

/// The place of a token at the beginning of a view.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Placed {
    /// The name of the lock.
    pub lock: LockName,
    /// The position of the member that has it, in the new view.
    pub at: u16,
    /// How many hops it has made, if it circulates.
    pub hops: u64,
    /// Whether the token waits for the embargo: it replaces a lost one, or a lost instance may have
    /// a permit.
    pub fresh: bool,
    /// How the lock is used.
    pub kind: Kind,
    /// The permits of the surviving members, by their positions in the new view.
    pub taken: Vec<Taken>,
}

impl Placed {
    /// Places a token that nobody has used at this position.
    pub fn new(lock: LockName, at: u16) -> Self {
        Self { lock, at, hops: 0, fresh: false, kind: Kind::Unused, taken: Vec::new() }
    }
}

/// The permits of one member's clients. They stay valid while the token is elsewhere.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Taken {
    /// The position of the member.
    pub at: u16,
    /// The fence of the newest permit. An answer to a recall names it (H8).
    pub fence: u64,
    /// Which permits, counted from 0. All readers have permit 0.
    pub slots: Vec<u16>,
}
