//! The failure detector.
//!
//! A peer is `Down` when its link closes, `Suspect` when it is silent for longer than a time-out that
//! adapts to its usual intervals, and `Left` after it has said goodbye. The detector may be wrong, so
//! safety does not depend on it. `lateness.rs` tells whether this node is the one that delays the others.

mod lateness;
#[cfg(test)]
mod tests;

pub use lateness::DELAYED_TICKS_MIN;

use crate::{
    id::NodeId,
    mutation::Mutation,
    protocol::{Context, Input, InputOf, Protocol},
    time::Time,
    view::MEMBERS_MAX,
};
use alloc::{collections::BTreeMap, vec::Vec};
use core::{ops::Range, time::Duration};
use lateness::Ticks;

/// Above this number, peers without a link are forgotten.
const PEERS_MAX: usize = 4096;

/// The heartbeats of a link that an exempt peer still gets, to measure the round trip.
const PROBE_BEATS: Range<u64> = 0..6;
/// Two are enough for one sample at each end. They come last, when a joiner has finished its handshakes.
const FRUGAL_PROBE_BEATS: Range<u64> = 4..6;
/// The number of heartbeat intervals between these measurements.
const PROBE_INTERVAL: u64 = 1024;

/// The most microseconds that one clock can gain on another within a heartbeat.
const CLOCK_GAIN_MAX: u32 = 20_000;
/// The longest valid round trip, in microseconds.
const ROUND_TRIP_MAX: u32 = 60_000_000;

/// Settings of the detector.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Config {
    /// The interval of the heartbeats to each linked peer.
    pub heartbeat: Duration,
    /// The shortest time-out for a silent peer.
    pub suspect_min: Duration,
}

/// A message between detectors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Message {
    /// The sender is alive. Also measures the round trip.
    Heartbeat(Beat),
    /// The sender leaves, so the end of its link is no failure.
    Goodbye,
}

/// The timestamps in a heartbeat, in microseconds modulo 2^32. 0 means none. The receiver computes
/// the round trip as the time since `answers`, minus `kept` (RFC 3550, section 6.4.1: `LSR` and
/// `DLSR`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Beat {
    /// The time of this heartbeat, on the clock of its sender.
    pub sent: u32,
    /// The time of the receiver's last heartbeat, on the clock of the receiver.
    pub answers: u32,
    /// The time since that heartbeat arrived.
    pub kept: u32,
}

/// The timers of the detector.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Timer {
    /// Send heartbeats and check for silent peers.
    Tick,
}

/// A command of the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Command {
    /// A message of any kind has arrived from this peer.
    Heard(NodeId),
    /// Say goodbye to all peers.
    Leave,
}

/// An event of the detector.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Event {
    /// A peer's state changed.
    Changed {
        /// The peer.
        peer: NodeId,
        /// Its new state.
        state: State,
    },
}

/// The state of a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum State {
    /// The peer has a link and responds.
    Up,
    /// The peer has a link, but is silent.
    Suspect,
    /// The peer has no link.
    Down,
    /// The peer has said goodbye.
    Left,
}

/// The failure detector.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Detector {
    config: Config,
    peers: BTreeMap<NodeId, Peer>,
    /// The time when the next tick is due.
    due: Time,
    /// The heartbeats that exempt peers get.
    probe_beats: Range<u64>,
    ticks: Ticks,
    varies_ticks: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Peer {
    state: State,
    has_link: bool,
    linked_at: Time,
    /// Whether the peer is exempt from heartbeats: see [`Detector::rest`].
    is_exempt: bool,
    /// The time of the last message.
    heard: Option<Time>,
    /// The smoothed time between two messages, in nanoseconds (Jacobson and Karels 1988).
    gap: u64,
    /// The mean deviation of `gap`.
    deviation: u64,
    /// The times when its last heartbeat was sent and received.
    beat: Option<(u32, Time)>,
    /// The shortest recent round trip, in microseconds.
    round_trip: Option<u32>,
    /// The last time when one of its heartbeats was delayed or missing.
    delayed_at: Option<Time>,
}

impl Detector {
    /// A detector without peers.
    pub fn new(config: Config) -> Self {
        Self {
            config,
            peers: BTreeMap::new(),
            due: Time::ZERO,
            probe_beats: PROBE_BEATS,
            ticks: Ticks::default(),
            varies_ticks: false,
        }
    }

    /// The known peers and their states.
    pub fn peers(&self) -> Vec<(NodeId, State)> {
        self.peers.iter().map(|(id, peer)| (*id, peer.state)).collect()
    }

    /// The state of a peer, if it is known.
    pub fn state(&self, id: NodeId) -> Option<State> {
        self.peers.get(&id).map(|peer| peer.state)
    }

    /// The time of the last message from a peer.
    pub fn heard(&self, id: NodeId) -> Option<Time> {
        self.peers.get(&id)?.heard
    }

    /// Whether a peer is not up, or has missed a heartbeat. The latter shows long before the peer is suspected.
    pub(crate) fn is_overdue(&self, id: NodeId, now: Time) -> bool {
        self.peers.get(&id).is_none_or(|peer| {
            peer.state != State::Up || peer.has_missed(self.config.heartbeat, now)
        })
    }

    /// Whether the heartbeats of this node are so late that its peers may suspect it.
    pub(crate) fn was_paused(&self, now: Time) -> bool {
        let Config { heartbeat, suspect_min } = self.config;
        now > self.due && now.since(self.due) > suspect_min.saturating_sub(heartbeat).max(heartbeat)
    }

    /// The shortest recent round trip to a linked peer.
    pub fn round_trip(&self, id: NodeId) -> Option<Duration> {
        let peer = self.peers.get(&id).filter(|peer| peer.has_link)?;
        Some(Duration::from_micros(peer.round_trip?.into()))
    }

    /// Exempts peers from heartbeats and suspicion, because other nodes detect their failures.
    pub fn rest(&mut self, is_exempt: impl Fn(NodeId) -> bool) {
        for (id, peer) in &mut self.peers {
            let was_exempt = core::mem::replace(&mut peer.is_exempt, is_exempt(*id));

            // The peer has had no reason to send anything so far.
            if was_exempt && !peer.is_exempt && peer.has_link {
                peer.heard = peer.heard.max(Some(self.due));
            }
        }
    }

    /// Takes fewer samples of each round trip. A node in a large network has enough links for a good median.
    pub(crate) fn set_frugal(&mut self, is_frugal: bool) {
        self.probe_beats = if is_frugal { FRUGAL_PROBE_BEATS } else { PROBE_BEATS };
    }

    /// The median time that a message takes to a linked peer.
    pub fn latency(&self) -> Option<Duration> {
        let linked = self.peers.values().filter(|peer| peer.has_link);
        let mut trips: Vec<u32> = linked.filter_map(|peer| peer.round_trip).collect();
        trips.sort_unstable();

        let median = trips.get(trips.len() / 2)?;
        Some(Duration::from_micros(u64::from(*median) / 2))
    }

    /// Notes a message from a peer that is up. This is the fast path, which causes no event.
    /// Returns false for any other peer: the caller must then give [`Command::Heard`].
    pub fn hear_if_up(&mut self, id: NodeId, now: Time) -> bool {
        let Some(peer) = self.peers.get_mut(&id) else { return false };
        if peer.state != State::Up {
            return false;
        }

        peer.hear(now, nanos(self.config.suspect_min));
        true
    }

    /// Returns the entry of a peer, which is created if necessary.
    fn peer(&mut self, id: NodeId) -> &mut Peer {
        // Peers come and go, so the table would grow without limit.
        let is_full = self.peers.len() >= PEERS_MAX && !self.peers.contains_key(&id);
        if is_full && let Some((&gone, _)) = self.peers.iter().find(|(_, peer)| !peer.has_link) {
            self.peers.remove(&gone);
        }

        self.peers.entry(id).or_insert(Peer::new(self.config.heartbeat))
    }

    fn on_heartbeat(&mut self, from: NodeId, beat: Beat, now: Time) {
        let Some(peer) = self.peers.get_mut(&from) else { return };

        peer.beat = if beat.sent == 0 { None } else { Some((beat.sent, now)) };
        if let Some(sample) = beat.round_trip(now) {
            peer.check_round_trip(sample, now);
            peer.add_round_trip(sample);
        }
    }

    fn on_heard(&mut self, id: NodeId, cx: &mut Context<'_, Self>) {
        let gap_max = nanos(self.config.suspect_min);
        let peer = self.peer(id);
        peer.hear(cx.now(), gap_max);

        // A message can be handled after its link has closed. Suppose B sends a heartbeat and
        // crashes, and the closed link is reported first. The heartbeat must not make B count as up
        // again.
        if peer.has_link || cx.has(Mutation::UpWithoutLink) {
            set_state(id, peer, State::Up, cx);
        }
    }

    fn on_link_up(&mut self, id: NodeId, cx: &mut Context<'_, Self>) {
        let peer = self.peer(id);
        peer.has_link = true;
        peer.linked_at = cx.now();

        // The peer may have restarted, with another clock.
        peer.beat = None;
        peer.round_trip = None;

        // The handshake proves that the peer is alive.
        peer.heard = Some(cx.now());
        set_state(id, peer, State::Up, cx);
    }

    fn on_link_down(&mut self, id: NodeId, cx: &mut Context<'_, Self>) {
        let peer = self.peer(id);
        peer.has_link = false;

        if peer.state != State::Left {
            set_state(id, peer, State::Down, cx);
        }
    }

    fn on_goodbye(&mut self, id: NodeId, cx: &mut Context<'_, Self>) {
        let peer = self.peer(id);
        peer.has_link = false;
        set_state(id, peer, State::Left, cx);
    }

    fn on_tick(&mut self, cx: &mut Context<'_, Self>) {
        let now = cx.now();
        let suspended = now.since(self.due);
        self.ticks.add(suspended);

        for (id, peer) in &mut self.peers {
            if !peer.needs_heartbeat(now, self.config.heartbeat, &self.probe_beats) {
                continue;
            }
            cx.send(*id, Message::Heartbeat(peer.next_beat(now)));

            // If this node was suspended, it received nothing. That time does not count as silence.
            peer.heard = peer.heard.map(|heard| now.min(heard + suspended));
            if peer.is_exempt {
                continue;
            }

            if peer.has_missed(self.config.heartbeat, now) {
                peer.delayed_at = Some(now);
            }
            if peer.is_silent(now, self.config.suspect_min) {
                set_state(*id, peer, State::Suspect, cx);
            }
        }

        self.set_tick_timer(cx);
    }

    fn set_tick_timer(&mut self, cx: &mut Context<'_, Self>) {
        let interval = self.tick_interval(cx);
        self.due = cx.now() + interval;
        cx.set_timer(Timer::Tick, interval);
    }

    fn on_leave(&mut self, cx: &mut Context<'_, Self>) {
        for (id, _) in self.peers.iter().filter(|(_, peer)| peer.has_link) {
            cx.send(*id, Message::Goodbye);
        }
    }

    /// Panics if an invariant is violated after this input. A gossip network may have many peers,
    /// so an input that names none is checked only against the first ones.
    #[cold]
    fn check_invariants(&self, named: Option<NodeId>) {
        if let Some(peer) = named.and_then(|id| self.peers.get(&id)) {
            peer.check_invariants(&self.config);
        } else {
            for peer in self.peers.values().take(MEMBERS_MAX) {
                peer.check_invariants(&self.config);
            }
        }
    }
}

impl Beat {
    /// Returns the round trip that this heartbeat completes, in microseconds, if it is plausible.
    fn round_trip(self, now: Time) -> Option<u32> {
        if self.answers == 0 {
            return None;
        }

        let trip = micros(now).wrapping_sub(self.answers).wrapping_sub(self.kept);
        // If a clock is slightly fast, the result can be negative.
        let is_slightly_negative = trip >= CLOCK_GAIN_MAX.wrapping_neg();
        if is_slightly_negative {
            return Some(0);
        }

        (trip <= ROUND_TRIP_MAX).then_some(trip)
    }
}

impl Peer {
    /// Creates a peer without a link, which is expected to send once per `heartbeat`.
    fn new(heartbeat: Duration) -> Self {
        let gap = nanos(heartbeat);

        Self {
            state: State::Down,
            has_link: false,
            linked_at: Time::ZERO,
            is_exempt: false,
            heard: None,
            gap,
            deviation: gap / 4,
            beat: None,
            round_trip: None,
            delayed_at: None,
        }
    }

    /// Notes a message, and adapts the expected gap between messages.
    fn hear(&mut self, now: Time, gap_max: u64) {
        let Some(heard) = self.heard.replace(now) else { return };

        let gap = nanos(now.since(heard)).min(gap_max);
        let error = gap.abs_diff(self.gap);
        self.gap = self.gap - self.gap / 8 + gap / 8;
        self.deviation = self.deviation - self.deviation / 4 + error / 4;
    }

    fn add_round_trip(&mut self, sample: u32) {
        // A longer sample may be an outlier, so the estimate rises slowly.
        let limit = self.round_trip.map_or(sample, |before| before + before / 64 + 1);
        self.round_trip = Some(sample.min(limit));
    }

    /// Returns whether the peer gets a heartbeat now. An exempt peer gets only a few in each probe interval.
    fn needs_heartbeat(&self, now: Time, heartbeat: Duration, probe_beats: &Range<u64>) -> bool {
        let beats = nanos(now.since(self.linked_at)) / nanos(heartbeat).max(1);
        let is_probed = probe_beats.contains(&(beats % PROBE_INTERVAL));
        self.has_link && (!self.is_exempt || is_probed)
    }

    /// Returns the next heartbeat for the peer, which answers its last one.
    fn next_beat(&self, now: Time) -> Beat {
        let sent = micros(now).max(1);

        match self.beat {
            Some((answers, arrived)) => {
                Beat { sent, answers, kept: now.since(arrived).as_micros() as u32 }
            }
            None => Beat { sent, answers: 0, kept: 0 },
        }
    }

    /// Returns whether the peer has missed a heartbeat.
    fn has_missed(&self, heartbeat: Duration, now: Time) -> bool {
        self.heard.is_some_and(|heard| now.since(heard) > heartbeat * 3 / 2)
    }

    /// Returns whether the peer has been silent for longer than its time-out.
    fn is_silent(&self, now: Time, suspect_min: Duration) -> bool {
        let silence = self.heard.map_or(0, |heard| nanos(now.since(heard)));
        // Two intervals, so that a single lost message raises no suspicion.
        let timeout = nanos(suspect_min).max(2 * self.gap + 4 * self.deviation);
        silence > timeout
    }

    #[cold]
    fn check_invariants(&self, config: &Config) {
        let is_linked = matches!(self.state, State::Up | State::Suspect);
        assert_eq!(is_linked, self.has_link, "a peer is up or suspect exactly if it has a link");
        assert!(!self.has_link || self.heard.is_some(), "the silence of a linked peer is measured");

        // Larger values would delay the suspicion without limit.
        let gap_max = nanos(config.heartbeat.max(config.suspect_min));
        assert!(self.gap <= gap_max, "the expected gap is limited");
        assert!(self.deviation <= gap_max, "the deviation of the gap is limited");

        assert!(self.beat.is_none_or(|(sent, _)| sent != 0), "only a timestamp is answered");
        assert!(
            self.round_trip.is_none_or(|trip| trip <= ROUND_TRIP_MAX),
            "the round trip is valid"
        );
    }
}

fn set_state(id: NodeId, peer: &mut Peer, state: State, cx: &mut Context<'_, Detector>) {
    if peer.state != state {
        peer.state = state;
        cx.emit(Event::Changed { peer: id, state });
    }
}

fn micros(time: Time) -> u32 {
    (time.as_nanos() / 1000) as u32
}

fn nanos(span: Duration) -> u64 {
    u64::try_from(span.as_nanos()).unwrap_or(u64::MAX)
}

impl Protocol for Detector {
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;

    fn handle(&mut self, input: InputOf<Self>, cx: &mut Context<'_, Self>) {
        match input {
            Input::Start(_) => self.set_tick_timer(cx),
            Input::Message { from, message: Message::Heartbeat(beat) } => {
                self.on_heartbeat(from, beat, cx.now());
            }
            Input::Message { from, message: Message::Goodbye } => self.on_goodbye(from, cx),
            Input::Timer(Timer::Tick) => self.on_tick(cx),
            Input::Command(Command::Heard(peer)) => self.on_heard(peer, cx),
            Input::Command(Command::Leave) => self.on_leave(cx),
            Input::LinkUp(peer) => self.on_link_up(peer, cx),
            Input::LinkDown(peer) => self.on_link_down(peer, cx),
            Input::Appended(_) => {}
        }

        if cx.checks_invariants() {
            self.check_invariants(named_peer(&input));
        }
    }
}

/// Returns the peer that an input is about, if it is about a single one.
fn named_peer(input: &InputOf<Detector>) -> Option<NodeId> {
    match *input {
        Input::Message { from: id, .. }
        | Input::Command(Command::Heard(id))
        | Input::LinkUp(id)
        | Input::LinkDown(id) => Some(id),
        _ => None,
    }
}
