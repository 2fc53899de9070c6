//! When to send messages again to a member that has not acknowledged them.

use super::{timeout::AckTimeout, window::Window};
use crate::time::Time;
use bytes::Bytes;
use core::time::Duration;

/// The most messages in a *part*: one retransmission, answer to `Fetch`, or catch-up chunk.
pub(super) const PART_MESSAGES_MAX: usize = 256;
/// The most bytes in a part, unless it is a single message.
pub(super) const PART_BYTES_MAX: usize = 256 << 10;

/// Counts the bytes of a part while messages are added to it.
#[derive(Debug, Default)]
pub(super) struct PartLimit {
    bytes: usize,
}

impl PartLimit {
    /// Counts the next payload, and returns whether it fits. The first one may have any size.
    pub(super) fn admits(&mut self, payload: &Bytes) -> bool {
        let is_first = self.bytes == 0;
        self.bytes += payload.len();
        is_first || self.bytes <= PART_BYTES_MAX
    }
}

/// The retransmission of own messages to one member.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Resend {
    pub(super) timeout: AckTimeout,
    /// The next acknowledgement is overdue after this time.
    deadline: Time,
    /// The first message to send again, once everything before it is acknowledged.
    pub(super) next: u64,
    /// The last message to send again.
    last: u64,
    /// The number of messages to send at once.
    part: usize,
    /// The next message whose round trip will be measured.
    timed: u64,
}

impl Resend {
    /// The state at the beginning of a view, when this member has sent everything up to `sent`.
    pub(super) fn new(sent: u64, repeat: Duration, now: Time) -> Self {
        let timeout = AckTimeout::new(repeat);
        let next = sent + 1;
        Self { timeout, deadline: now, next, last: 0, part: 0, timed: next }
    }

    /// Plans to send a range again, in parts of `part` messages.
    fn plan(&mut self, next: u64, last: u64, part: usize) {
        self.next = next;
        self.last = last;
        self.part = part;
    }

    fn extend_deadline(&mut self, now: Time) {
        self.timeout.reset();
        self.deadline = now + self.timeout.duration();
    }

    /// Plans to send everything after `acknowledged` again, because the old link may have lost it.
    pub(super) fn restart(&mut self, acknowledged: u64, window: &Window, now: Time) {
        self.plan(acknowledged + 1, window.last(), PART_MESSAGES_MAX);
        self.extend_deadline(now);
    }

    /// Whether a request has to wait for a running retransmission. If so, it is appended to that.
    pub(super) fn defers(&mut self, first: u64, to: u64, now: Time) -> bool {
        let is_busy =
            self.part == PART_MESSAGES_MAX && self.next <= self.last && now < self.deadline;
        if is_busy && first >= self.next {
            self.last = self.last.max(to);
        }
        is_busy
    }

    /// Plans to send the rest of a request, which did not fit into the first part.
    pub(super) fn continue_from(&mut self, next: u64, to: u64) {
        if next <= to {
            self.plan(next, to, PART_MESSAGES_MAX);
        }
    }

    /// Takes an acknowledgement up to `acknowledged`. Returns whether to send the next part.
    pub(super) fn acknowledge(&mut self, acknowledged: u64, window: &Window, now: Time) -> bool {
        if acknowledged >= self.timed {
            // Messages that were sent repeatedly are not timed, because the acknowledgement may be
            // for any copy (Karn's algorithm). One message is timed at a time.
            if let Some(own) = window.get(acknowledged) {
                self.timeout.measure(own.sent, now);
            }
            self.timed = window.last() + 1;
        }
        self.extend_deadline(now);

        if self.next > self.last {
            return false;
        }
        if acknowledged >= self.next {
            // More is acknowledged than was sent again, so the messages were late and not lost.
            self.last = 0;
            return false;
        }

        let is_next = acknowledged + 1 == self.next;
        if is_next {
            self.part = PART_MESSAGES_MAX.min(2 * self.part);
        }
        is_next
    }

    /// If an acknowledgement is overdue, plans to send the oldest unacknowledged message again. If
    /// only an acknowledgement was lost, or everything is slow, one message is enough to show
    /// that. The others follow if it was missing.
    pub(super) fn expire(
        &mut self,
        acknowledged: u64,
        sent: u64,
        window: &Window,
        now: Time,
    ) -> bool {
        let first = acknowledged + 1;
        let last = window.sent_until(now, self.timeout.duration()).min(sent);
        if first > last || now < self.deadline {
            return false;
        }

        self.plan(first, last, 1);
        self.deadline = now + self.timeout.duration();
        self.timeout.back_off();
        true
    }

    /// The first and last message to send again, and the size of the next part.
    pub(super) fn next_part(&self, acknowledged: u64) -> (u64, u64, usize) {
        (self.next.max(acknowledged + 1), self.last, self.part)
    }

    /// Notes that messages before `next` were sent again, so they are not timed.
    pub(super) fn note_sent(&mut self, next: u64) {
        self.timed = next.max(self.timed);
    }
}
