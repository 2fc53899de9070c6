//! Errors, worded for their two kinds of readers: users of a command, and Rust programs.

use crate::{ErrorKind, Version, api::Failure, retry::Retry};
use std::{error::Error, sync::Arc};
use tonic::{Code, Status, metadata::MetadataValue};

/// The metadata key under which an error has its text for Rust programs, if that differs from its message.
const FOR_PROGRAM: &str = "roundelay-program-bin";

pub(crate) const MAY_TAKE_EFFECT: &str = "a change that was sent may still take effect";

/// Says why something has failed. It displays the text for commands, which may name their flags.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{for_command}")]
pub struct Explanation {
    for_command: String,
    pub(crate) for_program: String,
    /// Set if the kind does not follow from the type of the enclosing error.
    pub(crate) kind: Option<ErrorKind>,
    /// This is no `source`, because commands print all sources, and the text already describes it.
    pub(crate) cause: Option<Arc<dyn Error + Send + Sync>>,
    /// Counts only inside of [`NoAgent`] and [`Postponed`].
    pub(crate) retry: Retry,
}

/// The agent cannot be reached. The message names the remedy.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct NoAgent(pub Explanation);

/// The program at this address does not know the call or speaks another protocol, so waiting for it makes no sense.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct Unsupported(pub(crate) Explanation);

/// The address or the credentials are wrong, so another attempt would fail, too. The message names
/// the remedy.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct Misconfigured(pub Explanation);

/// The agent has not completed a request that is safe to repeat, for example because it restarts.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub struct Postponed(pub Explanation);

/// A hold has ended, or was broken.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Lost(pub(crate) Explanation);

/// The condition of a change does not hold.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
pub struct Conflict {
    reason: String,
    /// The current version. None if the topic has no value.
    pub version: Option<Version>,
}

/// The agent refuses the lock.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
pub struct Refused {
    pub(crate) reason: Explanation,
    /// Whether another client has held the lock until the time limit.
    pub is_busy: bool,
}

impl Misconfigured {
    pub(crate) fn new(reason: impl Into<Explanation>) -> Self {
        Self(reason.into())
    }
}

impl Conflict {
    pub(crate) fn new(topic: &str, version: Option<Version>) -> Self {
        let found = match version {
            Some(version) => format!("its value has the version {version}"),
            None => "it has no value".into(),
        };

        let reason = format!(
            "the condition does not hold, so the topic \"{topic}\" is unchanged: {found}; read it again before you retry"
        );
        Self { reason, version }
    }
}

impl Explanation {
    pub fn either(for_command: impl Into<String>, for_program: impl Into<String>) -> Self {
        Self {
            for_command: for_command.into(),
            for_program: for_program.into(),
            kind: None,
            cause: None,
            retry: Retry::Usual,
        }
    }

    /// Names an option, which is a flag of a command and a method of a builder.
    pub fn option(name: &str) -> Self {
        Self::either(format!("--{name}"), format!("`{}`", name.replace('-', "_")))
    }

    /// Returns the explanation of an error with all its contexts.
    pub(crate) fn of(error: &anyhow::Error) -> Self {
        let join = |outer: Self, inner: Self| Self {
            for_command: format!("{outer}: {inner}"),
            for_program: format!("{}: {}", outer.for_program, inner.for_program),
            kind: outer.kind.or(inner.kind),
            cause: outer.cause.or(inner.cause),
            retry: inner.retry,
        };

        let parts = error
            .chain()
            .map(|part| Self::inside(part).cloned().unwrap_or_else(|| part.to_string().into()));
        parts.reduce(join).expect("a chain begins with its error")
    }

    /// Changes both texts in the same way.
    #[must_use]
    pub fn map(self, change: impl Fn(&str) -> String) -> Self {
        Self {
            for_command: change(&self.for_command),
            for_program: change(&self.for_program),
            ..self
        }
    }

    /// Makes the error of a call, which carries both texts, because an agent does not know its caller.
    pub fn into_status(self, error: impl FnOnce(String) -> Status) -> Status {
        let mut status = error(self.for_command);
        if status.message() != self.for_program {
            let text = MetadataValue::from_bytes(self.for_program.as_bytes());
            status.metadata_mut().insert_bin(FOR_PROGRAM, text);
        }
        status
    }

    /// Appends a remedy, if there is one.
    pub(crate) fn with_remedy(self, remedy: Option<Self>) -> Self {
        let Some(remedy) = remedy else { return self };

        Self {
            for_command: format!("{self}; {remedy}"),
            for_program: format!("{}; {}", self.for_program, remedy.for_program),
            ..self
        }
    }

    /// Appends words that make sense only for a command.
    pub(crate) fn then_for_command(mut self, text: &str) -> Self {
        self.for_command.push_str(text);
        self
    }

    pub(crate) fn with_kind(self, kind: ErrorKind) -> Self {
        Self { kind: Some(kind), ..self }
    }

    pub(crate) fn with_retry(self, retry: Retry) -> Self {
        Self { retry, ..self }
    }

    pub(crate) fn caused_by(self, cause: impl Error + Send + Sync + 'static) -> Self {
        Self { cause: Some(Arc::new(cause)), ..self }
    }

    /// Sets a failed call as the cause. Its HTTP headers would only clutter a log.
    pub(crate) fn after(self, status: &Status) -> Self {
        let mut cause = status.clone();
        cause.metadata_mut().clear();
        self.caused_by(cause)
    }

    fn inside<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a Self> {
        match error {
            _ if let Some(NoAgent(inner)) = error.downcast_ref() => Some(inner),
            _ if let Some(Misconfigured(inner)) = error.downcast_ref() => Some(inner),
            _ if let Some(Unsupported(inner)) = error.downcast_ref() => Some(inner),
            _ if let Some(Postponed(inner)) = error.downcast_ref() => Some(inner),
            _ if let Some(Lost(inner)) = error.downcast_ref() => Some(inner),
            _ if let Some(Refused { reason, .. }) = error.downcast_ref() => Some(reason),
            _ => error.downcast_ref(),
        }
    }
}

impl From<String> for Explanation {
    fn from(text: String) -> Self {
        Self::either(text.clone(), text)
    }
}

impl From<&str> for Explanation {
    fn from(text: &str) -> Self {
        Self::either(text, text)
    }
}

impl From<&Status> for Explanation {
    fn from(status: &Status) -> Self {
        let kind = match Failure::of(status) {
            Failure::Unsupported
            | Failure::Refused(
                Code::InvalidArgument
                | Code::FailedPrecondition
                | Code::NotFound
                | Code::AlreadyExists
                | Code::OutOfRange
                | Code::PermissionDenied,
            ) => ErrorKind::Invalid,
            Failure::Refused(Code::DeadlineExceeded) => ErrorKind::TimedOut,
            Failure::Refused(_) => ErrorKind::Other,
            // Only the caller knows whether its request changes anything, and so has an unknown outcome.
            Failure::RefusedForNow | Failure::Unknown(_) | Failure::Disconnected => {
                ErrorKind::Unavailable
            }
        };

        let message = status.message();
        let for_program = match status.metadata().get_bin(FOR_PROGRAM).map(MetadataValue::to_bytes)
        {
            Some(Ok(text)) => String::from_utf8_lossy(&text).into_owned(),
            _ => message.into(),
        };
        Self::either(message, for_program).with_kind(kind).after(status)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::invalid;

    #[test]
    fn error_of_a_call_carries_both_texts() {
        let sent = Explanation::option("max-delay").map(|it| format!("raise {it} for größe"));
        let received = Explanation::from(&sent.into_status(invalid));

        assert_eq!(received.for_command, "raise --max-delay for größe");
        assert_eq!(received.for_program, "raise `max_delay` for größe");
    }
}
