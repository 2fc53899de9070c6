//! The pace of the checks that an idle agent repeats.

use roundelay::host::clock::started;
use roundelay_agent_core::readiness::PROGRESS_INTERVAL;
use tokio::time::{Interval, MissedTickBehavior, interval_at};

/// Returns the ticks that all checks have in common. They thus share one wake-up, which costs more than they do.
pub(crate) fn each_second() -> Interval {
    each_nth(1)
}

/// Like [`each_second`], for a check that needs only some of the ticks.
pub(crate) fn each_nth(n: u32) -> Interval {
    let period = n * PROGRESS_INTERVAL;
    let mut ticks = interval_at(started() + period, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}
