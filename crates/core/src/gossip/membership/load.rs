//! Notices when a large network is under load, because many nodes join at once, timers are late, or healthy nodes
//! are reported dead.
//!
//! The usual reaction to news is more work: comparisons, pings and new links. Under load, that work delays messages, and
//! the delays cause more news. So a node does less and waits longer, until the load has passed.

use crate::time::Time;
use core::time::Duration;

/// A network with more members is large. In a smaller one, all reactions are cheap.
pub(super) const LARGE: usize = 32;

/// A rush begins when this many new members arrive within [`WINDOW`], and lasts for [`RUSH`] after that.
const ARRIVALS: usize = 8;
const WINDOW: Duration = Duration::from_secs(2);
const RUSH: Duration = Duration::from_secs(4);
/// Two timers within [`LATE_WINDOW`] that are this late show that the processor is overloaded, which counts as a
/// rush, too. A single one happens on any machine.
const LATE: Duration = Duration::from_millis(50);
const LATE_WINDOW: Duration = Duration::from_secs(5);
/// The time between two comparisons of the member table that a node begins during a rush.
const RUSH_COMPARISON: Duration = Duration::from_millis(700);

/// After a rush or a strain, a node waits this many times longer for answers, for [`PATIENT`].
const PATIENCE: u32 = 8;
const PATIENT: Duration = Duration::from_secs(20);
/// In that time, it dials this many new links at once. More handshakes would share the processor until all time out.
const DIALS_MAX: usize = 3;
/// An overloaded node dials one new link in this time. If many nodes share a processor, that leaves some of it to those
/// that all others wait for: the contacts, and the members of the group.
const OVERLOAD_DIAL: Duration = Duration::from_secs(20);
/// It also compares less often than in a rush, and gives pings more time.
const OVERLOAD_COMPARISON: Duration = Duration::from_secs(3);
const OVERLOAD_PATIENCE: u32 = 32;
/// How long a node counts as overloaded after its last late timer.
const OVERLOAD: Duration = Duration::from_secs(8);

/// How long after the last arrival the measured latency may still show the load.
const AFTERMATH: Duration = Duration::from_secs(20);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Load {
    /// The number of new members since `window_began`.
    arrivals: usize,
    window_began: Time,
    /// Until when another late timer begins a rush.
    late_until: Time,
    overloaded_until: Time,
    /// When an overloaded node may dial the next link.
    dial_at: Time,
    rush_until: Time,
    patient_until: Time,
    /// When the next comparison may begin during a rush.
    compare_at: Time,
    /// From when on the latency is that of the network.
    quiet_from: Time,
}

impl Load {
    /// This node has got the table of a network of this size. It cannot tell how many others are joining.
    pub(super) fn on_first_table(&mut self, size: usize, now: Time) {
        if size > LARGE {
            self.quiet_from = now + AFTERMATH;
            self.patient_until = now + PATIENT;
        }
    }

    /// A message has brought `count` new members to a network of this size.
    pub(super) fn on_arrivals(&mut self, count: usize, size: usize, now: Time) {
        if now.since(self.window_began) >= WINDOW {
            self.window_began = now;
            self.arrivals = 0;
        }
        self.arrivals = self.arrivals.saturating_add(count);

        if size <= LARGE {
            return;
        }

        self.quiet_from = now + AFTERMATH;
        if self.arrivals >= ARRIVALS {
            self.begin_rush(now);
        }
    }

    /// A timer has fired with this delay, in a network of this size. Returns whether that shows an overload.
    pub(super) fn on_timer(&mut self, delay: Duration, size: usize, now: Time) -> bool {
        if size <= LARGE || delay < LATE {
            return false;
        }

        let is_repeated = now < self.late_until;
        if is_repeated {
            self.quiet_from = now + AFTERMATH;
            self.begin_rush(now);
        }
        self.late_until = now + LATE_WINDOW;
        is_repeated
    }

    pub(super) fn on_overload(&mut self, now: Time) {
        self.overloaded_until = now + OVERLOAD;
    }

    /// A member of a network of this size has refuted its death, or this node is about to change most of its links.
    pub(super) fn on_strain(&mut self, size: usize, now: Time) {
        if size > LARGE {
            self.patient_until = now + PATIENT;
        }
    }

    /// Whether many nodes are joining, or this one is overloaded.
    pub(super) fn is_rush(&self, now: Time) -> bool {
        now < self.rush_until || self.is_overloaded(now)
    }

    /// Whether the measured latency may come from busy processors, and not from the distance.
    pub(super) fn distorts_latency(&self, now: Time) -> bool {
        now < self.quiet_from
    }

    /// The factor for the time that a member gets to answer.
    pub(super) fn patience(&self, now: Time) -> u32 {
        if now < self.patient_until { PATIENCE } else { 1 }
    }

    /// The same for a round of pings. Unlike the deadline of a link, that ends together with an overload.
    pub(super) fn ping_patience(&self, now: Time) -> u32 {
        if self.is_overloaded(now) { OVERLOAD_PATIENCE } else { self.patience(now) }
    }

    /// The number of new links that may be dialled at the same time.
    pub(super) fn dials_max(&self, now: Time) -> usize {
        if now < self.patient_until { DIALS_MAX } else { usize::MAX }
    }

    /// The number of dials that may begin now, for a node that has enough links to wait until its overload has passed.
    pub(super) fn new_dials_max(&self, now: Time) -> usize {
        if self.is_overloaded(now) { (now >= self.dial_at).into() } else { usize::MAX }
    }

    pub(super) fn on_dial(&mut self, now: Time) {
        self.dial_at = now + OVERLOAD_DIAL;
    }

    /// Returns whether a comparison of the member table may begin now. During a rush, any two tables differ.
    pub(super) fn admits_comparison(&mut self, now: Time) -> bool {
        if self.is_rush(now) && now < self.compare_at {
            return false;
        }

        let pause = if self.is_overloaded(now) { OVERLOAD_COMPARISON } else { RUSH_COMPARISON };
        self.compare_at = now + pause;
        true
    }

    pub(super) fn is_overloaded(&self, now: Time) -> bool {
        now < self.overloaded_until
    }

    fn begin_rush(&mut self, now: Time) {
        self.rush_until = now + RUSH;
        self.patient_until = now + PATIENT;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after_arrivals(size: usize, gap: Duration) -> (Load, Time) {
        let mut load = Load::default();
        let mut now = Time::ZERO;
        for _ in 0..4 * ARRIVALS {
            now = now + gap;
            load.on_arrivals(1, size, now);
        }
        (load, now)
    }

    #[test]
    fn only_frequent_arrivals_in_a_large_network_are_a_rush() {
        let often = Duration::from_millis(50);
        for (size, gap, is_rush) in
            [(LARGE + 1, often, true), (LARGE, often, false), (LARGE + 1, WINDOW / 2, false)]
        {
            let (mut load, now) = after_arrivals(size, gap);

            assert_eq!(load.is_rush(now), is_rush);
            assert_eq!(load.patience(now) > 1, is_rush);
            assert!(load.admits_comparison(now));
            assert_eq!(load.admits_comparison(now), !is_rush);
        }
    }

    #[test]
    fn only_repeated_late_timers_in_a_large_network_are_a_rush() {
        for (size, delay, gap, is_rush) in [
            (LARGE + 1, LATE, LATE_WINDOW / 2, true),
            (LARGE + 1, LATE, LATE_WINDOW, false),
            (LARGE + 1, LATE / 2, LATE_WINDOW / 2, false),
            (LARGE, LATE, LATE_WINDOW / 2, false),
        ] {
            let mut load = Load::default();
            load.on_timer(delay, size, Time::ZERO);
            assert!(!load.is_rush(Time::ZERO));

            load.on_timer(delay, size, Time::ZERO + gap);
            assert_eq!(load.is_rush(Time::ZERO + gap), is_rush);
        }
    }

    #[test]
    fn overloaded_node_dials_rarely_but_never_stops() {
        let mut load = Load::default();
        load.on_timer(LATE, LARGE + 1, Time::ZERO);

        let mut now = Time::ZERO;
        let mut dials = 0;
        while now < Time::ZERO + 3 * OVERLOAD_DIAL {
            assert!(load.on_timer(LATE, LARGE + 1, now));
            load.on_overload(now);
            for _ in 0..load.new_dials_max(now) {
                load.on_dial(now);
                dials += 1;
            }
            now = now + Duration::from_secs(1);
        }

        assert_eq!(dials, 3);
        assert_eq!(load.new_dials_max(now + OVERLOAD), usize::MAX);
    }

    #[test]
    fn load_passes() {
        let (mut load, now) = after_arrivals(LARGE + 1, Duration::ZERO);
        assert!(load.distorts_latency(now + RUSH) && !load.is_rush(now + RUSH));

        let later = now + PATIENT.max(AFTERMATH);
        assert!(!load.distorts_latency(later));
        assert_eq!(load.patience(later), 1);

        load.on_strain(LARGE + 1, later);
        assert_eq!(load.patience(later), PATIENCE);
    }
}
