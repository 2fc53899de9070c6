//! Decides how long a program waits for its node to leave.

use std::time::Duration;
use tokio::time::Instant;

/// How long leaving may take. With the output before and after it, this stays below 5 s.
const LEAVE_TIMEOUT: Duration = Duration::from_millis(4500);
/// A leaving node that its group needs gets this much longer to say whether that is still so.
pub const BUSY_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct LeaveLimit {
    pub(super) deadline: Instant,
    /// Whether the group needs the node, according to its last answer.
    is_needed: bool,
}

impl LeaveLimit {
    pub(super) fn new(now: Instant) -> Self {
        Self { deadline: now + LEAVE_TIMEOUT, is_needed: false }
    }

    /// The last members of a fleet are busy with all its observers. If they gave up, no group would be left.
    pub(super) fn answer_deadline(&self) -> Instant {
        if self.is_needed { self.deadline + BUSY_TIMEOUT } else { self.deadline }
    }

    /// The time to leave counts from the answer that the group no longer needs the node.
    pub(super) fn on_answer(&mut self, is_needed: bool, now: Instant) {
        if self.is_needed || is_needed {
            self.deadline = now + LEAVE_TIMEOUT;
        }
        self.is_needed = is_needed;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn needed_node_may_answer_late_and_still_leave() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut limit = LeaveLimit::new(start);

        limit.on_answer(false, at(1));
        assert_eq!(limit.answer_deadline(), start + LEAVE_TIMEOUT);

        limit.on_answer(true, at(2));
        assert!(limit.answer_deadline() > at(20));

        limit.on_answer(false, at(20));
        limit.on_answer(false, at(21));
        assert_eq!(limit.answer_deadline(), at(20) + LEAVE_TIMEOUT);
    }
}
