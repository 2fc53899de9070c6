//! `--time-limit`: when a command that runs for too long is stopped. All times are on the boot clock.

use crate::{args::client::Lock, commands::reporter::Reporter};
use roundelay_client::boot;
use roundelay_program::output::exactly;
use std::time::Duration;

/// The time between SIGTERM and SIGKILL without `--grace`.
pub(crate) const GRACE: Duration = Duration::from_secs(5);
/// The same as that of timeout(1).
const EXIT_CODE: u8 = 124;

pub(super) struct TimeLimit {
    limit: Option<Duration>,
    grace: Duration,
    started: Duration,
    /// When the limit was found to have passed.
    stopping_since: Option<Duration>,
}

impl TimeLimit {
    /// Starts the time of a command.
    pub(super) fn start(args: &Lock) -> Self {
        let grace = args.grace.unwrap_or(GRACE);
        Self { limit: args.time_limit, grace, started: boot::now(), stopping_since: None }
    }

    /// Returns when SIGKILL is due, once the limit has passed.
    pub(super) fn kill_at(&mut self, now: Duration) -> Option<Duration> {
        self.limit.filter(|limit| now.saturating_sub(self.started) >= *limit)?;
        Some(*self.stopping_since.get_or_insert(now) + self.grace)
    }

    pub(super) fn has_passed(&self) -> bool {
        self.stopping_since.is_some()
    }

    /// Reports a command that was stopped, and returns the exit code that replaces its own.
    pub(super) fn exit_code(&self, reporter: Reporter) -> Option<u8> {
        let limit = exactly(self.limit.filter(|_| self.has_passed())?.as_millis() as u64);
        reporter.error(&format!(
            "the command was stopped, because it ran for longer than --time-limit {limit}"
        ));
        Some(EXIT_CODE)
    }
}
