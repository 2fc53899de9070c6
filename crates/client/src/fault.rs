//! The one error of all calls. The commands derive their exit codes from its [`Fault`], and the public client its kinds.

use crate::{
    Version,
    api::{Failure, jobs::Withheld, v1},
    explanation::Explanation,
    retry::Retry,
};
use std::{error::Error, fmt, io};
use tokio::{sync::mpsc::error::SendError, task::JoinError};
use tonic::{Code, Status};

pub type CallResult<T> = Result<T, CallError>;

/// The reason why a call has failed, with the facts that a caller can act on.
#[derive(Clone, Debug, PartialEq)]
pub enum Fault {
    /// An argument, the address or the credentials are wrong, so another attempt would fail, too.
    Misconfigured,
    /// The agent serves this client only with a key or a certificate.
    NeedsKey,
    /// The program at the address does not know the call, or speaks another protocol.
    Unsupported,

    /// The agent cannot be reached.
    NoAgent,
    /// The agent has not completed a request that is safe to repeat, for example because it restarts.
    Postponed,
    /// The agent cannot vouch for its answer.
    Doubt(v1::Reason),
    /// The agent has refused the request for good.
    Refused(Code),
    /// The agent does not know whether the request was carried out.
    Undecided,

    /// The time limit of the caller is over.
    TimedOut,
    /// The message keeps spreading, but its audience has not confirmed it in time.
    TooFewNodes(Box<v1::Reach>),
    /// The condition of a change does not hold. This is the current version, if the topic has a value.
    Conflict(Option<Box<Version>>),

    /// Another client has held the lock until the time limit.
    LockBusy,
    /// The agent refuses the lock for another reason.
    LockRefused(Code),
    /// A lock of the caller has ended before its work.
    LockLost,
    /// No detached lock has this id.
    NotHeld,
    /// Somebody has broken this detached lock.
    Broken,
    /// The job has already succeeded, in this run.
    NotDue(Box<v1::Run>),
    /// The job does not run, although it has not succeeded.
    Withheld(Withheld),

    /// Any other failure, such as one of a local file.
    Other,
}

/// A call that has failed. It displays the text for commands.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{}", .0.reason)]
pub struct CallError(Box<Details>);

#[derive(Clone, Debug)]
struct Details {
    fault: Fault,
    reason: Explanation,
    retry: Retry,
    may_take_effect: bool,
    has_answered: bool,
}

/// The error of work that makes calls. The work of a command can also fail for reasons of its own.
pub trait WorkError: From<CallError> + fmt::Display {
    /// Returns the call that has caused this error.
    fn call(&self) -> Option<&CallError>;

    fn call_mut(&mut self) -> Option<&mut CallError>;

    fn fault(&self) -> Option<&Fault> {
        Some(self.call()?.kind())
    }

    fn is_due_to(&self, fault: &Fault) -> bool {
        self.fault() == Some(fault)
    }

    /// Says whether the call may be repeated. Only the absence of the agent and a postponement can pass.
    fn retry(&self) -> Retry {
        let temporary = self.call().filter(|call| call.is_temporary());
        temporary.map_or(Retry::Never, |call| call.0.retry)
    }

    /// Puts a text before that of the error.
    #[must_use]
    fn after(self, context: String) -> Self;
}

impl Fault {
    /// Makes an error, whose reason also names the remedy.
    pub fn because(self, reason: impl Into<Explanation>) -> CallError {
        let reason = reason.into();
        let details = Details {
            fault: self,
            reason,
            retry: Retry::Usual,
            may_take_effect: false,
            has_answered: false,
        };
        CallError(Box::new(details))
    }
}

impl CallError {
    /// Makes the error for a wrong argument.
    pub fn misconfigured(reason: impl Into<Explanation>) -> Self {
        Fault::Misconfigured.because(reason)
    }

    pub(crate) fn conflict(topic: &str, version: Option<Version>) -> Self {
        let found = match version {
            Some(version) => format!("its value has the version {version}"),
            None => "it has no value".into(),
        };

        Fault::Conflict(version.map(Box::new)).because(format!(
            "the condition does not hold, so the topic \"{topic}\" is unchanged: {found}; read it again before you retry"
        ))
    }

    pub fn kind(&self) -> &Fault {
        &self.0.fault
    }

    pub fn reason(&self) -> &Explanation {
        &self.0.reason
    }

    /// Whether the request may take effect despite this error.
    pub fn may_take_effect(&self) -> bool {
        self.0.may_take_effect
    }

    /// After [`Fault::NoAgent`] or [`Fault::TimedOut`], whether the agent runs, and only could not serve the call.
    pub fn has_answered(&self) -> bool {
        self.0.has_answered
    }

    /// Whether the agent is away or not ready, so that a later attempt may succeed.
    pub(crate) fn is_temporary(&self) -> bool {
        matches!(self.0.fault, Fault::NoAgent | Fault::Postponed)
    }

    /// Restricts or extends the repetition of a temporary error. Any other error stays final.
    #[must_use]
    pub fn with_retry(mut self, retry: Retry) -> Self {
        self.0.retry = retry;
        self
    }

    /// Notes that the request may take effect.
    pub(crate) fn uncertain(mut self) -> Self {
        self.0.may_take_effect = true;
        self
    }

    pub(crate) fn answered_if(mut self, has_answered: bool) -> Self {
        self.0.has_answered = has_answered;
        self
    }

    /// Appends a further cause or a remedy.
    pub(crate) fn append(&mut self, text: &str) {
        self.0.reason = self.0.reason.clone().map(|it| format!("{it}; {text}"));
    }
}

impl WorkError for CallError {
    fn call(&self) -> Option<&CallError> {
        Some(self)
    }

    fn call_mut(&mut self) -> Option<&mut CallError> {
        Some(self)
    }

    fn after(mut self, context: String) -> Self {
        self.0.reason = self.0.reason.map(|it| format!("{context}: {it}"));
        self
    }
}

impl WorkError for anyhow::Error {
    fn call(&self) -> Option<&CallError> {
        self.downcast_ref()
    }

    fn call_mut(&mut self) -> Option<&mut CallError> {
        self.downcast_mut()
    }

    fn after(self, context: String) -> Self {
        self.context(context)
    }
}

impl From<&Status> for CallError {
    /// Takes an answer as it is. The callers know which ones have a further meaning.
    fn from(status: &Status) -> Self {
        let fault = match Failure::of(status) {
            Failure::Refused(code) => Fault::Refused(code),
            Failure::RefusedForNow => Fault::Postponed,
            Failure::Unknown(_) => Fault::Undecided,
            Failure::Disconnected => Fault::NoAgent,
            Failure::Unsupported => Fault::Unsupported,
        };
        fault.because(status)
    }
}

impl From<v1::Reason> for CallError {
    fn from(doubt: v1::Reason) -> Self {
        Fault::Doubt(doubt).because(doubt.to_string())
    }
}

impl From<io::Error> for CallError {
    fn from(error: io::Error) -> Self {
        Fault::Other.because(Explanation::from(error.to_string()).caused_by(error))
    }
}

impl From<JoinError> for CallError {
    fn from(error: JoinError) -> Self {
        other(error)
    }
}

impl<T: fmt::Debug> From<SendError<T>> for CallError {
    fn from(error: SendError<T>) -> Self {
        other(error)
    }
}

/// Converts an error of a library that needs no other treatment.
pub(crate) fn other(error: impl Error) -> CallError {
    Fault::Other.because(error.to_string())
}
