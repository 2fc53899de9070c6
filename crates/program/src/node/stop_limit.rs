//! The one time limit of a program that stops.

use std::time::Duration;
use tokio::time::Instant;

/// A stop takes at most this long. The files in `deploy/` allow ten seconds more.
const LIMIT: Duration = Duration::from_secs(80);
/// Each step leaves this much time for every later one, so a step that is stuck makes no other fail.
const RESERVE: Duration = Duration::from_secs(10);

/// The steps of a stop that wait for other machines or for the disk, in their order.
#[derive(Clone, Copy, Debug)]
pub enum StopStep {
    /// `roundelay leave` waits for the data to be taken while the agent can still stay.
    Offer,
    /// Other agents take the place and the data of this one.
    HandOver,
    /// They take the messages that were published since.
    LastMessages,
    /// The members agree on a view without this node, or on their common end.
    Leave,
    /// The node completes its files.
    Save,
}

/// The deadline of a stop.
#[derive(Clone, Copy, Debug)]
pub struct StopLimit(Instant);

impl StopLimit {
    /// Returns the limit of a stop that begins now.
    pub fn start() -> Self {
        Self(Instant::now() + LIMIT)
    }

    /// Adds the time that commands have taken to stop.
    pub fn extend(&mut self, time: Duration) {
        self.0 += time;
    }

    pub fn time_left(self) -> Duration {
        self.0.saturating_duration_since(Instant::now())
    }

    /// Returns when a step has to end, even if it still makes progress.
    pub fn end_of(self, step: StopStep) -> Instant {
        let later_steps = StopStep::Save as u32 - step as u32;
        self.0 - later_steps * RESERVE
    }
}
