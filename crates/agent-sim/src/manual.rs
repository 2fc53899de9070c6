//! The times that the manual promises with the default settings. Seeds and scripts check the same figures.

use crate::{millis, secs};
use std::time::Duration;

/// "Time to live" in `docs/lock-rules.md`.
pub(crate) const DEFAULT_TTL: Duration = secs(10);
/// A holder survives an outage that is this much shorter than its time to live.
pub(crate) const OUTAGE_MARGIN: Duration = secs(3);
/// The group removes a silent member within this time. Renewals wait for that.
pub(crate) const REMOVAL: Duration = secs(4);
/// The lock of a dead machine is free after this time.
pub(crate) const FAILOVER: Duration = millis(12_200);

/// "Unfit machines" in `docs/group-rules.md`: after this time, a starved member no longer slows the others down.
pub(crate) const REPLACEMENT: Duration = secs(30);
/// Their calls then take at most this many times as long as in a healthy group.
pub(crate) const STARVED_SLOWDOWN: u32 = 2;

/// "When the agent is away" in `docs/scripts.md`: the wait of a call without a time limit.
pub(crate) const RESTART_MAX: Duration = secs(30);
/// The time that a request for a lock gives the agent beyond its limit.
pub(crate) const ANSWER_MARGIN: Duration = secs(3);

/// Converts a duration on the slowest permitted clock to true time.
pub(crate) fn on_slowest_clock(time: Duration) -> Duration {
    time * 10 / 9
}

/// Converts a duration on the fastest permitted clock to true time.
pub(crate) fn on_fastest_clock(time: Duration) -> Duration {
    time * 10 / 11
}
