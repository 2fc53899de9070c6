//! Errors and their exit codes.

use crate::{args::Cli, config};
use clap::CommandFactory as _;
use roundelay_client::fault::{Fault, WorkError as _};
use roundelay_program::{Usage, output::without_codes};

/// A topic has no retained value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("there is no value on {0}; `roundelay set TOPIC TEXT` sets one")]
pub(crate) struct NoValue(pub(crate) String);

/// A message may have been sent, and the caller has chosen an exit code for that.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub(crate) struct UnknownOutcome {
    pub(crate) reason: String,
    pub(crate) code: u8,
}

/// The message of an error, without error codes of the system.
pub(crate) fn error_text(error: &anyhow::Error) -> String {
    // A wrong path for the key is refused only now, when the command turns out to need it.
    match error.is_due_to(&Fault::NeedsKey).then(|| config::key_flaw(&Cli::command())).flatten() {
        Some(flaw) => flaw.to_string(),
        None => without_codes(format!("{error:#}")),
    }
}

/// The exit code of an error: 2 for an error of the caller, 3 without an agent, 4 for a timeout,
/// 5 without a value, 6 for a conflict, and 1 for anything else.
pub(crate) fn exit_code(error: &anyhow::Error) -> u8 {
    match error {
        _ if let Some(unknown) = error.downcast_ref::<UnknownOutcome>() => unknown.code,
        _ if error.is::<Usage>() => 2,
        _ if error.is::<NoValue>() => 5,
        _ => error.fault().map_or(1, exit_code_of_call),
    }
}

fn exit_code_of_call(fault: &Fault) -> u8 {
    match fault {
        Fault::Misconfigured | Fault::NeedsKey => 2,
        Fault::NoAgent | Fault::Unsupported => 3,
        Fault::TimedOut | Fault::TooFewNodes(_) => 4,
        Fault::Conflict(_) => 6,
        // The flags of `lock` choose the codes of its own faults.
        Fault::LockBusy
        | Fault::LockRefused(_)
        | Fault::NotDue(_)
        | Fault::Withheld(_)
        | Fault::LockLost
        | Fault::NotHeld
        | Fault::Broken
        | Fault::Postponed
        | Fault::Doubt(_)
        | Fault::Refused(_)
        | Fault::Undecided
        | Fault::Other => 1,
    }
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
