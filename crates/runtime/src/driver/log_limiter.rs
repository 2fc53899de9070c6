//! Limits the number of log lines about links, because unauthenticated callers can cause them.

use roundelay_core::Time;
use std::time::Duration;

/// The capacity of the token bucket: how many lines may follow each other directly.
const BURST: u32 = 10;
/// The bucket gains one token per interval.
const REFILL: Duration = Duration::from_millis(500);

/// The same line is not repeated within this time.
const REPEAT: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct LogLimiter {
    /// How many tokens are missing from the bucket.
    spent: u32,
    refilled_at: Time,
    suppressed: u64,
    /// Both links to a peer may report the same problem.
    last_line: String,
    last_line_at: Time,
}

impl LogLimiter {
    /// Returns the line, unless there were too many.
    pub(crate) fn admit(&mut self, line: String, now: Time) -> Option<String> {
        if self.last_line == line && now.since(self.last_line_at) < REPEAT {
            return None;
        }
        self.last_line.clone_from(&line);
        self.last_line_at = now;

        self.refill(now);
        if self.spent == BURST {
            self.suppressed += 1;
            return None;
        }

        self.spent += 1;
        match std::mem::take(&mut self.suppressed) {
            0 => Some(line),
            suppressed => Some(format!("{line} ({suppressed} more lines suppressed)")),
        }
    }

    fn refill(&mut self, now: Time) {
        let earned = now.since(self.refilled_at).as_nanos() / REFILL.as_nanos();
        if earned > 0 {
            self.spent = self.spent.saturating_sub(u32::try_from(earned).unwrap_or(u32::MAX));
            self.refilled_at = now;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_lines_are_limited_and_counted() {
        let mut lines = LogLimiter::default();
        let start = Time::from_nanos(7);
        let admitted = (0..1_000).filter_map(|n| lines.admit(format!("x{n}"), start)).count();
        assert_eq!(admitted, BURST as usize);

        let next = lines.admit("y".into(), start + REFILL);
        assert_eq!(next.unwrap(), "y (990 more lines suppressed)");
        assert_eq!(lines.admit("z".into(), start + REFILL), None);

        let later = start + REFILL * 100;
        let admitted = (0..1_000).filter_map(|n| lines.admit(format!("x{n}"), later)).count();
        assert_eq!(admitted, BURST as usize);
    }

    #[test]
    fn same_line_is_not_repeated() {
        let mut lines = LogLimiter::default();
        let start = Time::from_nanos(7);

        assert!(lines.admit("p2 reset the connection".into(), start).is_some());
        assert!(lines.admit("p2 reset the connection".into(), start).is_none());

        assert!(lines.admit("p3 reset the connection".into(), start).is_some());
        assert!(lines.admit("p3 reset the connection".into(), start + REPEAT).is_some());
    }
}
