//! The pace of the checks that an idle agent repeats.

use roundelay_agent_core::readiness::PROGRESS_INTERVAL;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

/// Returns ticks that never drift. The checks start together, so they share one wake-up, which costs more than they do.
pub(crate) fn each_second() -> Interval {
    let mut ticks = interval_at(Instant::now() + PROGRESS_INTERVAL, PROGRESS_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}
