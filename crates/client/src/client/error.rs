//! The error of all calls.

use crate::{
    api::v1::Reason,
    calls::TimedOut,
    connection::{Misconfigured, NoAgent, Unsupported},
    link::Postponed,
    locking::Refused,
};

/// The reason why a call has failed. Its text says what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
#[non_exhaustive]
pub struct Error {
    kind: ErrorKind,
    text: String,
}

/// The kind of an [`Error`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// An argument is wrong, or the agent cannot serve it with its settings or version.
    Invalid,
    /// The agent is away, or cannot vouch for an answer. Try again later.
    Unavailable,
    /// The time limit is over.
    TimedOut,
    /// Another client has held the lock until the time limit.
    Busy,
    /// The lock is lost, so another client may hold it.
    Lost,
    /// A message may arrive, or the result of a job may be recorded. After any other kind, a message was not sent.
    UnknownOutcome,
    /// Any other failure, such as a refusal by the agent.
    Other,
}

impl Error {
    /// Returns the kind of this error.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    pub(super) fn new(kind: ErrorKind, text: impl Into<String>) -> Self {
        Self { kind, text: text.into() }
    }

    pub(super) fn invalid(text: impl Into<String>) -> Self {
        Self::new(ErrorKind::Invalid, text)
    }

    pub(super) fn of(error: impl Into<anyhow::Error>) -> Self {
        let error = error.into();
        let kind = match error.downcast_ref::<Refused>() {
            Some(refused) if refused.is_busy => ErrorKind::Busy,
            _ if error.is::<Misconfigured>() || error.is::<Unsupported>() => ErrorKind::Invalid,
            _ if error.is::<NoAgent>() || error.is::<Postponed>() || error.is::<Reason>() => {
                ErrorKind::Unavailable
            }
            _ if error.is::<TimedOut>() => ErrorKind::TimedOut,
            _ => ErrorKind::Other,
        };
        Self::new(kind, format!("{error:#}"))
    }
}
