//! Tells whether this node is *late*: its process stands still again and again, or most of its links delay their messages
//! (V16). Safety does not depend on this file.

use super::{Detector, Peer};
use crate::{id::NodeId, protocol::Context, time::Time};
use core::time::Duration;

/// A tick that fires this long after its time counts as delayed.
const TICK_DELAY: Duration = Duration::from_millis(20);
/// A member ticks up to this share of a heartbeat early.
const TICK_JITTER_DIVISOR: u32 = 16;
/// After a delayed tick, the share is larger. Otherwise all later ticks could miss the stalls.
const WIDE_JITTER_DIVISOR: u32 = 3;
/// A node is late if this many of its last 16 ticks were delayed. A single pause must not be enough.
pub const DELAYED_TICKS_MIN: u32 = 3;

/// A round trip that exceeds the shortest one by this much counts as delayed. TCP needs twice as long to repeat a packet.
const LINK_DELAY: Duration = Duration::from_millis(100);
/// A delay on a link counts for this many heartbeats.
const LINK_MEMORY: u32 = 10;

/// Whether each of the last 16 ticks was delayed: a bit for each, and the lowest one for the newest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Ticks(u16);

impl Ticks {
    pub(super) fn add(&mut self, delay: Duration) {
        self.0 = self.0 << 1 | u16::from(delay > TICK_DELAY);
    }
}

impl Detector {
    /// The number of the last 16 heartbeats that this node has sent noticeably after their time.
    pub(crate) fn delayed_ticks(&self) -> u32 {
        self.ticks.0.count_ones()
    }

    /// Whether this node is late, as a member beside these others.
    ///
    /// Both ends of a bad link see its delays. But if A has a bad network, it sees them on most links, and B on only one.
    pub(crate) fn is_late(&self, others: &[NodeId], now: Time) -> bool {
        let memory = self.config.heartbeat * LINK_MEMORY;
        let delays = others.iter().filter_map(|id| self.peers.get(id)?.delayed_at);
        let bad_links = delays.filter(|at| now.since(*at) < memory).count();

        let has_bad_network = bad_links >= 2 && 2 * bad_links > others.len();
        has_bad_network || self.delayed_ticks() >= DELAYED_TICKS_MIN
    }

    /// Sets whether the interval between two ticks varies.
    ///
    /// Suppose a quota lets the process run for 20 ms in every 100 ms. A tick that a stall has delayed fires when the process
    /// runs. After exactly a second, so would all later ticks, and none would show a stall.
    pub(crate) fn vary_ticks(&mut self, varies: bool) {
        self.varies_ticks = varies;
    }

    /// Draws the time until the next tick. It never exceeds a heartbeat, so no peer waits longer.
    pub(super) fn tick_interval(&self, cx: &mut Context<'_, Self>) -> Duration {
        let heartbeat = self.config.heartbeat;
        if !self.varies_ticks {
            return heartbeat;
        }

        let divisor =
            if self.delayed_ticks() == 0 { TICK_JITTER_DIVISOR } else { WIDE_JITTER_DIVISOR };
        let jitter_max = super::nanos(heartbeat / divisor);
        heartbeat.saturating_sub(Duration::from_nanos(cx.random_below(jitter_max + 1)))
    }
}

impl Peer {
    /// Notes a delay if this round trip, in microseconds, is much longer than the shortest one.
    pub(super) fn check_round_trip(&mut self, sample: u32, now: Time) {
        let excess = self.round_trip.map_or(0, |shortest| sample.saturating_sub(shortest));
        if Duration::from_micros(excess.into()) > LINK_DELAY {
            self.delayed_at = Some(now);
        }
    }
}
