//! The reasons why an agent cannot vouch for an answer, in words.

use super::v1::Reason;
use crate::description::{Description, observed};
use std::{error::Error, fmt};

/// The subject of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// Locks, jobs and ordered messages.
    Group,
    /// Values and published messages.
    Values,
}

impl Reason {
    /// Whether the agent has no state of its group, not even an old one.
    pub fn lacks_state(self) -> bool {
        matches!(self, Self::Outside | Self::Searching)
    }

    /// Returns the cause, and what to do about it.
    pub fn describe(self) -> Description {
        const WHY: &str = "`roundelay doctor` shows why";

        match self {
            Self::Other => observed("the agent cannot vouch for its answer").with_hint(WHY),
            Self::Leaving => observed("the agent is leaving its group"),
            Self::Stray => observed("the agent is in a group of its own, apart from the one that it should join"),
            Self::Searching => observed("the agent has just started, and is still looking for its group").with_hint("try again"),
            Self::Outside => observed("the agent is not in a group yet, or reaches none of its members").with_hint(WHY),
            Self::NoMajority => observed("the agent cannot reach a majority of the group, so its answer may be out of date")
                .with_hint("`roundelay doctor` says what to do"),
            Self::Behind => observed("the agent has not caught up with its group, so its answer may be incomplete or out of date")
                .with_hint(WHY),
            Self::Clock => observed("the agent changes no values while other agents refuse it for its clock")
                .with_hint("correct the clock, or renew an expired certificate"),
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.describe().fmt(f)
    }
}

impl Error for Reason {}
