//! Limits the bulk data that a link has sent and its peer has not read.
//!
//! Urgent messages cannot overtake data that has left the queues, whether it waits in the kernel, at a router or in a
//! proxy. So the sender puts pings between its bulk data, and sends only as far ahead as the peer reads in the shortest
//! round trip plus the allowed delay. LEDBAT (RFC 6817) limits its delay in a similar way.

use roundelay_core::Time;
use std::{collections::VecDeque, time::Duration};

/// The window of a new link, in bytes.
const WINDOW_FIRST: u64 = 64 << 10;
/// The smallest window. TCP needs several packets in flight to repair a loss without a time-out.
const WINDOW_MIN: u64 = 24 << 10;
const WINDOW_MAX: u64 = 64 << 20;
/// The number of pings per window.
const STEPS: u64 = 8;
/// The most bytes between two pings, so that a link that becomes slow shows it soon.
const STEP_MAX: u64 = 128 << 10;

/// The window of a link for bulk data. All amounts are in bytes.
pub(super) struct Pacer {
    /// How long bulk data may delay an urgent message.
    delay_max: Duration,
    window: u64,
    sent: u64,
    /// The amount that was sent before the last ping.
    pinged: u64,
    read: ReadMark,
    /// The unanswered pings, oldest first.
    pings: VecDeque<Ping>,
    answered: u64,
    /// Whether a ping is due even without bulk data.
    wants_probe: bool,
    /// The round trip without bulk data.
    shortest: Duration,
    latest: Duration,
}

/// The amount that the peer has read, and when this node learned it.
#[derive(Clone, Copy, Default)]
struct ReadMark {
    bytes: u64,
    at: Time,
}

struct Ping {
    at: Time,
    sent: u64,
    read: ReadMark,
    /// Whether the link was idle, so that the answer shows the shortest round trip.
    is_alone: bool,
}

impl Pacer {
    pub(super) fn new(delay_max: Duration) -> Self {
        Self {
            delay_max,
            window: WINDOW_FIRST,
            sent: 0,
            pinged: 0,
            read: ReadMark::default(),
            pings: VecDeque::new(),
            answered: 0,
            wants_probe: true,
            shortest: Duration::MAX,
            latest: Duration::ZERO,
        }
    }

    /// Returns whether more bulk data may be sent.
    pub(super) fn is_open(&self) -> bool {
        self.sent - self.read.bytes < self.window
    }

    /// Returns how much bulk data may be sent at once.
    pub(super) fn slice_bytes(&self) -> usize {
        self.step() as usize
    }

    /// Returns the last measured round trip, including the time behind bulk data.
    pub(super) fn round_trip(&self) -> Duration {
        self.latest
    }

    pub(super) fn on_sent(&mut self, bytes: usize) {
        self.sent += bytes as u64;
    }

    /// Makes a ping due, to find out whether the peer is alive.
    pub(super) fn probe(&mut self) {
        self.wants_probe = true;
    }

    /// Returns whether a ping is due. If so, the caller has to send it.
    pub(super) fn take_ping(&mut self, now: Time) -> bool {
        let is_probe = std::mem::take(&mut self.wants_probe);
        if !is_probe && self.sent - self.pinged < self.step() {
            return false;
        }

        self.pinged = self.sent;
        let is_alone = is_probe && self.pings.is_empty();
        self.pings.push_back(Ping { at: now, sent: self.sent, read: self.read, is_alone });

        true
    }

    /// Takes the number of pings that the peer has read.
    pub(super) fn on_count(&mut self, count: u64, now: Time) {
        let new = count.saturating_sub(self.answered).min(self.pings.len() as u64);
        let Some(ping) = self.pings.drain(..new as usize).next_back() else { return };

        self.answered += new;
        self.read = ReadMark { bytes: ping.sent, at: now };
        self.latest = now.since(ping.at);
        // The path may have changed, so an idle link replaces the minimum.
        self.shortest = if ping.is_alone { self.latest } else { self.shortest.min(self.latest) };
        self.window = self.next_window(&ping, now).clamp(WINDOW_MIN, WINDOW_MAX);
    }

    /// Returns the amount that the peer reads within the allowed round trip.
    fn next_window(&self, ping: &Ping, now: Time) -> u64 {
        let allowed = self.shortest + self.delay_max;
        let ahead = u128::from(ping.sent - ping.read.bytes);
        let fitting = |took: Duration| {
            u64::try_from(ahead * allowed.as_nanos() / took.as_nanos().max(1)).unwrap_or(u64::MAX)
        };

        if self.latest > allowed {
            return fitting(self.latest).min(self.window);
        }

        // The time since the previous answer includes pauses, so a trickle does not open the window.
        fitting(now.since(ping.read.at)).clamp(self.window, 2 * self.window)
    }

    fn step(&self) -> u64 {
        STEP_MAX.min(self.window / STEPS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DELAY_MAX: Duration = Duration::from_millis(250);

    /// Sends for this long over a link with an endless buffer. Returns the used share of its bandwidth, and the
    /// longest wait in its buffer after the first quarter of the time.
    fn transfer(pacer: &mut Pacer, start: Time, rate: f64, trip: Duration) -> (f64, Duration) {
        const SPAN: Duration = Duration::from_secs(20);
        let mut now = start;
        let mut busy_until = start;
        let mut longest = Duration::ZERO;
        let mut answers: VecDeque<Time> = pacer.pings.iter().map(|_| start).collect();
        let before = pacer.sent;

        while now < start + SPAN {
            busy_until = busy_until.max(now);
            if pacer.take_ping(now) {
                answers.push_back(busy_until + trip);
            } else if pacer.is_open() {
                let bytes = pacer.slice_bytes().min(60 << 10);
                pacer.on_sent(bytes);
                busy_until = busy_until + Duration::from_secs_f64(f64::from(bytes as u32) / rate);
                if now > start + SPAN / 4 {
                    longest = longest.max(busy_until.since(now));
                }
            } else {
                now = answers.pop_front().expect("a closed window waits for an answer");
                pacer.on_count(pacer.answered + 1, now);
            }
        }

        let kibibytes = f64::from(((pacer.sent - before) >> 10) as u32);
        (kibibytes * 1024.0 / rate / SPAN.as_secs_f64(), longest)
    }

    #[test]
    fn link_is_full_and_its_delay_is_limited() {
        for rate in [125e3, 1.25e6, 125e6] {
            for trip in [1, 30, 200].map(Duration::from_millis) {
                let (used, wait) = transfer(&mut Pacer::new(DELAY_MAX), Time::ZERO, rate, trip);
                assert!(used > 0.85, "{rate} B/s, {trip:?}: {used}");
                assert!(wait < DELAY_MAX * 3 / 2, "{rate} B/s, {trip:?}: {wait:?}");
            }
        }
    }

    #[test]
    fn window_follows_the_bandwidth() {
        let mut pacer = Pacer::new(DELAY_MAX);
        for (minute, rate) in (0..).zip([2e6, 4e5, 2e6]) {
            let start = Time::ZERO + Duration::from_mins(minute);
            let (used, wait) = transfer(&mut pacer, start, rate, Duration::from_millis(50));
            assert!(used > 0.85 && wait < DELAY_MAX * 3 / 2, "{rate} B/s: {used}, {wait:?}");
        }
    }

    #[test]
    fn impossible_counts_are_harmless() {
        let mut pacer = Pacer::new(DELAY_MAX);
        pacer.take_ping(Time::ZERO);
        for count in [u64::MAX, 0, 7] {
            pacer.on_count(count, Time::ZERO);
        }

        assert!(pacer.is_open() && pacer.answered == 1);
    }
}
