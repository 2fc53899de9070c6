//! Errors and their exit codes.

use roundelay_client::connection::{Misconfigured, NoAgent, Unsupported};
use roundelay_program::{Usage, output::without_codes};
use std::process::ExitCode;

/// The time limit of the caller has expired.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct TimedOut(pub(crate) String);

/// A topic has no retained value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("there is no value on {0}; `roundelay publish TOPIC TEXT --retain` sets one")]
pub(crate) struct NoValue(pub(crate) String);

/// The message of an error, without error codes of the system.
pub(crate) fn error_text(error: &anyhow::Error) -> String {
    without_codes(format!("{error:#}"))
}

/// The exit code of an error: 2 for an error of the caller, 3 without an agent, 4 for a timeout,
/// 5 without a value, and 1 for anything else.
pub(crate) fn exit_code(error: &anyhow::Error) -> ExitCode {
    ExitCode::from(match error {
        _ if error.is::<Usage>() || error.is::<Misconfigured>() => 2,
        _ if error.is::<NoAgent>() || error.is::<Unsupported>() => 3,
        _ if error.is::<TimedOut>() => 4,
        _ if error.is::<NoValue>() => 5,
        _ => 1,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn os_error_codes_are_removed() {
        let refused = std::io::Error::from_raw_os_error(2);
        let error = anyhow::Error::from(refused).context("it failed (again)");
        assert_eq!(error_text(&error), "it failed (again): No such file or directory");
    }
}
