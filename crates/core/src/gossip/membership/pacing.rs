//! How often neighbours compare: more often after changes, and less often while the network is
//! very busy or idle.

use crate::{gossip::effects::Cx, time::Time};
use core::time::Duration;

/// Most rumors reach all nodes in less time.
const TRAVERSAL: Duration = Duration::from_millis(300);
/// How long a busy node postpones comparisons at most.
const POSTPONE: Duration = Duration::from_secs(10);
/// How long a busy node postpones comparisons after a change, when rumors may be missing.
const POSTPONE_ALERT: Duration = Duration::from_millis(500);
/// How long neighbours compare more often after news of members or the loss of a link.
const ALERT: Duration = Duration::from_secs(3);

/// How often neighbours compare after a change, on average.
pub(super) const ALERT_INTERVAL: Duration = Duration::from_millis(200);
/// The same while many nodes join a large network.
const RUSH_INTERVAL: Duration = Duration::from_secs(1);

/// An idle node compares rumors less often by this factor.
const IDLE_FACTOR: u32 = 4;
/// The idle factor of a node with a watcher: the two compare every second anyway.
const IDLE_FACTOR_WATCHED: u32 = 16;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Pacing {
    alert_until: Time,
    /// When this node last forwarded a rumor.
    forwarded: Option<Time>,
    /// When it last compared rumors with a neighbour, apart from the watcher.
    compared: Time,
    /// When a report to the watcher last included the hash of all rumors.
    reported: Time,
}

impl Pacing {
    pub(super) fn on_forwarded(&mut self, now: Time) {
        self.forwarded = Some(now);
    }

    /// Whether neighbours compare more often now.
    pub(super) fn is_alert(&self, now: Time) -> bool {
        now < self.alert_until
    }

    /// Starts or extends a period of frequent comparisons. Returns true if it has just started.
    pub(super) fn alert(&mut self, now: Time) -> bool {
        let was_calm = !self.is_alert(now);
        self.alert_until = now + ALERT;
        was_calm
    }

    /// The random time until the next comparison, during a period of frequent ones.
    pub(super) fn alert_interval(&self, is_rush: bool, cx: &mut Cx<'_>) -> Option<Duration> {
        if !self.is_alert(cx.now()) {
            return None;
        }

        let mean = if is_rush { RUSH_INTERVAL } else { ALERT_INTERVAL };
        let jitter = Duration::from_nanos(cx.random_below(mean.as_nanos() as u64));
        Some(mean / 2 + jitter)
    }

    /// Whether the comparison of rumors that is due has to wait.
    ///
    /// While rumors are in flight, any two nodes differ although nothing is missing, so a
    /// comparison waits for a pause. An idle node waits for several times the `regular` interval.
    pub(super) fn postpones(&mut self, regular: Duration, is_watched: bool, now: Time) -> bool {
        let idle_factor = if is_watched { IDLE_FACTOR_WATCHED } else { IDLE_FACTOR };
        let quiet = self.quiet_for(now);
        let is_busy = quiet < TRAVERSAL;

        let interval = match (is_busy, self.is_alert(now)) {
            (true, true) => POSTPONE_ALERT,
            (true, false) => POSTPONE,
            (false, false) if quiet >= POSTPONE => regular.saturating_mul(idle_factor),
            (false, _) => Duration::ZERO,
        };

        let waits = now.since(self.compared) < interval;
        if !waits {
            self.compared = now;
        }
        waits
    }

    /// Whether this report to the watcher includes the hash of all rumors. While rumors are in
    /// flight, few reports do.
    pub(super) fn reports_rumors(&mut self, now: Time) -> bool {
        let is_due = self.quiet_for(now) >= TRAVERSAL || now.since(self.reported) >= POSTPONE;
        if is_due {
            self.reported = now;
        }
        is_due
    }

    fn quiet_for(&self, now: Time) -> Duration {
        self.forwarded.map_or(Duration::MAX, |at| now.since(at))
    }
}
