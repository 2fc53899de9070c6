//! How often neighbours compare: more often after changes, and less often while the network is
//! very busy or idle.

use crate::time::Time;
use core::time::Duration;

/// Most rumors reach all nodes in less time.
const TRAVERSAL: Duration = Duration::from_millis(300);
/// How long a busy node postpones comparisons at most.
const POSTPONE: Duration = Duration::from_secs(10);
/// How long a busy node postpones comparisons after a change, when rumors may be missing.
const POSTPONE_ALERT: Duration = Duration::from_millis(500);
/// How long neighbours compare more often after news of members or the loss of a link.
const ALERT: Duration = Duration::from_secs(3);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Pacing {
    alert_until: Time,
    /// When this node last forwarded a rumor.
    pub(crate) forwarded: Option<Time>,
    /// When it last compared rumors with a neighbour, apart from the watcher.
    compared: Time,
    /// When a report to the watcher last included the hash of all rumors.
    reported: Time,
}

impl Pacing {
    /// Whether neighbours compare more often now.
    pub(crate) fn is_alert(&self, now: Time) -> bool {
        now < self.alert_until
    }

    /// Starts or extends a period of frequent comparisons. Returns true if it has just started.
    pub(crate) fn alert(&mut self, now: Time) -> bool {
        let was_calm = !self.is_alert(now);
        self.alert_until = now + ALERT;
        was_calm
    }

    /// Whether the comparison of rumors that is due has to wait.
    ///
    /// While rumors are in flight, any two nodes differ although nothing is missing, so a
    /// comparison waits for a pause. An idle node compares once per `idle_interval`.
    pub(crate) fn postpones(&mut self, idle_interval: Duration, now: Time) -> bool {
        let quiet = self.quiet_for(now);
        let interval = match (quiet < TRAVERSAL, self.is_alert(now)) {
            (true, true) => POSTPONE_ALERT,
            (true, false) => POSTPONE,
            (false, false) if quiet >= POSTPONE => idle_interval,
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
    pub(crate) fn reports_rumors(&mut self, now: Time) -> bool {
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
