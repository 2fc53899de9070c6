//! Limits how long readers wait while an agent fetches missed values and messages.

use core::time::Duration;
use roundelay_core::time::Time;

/// How long readers wait, and how long if missing rumors or values keep arriving.
const TIMEOUT: Duration = Duration::from_secs(5);
const BUSY_TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, Debug)]
pub(super) struct CatchUp {
    pub(super) began: Time,
    /// When readers stop waiting.
    pub(super) deadline: Time,
    /// Whether the agent has started or was suspended. One that was only cut off has served its clients all along.
    pub(super) was_off: bool,
}

impl CatchUp {
    pub(super) fn new(now: Time, was_off: bool) -> Self {
        Self { began: now, deadline: now + TIMEOUT, was_off }
    }

    /// Lets readers wait longer, unless their time is over already.
    pub(super) fn on_arrival(&mut self, now: Time) {
        if now < self.deadline {
            self.deadline = (now + TIMEOUT).min(self.began + BUSY_TIMEOUT);
        }
    }
}
