//! The receipts and clocks that this member owes the others (T2, T11).
//!
//! A member whose messages are the only undelivered ones collects the clocks of the others, and
//! sends the result to all. A message then takes 3 (n - 1) frames instead of n (n - 1).

use super::{queue::Queue, types::UNSTABLE_MESSAGES_MAX};
use alloc::vec::Vec;
use core::time::Duration;

/// The limit for a short round trip applies to this many other members, and grows in proportion beyond.
const NEAR_MEMBERS: usize = 4;

/// What this member has announced to the others, and what it owes them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Acks {
    /// For each sender, the last acknowledged sequence.
    pub(super) received: Vec<u64>,
    /// Whether more is received than may be acknowledged now.
    pub(super) withheld: bool,
    /// The time of the last frame that was sent to all members.
    pub(super) announced: u64,
    /// The highest time of a message from another member.
    pub(super) heard: u64,
    /// The members that may have missed the clock of this one: a bit for each position.
    pub(super) replies: u64,
    pub(super) audience: Audience,
}

/// The members that need the next clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) enum Audience {
    #[default]
    Nobody,
    /// The sender that collects the clocks.
    Collector(usize),
    All,
}

impl Audience {
    /// Adds the members that need to know of a new message from `sender`.
    pub(super) fn add(&mut self, sender: usize, collects: bool) {
        *self = match *self {
            Self::Nobody if collects => Self::Collector(sender),
            Self::Collector(before) if collects && before == sender => *self,
            _ => Self::All,
        };
    }
}

impl Acks {
    /// Updates the receipts for the next clock. Returns whether it acknowledges new messages.
    pub(super) fn update(&mut self, queue: &Queue, me: usize, is_paused: bool) -> bool {
        self.received[me] = queue.receipts.of(me, me);
        self.withheld = is_paused;
        if self.withheld {
            return false;
        }

        let mut is_new = false;
        for (sender, stream) in queue.streams.iter().enumerate() {
            // Suppose B misses C's clock, and so delivers nothing. If B kept acknowledging, A's
            // window would keep opening, and B's queue would grow without limit. The oldest message
            // is always acknowledged, because others may wait for exactly that.
            let is_full = stream.undelivered_bytes() > queue.limits.buffered
                || stream.undelivered() > UNSTABLE_MESSAGES_MAX;
            self.withheld |= is_full;

            let durable = queue.receipts.of(me, sender); // T9
            let until = if is_full { durable.min(stream.delivered() + 1) } else { durable };
            if sender != me && until > self.received[sender] {
                self.received[sender] = until;
                is_new = true;
            }
        }

        is_new
    }

    /// Whether a received message is later than the time that this member has announced.
    pub(super) fn owes_clock(&self) -> bool {
        self.heard > self.announced
    }
}

/// How far the messages of this member have come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct OwnProgress {
    /// The last one that is delivered here.
    pub(super) delivered: u64,
    /// The last one that all members have received.
    pub(super) stable: u64,
}

/// The clocks that this member collects for its own messages (T11).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Collector {
    /// The members that accept a collector: a bit for each position.
    pub(super) supporting: u64,
    /// The members that have answered quickly enough: a bit for each position.
    pub(super) near: u64,
    /// Answers within this time are quick enough.
    pub(super) round_trip_max: Duration,
    /// The last own message that asked for clocks.
    last: u64,
    /// The progress that the others know of.
    pub(super) announced: OwnProgress,
}

impl Collector {
    /// The collector in a view with this many other members.
    pub(super) fn new(near: Duration, others: usize) -> Self {
        // Without a collector, each answer queues behind a frame to every member. A fixed limit
        // would therefore exclude the large views, which gain most.
        let factor = (others / NEAR_MEMBERS).max(1);
        Self { round_trip_max: near.saturating_mul(factor as u32), ..Self::default() }
    }

    /// Whether all other members can take part. With two others it would not save any frames.
    pub(super) fn is_possible(&self, others: usize) -> bool {
        others > 2 && (self.supporting & self.near).count_ones() as usize == others
    }

    /// Begins to collect clocks for this own message.
    pub(super) fn begin(&mut self, sequence: u64) {
        for announced in [&mut self.announced.delivered, &mut self.announced.stable] {
            // The clocks for earlier messages went directly to all members.
            if self.last <= *announced {
                *announced = sequence - 1;
            }
        }

        self.last = sequence;
    }

    /// Whether the others need the collected clocks, now that own messages have come this far.
    pub(super) fn is_due(&self, progress: OwnProgress) -> bool {
        let is_news = |announced: u64, reached: u64| self.last > announced && reached > announced;

        is_news(self.announced.delivered, progress.delivered)
            || is_news(self.announced.stable, progress.stable)
    }
}
