//! Errors, worded for their two kinds of readers: users of a command, and programs.

use std::{error::Error, sync::Arc};
use tonic::{Status, metadata::MetadataValue};

/// The metadata key under which an error has its text for programs, if that differs from its message.
const FOR_PROGRAM: &str = "roundelay-program-bin";

/// Follows the error of a time limit, which does not know whether its call was sent.
pub const MAY_TAKE_EFFECT: &str = "a change that was sent may still take effect";

/// Says why something has failed. It displays the text for commands, which may name their flags.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{for_command}")]
pub struct Explanation {
    for_command: String,
    pub for_program: String,
    /// This is no `source`, because commands print all sources, and the text already describes it.
    pub(crate) cause: Option<Arc<dyn Error + Send + Sync>>,
}

impl Explanation {
    pub fn either(for_command: impl Into<String>, for_program: impl Into<String>) -> Self {
        Self { for_command: for_command.into(), for_program: for_program.into(), cause: None }
    }

    /// Names an option, which is a flag of a command and a method of a builder.
    pub fn option(name: &str) -> Self {
        Self::either(format!("--{name}"), format!("`{}`", name.replace('-', "_")))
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

    pub(crate) fn caused_by(self, cause: impl Error + Send + Sync + 'static) -> Self {
        Self { cause: Some(Arc::new(cause)), ..self }
    }

    /// Sets a failed call as the cause. Its HTTP headers would only clutter a log.
    pub(crate) fn after(self, status: &Status) -> Self {
        let mut cause = status.clone();
        cause.metadata_mut().clear();
        self.caused_by(cause)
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
        let message = status.message();
        let for_program = match status.metadata().get_bin(FOR_PROGRAM).map(MetadataValue::to_bytes)
        {
            Some(Ok(text)) => String::from_utf8_lossy(&text).into_owned(),
            _ => message.into(),
        };
        Self::either(message, for_program).after(status)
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
