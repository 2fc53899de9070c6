//! The pace of the checks that an idle agent repeats.

use roundelay_agent_core::readiness::PROGRESS_INTERVAL;
use std::sync::LazyLock;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

static FIRST_TICK: LazyLock<Instant> = LazyLock::new(|| Instant::now() + PROGRESS_INTERVAL);

/// Returns the ticks that all checks have in common. They thus share one wake-up, which costs more than they do.
pub(crate) fn each_second() -> Interval {
    let mut ticks = interval_at(*FIRST_TICK, PROGRESS_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}
