//! The reasons why an agent cannot vouch for an answer, in words.

use super::v1::Reason;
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
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Other => "the agent cannot vouch for its answer; `roundelay doctor` shows why",
            Self::Leaving => "the agent is leaving its group",
            Self::Stray => "the agent is in a group of its own, apart from the one that it should join",
            Self::Searching => "the agent has just started, and is still looking for its group; try again",
            Self::Outside => "the agent is not in a group yet, or reaches none of its members; `roundelay doctor` shows why",
            Self::NoMajority => {
                "the agent cannot reach a majority of the group, so its answer may be out of date; `roundelay doctor` says \
                 what to do"
            }
            Self::Behind => {
                "the agent has not caught up with its group, so its answer may be incomplete or out of date; \
                 `roundelay doctor` shows why"
            }
            Self::Clock => {
                "the agent changes no values while other agents refuse it for its clock; correct the clock, or renew an \
                 expired certificate"
            }
        })
    }
}

impl Error for Reason {}
