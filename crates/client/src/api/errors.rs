//! The errors of calls: how an agent marks them, and how every caller reads them.

use super::protocol::Mismatch;
use std::fmt::Display;
use tonic::{Code, Status, metadata::MetadataValue};

/// The metadata key under which an error reports the outcome of the request.
pub const OUTCOME: &str = "roundelay-outcome";
/// The request was not carried out, and will not be.
pub const REFUSED: &str = "refused";
/// It is unknown whether the request was carried out.
pub const UNKNOWN: &str = "unknown";

/// The meaning of an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The request was not carried out, and a repetition would fail, too.
    Refused(Code),
    /// The request was not carried out, but may succeed later or at another agent.
    RefusedForNow,
    /// The agent does not know whether the request was carried out.
    Unknown(Code),
    /// The answer of the agent has not arrived, so the request may have been carried out.
    Disconnected,
    /// The other side does not know the call, or is an agent with another protocol. [`Mismatch::of`] tells these apart.
    Unsupported,
}

impl Failure {
    /// Classifies an error.
    pub fn of(error: &Status) -> Self {
        match (error.metadata().get(OUTCOME), error.code()) {
            (_, Code::Unimplemented) => Self::Unsupported,
            _ if Mismatch::of(error).is_some() => Self::Unsupported,
            (None, _) => Self::Disconnected,
            (Some(outcome), code) if outcome != REFUSED => Self::Unknown(code),
            (Some(_), Code::Unavailable) => Self::RefusedForNow,
            (Some(_), code) => Self::Refused(code),
        }
    }

    /// Whether the request may have been carried out.
    pub fn is_uncertain(self) -> bool {
        matches!(self, Self::Unknown(_) | Self::Disconnected)
    }

    /// Whether the call has failed only because the agent is away or not ready.
    pub fn is_temporary(self) -> bool {
        matches!(self, Self::RefusedForNow | Self::Unknown(Code::Unavailable) | Self::Disconnected)
    }
}

/// The error for a request that was not carried out, and will not be.
pub fn refused(code: Code, reason: impl Display) -> Status {
    with_outcome(code, reason, REFUSED)
}

/// Refuses a request that is not valid.
pub fn invalid(reason: impl Display) -> Status {
    refused(Code::InvalidArgument, reason)
}

/// Refuses a request that may succeed later.
pub fn unavailable(reason: impl Display) -> Status {
    refused(Code::Unavailable, reason)
}

/// The error for a request that may have been carried out or not.
pub fn unknown(reason: impl Display) -> Status {
    with_outcome(Code::Unknown, reason, UNKNOWN)
}

/// An error with this code, and the outcome [`REFUSED`] or [`UNKNOWN`].
pub fn with_outcome(code: Code, reason: impl Display, outcome: &'static str) -> Status {
    let mut status = Status::new(code, reason.to_string());
    status.metadata_mut().insert(OUTCOME, MetadataValue::from_static(outcome));
    status
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outcome_decides_before_the_code() {
        for (error, failure) in [
            (invalid(""), Failure::Refused(Code::InvalidArgument)),
            (unavailable(""), Failure::RefusedForNow),
            (with_outcome(Code::Unavailable, "", UNKNOWN), Failure::Unknown(Code::Unavailable)),
            (Status::unavailable("connection reset"), Failure::Disconnected),
            (Status::unimplemented(""), Failure::Unsupported),
            (refused(Code::Unimplemented, ""), Failure::Unsupported),
        ] {
            assert_eq!(Failure::of(&error), failure);
        }
    }
}
