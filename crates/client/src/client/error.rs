//! The error of all calls.

use crate::{
    Version,
    api::v1::Reason,
    calls::TimedOut,
    connection::{Misconfigured, NoAgent, Unsupported},
    explanation::{Conflict, Explanation, Lost},
    link::Postponed,
    locking::Refused,
    under_lock::Expired,
};
use std::{
    error::Error as StdError,
    fmt,
    panic::{RefUnwindSafe, UnwindSafe},
    sync::Arc,
};

/// The reason why a call has failed. Its text says what to do.
///
/// Its [`source`](StdError::source) is the error of the system or the answer of the agent, if there is one. Errors are
/// equal if they have the same kind and text.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Error {
    kind: ErrorKind,
    text: String,
    version: Option<Box<Version>>,
    source: Option<Arc<dyn StdError + Send + Sync>>,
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
    /// A message, the result of a job, or a change of a value or a lock may take effect. After any other kind, a message
    /// was not sent, and a value is unchanged.
    UnknownOutcome,
    /// Any other failure, such as a full disk or a limit of the group.
    Other,
    /// The condition of a change does not hold. [`Error::version`] returns the current version.
    Conflict,
}

impl Error {
    /// Returns the kind of this error.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// Returns the current version of the value after a [`Conflict`](ErrorKind::Conflict), unless the topic has no value.
    pub fn version(&self) -> Option<Version> {
        self.version.as_deref().copied()
    }

    pub(super) fn new(kind: ErrorKind, text: impl Into<String>) -> Self {
        Self { kind, text: text.into(), version: None, source: None }
    }

    pub(super) fn invalid(text: impl Into<String>) -> Self {
        Self::new(ErrorKind::Invalid, text)
    }

    pub(super) fn of(error: impl Into<anyhow::Error>) -> Self {
        let error = error.into();
        let Explanation { for_program: text, kind, cause, .. } = Explanation::of(&error);

        let kind = match error.downcast_ref::<Refused>() {
            Some(refused) if refused.is_busy => ErrorKind::Busy,
            _ if error.is::<Lost>() || error.is::<Expired>() => ErrorKind::Lost,
            _ if error.is::<Conflict>() => ErrorKind::Conflict,
            _ if let Some(kind) = kind => kind,
            _ if error.is::<Misconfigured>() || error.is::<Unsupported>() => ErrorKind::Invalid,
            _ if error.is::<NoAgent>() || error.is::<Postponed>() || error.is::<Reason>() => {
                ErrorKind::Unavailable
            }
            _ if error.is::<TimedOut>() => ErrorKind::TimedOut,
            _ => ErrorKind::Other,
        };

        let version = error.downcast_ref::<Conflict>().and_then(|it| it.version).map(Box::new);
        let source = cause.or_else(|| Some(Arc::new(error.downcast::<std::io::Error>().ok()?)));
        Self { kind, text, version, source }
    }

    pub(super) fn with_kind(self, kind: ErrorKind) -> Self {
        Self { kind, ..self }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl StdError for Error {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        Some(self.source.as_deref()?)
    }
}

impl PartialEq for Error {
    fn eq(&self, other: &Self) -> bool {
        self.kind == other.kind && self.text == other.text
    }
}

impl Eq for Error {}

// The source never changes, so a panic cannot leave it inconsistent.
impl UnwindSafe for Error {}
impl RefUnwindSafe for Error {}
