//! The error of all calls.

use crate::{
    Version,
    fault::{CallError, Fault},
};
use std::{
    error::Error as StdError,
    fmt,
    panic::{RefUnwindSafe, UnwindSafe},
};
use tonic::Code;

/// The reason why a call has failed. Its text says what to do.
///
/// Its [`source`](StdError::source) is the error of the system or the answer of the agent, if there is one. Errors are
/// equal if they have the same kind and text.
#[derive(Clone)]
#[non_exhaustive]
pub struct Error {
    pub(super) call: CallError,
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
    /// A message, the result of a job, or a change of a value, a lock or a job may take effect. After any other kind, a message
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
        if self.call.may_take_effect() {
            return ErrorKind::UnknownOutcome;
        }

        match self.call.kind() {
            Fault::Misconfigured | Fault::NeedsKey | Fault::Unsupported => ErrorKind::Invalid,
            // Only the caller knows whether its request changes anything, and so has an unknown outcome.
            Fault::NoAgent | Fault::Postponed | Fault::Doubt(_) | Fault::Undecided => {
                ErrorKind::Unavailable
            }
            Fault::Refused(code) | Fault::LockRefused(code) => kind_of_refusal(*code),
            Fault::TimedOut | Fault::TooFewNodes(_) => ErrorKind::TimedOut,
            Fault::Conflict(_) => ErrorKind::Conflict,
            Fault::LockBusy => ErrorKind::Busy,
            Fault::LockLost | Fault::NotHeld | Fault::Broken => ErrorKind::Lost,
            Fault::NotDue(_) | Fault::Withheld(_) | Fault::Other => ErrorKind::Other,
        }
    }

    /// Returns the current version of the value after a [`Conflict`](ErrorKind::Conflict), unless the topic has no value.
    pub fn version(&self) -> Option<Version> {
        let Fault::Conflict(version) = self.call.kind() else { return None };
        version.as_deref().copied()
    }

    pub(super) fn of(error: impl Into<CallError>) -> Self {
        Self { call: error.into() }
    }

    pub(super) fn invalid(text: impl Into<String>) -> Self {
        Self::of(CallError::misconfigured(text.into()))
    }

    /// Notes that the request may take effect.
    pub(super) fn uncertain(self) -> Self {
        Self::of(self.call.uncertain())
    }

    fn text(&self) -> &str {
        &self.call.reason().for_program
    }
}

fn kind_of_refusal(code: Code) -> ErrorKind {
    match code {
        Code::InvalidArgument
        | Code::FailedPrecondition
        | Code::NotFound
        | Code::AlreadyExists
        | Code::OutOfRange
        | Code::PermissionDenied => ErrorKind::Invalid,
        Code::DeadlineExceeded => ErrorKind::TimedOut,
        _ => ErrorKind::Other,
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text())
    }
}

// A `main` that returns this error prints this form, which must not have the text for commands.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Error")
            .field("kind", &self.kind())
            .field("text", &self.text())
            .field("version", &self.version())
            .field("source", &self.source())
            .finish()
    }
}

impl StdError for Error {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        Some(self.call.reason().cause.as_deref()?)
    }
}

impl PartialEq for Error {
    fn eq(&self, other: &Self) -> bool {
        self.kind() == other.kind() && self.text() == other.text()
    }
}

impl Eq for Error {}

// The source never changes, so a panic cannot leave it inconsistent.
impl UnwindSafe for Error {}
impl RefUnwindSafe for Error {}
