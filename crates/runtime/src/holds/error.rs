//! The errors of holds.

use super::{Note, TTLS};
use roundelay_core::{
    Name,
    holds::Refusal,
    tokenring::{BadLockName, LockName},
};
use std::convert::Infallible;

const SECONDS_PER_DAY: u64 = 24 * 60 * 60;

/// The reason why a request about a hold has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HoldError {
    /// The node has stopped. A request that was under way may still take effect.
    #[error("the node has stopped; try again through a running member")]
    Stopped,
    /// The node is not a member of a group with locks. A request that was under way may still take effect.
    #[error(
        "this node is not a member of a group now; try again when it has joined, or through another member"
    )]
    Outside,
    /// A member is lost, and the group finishes a slow transfer before it removes that member.
    #[error("a member is lost, and the group first finishes a slow transfer; try again afterwards")]
    Stalled,
    /// This member has no data directory. All members need one for a hold that is detached, or whose time to live is
    /// longer than the [default](super::default_ttl).
    #[error(
        "{0} has no data directory, so a restart could lose a lock that is detached or has a long time to live; \
         give every member a data directory"
    )]
    NoDisk(Name),
    /// The group has no room for another hold, or too many requests wait.
    #[error(
        "the group has reached its limit of stored locks or waiting requests; release some locks, or try again later"
    )]
    TooMany,
    /// The guard was lost, the hold was broken at once, or the members have not stored it within its time to live.
    #[error("the lock was lost before all members had stored it; acquire the lock again")]
    Lost,
    /// There is no such hold.
    #[error(
        "no lock has this id: it was released, has expired, or never existed; check the id, or acquire the lock again"
    )]
    Unknown,
    /// The hold belongs to this other lock.
    #[error("the id belongs to the lock {0}; check the name of the lock and the id")]
    OtherLock(LockName),
    /// The hold belongs to a running process on this machine.
    #[error("the lock belongs to a running process on {0}; stop that process, or break the lock")]
    Running(Name),
    /// The hold was [broken](crate::Node::break_lock). The note says who did that.
    #[error("the lock was broken by {0}; stop the work that depends on it")]
    Broken(Note),
    /// The time to live is not within [`TTLS`].
    #[error(
        "the time to live is out of range; choose one from {} seconds to {} days",
        TTLS.start().as_secs(), TTLS.end().as_secs() / SECONDS_PER_DAY
    )]
    BadTtl,
    /// The name of the lock is not valid.
    #[error(transparent)]
    BadName(#[from] BadLockName),
    /// Another hold has the id that the caller has chosen.
    #[error("another lock has this id; use a new one for each attempt")]
    IdInUse,
}

impl HoldError {
    #[deny(clippy::wildcard_enum_match_arm, reason = "a new kind of refusal needs an arm")]
    pub(super) fn from_refusal(refusal: Refusal) -> Self {
        match refusal {
            Refusal::IdInUse => Self::IdInUse,
            Refusal::Outside => Self::Outside,
            Refusal::Stalled => Self::Stalled,
            Refusal::NoDisk(name) => Self::NoDisk(name),
            Refusal::TooMany => Self::TooMany,
            Refusal::Lost | Refusal::TooLate => Self::Lost,
            Refusal::Broken(by) => Self::Broken(by),
            Refusal::Unknown => Self::Unknown,
            Refusal::OtherLock(lock) => Self::OtherLock(lock),
            Refusal::Running(machine) => Self::Running(machine),
            _ => unreachable!("the core has the same version, so all its refusals are listed"),
        }
    }
}

impl From<Infallible> for HoldError {
    fn from(never: Infallible) -> Self {
        match never {}
    }
}
